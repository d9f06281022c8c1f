"""Packs the window of a prompt, its memory, and the replies of the turn under way, in the room that `budget` gives them. Pure.

What comes before the replies must not change with each of them. So guesses give way only a few times in a turn. When
the replies need more than that, the window is compacted.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from functools import partial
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
    Reservation,
    leave_for_replies,
    measure_shared_room,
    shrink_guesses,
)
from engram.recall.prompt.chat.chat import OpenTurn, build_conversation, count_messages
from engram.recall.prompt.memory.first_block import FirstBlock
from engram.recall.prompt.memory.packing import MemoryPacker, PackedMemory
from engram.recall.prompt.window.cut import Window, cut_window
from engram.recall.prompt.window.packing import WindowPacker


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
            whole_memory=memory.whole_memory,
            section_tokens=[*section_tokens, frame_tokens + self.window.tokens],
            omitted=[*memory.omitted, *(each for each in self.window.omitted if each.message_key not in recalled)],
        )


class TurnRoom(NamedTuple):
    """The window up to the question, the replies since, and what they leave to the memory."""

    window: PackedContext
    first_tokens: int
    """The memory's budget in the turn's first prompt."""
    whole_tokens: int
    """The same for a first block. In a chat without tools it leaves nothing for replies, since any shrinking ends it."""
    unused_tokens: int
    """For the memory and the replies together."""
    reply_tokens_max: int
    """Beyond this, the window is compacted."""
    replies: ContextCandidates | None = None
    reply_costs: Sequence[int] = ()
    is_outgrown: bool = False

    def find_displacement(self, first: FirstBlock) -> int:
        """Return what the replies cost at the step that left too little for a first block; 0 if it still fits."""
        totals = () if self.replies is None else _total_by_step(self.replies.recent, self.reply_costs)
        return next((total for total in totals if total + first.needed_tokens > self.unused_tokens), 0)


class PromptPacker:
    """Packs one prompt."""

    def __init__(self, windows: WindowPacker, turn: OpenTurn, reservation: Reservation) -> None:
        self._windows = windows
        self._turn = turn
        self._reservation = reservation
        self._chat = windows.chat
        self._dialect: Dialect = windows.dialect
        self._max_tokens = windows.max_tokens
        self._tokens = windows.tokens
        self._late_results, self._replies = _separate_late_results(turn.replies if turn.is_complete else ())

    def measure_room(self, start: int) -> TurnRoom:
        """Pack the window that begins at `start`, and count the replies. Neither depends on what is recalled."""
        chat, least = self._chat, self._reservation.least
        window = self._windows.pack(cut_window(chat, start, self._late_results), least)
        free_tokens = self._max_tokens - window.tokens
        has_results = any(speaker_role(message) == "tool" for message in window.conversation)
        reply_tokens = max(leave_for_replies(chat.room, free_tokens, has_results=has_results), chat.call_tokens)
        unused_tokens = free_tokens - 2 * ESTIMATE_ERROR_TOKENS
        first_tokens = max(free_tokens - reply_tokens, least)
        whole_tokens = first_tokens if has_results else max(free_tokens - chat.call_tokens, least)
        room = TurnRoom(window, first_tokens, whole_tokens, unused_tokens, max(unused_tokens - least, 0))
        if not self._turn.is_complete or sum(reply.tokens for reply in self._replies) > self._max_tokens:
            return room._replace(is_outgrown=True)
        if not self._replies:
            return room
        replies = self._prepare_replies({reply.ordinal for reply in self._replies})
        costs = count_messages(replies.recent, replies.structure_tokens, self._max_tokens, self._tokens)
        return room._replace(replies=replies, reply_costs=costs, is_outgrown=sum(costs) > room.reply_tokens_max)

    def pack(self, room: TurnRoom, memory: MemoryPacker, displaced_tokens: int) -> PackedPrompt:
        """Return the prompt of a turn that fits. Its steps had a first block until the replies cost `displaced_tokens`."""
        least = max(self._reservation.least, 0 if memory.first is None else memory.first.needed_tokens)
        budget = max(room.first_tokens, least)
        total = budget
        if memory.shared is not None:  # in a chat without tools, they may take the room of replies
            total = max(budget, min(least + measure_shared_room(self._max_tokens), room.whole_tokens))
        packed = memory._replace(extra_tokens=total - budget).pack(room.window, budget)
        if room.replies is None:
            return PackedPrompt(room.window, packed)
        totals = _total_by_step(room.replies.recent, room.reply_costs)
        shrink = partial(shrink_guesses, least=least, unused_tokens=room.unused_tokens, reply_totals=totals)
        total, since_tokens = own = shrink(packed.context.tokens)
        if since_tokens:
            if memory.shared is not None:  # a team must not make the user's own lines give way sooner
                own = shrink(memory._replace(shared=None).pack(room.window, budget).context.tokens)
            budget = own.tokens if own.since_tokens else budget
            packed = memory._replace(extra_tokens=total - budget).pack(room.window, budget)
            since_tokens = max(since_tokens, own.since_tokens)
        replies = self._drop_stale_thinking(room.replies, room.reply_costs, max(since_tokens, displaced_tokens))
        return PackedPrompt(self._windows.extend(room.window, replies), packed)

    def pack_compacted(self, window: Window, memory: MemoryPacker, memory_tokens: int) -> PackedPrompt:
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
        return PackedPrompt(packed, memory.pack(replace(packed, conversation=whole), budget), window.left_out_tokens)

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
