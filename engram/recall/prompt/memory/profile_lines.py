"""Recalls a user's profile: the sentences in which they have said something lasting, each with the message that may change it.

It opens a prompt whose memory is not whole. It ignores the question, and what is said after a chat has begun displaces none of its
lines, so it can be cached. The lines are guesses, and pass admission as such in every turn.
"""

import asyncio
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from engram.inference import builtin_embedder
from engram.projections.primary.rows import MessageKey, SessionRow, message_key
from engram.recall.context.inputs import ContextInputs
from engram.recall.context.message_recall import build_search_request
from engram.recall.context.packing.packing import order_chronologically
from engram.recall.context.request import ContextRequest
from engram.recall.context.selection.exchanges import group_partners, select_openings
from engram.recall.context.selection.guess_groups import Guess, group_hits
from engram.recall.context.selection.guess_ranking import add_neighbours, mark_guessable_rows
from engram.recall.context.selection.later_messages import select_later_messages
from engram.recall.context.steps import ContextSteps, Recalled
from engram.recall.context.threads import run_on_messages
from engram.recall.hits.search_types import SearchHit
from engram.recall.index.session import (
    FIRST_PERSON,
    HAS_SECRET,
    IS_PRIVATE,
    IS_QUESTION,
    LASTING_SHIFT,
    MAY_BE_CHANGE,
    OFF_THE_RECORD,
)
from engram.recall.past.as_of import AsOfReader
from engram.recall.prompt.memory.first_block import collect_hits
from engram.recall.prompt.memory.whole import UNLIMITED, drop_question
from engram.recall.ranking.candidates import SelectedRow, Selection
from engram.recall.ranking.later_rows import FOR_PROFILE
from engram.recall.ranking.scope_rows import Booleans
from engram.recall.ranking.timeline import Timeline
from engram.recall.text import lasting
from engram.recall.text.corrections import resembles_correction
from engram.recall.text.terms import split_words
from engram.recall.text.text_cache import cache_by_text

LINE_TOKENS: Final = 12
"""Of a line's date and speaker."""

STATEMENT_TOKENS_MIN: Final = 8
"""So many rows are read as would fill the profile with statements of this length."""

CHANGES_SHARE: Final = 1 / 2
"""Of the profile's rows and tokens. Changes rank high, and a long history has much talk that only sounds like one."""

NEWS_SHARE: Final = 1 / 4
"""Of the profile's size: what other chats may add in the second block."""

_quote_statement: Final = cache_by_text(lasting.quote_statement)


class ChatStart(NamedTuple):
    """When a profile was fixed. By default, that is now."""

    log_index: int = UNLIMITED
    ordinals: Mapping[int, int] = {}
    """Of each session that has grown since, by its key, the first later one."""


async def read_chat_start(as_of: AsOfReader | None, scope: Sequence[SessionRow], log_index: int) -> ChatStart:
    """Return what the sessions had before the entry at `log_index`."""
    changed = [row for row in scope if row.updated_index >= log_index]
    ordinals = {row.session_key: 0 for row in changed if row.session_key >= log_index}
    if as_of is not None and len(ordinals) < len(changed):
        rewound = await as_of.services_at(log_index - 1).reads.rewind_sessions(changed)
        ordinals |= {row.session_key: row.next_ordinal for row in rewound}
    return ChatStart(log_index, ordinals)


async def recall_profile(steps: ContextSteps, inputs: ContextInputs, start: ChatStart) -> Recalled | None:
    """Return the user's lists and their profile; None if they have no profile."""
    tokens, sources = inputs.request.profile_tokens, inputs.sources
    if (
        not (tokens and sources.scope) or (notes := await steps.read_notes(inputs)).session_keys
    ):  # notes know what replaces what
        return None
    inputs = drop_question(inputs._replace(request=inputs.request._replace(recall="broad")))
    lister = _Lister(sources.own_session_keys, start, tokens // (LINE_TOKENS + STATEMENT_TOKENS_MIN))
    search = build_search_request(inputs, None, ())._replace(lister=lister.list_rows)
    result = await steps.searcher.search(sources.scope, search)
    if not result.selection.guesses:
        return None
    if not builtin_embedder.is_loaded():
        await asyncio.to_thread(builtin_embedder.get_builtin_embedder)
    fill = partial(_fill, result.selection, start.log_index, tokens, inputs.count_tokens)
    with steps.enter_text_scope(inputs, notes):
        selection = await run_on_messages(fill, [hit.message for hit in result.selection.guesses])
    return await steps.recall(inputs, result._replace(selection=selection))


async def list_profile_lines(steps: ContextSteps, request: ContextRequest) -> list[SearchHit]:
    """Return the lines with which a new chat of the request's owner would begin, the oldest first."""
    inputs = steps.build_inputs(request, await steps.loader.load(request))
    if (recalled := await recall_profile(steps, inputs, ChatStart())) is None:
        return []
    return list(order_chronologically(collect_hits(recalled.candidates, set()), inputs.sources.time_zone))


class _Lister(NamedTuple):
    """Selects the best statements, from the indexes alone."""

    own_sessions: Collection[int]
    start: ChatStart
    rows_max: int

    def list_rows(self, timeline: Timeline, conversation: Collection[int]) -> Selection[SelectedRow]:
        is_eligible = mark_guessable_rows(timeline, conversation, self.own_sessions)
        flags = timeline.frame.exchange_flags
        is_eligible &= flags & (IS_PRIVATE | OFF_THE_RECORD) == 0
        is_new = is_eligible & timeline.mark_rows_from(self.start.ordinals)
        is_old = is_eligible & ~is_new
        # A mere question that shares a word would stand in every prompt.
        may_change = timeline.by_user & (flags & (IS_QUESTION | FIRST_PERSON | MAY_BE_CHANGE) != IS_QUESTION)
        old = _list_best(timeline, is_old, self.rows_max)
        partners = [
            *select_openings(old, timeline),
            *select_later_messages(old, (), timeline, is_old & may_change, FOR_PROFILE),
        ]
        links = select_later_messages(old, (), timeline, is_new & may_change, FOR_PROFILE)
        new = {each.row: replace(each, reason="guess", anchor=None) for each in links if each.anchor is not None}
        new |= {each.row: each for each in _list_best(timeline, is_new, self.rows_max) if each.row not in new}
        partners += select_openings(list(new.values()), timeline)
        guesses = [*add_neighbours(old, timeline, is_old), *add_neighbours(new.values(), timeline, is_new)]
        return Selection(guesses=guesses, partners=partners)


def _list_best(timeline: Timeline, among: Booleans, count: int) -> list[SelectedRow]:
    """Of equal levels the latest comes first, and of repeats it alone."""
    frame = timeline.frame
    levels = (frame.flags >> LASTING_SHIFT & lasting.LEVEL_MAX).astype(np.int8)
    rows = np.flatnonzero(among & (levels > 0) & (frame.flags & HAS_SECRET == 0))[::-1]
    rows = rows[np.lexsort((-frame.whens_ms[rows], -levels[rows]))]
    rows = rows[np.sort(np.unique(frame.shapes[rows], return_index=True)[1])]
    is_change = frame.flags[rows] & MAY_BE_CHANGE != 0
    rows = rows[~is_change | (is_change.cumsum() <= count * CHANGES_SHARE)]
    return [SelectedRow(row, "guess", None, UNLIMITED) for row in rows[:count].tolist()]


def _fill(
    selection: Selection[SearchHit], start_index: int, tokens: int, count_tokens: Callable[[str], int]
) -> Selection[SearchHit]:
    """Cut the statements, and take those that fit together with their later messages."""
    guesses = list(group_hits(selection.guesses))
    old = [each for each in guesses if each.lead.message.log_index < start_index]
    new = [each for each in guesses if each.lead.message.log_index >= start_index]
    partners = group_partners(selection.partners, {})
    hits = [
        *_take_fitting(old, partners, tokens, count_tokens),
        *_take_fitting(new, {}, int(tokens * NEWS_SHARE), count_tokens),
    ]
    anchors = {None, *(message_key(hit.message) for hit in hits)}
    return Selection(guesses=hits, partners=[hit for hit in selection.partners if hit.anchor in anchors])


def _take_fitting(
    guesses: Iterable[Guess],
    partners: Mapping[MessageKey, Sequence[SearchHit]],
    room: int,
    count_tokens: Callable[[str], int],
) -> Iterator[SearchHit]:
    costs: dict[MessageKey, int] = {}
    quoted = set()
    change_room = int(room * CHANGES_SHARE)
    for guess in guesses:
        lead = _cut_to_statement(guess.lead, count_tokens)
        words = (lead.message.name, *split_words(lead.message.text))
        corrections = [hit for hit in guess.later if resembles_correction(hit.message.text, guess.lead.message.text)]
        group = [lead, *filter(None, [guess.request]), *corrections]
        needed = {message_key(hit.message): _estimate_tokens(hit) for hit in group}
        needed |= {
            message_key(hit.message): _estimate_tokens(hit) for hit in partners.get(message_key(lead.message), ())
        }
        added = {key: cost for key, cost in needed.items() if cost > costs.get(key, 0)}
        tokens = sum([cost - costs.get(key, 0) for key, cost in added.items()])
        change_tokens = tokens if lead.flags & MAY_BE_CHANGE else 0
        if tokens <= room and change_tokens <= change_room and words not in quoted:
            room -= tokens
            change_room -= change_tokens
            costs |= added
            quoted.add(words)
            yield from group


def _estimate_tokens(hit: SearchHit) -> int:
    """A message beside a statement will be cut to a passage."""
    share = min((hit.characters_max or UNLIMITED) / max(len(hit.message.text), 1), 1)
    return LINE_TOKENS + round(share * hit.message.tokens)


def _cut_to_statement(hit: SearchHit, count_tokens: Callable[[str], int]) -> SearchHit:
    if hit.characters_max != UNLIMITED or (text := _quote_statement(hit.message.text)) == hit.message.text:
        return hit
    message = hit.message._replace(text=text, tokens=count_tokens(text))
    return replace(hit, message=message, left_out_tokens=max(hit.message.tokens - message.tokens, 1))
