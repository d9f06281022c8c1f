"""The items of a context response: the id and the origin of each piece. Pure."""

from typing import Annotated, Protocol

import msgspec
from msgspec import Meta

from engram.events import Role
from engram.projections.primary.rows import MessageRow
from engram.recall.context.render import format_timestamp


class ContextPiece(Protocol):
    """Anything that a context can show: a message, fact, summary or statement."""

    @property
    def text(self) -> str:
        """The text that is shown."""

    @property
    def tokens(self) -> int:
        """Token count of that text."""

    @property
    def log_index(self) -> int:
        """The entry that it comes from."""


class Item(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A piece that is shown, and where it comes from. `tokens` counts its text alone."""

    id: str
    tokens: int
    session_id: str
    index: int
    timestamp: str
    since: str | None = None
    """Of a summary: when the first message that it covers was said; `format_timestamp` is when the last one was."""
    role: Role | None = None
    name: str | None = None
    score: float | None = None
    similarity: float | None = None
    left_out_tokens: int | None = None
    """Of a message that is shown shortened, which has `tokens` there; None: it is whole."""
    message_id: Annotated[str, Meta(description="of a note: the message that it comes from")] | None = None
    excerpt: Annotated[str, Meta(description="with `explain`: its first 300 characters")] | None = None


def build_message_item(
    message: MessageRow,
    session_id: str,
    left_out_tokens: int | None = None,
    score: float | None = None,
    similarity: float | None = None,
) -> Item:
    """Return the item of a message of a session, in the conversation or as a memory."""
    return Item(
        id=message.message_id,
        tokens=message.tokens,
        session_id=session_id,
        index=message.log_index,
        timestamp=format_timestamp(message.at_ms if message.occurred_at_ms is None else message.occurred_at_ms),
        role=message.role,
        name=message.name,
        left_out_tokens=left_out_tokens,
        score=score,
        similarity=similarity,
    )
