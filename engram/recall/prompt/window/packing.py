"""Fits the window of a prompt into its room, exactly, and marks where messages are left out. Pure."""

from collections.abc import Collection
from datetime import tzinfo
from typing import NamedTuple

from msgspec.structs import replace

from engram.chat_formats.render import Dialect
from engram.chat_formats.tool_use import list_calls, read_tool_ids
from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageRow
from engram.recall.context.layout.render import build_conversation_section
from engram.recall.context.layout.token_costs import TokenCosts
from engram.recall.context.packing.candidates import REPORTED_HITS_MAX, ContextCandidates
from engram.recall.context.packing.formats import pack_in_format
from engram.recall.context.packing.packing import OmittedPiece, PackedContext
from engram.recall.prompt.chat.chat import Chat, build_conversation
from engram.recall.prompt.steps.lines import flatten_calls
from engram.recall.prompt.steps.outlines import Outliner
from engram.recall.prompt.window.cut import Window


class WindowPacker(NamedTuple):
    """Packs the windows of one prompt."""

    chat: Chat
    question: MessageRow | None
    max_tokens: int
    dialect: Dialect
    tokens: TokenCounter
    now_ms: int | None
    time_zone: tzinfo

    def pack(self, window: Window, reserved_tokens: int) -> PackedContext:
        """Return the app's words and a window, shortened if they leave less than `reserved_tokens`."""
        note_tokens = self.chat.thread_note_tokens
        reserved_tokens += note_tokens
        room = max(self.max_tokens - reserved_tokens, 0)
        count = Outliner(self.tokens, self.dialect).count
        flattened_tokens: dict[int, int] = {}
        while True:
            unmarked = self._fit(window, reserved_tokens)
            if altered := _find_altered_steps(window, unmarked):
                flat = {each.ordinal: each for each in flatten_calls(altered, self.tokens)}
                flattened_tokens |= {
                    each.ordinal: max(count(each) - count(flat[each.ordinal]), 1)
                    for each in altered
                    if each.role == "assistant"
                }
                window = window._replace(messages=[flat.get(each.ordinal, each) for each in window.messages])
                continue
            packed = self._replace_conversation(unmarked, unmarked.conversation, _find_gaps(window, unmarked))
            if packed.tokens <= room:
                break
            reserved_tokens = self.max_tokens - unmarked.tokens + packed.tokens - room
        cut = [OmittedPiece("conversation", each, "budget") for each in window.omitted]
        private = [OmittedPiece("conversation", each, "private") for each in self.chat.private[-REPORTED_HITS_MAX:]]
        return replace(
            packed,
            tokens=packed.tokens + note_tokens,
            omitted=[*private, *cut, *packed.omitted],
            left_out_tokens={**packed.left_out_tokens, **flattened_tokens},
        )

    def extend(self, packed: PackedContext, replies: ContextCandidates) -> PackedContext:
        """Return a window with the replies at its end, whole. The caller has left room for them."""
        packed = self._replace_conversation(packed, [*packed.conversation, *replies.recent], packed.gaps)
        structure_tokens = sum(replies.structure_tokens.get(message.ordinal, 0) for message in replies.recent)
        unpaired = [OmittedPiece("conversation", message, "unpaired") for message in replies.unpaired]
        return replace(packed, tokens=packed.tokens + structure_tokens, omitted=[*packed.omitted, *unpaired])

    def _fit(self, window: Window, reserved_tokens: int) -> PackedContext:
        messages, question = window.messages, self.question
        if question is not None:  # as it is shown
            question = next((each for each in messages if each.ordinal == question.ordinal), None)
        conversation = build_conversation(messages, question, has_memory_tool=self.chat.has_memory_tool)
        candidates = replace(
            conversation,
            task=[*window.pinned, *conversation.task],
            time_zone=self.time_zone,
            now_ms=self.now_ms,
            opening=self.chat.opening,
            reserved_tokens=reserved_tokens,
        )
        return pack_in_format(candidates, [*window.pinned, *messages], self.max_tokens, self.dialect, self.tokens)

    def _replace_conversation(
        self, packed: PackedContext, conversation: list[MessageRow], gaps: Collection[int]
    ) -> PackedContext:
        if conversation is packed.conversation and gaps == packed.gaps:
            return packed
        costs = TokenCosts(self.tokens)
        old = build_conversation_section(packed.conversation, packed.gaps, packed.days)
        new = build_conversation_section(conversation, gaps, packed.days)
        tokens = packed.tokens + sum(costs.count_sections([new])) - sum(costs.count_sections([old]))
        return replace(packed, text=new.text, tokens=tokens, conversation=conversation, gaps=gaps)


def _find_altered_steps(window: Window, packed: PackedContext) -> list[MessageRow]:
    """Return the calls that fitted only with other arguments or words, and their results."""
    shown = {message.ordinal: message for message in packed.conversation}
    altered: list[MessageRow] = []
    call_ids: set[str] = set()
    for message in window.messages:
        calls, results = read_tool_ids(message)
        if calls and _is_altered(message, shown.get(message.ordinal, message)):
            call_ids |= calls
            altered.append(message)
        elif not results.isdisjoint(call_ids):
            call_ids -= results
            altered.append(message)
    return altered


def _is_altered(reply: MessageRow, shown: MessageRow) -> bool:
    if shown is reply or reply.role != "assistant":
        return False
    sent = [call.arguments for call in list_calls(reply)]
    return shown.text != reply.text or any(call.arguments not in sent for call in list_calls(shown))


def _find_gaps(window: Window, packed: PackedContext) -> set[int]:
    """Return the ordinals of the shown messages that follow a gap of the window, or a message that had no room."""
    shown = {message.ordinal for message in packed.conversation}
    dropped = packed.incomplete_ordinals - shown
    gaps: set[int] = set()
    is_open = False
    for message in (*window.pinned, *window.messages):
        is_open |= message.ordinal in window.gaps or message.ordinal in dropped
        if is_open and message.ordinal in shown:
            gaps.add(message.ordinal)
            is_open = False
    return gaps
