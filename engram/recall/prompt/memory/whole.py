"""Recalls all that a user has said in other chats, if that may fit. It ignores the question, so it can be cached.

Its messages are guesses, and pass admission as such in every turn. Small shared memories come in the same way.
"""

import sys
from collections.abc import Collection, Iterable, Mapping
from functools import partial
from itertools import accumulate
from typing import Final

import numpy as np
from msgspec.structs import replace

from engram.projections.primary.rows import SessionRow
from engram.projections.primary.speaker_role import has_user_text
from engram.recall.context.inputs import ContextInputs, SharedMemory, WholeMemories
from engram.recall.context.message_recall import build_search_request
from engram.recall.context.selection.exchanges import select_partners
from engram.recall.context.selection.guess_ranking import SPEAKER_TOKENS, add_neighbours, mark_guessable_rows
from engram.recall.context.selection.query import ContextQuery
from engram.recall.context.steps import ContextSteps, Recalled, choose_profile
from engram.recall.prompt.budget import Stock
from engram.recall.ranking.candidates import SelectedRow, Selection
from engram.recall.ranking.timeline import Timeline

UNLIMITED: Final = sys.maxsize


def list_whole_choices(inputs: ContextInputs, room: int) -> list[WholeMemories]:
    """Return which memories may fit together, the best choice first: the user's own gives way to no other."""
    shared = inputs.sources.shared
    if not shared:
        return [WholeMemories(has_own=True)]
    room = min(room, inputs.request.whole_memory_tokens)
    beside_own = _take_smallest(shared, room - _estimate_tokens(_list_other_chats(inputs)))
    choices = [WholeMemories(has_own=True, shared=beside_own), WholeMemories(has_own=True)]
    if alone := _take_smallest(shared, room):
        choices.append(WholeMemories(shared=alone))
    return list(dict.fromkeys(choices))


async def recall_whole_memory(
    steps: ContextSteps, inputs: ContextInputs, whole: WholeMemories, stock: Stock, room: int
) -> Recalled | None:
    """Return the lists, and all messages of these memories outside the conversation; None if they cannot fit, or may not be guessed."""
    room, sources = min(room, inputs.request.whole_memory_tokens), inputs.sources
    own_count = sum([row.message_count for row in _list_other_chats(inputs)]) if whole.has_own else 0
    if stock.messages and (_is_small_talk(inputs) or own_count * SPEAKER_TOKENS >= room):
        return None
    inputs = _drop_question(inputs)
    notes = await steps.read_notes(inputs)
    search = build_search_request(inputs, None, choose_profile(inputs.request, notes).wish_keys)
    lister = partial(_list_all, own_sessions=sources.own_session_keys if whole.has_own else (), room=room)
    ranked_users = sources.shared.keys() - whole.shared
    scope = [row for row in sources.scope if row.user_id not in ranked_users] if ranked_users else sources.scope
    result = await steps.searcher.search(scope, search._replace(lister=lister))
    text_tokens = sum([hit.message.tokens for hit in result.selection.guesses if hit.anchor is None])
    if stock.messages and not 0 < text_tokens <= room:
        return None
    return await steps.recall(inputs, result)


def _take_smallest(memories: Mapping[str, SharedMemory], room: int) -> tuple[str, ...]:
    sizes = {user_id: _estimate_tokens(memory.sessions) for user_id, memory in memories.items()}
    smallest = sorted(sizes, key=sizes.__getitem__)
    totals = accumulate(sizes[user_id] for user_id in smallest)
    return tuple(user_id for user_id, total in zip(smallest, totals, strict=True) if total <= max(room, 0))


def _estimate_tokens(sessions: Iterable[SessionRow]) -> int:
    return sum([row.token_count + SPEAKER_TOKENS * row.message_count for row in sessions])


def _is_first_turn(inputs: ContextInputs) -> bool:
    return sum(map(has_user_text, inputs.sources.recent)) <= 1


def _is_small_talk(inputs: ContextInputs) -> bool:
    """Return whether the chat has had nothing else so far."""
    has_request = inputs.question is not None and inputs.question.takes_guesses(in_full=True)
    return inputs.is_greeting or (not has_request and _is_first_turn(inputs))


def _list_other_chats(inputs: ContextInputs) -> list[SessionRow]:
    sources = inputs.sources
    others = set(sources.own_session_keys) - {message.session_key for message in sources.recent[:1]}
    return [row for row in sources.scope if row.session_key in others]


def _drop_question(inputs: ContextInputs) -> ContextInputs:
    question = inputs.question
    if question is not None:
        # Only in the first turn does a mere "yes" stand next to the open questions of other chats.
        is_mere_reply = question.is_mere_reply and _is_first_turn(inputs)
        question = ContextQuery("", None, "", is_personal=False, is_mere_reply=is_mere_reply)
    sources = inputs.sources._replace(file_sessions=())
    return inputs._replace(sources=sources, question=question, guess_tokens=UNLIMITED)


def _list_all(
    timeline: Timeline, conversation: Collection[int], own_sessions: Collection[int], room: int
) -> Selection[SelectedRow]:
    """Return all rows that may be guessed, uncut; none if they surely exceed the room."""
    is_eligible = mark_guessable_rows(timeline, conversation, own_sessions)
    if timeline.count_least_tokens(is_eligible) + SPEAKER_TOKENS * is_eligible.sum() > room:
        return Selection()
    leads = [SelectedRow(row, "guess", None, UNLIMITED) for row in np.flatnonzero(is_eligible).tolist()]
    guesses = add_neighbours(leads, timeline, is_eligible)
    selection = Selection(guesses=guesses, partners=select_partners(guesses, timeline))
    return selection.refill(replace(each, characters_max=UNLIMITED) for each in selection.flatten())
