"""Outlines: what compaction needs to know of each message. They are small, so those of a long run can be cached. Pure."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Literal, NamedTuple

from engram.chat_formats.decoding import decode
from engram.chat_formats.look_ups import list_look_ups
from engram.chat_formats.reasoning_fields import (
    is_reasoning_item,
    needs_reasoning_item,
)
from engram.chat_formats.render import Dialect
from engram.chat_formats.tool_use import list_calls
from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.turns import is_request
from engram.recall.context.layout.render import INDENT, format_turn_prefix
from engram.recall.context.layout.reply_remarks import estimate_remark
from engram.recall.context.layout.token_costs import TokenCosts
from engram.recall.context.packing.originals import read_item
from engram.recall.context.packing.speaker_labels import count_label_tokens
from engram.recall.context.packing.tool_calls import count_look_up_tokens, count_structure_tokens
from engram.recall.prompt.steps.lines import ARGUMENTS_CHARACTERS, Detail, LineParts, format_line, read_line_parts
from engram.recall.prompt.steps.shortening import drop_pictures, drop_reasoning, keep_words, shorten_action

ID_FIELD_TOKENS: Final = 4
MADE_UP_ID_TOKENS: Final = 12
"""Pairing gives items their ids back, and makes one up for a call or a result that has none."""

COMPARED_CHARACTERS_MAX: Final = 500

type Kind = Literal["request", "system", "reply", "result"]
"""`request` has words or pictures of the user; `reply` is the assistant's, with or without calls."""


class Outline(NamedTuple):
    """A message, by what its forms cost."""

    ordinal: int
    kind: Kind
    is_item: bool
    """Whether it is one of the items that make up a response of the Responses API."""
    when_ms: int
    tokens: int
    """Whole, without the reasoning, which stays only in its batch."""
    reasoning_tokens: int
    shortened_tokens: int
    line_tokens: int
    outcome_tokens: int
    """What the details add to its line."""
    spoken_tokens: int
    """Without calls and results."""
    line: LineParts
    short_text: str | None
    """That of a short request or system message, to recognize a repetition."""
    caption_tokens: int
    """Of a request with pictures, without those; else 0."""
    tools: tuple[str, ...]
    """The names of those that it calls."""
    has_long_arguments: bool
    """Whether its line has little of them."""
    has_complete_line: bool
    is_reasoning: bool
    needs_reasoning: bool
    """Whether it is an item of reasoning, or one that is invalid without that."""
    look_up_ids: tuple[str, ...] = ()
    """Of the calls that need no stored result."""
    is_screenshot: bool = False
    """Whether it is a user's picture right after a result, which Chat Completions cannot have in the result itself."""


@dataclass(frozen=True)
class Outliner:
    """Outlines messages for one API. Equal outliners share their entries in the cache."""

    tokens: TokenCounter
    dialect: Dialect
    has_memory_tool: bool = False

    def __call__(self, messages: Sequence[MessageRow]) -> list[Outline]:
        """Return the outline of each message."""
        return list(map(self._outline, messages))

    def count(self, message: MessageRow) -> int:
        """Return what a message costs in a prompt."""
        tokens = count_structure_tokens(message, self.dialect, self.tokens.count)
        if self.has_memory_tool:
            tokens += count_look_up_tokens(message, self.tokens.count)
        if message.text:
            tokens += TokenCosts(self.tokens).count_line(format_turn_prefix(message), message.text)
        if message.role == "user":
            tokens += estimate_remark(message)
        if message.name:
            tokens += count_label_tokens(message, self.tokens.count)
        if message.role == "assistant" and "_" in message.message_id and read_item(message, self.dialect):
            tokens += self.tokens.count(message.message_id) + ID_FIELD_TOKENS
        return tokens

    def _outline(self, stored: MessageRow) -> Outline:
        message = drop_reasoning(stored)
        item = read_item(message, self.dialect) if message.role == "assistant" else {}
        is_reasoning = is_reasoning_item(item)
        line = read_line_parts(message)
        kind = _classify(message, line)
        stored_tokens = self.count(stored)
        tokens = stored_tokens if message is stored else self.count(message)
        if is_reasoning:
            tokens = 0
        id_tokens = MADE_UP_ID_TOKENS * sum(not each.call_id for each in (*line.calls, *line.results))

        def count_form(form: MessageRow) -> int:
            return tokens if form is message else self.count(form)

        line_tokens = self._count_line(message.ordinal, line, Detail.NONE)
        is_compared = kind in {"request", "system"} and len(message.text) <= COMPARED_CHARACTERS_MAX
        has_pictures = kind == "request" and not line.results and decode(message).has_media
        return Outline(
            ordinal=message.ordinal,
            kind=kind,
            is_item=kind == "reply" and bool(read_item(message, "responses")),
            when_ms=message.when_ms,
            tokens=tokens + id_tokens,
            reasoning_tokens=max(stored_tokens - tokens, 0),
            shortened_tokens=min(count_form(shorten_action(message, self.tokens)), tokens) + id_tokens,
            line_tokens=line_tokens,
            outcome_tokens=self._count_line(message.ordinal, line, Detail.OUTCOME) - line_tokens,
            spoken_tokens=0 if kind == "result" else count_form(keep_words(message, self.tokens)),
            line=line,
            short_text=message.text if is_compared else None,
            caption_tokens=self.count(drop_pictures(message, self.tokens)) if has_pictures else 0,
            tools=tuple(call.name[:COMPARED_CHARACTERS_MAX] for call in list_calls(message)),
            has_long_arguments=any(len(str(call.arguments)) > ARGUMENTS_CHARACTERS for call in list_calls(message)),
            has_complete_line=line.is_complete,
            is_reasoning=is_reasoning,
            needs_reasoning=needs_reasoning_item(item),
            look_up_ids=tuple(call.call_id or "" for call in list_look_ups(message) if self.has_memory_tool),
        )

    def _count_line(self, ordinal: int, line: LineParts, detail: Detail) -> int:
        if line.words or line.calls:
            return self.tokens.count(f"{INDENT}{format_line(ordinal, [line], detail)}")
        return sum(self.tokens.count(f" → {result.format(detail)}\n") for result in line.results)


def _classify(message: MessageRow, line: LineParts) -> Kind:
    if message.role == "assistant":
        return "reply"
    if message.role == "system":
        return "system"
    return "result" if line.results and not is_request(message) else "request"
