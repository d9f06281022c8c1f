"""Outlines: what compaction needs to know of each message. They are small, so those of a long run can be cached. Pure."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Literal, NamedTuple

from engram.chat_formats.render import Dialect
from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import has_user_text
from engram.recall.context.layout.render import INDENT, format_turn_prefix
from engram.recall.context.layout.token_costs import TokenCosts
from engram.recall.context.packing.originals import read_item
from engram.recall.context.packing.tool_calls import count_structure_tokens, drop_thinking
from engram.recall.prompt.shortening import keep_words, shorten_action
from engram.recall.prompt.step_lines import Detail, LineParts, format_line, read_line_parts

ID_FIELD_TOKENS: Final = 4
MADE_UP_ID_TOKENS: Final = 12
"""Pairing gives items their ids back, and makes one up for a call or a result that has none."""

COMPARED_CHARACTERS_MAX: Final = 500

Kind = Literal["request", "system", "reply", "result"]
"""`request` has words or pictures of the user; `reply` is the assistant's, with or without calls."""


class Outline(NamedTuple):
    """A message, by what its forms cost."""

    ordinal: int
    kind: Kind
    is_item: bool
    """Whether it is one of the items that make up a response of the Responses API."""
    when_ms: int
    tokens: int
    """Whole, without the thinking that counts only in its batch."""
    thinking_tokens: int
    shortened_tokens: int
    line_tokens: int
    outcome_tokens: int
    result_id_tokens: int
    """What these details add to its line."""
    spoken_tokens: int
    """Without calls and results."""
    line: LineParts
    short_text: str
    """That of a short request, to recognize a repetition."""


@dataclass(frozen=True)
class Outliner:
    """Outlines messages for one API. Equal outliners share their entries in the cache."""

    tokens: TokenCounter
    dialect: Dialect

    def __call__(self, messages: Sequence[MessageRow]) -> list[Outline]:
        """Return the outline of each message."""
        return list(map(self._outline, messages))

    def count(self, message: MessageRow) -> int:
        """Return what a message costs in a prompt."""
        tokens = count_structure_tokens(message, self.dialect, self.tokens.count)
        if message.text:
            tokens += TokenCosts(self.tokens).count_line(format_turn_prefix(message), message.text)
        if message.role == "assistant" and "_" in message.message_id and read_item(message, self.dialect):
            tokens += self.tokens.count(message.message_id) + ID_FIELD_TOKENS
        return tokens

    def _outline(self, stored: MessageRow) -> Outline:
        message = drop_thinking(stored)
        line = read_line_parts(message)
        kind = _classify(message, line)
        tokens = self.count(message)
        id_tokens = MADE_UP_ID_TOKENS * sum(not each.call_id for each in (*line.calls, *line.results))

        def count_form(form: MessageRow) -> int:
            return tokens if form is message else self.count(form)

        line_tokens = self._count_line(message.ordinal, line, Detail.NONE)
        is_request = kind == "request"
        return Outline(
            ordinal=message.ordinal,
            kind=kind,
            is_item=kind == "reply" and bool(read_item(message, "responses")),
            when_ms=message.when_ms,
            tokens=tokens + id_tokens,
            thinking_tokens=count_form(stored) - tokens,
            shortened_tokens=min(count_form(shorten_action(message, self.tokens)), tokens) + id_tokens,
            line_tokens=line_tokens,
            outcome_tokens=self._count_line(message.ordinal, line, Detail.OUTCOME) - line_tokens,
            result_id_tokens=sum(self.tokens.count(result.ids) for result in line.results),
            spoken_tokens=0 if kind == "result" else count_form(keep_words(message, self.tokens)),
            line=line,
            short_text=message.text if is_request and len(message.text) <= COMPARED_CHARACTERS_MAX else "",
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
    return "result" if line.results and not has_user_text(message) else "request"
