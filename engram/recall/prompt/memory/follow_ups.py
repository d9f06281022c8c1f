"""Lets a follow-up such as "Put that in a table" keep the memories of the request that it is about.

Whether a message follows up is a guess, so it keeps its own matches. The earlier memories come before its guesses, and
pass admission again: a password that was asked for a turn ago is masked.

The earlier request is searched as its own prompt did, so that its ranking is likely cached.
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from itertools import chain, islice, zip_longest
from typing import Final

from msgspec.structs import replace

from engram.projections.primary.rows import MessageKey, MessageRow, message_key
from engram.projections.primary.wide_scope import WideScope
from engram.recall.context.inputs import ContextSources
from engram.recall.context.packing.budget_fill import CARRIED_TOKENS_MAX
from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.selection.followed_requests import (
    FollowedRequest,
    depends_on_earlier_turns,
    find_followed_requests,
)
from engram.recall.context.selection.guess_groups import take_guesses
from engram.recall.context.selection.query import ContextQuery
from engram.recall.context.steps import ContextSteps, Recalled
from engram.recall.hits.search_types import SearchHit
from engram.recall.prompt.chat.turns import ChatTurnReader

Group = Sequence[SearchHit]

LEADING_MATCHES: Final = 2
"""A message that only may follow up keeps so many of the earlier matches, and nothing else; of long ones, the first."""

REWIND_MS_MAX: Final = 60 * 60 * 1000
"""An older request is searched as of now: its ranking is hardly cached, and the embedder may have changed since."""


async def carry_memories(turns: ChatTurnReader, steps: ContextSteps, own: Recalled) -> Recalled:
    """Add the memories of the requests that the question may follow up on. A caller's own query or limit gets none."""
    request, sources, question, *_ = own.inputs
    has_limit = request.long_term_top_k is not None or request.similarity_threshold is not None
    if question is None or question.message is None or has_limit or not own.outside_count:
        return own
    if request.query_source != "chat" or _leaves_last_turn(sources):
        return own
    followed = find_followed_requests(sources.recent)
    if not depends_on_earlier_turns(question.own_text):
        followed = [each._replace(is_likely=False) for each in followed]
    followed = [each for each in followed if each.is_likely or request.guess_tokens]
    earlier = {each: await _recall_earlier(turns, steps, own, question, each) for each in followed}
    rankings = [_rank_groups(earlier[each].candidates, each) for each in followed]
    groups = [group for group in chain(*zip_longest(*rankings)) if group]
    candidates = replace(own.candidates, carried=groups)
    for other in earlier.values():
        candidates = replace(
            candidates,
            pleas=candidates.pleas or other.candidates.pleas,
            companions={**other.candidates.companions, **candidates.companions},
            repeats={**other.candidates.repeats, **candidates.repeats},
        )
    degraded = any(each.result.degraded for each in (own, *earlier.values()))
    return own._replace(candidates=candidates, result=own.result._replace(degraded=degraded))


def _leaves_last_turn(sources: ContextSources) -> bool:
    """Return whether the question links to something else than the message before it, and so follows up on that."""
    previous = [message.ordinal for message in sources.recent[-2:-1]]
    return bool(sources.thread) and previous != [sources.thread[-1].ordinal]


async def _recall_earlier(
    turns: ChatTurnReader, steps: ContextSteps, own: Recalled, question: ContextQuery, followed: FollowedRequest
) -> Recalled:
    """Return the memories of an earlier request, as they may be shown for `question`."""
    request, sources, *_ = own.inputs
    asked = sources.recent[followed.position]
    is_recent = question.message is not None and question.message.at_ms - asked.at_ms < REWIND_MS_MAX
    rewound = await _rewind(turns, own, asked.log_index) if is_recent else None
    past, past_sources = rewound or (steps, sources)
    past_request = request._replace(now_ms=_choose_earlier_time(own.inputs.now_ms, question.message, asked))
    until_then = sources._replace(recent=sources.recent[: followed.position + 1], task=(), thread=())
    inputs = past.build_inputs(past_request, until_then)
    if sources.shared:
        inputs = inputs.switch_to_shared(sources.shared)
    inputs = inputs._replace(whole=own.inputs.whole)
    result = await past.search(inputs._replace(sources=past_sources, matches_only=not followed.is_likely), own.notes)
    result = result._replace(standing=own.result.standing)  # later pleas and secrets count
    inputs = inputs._replace(request=request, sources=sources, now_ms=own.inputs.now_ms)

    # Without its own words it asks for no secret. If it does, its own search finds that.
    present = question._replace(text=inputs.question_text, own_text="", offer="", includes_previous_turns=True)
    if followed.is_likely:
        inputs = inputs._replace(guess_tokens=min(inputs.guess_tokens, CARRIED_TOKENS_MAX))
        return await steps.admit_further(own, inputs, result, present)

    # Admitting and cutting takes most of the time, so further matches wait until a leading one is withheld.
    inputs = inputs._replace(request=request._replace(max_matches=LEADING_MATCHES), guess_tokens=0)
    admit = partial(steps.admit_further, own, inputs, result, present)
    leading = dict(islice(_group_by_match(result.selection.matches).items(), LEADING_MATCHES))
    admitted = await admit(_list_needed_keys(leading))
    return admitted if leading.keys() <= _group_admitted(admitted.candidates).keys() else await admit(None)


def _choose_earlier_time(now_ms: int, question: MessageRow | None, asked: MessageRow) -> int:
    """If the question is read at its own time, so is the earlier request: its "yesterday" stays the same after midnight."""
    if question is None or now_ms not in {question.at_ms, question.when_ms}:
        return now_ms
    return asked.at_ms if now_ms == question.at_ms else asked.when_ms


async def _rewind(turns: ChatTurnReader, own: Recalled, log_index: int) -> tuple[ContextSteps, ContextSources] | None:
    """Return the steps and sources as of a log index; None if there is more to find now.

    That is any new note, and any new message outside the conversation, such as a correction in another chat.
    """
    sources = own.inputs.sources
    keys = own.notes.messages.search_keys
    if keys is not None and any(noted_index > log_index for _, _, noted_index in keys.notes):
        return None
    if turns.as_of is None or isinstance(sources.scope, WideScope):
        return None
    past = turns.as_of.services_at(log_index)
    scope = await past.reads.rewind_sessions(sources.scope)
    new_count = sum([row.next_ordinal for row in sources.scope]) - sum([row.next_ordinal for row in scope])
    shown = {each.ordinal for each in sources.recent if each.log_index > log_index and each.ordinal >= 0}
    if new_count != (0 if sources.shared else len(shown)):
        return None
    recent = [each for each in sources.recent if each.log_index <= log_index]
    task = [each for each in sources.task if each.log_index <= log_index]
    steps = past.context_reader.open_steps(turns.tenant, turns.restriction)
    return steps, sources._replace(scope=scope, recent=recent, task=task)


def _list_needed_keys(groups: Mapping[MessageKey, Group]) -> set[MessageKey]:
    """Return the keys of their messages, and of those before them: a short answer counts only after its question."""
    keys = {*groups, *(message_key(hit.message) for hit in chain(*groups.values()))}
    return keys | {(session_key, ordinal - 1) for session_key, ordinal in keys}


def _rank_groups(candidates: ContextCandidates, followed: FollowedRequest) -> list[Group]:
    """Return the memories about as the earlier prompt chose them."""
    groups = _group_admitted(candidates).values()
    matches: list[Group] = [[replace(hit, reason="carried") for hit in group] for group in groups]
    if not followed.is_likely:
        # With no room but the spare tokens, the second match comes only after a short first one.
        return list(take_guesses(map(list, matches[:LEADING_MATCHES]), 0))
    ranked = [*candidates.long_answers[:1], *matches, *candidates.guesses]
    return list(take_guesses(map(list, ranked), CARRIED_TOKENS_MAX))


def _group_admitted(candidates: ContextCandidates) -> Mapping[MessageKey, Group]:
    return _group_by_match(chain(candidates.hits, candidates.reserve))


def _group_by_match(hits: Iterable[SearchHit]) -> Mapping[MessageKey, Group]:
    """Return each match outside the conversation, with the messages that it brings along."""
    groups: dict[MessageKey, list[SearchHit]] = {}
    for hit in hits:
        if hit.characters_max is not None:
            groups.setdefault(hit.anchor or message_key(hit.message), []).append(hit)
    return groups
