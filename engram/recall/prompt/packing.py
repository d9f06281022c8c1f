"""Packs the window of a prompt, its memory, and the replies of the turn under way, in the room that `budget` gives them. Pure.

What comes before the replies must not change with each of them. So guesses give way only a few times in a turn. When
the replies need more than that, the window is compacted.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from functools import cached_property
from itertools import accumulate, pairwise
from typing import NamedTuple

from msgspec.structs import replace

from engram.chat_formats.render import Dialect
from engram.chat_formats.tool_use import read_tool_ids
from engram.projections.primary.rows import MessageRow, message_key
from engram.projections.primary.speaker_role import speaker_role
from engram.projections.primary.turns import ends_step
from engram.recall.context.layout.render import join_sections
from engram.recall.context.packing import tool_calls
from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.packing.packing import (
    ESTIMATE_ERROR_TOKENS,
    PackedContext,
)
from engram.recall.prompt.budget import (
    MEMORY_SHARE_MAX,
    NO_RESERVATION,
    MemorySize,
    Reservation,
    divide_budget,
    is_short,
    leave_for_replies,
    shrink_guesses,
)
from engram.recall.prompt.chat import Chat, OpenTurn, build_conversation, count_messages
from engram.recall.prompt.memory import MemoryPacker, PackedMemory
from engram.recall.prompt.window import Window, cut_window, find_window_start
from engram.recall.prompt.window_packing import WindowPacker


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
            memory.candidates.time_zone,
        )
        self._late_results, self._replies = _separate_late_results(turn.replies if turn.is_complete else ())

    def choose_window_start(self) -> int:
        """Return the position of the first message that the memory leaves room for."""
        return find_window_start(self._chat, self.window_reservation)

    def pack(self, start: int) -> PackedPrompt | None:
        """Return the prompt whose window begins at `start`; None if the replies outgrow it."""
        if not self._turn.is_complete or sum(reply.tokens for reply in self._replies) > self._max_tokens:
            return None
        first = self._pack_first(start)
        if not self._replies:
            return first
        replies = self._prepare_replies({reply.ordinal for reply in self._replies})
        costs = count_messages(replies.recent, replies.structure_tokens, self._max_tokens, self._tokens)
        first_tokens = first.memory.context.tokens
        unused_tokens = self._count_unused_tokens(first)
        memory, since_tokens = first.memory, 0
        if first_tokens + sum(costs) > unused_tokens:
            if sum(costs) > unused_tokens - self._reservation.needed:
                return None
            totals = _total_by_step(replies.recent, costs)
            tokens, since_tokens = shrink_guesses(first_tokens, self._reservation.needed, unused_tokens, totals)
            memory = self.memory.pack(first.window, tokens)
        replies = self._drop_stale_thinking(replies, costs, since_tokens)
        return PackedPrompt(self._windows.extend(first.window, replies), memory)

    def measure_reply_room(self, start: int) -> int:
        """Return the tokens of replies beyond which `pack` returns None."""
        first = self._pack_first(start)
        return self._count_unused_tokens(first) - min(self._reservation.needed, first.memory.context.tokens)

    def reserve_beside_run(self, task_tokens: int, *, had_window: bool) -> int:
        """Return the room of the memory after compaction. A turn that has outgrown its window keeps its matches."""
        reservation = divide_budget(self._chat, self._memory_size, task_tokens)
        return max(reservation.beside_run, reservation.needed if had_window else 0)

    def pack_compacted(self, window: Window, memory_tokens: int) -> PackedPrompt:
        """Return the prompt of a window that was compacted to leave `memory_tokens`."""
        packed = self._windows.pack(window, memory_tokens)
        if packed.incomplete_ordinals - {message.ordinal for message in window.omitted}:
            # It took more than was estimated, so the beginning may have changed.
            window = window._replace(messages=list(map(tool_calls.drop_thinking, window.messages)))
            packed = self._windows.pack(window, memory_tokens)
        # What is shown only in part can be recalled. The replies must not change the memory.
        end = self._chat.messages[-1].ordinal
        whole = [each for each in packed.conversation if each.ordinal <= end and each.ordinal not in window.shortened]
        budget = min(memory_tokens, self._max_tokens - packed.tokens)
        memory = self.memory._replace(small_memory=None).pack(replace(packed, conversation=whole), budget)
        return PackedPrompt(packed, memory, window.left_out_tokens)

    def _count_unused_tokens(self, first: PackedPrompt) -> int:
        """Return the room for the memory and the replies together."""
        return max(self._max_tokens - first.window.tokens - 2 * ESTIMATE_ERROR_TOKENS, first.memory.context.tokens)

    @property
    def window_reservation(self) -> Reservation:
        """Beside a short chat, the memory need not be measured."""
        return NO_RESERVATION if is_short(self._chat) and not self._late_results else self._reservation

    @cached_property
    def _reservation(self) -> Reservation:
        return divide_budget(self._chat, self._memory_size, self._chat.pins.tokens)

    @cached_property
    def _memory_size(self) -> MemorySize:
        return self.memory.measure(self._chat.room)

    def _pack_first(self, start: int) -> PackedPrompt:
        """Return the prompt without the replies."""
        window = self._windows.pack(cut_window(self._chat, start, self._late_results), self.window_reservation.needed)
        unused_tokens = self._max_tokens - window.tokens
        has_results = any(speaker_role(message) == "tool" for message in window.conversation)
        reply_tokens = leave_for_replies(self._chat.room, unused_tokens, has_results=has_results)
        budget = unused_tokens - max(reply_tokens, self._chat.call_tokens)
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
        turn = build_conversation(
            [self._turn.question, *replies], self._turn.question, has_memory_tool=self._chat.has_memory_tool
        )
        turn = tool_calls.prepare_for_chat_api(turn, self._max_tokens, self._tokens.count, self._dialect, ordinals)
        return replace(turn, recent=[message for message in turn.recent if message.ordinal in ordinals])

    def _drop_stale_thinking(
        self, replies: ContextCandidates, costs: Sequence[int], since_tokens: int
    ) -> ContextCandidates:
        """Drop the thinking of the steps that were made with another memory, before the replies had `since_tokens`."""
        steps = zip(replies.recent, accumulate(costs, initial=0), strict=False)
        with_this_memory = (reply.ordinal for reply, tokens_before in steps if tokens_before >= since_tokens)
        valid = set(filter(self._turn.keeps_thinking, with_this_memory))
        if any(tool_calls.has_thinking(reply) for reply in self._replies if reply.ordinal not in valid):
            return self._prepare_replies(valid)
        return replies


def _total_by_step(replies: Sequence[MessageRow], costs: Sequence[int]) -> list[int]:
    """Return what the replies cost each time that the model was called."""
    pairs = zip(pairwise(replies), accumulate(costs), strict=False)
    return [
        *(total for (reply, later), total in pairs if later.role == "assistant" and ends_step(reply, later)),
        sum(costs),
    ]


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
