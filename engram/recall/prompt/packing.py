"""Divides the budget of a prompt between its window, its memory, and the replies of the turn under way. Pure.

What comes before the replies must not change with each of them. So there is a fixed series of layouts, each with more
free room than the one before, and a prompt takes the first that its replies fit into. When they outgrow the
last, the window is compacted.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import accumulate
from typing import Final, NamedTuple

from msgspec.structs import replace

from engram.chat_formats.render import Dialect
from engram.chat_formats.tool_use import read_tool_ids
from engram.projections.primary.rows import MessageRow, message_key
from engram.projections.primary.speaker_role import speaker_role
from engram.recall.context.layout.render import join_sections
from engram.recall.context.packing import tool_calls
from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.packing.packing import (
    ESTIMATE_ERROR_TOKENS,
    PackedContext,
)
from engram.recall.prompt.chat import Chat, OpenTurn, build_conversation, count_messages
from engram.recall.prompt.memory import MEMORY_SHARE_MAX, MemoryPacker, PackedMemory
from engram.recall.prompt.window import Reservation, Window, cut_window, find_window_start
from engram.recall.prompt.window_packing import WindowPacker

FIRST_REPLY_SHARE: Final = 1 / 8
"""Of the room: what guesses leave free for calls and results, ..."""

UNUSED_SHARE_MAX: Final = 1 / 6
"""... but in a chat that has had none, only so much of what the window leaves."""

REPLY_SHARES: Final = (3 / 8, 5 / 8)
"""Of the room, for replies that outgrow that. Guesses give way to them."""


class PackedPrompt(NamedTuple):
    """A prompt that fits its budget."""

    window: PackedContext
    memory: PackedMemory
    compacted_tokens: Mapping[int, int] = {}
    """`Window.left_out_tokens`."""

    @property
    def tokens(self) -> int:
        """What it costs."""
        return self.window.tokens + self.memory.context.tokens

    def join(self) -> PackedContext:
        """Return it as one context."""
        memory = self.memory.context
        *section_tokens, frame_tokens = memory.section_tokens
        recalled = {message_key(hit.message) for hit in memory.memories}
        return replace(
            self.window,
            text=join_sections([memory.background, self.window.text]),
            tokens=self.tokens,
            background=memory.background,
            left_out_tokens=Counter(self.window.left_out_tokens) + Counter(self.compacted_tokens),
            sections=memory.sections,
            memories=memory.memories,
            section_tokens=[*section_tokens, frame_tokens + self.window.tokens],
            omitted=[*memory.omitted, *(each for each in self.window.omitted if each.message_key not in recalled)],
        )


class PromptPacker:
    """Packs one prompt."""

    def __init__(self, chat: Chat, turn: OpenTurn, memory: MemoryPacker, dialect: Dialect) -> None:
        self._chat = chat
        self._turn = turn
        self.memory = memory
        self._dialect: Dialect = dialect
        self._max_tokens = memory.max_tokens
        self._tokens = memory.tokens
        self._windows = WindowPacker(
            chat,
            turn.question,
            memory.max_tokens,
            dialect,
            memory.tokens,
            memory.candidates.now_ms,
            memory.candidates.utc_offset_min,
        )
        self._late_results, self._replies = _separate_late_results(turn.replies if turn.is_complete else ())

    def choose_window_start(self) -> int:
        """Return the position of the first message that the memory leaves room for."""
        return find_window_start(self._chat, self.window_reservation)

    def pack(self, start: int) -> PackedPrompt | None:
        """Return the prompt whose window begins at `start`; None if the replies outgrow it."""
        if not self._turn.is_complete or sum(reply.tokens for reply in self._replies) > self._max_tokens:
            return None
        layouts = self._list_layouts(start)
        if not self._replies:
            return next(layouts)
        replies = self._prepare_replies({reply.ordinal for reply in self._replies})
        costs = count_messages(replies.recent, replies.structure_tokens, self._max_tokens, self._tokens)
        outgrown_tokens = -1
        for layout in layouts if sum(costs) <= self._chat.room else ():
            free_tokens = self._count_free_tokens(layout)
            if sum(costs) <= free_tokens:
                replies = self._drop_stale_thinking(replies, costs, outgrown_tokens)
                return layout._replace(window=self._windows.extend(layout.window, replies))
            outgrown_tokens = max(outgrown_tokens, free_tokens)
        return None

    def measure_reply_room(self, start: int) -> int:
        """Return the tokens of replies beyond which `pack` returns None."""
        return max(map(self._count_free_tokens, self._list_layouts(start)))

    def pack_compacted(self, window: Window, memory_tokens: int) -> PackedPrompt:
        """Return the prompt of a window that was compacted to leave `memory_tokens`."""
        packed = self._windows.pack(window, memory_tokens)
        if packed.incomplete_ordinals - {message.ordinal for message in window.omitted}:
            # It took more than was estimated, so the beginning may have changed.
            window = window._replace(messages=list(map(tool_calls.drop_thinking, window.messages)))
            packed = self._windows.pack(window, memory_tokens)
        # What is shown only in part can be recalled. The replies must not change the memory.
        end = self._chat.messages[-1].ordinal
        whole = [
            each for each in packed.conversation if each.ordinal <= end and each.ordinal not in window.left_out_tokens
        ]
        budget = min(memory_tokens, self._max_tokens - packed.tokens)
        memory = self.memory._replace(small_memory=None).pack(replace(packed, conversation=whole), budget)
        return PackedPrompt(packed, memory, window.left_out_tokens)

    def _count_free_tokens(self, layout: PackedPrompt) -> int:
        return max(self._max_tokens - layout.tokens - 2 * ESTIMATE_ERROR_TOKENS, 0)

    @property
    def window_reservation(self) -> Reservation:
        """A short chat fits beside any memory, which then need not be measured."""
        is_short = self._chat.tokens_from[0] <= self._chat.room * (1 - MEMORY_SHARE_MAX)
        return Reservation(0, 0) if is_short and not self._late_results else self._reservation

    @cached_property
    def _reservation(self) -> Reservation:
        return self.memory.reserve(self._chat)

    def _list_layouts(self, start: int) -> Iterator[PackedPrompt]:
        """Yield the prompts without the replies."""
        room = self._chat.room
        window = self._windows.pack(cut_window(self._chat, start, self._late_results), self.window_reservation.needed)
        free_tokens = room * FIRST_REPLY_SHARE
        if all(speaker_role(message) != "tool" for message in window.conversation):
            free_tokens = min(free_tokens, (self._max_tokens - window.tokens) * UNUSED_SHARE_MAX)
        yield self._add_memory(window, int(free_tokens))
        for share in (*REPLY_SHARES, 1):
            yield self._add_memory(window, int(room * share))

    def _add_memory(self, window: PackedContext, free_tokens: int) -> PackedPrompt:
        """Return a window with its memory, which leaves `free_tokens` unless it needs them."""
        unused_tokens = self._max_tokens - window.tokens
        budget = unused_tokens - free_tokens
        if budget < self._chat.room * MEMORY_SHARE_MAX:
            budget = min(max(budget, self._reservation.needed), unused_tokens)
        return PackedPrompt(window, self.memory.pack(window, budget))

    def _prepare_replies(self, thinking_ordinals: Collection[int]) -> ContextCandidates:
        """Return the replies as the API accepts them after the question. Those at these ordinals keep their thinking."""
        assert self._turn.question is not None, "replies have a question"
        replies = [
            each if each.ordinal in thinking_ordinals else tool_calls.drop_thinking(each) for each in self._replies
        ]
        ordinals = {reply.ordinal for reply in replies}
        turn = build_conversation([self._turn.question, *replies], self._turn.question)
        turn = tool_calls.prepare_for_chat_api(turn, self._max_tokens, self._tokens.count, self._dialect, ordinals)
        return replace(turn, recent=[message for message in turn.recent if message.ordinal in ordinals])

    def _drop_stale_thinking(
        self, replies: ContextCandidates, costs: Sequence[int], outgrown_tokens: int
    ) -> ContextCandidates:
        """Drop the thinking of the steps that were made in an earlier layout, which had `outgrown_tokens` for replies."""
        steps = zip(replies.recent, accumulate(costs, initial=0), strict=False)
        in_this_layout = (reply.ordinal for reply, tokens_before in steps if tokens_before > outgrown_tokens)
        valid = set(filter(self._turn.keeps_thinking, in_this_layout))
        if any(tool_calls.has_thinking(reply) for reply in self._replies if reply.ordinal not in valid):
            return self._prepare_replies(valid)
        return replies


def _separate_late_results(replies: Sequence[MessageRow]) -> tuple[list[MessageRow], list[MessageRow]]:
    """Return the results of calls from before the question, which belong into the window, and the other replies."""
    late_results: list[MessageRow] = []
    others: list[MessageRow] = []
    call_ids: set[str] = set()
    for reply in replies:
        calls, results = read_tool_ids(reply)
        call_ids |= calls
        if results - call_ids:
            late_results.append(reply)
        else:
            others.append(reply)
    return late_results, others
