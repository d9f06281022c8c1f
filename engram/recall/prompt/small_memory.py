"""Recalls all that a user has said in other chats, if that is little. It ignores the question, so it can be cached.

Its messages are guesses, and pass admission as such in every turn.
"""

from collections.abc import Sequence
from itertools import chain

from engram.projections.primary.rows import message_key
from engram.projections.primary.speaker_role import has_user_text
from engram.recall.context.inputs import ContextInputs
from engram.recall.context.message_recall import build_search_request, choose_recall
from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.packing.packing import order_chronologically
from engram.recall.context.request import BROAD_TOKENS
from engram.recall.context.selection import guess_ranking
from engram.recall.context.selection.query import ContextQuery
from engram.recall.context.selection.small_memory import UNLIMITED, add_small_memory
from engram.recall.context.steps import ContextSteps, Recalled
from engram.recall.ranking.candidates import RankedCandidates, SelectedRow, Selection
from engram.recall.search_types import ANY_QUERY, SearchHit, SearchResult


async def recall_small_memory(steps: ContextSteps, recalled: Recalled) -> Sequence[SearchHit] | None:
    """Return the messages outside the conversation, oldest first; None if they are too many, or if it gets no guesses."""
    inputs = recalled.inputs
    request, sources, question, *_ = inputs
    if not recalled.outside_count:
        return ()
    is_first_turn = sum(map(has_user_text, sources.recent)) <= 1
    if not request.guess_tokens or inputs.is_greeting or (is_first_turn and not inputs.guess_tokens):
        return None
    if recalled.outside_count * guess_ranking.SPEAKER_TOKENS > BROAD_TOKENS:
        return None
    has_selected = question is not None and choose_recall(inputs).memories_max
    result = recalled.result if has_selected else await _search_without_question(steps, inputs)
    found = result.selection
    result = result._replace(selection=Selection(guesses=found.small_memory, partners=found.small_memory_partners))
    inputs = inputs._replace(question=None, guess_tokens=UNLIMITED)
    tokens = sum(hit.message.tokens for hit in result.selection.guesses if hit.anchor is None)
    if not 0 < tokens <= BROAD_TOKENS:
        return None
    # Only in the first turn does a mere "yes" stand next to the open questions of other chats.
    is_mere_reply = question is not None and question.is_mere_reply and is_first_turn
    no_question = ContextQuery("", None, "", is_personal=False, is_mere_reply=is_mere_reply)
    admitted = await steps.admit_further(recalled, inputs, result, no_question)
    if admitted.result.degraded and not recalled.result.degraded:
        return None  # it would lack a message, and the prompt would not say so
    return _list_messages(admitted.candidates)


def _list_messages(candidates: ContextCandidates) -> list[SearchHit]:
    """Return each admitted message once. A rule may have cut from a guess what it must show as a plea."""
    hits = {message_key(hit.message): hit for hit in chain(*candidates.guesses)}
    for hit in chain(*candidates.companions.values(), *candidates.pleas):
        key = message_key(hit.message)
        if key not in hits or hits[key].left_out_tokens:
            hits[key] = hit
    for message in candidates.recent:
        hits.pop(message_key(message), None)
    return list(order_chronologically(hits, candidates.time_zone))


async def _search_without_question(steps: ContextSteps, inputs: ContextInputs) -> SearchResult:
    def select(candidates: RankedCandidates) -> Selection[SelectedRow]:
        is_eligible = guess_ranking.mark_eligible_rows(candidates, inputs.sources.own_session_keys)
        return add_small_memory(Selection(), candidates.timeline, is_eligible, BROAD_TOKENS)

    search = build_search_request(inputs, None, ())._replace(
        query=inputs.question_text or ANY_QUERY, top_k=1, selector=select, rerank=False, recall_horizon=0
    )
    return await steps.searcher.search(inputs.sources.scope, search)
