"""Lets a follow-up such as "Put that in a table" keep the memories of the request that it is about.

Whether a message follows up is a guess, so it keeps all its own matches, and its best guesses. The earlier memories
pass admission again: a password that was asked for a turn ago is masked.
"""

from collections.abc import Sequence
from itertools import chain, zip_longest
from typing import Final

from msgspec.structs import replace

from engram.projections.primary.rows import MessageKey, message_key
from engram.recall.context.packing.candidates import CarriedMemories, ContextCandidates
from engram.recall.context.request import BROAD_TOKENS
from engram.recall.context.selection.followed_requests import (
    FollowedRequest,
    depends_on_earlier_turns,
    find_followed_requests,
)
from engram.recall.context.selection.guess_groups import take_guesses
from engram.recall.context.selection.query import ContextQuery
from engram.recall.context.steps import ContextSteps, Recalled
from engram.recall.search_types import SearchHit
from engram.recall.text.first_person import is_about_author
from engram.recall.text.requests import asks_for_something
from engram.recall.text.small_talk import has_back_reference

Group = Sequence[SearchHit]

LEADING_MATCHES: Final = 2
"""A message that only may follow up keeps so many of the earlier matches, and nothing else."""

REFERRING_SHARE: Final = 1 / 2
OTHER_SHARE: Final = 1 / 12
"""What they can take of the room for its own guesses: if it has a word such as "that", and otherwise."""

EXTRA_TOKENS: Final = 1_000
"""What a likely follow-up can get on top. Adding for every possible one made a chat of short turns a fifth dearer."""


async def carry_memories(steps: ContextSteps, own: Recalled) -> Recalled:
    """Add the memories of the requests that the question may follow up on. A caller's own query or limit gets none."""
    request, sources, question, *_ = own.inputs
    has_limit = request.long_term_top_k is not None or request.similarity_threshold is not None
    if question is None or question.message is None or has_limit or not own.outside_count:
        return own
    if request.query_source != "chat":
        return own
    if not (request.guess_tokens or depends_on_earlier_turns(question.own_text)):
        return own
    followed = [each for each in find_followed_requests(sources.recent) if each.is_likely or request.guess_tokens]
    earlier = {each: await _recall_earlier(steps, own, question, each) for each in followed}
    rankings = [_rank_groups(earlier[each].candidates, each) for each in followed]
    groups = [group for group in chain(*zip_longest(*rankings)) if group]
    likely = [earlier[each] for each in followed if each.is_likely]
    candidates = replace(own.candidates, carried=_grant_room(groups, own, question.own_text, likely))
    for other in earlier.values():
        candidates = replace(
            candidates,
            pleas=candidates.pleas or other.candidates.pleas,
            companions={**other.candidates.companions, **candidates.companions},
            repeats={**other.candidates.repeats, **candidates.repeats},
        )
    degraded = any(each.result.degraded for each in (own, *earlier.values()))
    return own._replace(candidates=candidates, result=own.result._replace(degraded=degraded))


async def _recall_earlier(
    steps: ContextSteps, own: Recalled, question: ContextQuery, followed: FollowedRequest
) -> Recalled:
    """Return the memories of an earlier request, as they may be shown for `question`."""
    request, sources, *_ = own.inputs
    until_then = sources._replace(recent=sources.recent[: followed.position + 1], task=())
    inputs = steps.build_inputs(request, until_then)._replace(sources=sources)
    if not followed.is_likely:  # selecting and reading the others takes most of the time
        inputs = inputs._replace(
            request=request._replace(max_matches=LEADING_MATCHES), guess_tokens=0, matches_only=True
        )
    result = await steps.search(inputs, own.notes)
    # Without its own words it asks for no secret. If it does, its own search finds that.
    present = question._replace(text=inputs.question_text, own_text="", offer="", includes_previous_turns=True)
    return await steps.admit_further(own, inputs, result, present)


def _grant_room(groups: Sequence[Group], own: Recalled, text: str, likely: Sequence[Recalled]) -> CarriedMemories:
    if likely and not own.inputs.guess_tokens:
        return CarriedMemories(groups, extra_tokens=EXTRA_TOKENS)
    # A chat about the world follows up all the time, and its answers come from no memory.
    was_personal = any(each.inputs.question and each.inputs.question.is_personal for each in likely)
    asks = any(map(asks_for_something, text.split(". ")))
    if is_about_author(text) and not asks:  # it tells news, which needs its own guesses
        return CarriedMemories([group for group in groups if group[0].reason == "carried"], OTHER_SHARE)
    share = REFERRING_SHARE if likely and has_back_reference(text) else OTHER_SHARE
    return CarriedMemories(groups, share, EXTRA_TOKENS if was_personal else 0)


def _rank_groups(candidates: ContextCandidates, followed: FollowedRequest) -> list[Group]:
    """Return the memories about as the earlier prompt chose them."""
    matches = _group_matches(candidates)
    if not followed.is_likely:
        return matches[:LEADING_MATCHES]
    ranked = [*candidates.long_answers[:1], *matches, *candidates.guesses]
    return list(take_guesses(map(list, ranked), BROAD_TOKENS))


def _group_matches(candidates: ContextCandidates) -> list[Group]:
    """Return each match outside the conversation, with the messages that it brings along."""
    groups: dict[MessageKey, list[SearchHit]] = {}
    for hit in (*candidates.hits, *candidates.reserve):
        if hit.characters_max is not None:
            groups.setdefault(hit.anchor or message_key(hit.message), []).append(replace(hit, reason="carried"))
    return list(groups.values())
