"""The items of a context response: the id and the origin of each piece. Pure."""

from collections.abc import Sequence
from typing import Annotated, Protocol, cast

import msgspec
from msgspec import Meta

from engram.events import Role
from engram.projections.primary.rows import MessageRow
from engram.recall.context.layout.render import format_timestamp


class ContextPiece(Protocol):
    """Anything that a context can show: a message, fact, summary, statement or passage of a file."""

    @property
    def text(self) -> str:
        """The text that is shown."""

    @property
    def tokens(self) -> int:
        """Token count of that text."""

    @property
    def log_index(self) -> int:
        """The entry that it comes from."""


def replace_text(piece: ContextPiece, text: str, tokens: int) -> ContextPiece:
    """Return a piece with another text. All pieces are named tuples, which a protocol cannot express."""
    return cast(MessageRow, piece)._replace(text=text, tokens=tokens)


class Item(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A piece that is shown, and where it comes from. `tokens` counts its text alone."""

    id: Annotated[str, Meta(description="the id of the message, fact, statement, note, summary or passage")]
    tokens: Annotated[int, Meta(description="the length of its text in cl100k_base tokens")]
    session_id: Annotated[str, Meta(description="empty: the item belongs to the user or the agent, not to a session")]
    index: Annotated[int, Meta(description="the log index at which it was written; 0 for today's date")]
    timestamp: Annotated[str, Meta(description="its time; for a summary, that of the last message that it covers")]
    since: Annotated[str, Meta(description="for a summary: the time of the first message that it covers")] | None = None
    role: Annotated[Role | None, Meta(description="for a message: who wrote it")] = None
    name: Annotated[str, Meta(description="for a message: the speaker")] | None = None
    score: Annotated[float, Meta(description="for a memory, with `explain`: its score in the search")] | None = None
    similarity: (
        Annotated[float, Meta(description="for a memory, with `explain`: its cosine similarity to the query")] | None
    ) = None
    left_out_tokens: (
        Annotated[int, Meta(description="for a shortened message: the tokens that are not shown")] | None
    ) = None
    message_id: Annotated[str, Meta(description="of a note: the message that it comes from")] | None = None
    excerpt: Annotated[str, Meta(description="with `explain`: its first 300 characters")] | None = None
    file: Annotated[str, Meta(description="for a passage: the name of its file")] | None = None
    page: Annotated[int, Meta(description="for a passage of a file with pages: its page, from 1")] | None = None
    heading: Annotated[str, Meta(description="for a passage: the nearest heading above it")] | None = None
    headings: (
        Annotated[Sequence[str], Meta(description="for a passage: all headings above it, the outermost first")] | None
    ) = None
    text: (
        Annotated[str, Meta(description="for a passage, and for a message of a look-up by itself: its text")] | None
    ) = None
    user_id: Annotated[str, Meta(description="for a passage: the user who has the file")] | None = None
    agent_id: Annotated[str, Meta(description="for a passage: the agent that has the file")] | None = None
    project: Annotated[str, Meta(description="for a passage: the project that has the file")] | None = None
    guess: Annotated[
        bool,
        Meta(
            description="true: a memory or passage that may be unrelated, and is shown because the budget had room, or as a `plea`"
        ),
    ] = False
    masked: Annotated[bool, Meta(description="true: a secret or a code in it is shown as `[hidden]`")] = False
    shared_by: Annotated[str, Meta(description="the user of `shared` whose memory it is from")] | None = None
    in_whole_memory: Annotated[
        bool,
        Meta(
            description="true: a prompt has this message whatever is asked: all of its memory fits, or it is in the profile"
        ),
    ] = False


def build_message_item(
    message: MessageRow,
    session_id: str,
    left_out_tokens: int | None = None,
    score: float | None = None,
    similarity: float | None = None,
    *,
    is_guess: bool = False,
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
        guess=is_guess,
        shared_by=message.shared_by,
    )
