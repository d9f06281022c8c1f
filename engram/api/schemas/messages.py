"""Request and response structs of messages, besides `resources.NewMessage`."""

from collections.abc import Mapping
from typing import Annotated, Any, Literal

from msgspec import UNSET, Meta, Raw, Struct, UnsetType

from engram.api.http.common_schemas import Id
from engram.api.schemas.resources import Count, LogIndex
from engram.events import MetadataValue, Role
from engram.projections.primary.rows import EmbeddingStatus


class ChatMessage(Struct, kw_only=True):
    """A message as the chat APIs of OpenAI and Anthropic take and return them: kept whole, found by its texts.

    It may have any other field of theirs. A message that is a `NewMessage` is not one of these.
    """

    role: Role | Literal["developer", "function"]
    content: str | list[dict[str, Any]] | None = None
    tool_calls: list[dict[str, Any]] | None = None
    tool_call_id: str | None = None


class MessageDone(Struct, kw_only=True):
    """The result for one message of a batch."""

    id: Id
    index: LogIndex
    status: Literal["created", "duplicate"]


class MessagesDone(Struct, kw_only=True):
    """The results of a batch, in its order."""

    messages: list[MessageDone]


class MessageView(Struct, kw_only=True):
    """A message."""

    id: Id
    role: Role
    content: str
    name: str | None
    timestamp: Annotated[str, Meta(description="the client's time, else `created_at`")]
    created_at: str
    tokens: Count
    index: LogIndex
    embedding: EmbeddingStatus
    metadata: Mapping[str, MetadataValue]
    data: Annotated[Raw, Meta(description="JSON that the client attached")] | UnsetType = UNSET
    original: (
        Annotated[
            Raw,
            Meta(
                description="the message as it was sent, where it said more than `role` and `content`: without `id`,"
                " `name`, `timestamp`, `metadata` and `data`, which stand beside"
            ),
        ]
        | UnsetType
    ) = UNSET


class MessageList(Struct, kw_only=True):
    """A page of messages."""

    messages: list[MessageView]
    next_cursor: str | None
