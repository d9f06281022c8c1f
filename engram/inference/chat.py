"""What callers of a chat model send, are charged for, and get when a call fails."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final, Literal, NamedTuple, TypedDict

from engram.errors import UnavailableError


class ChatMessage(TypedDict):
    """One message of a prompt."""

    role: Literal["system", "user", "assistant"]
    content: str


class ChatRequest(NamedTuple):
    """A prompt, and further fields of its request."""

    messages: Sequence[ChatMessage]
    options: Mapping[str, object] = {}
    """The most important first. Those that a server refuses are left out."""
    fallbacks: Mapping[str, object] = {}
    """For some options, the value to try before leaving them out."""


@dataclass(slots=True)
class TokenUsage:
    """The tokens of one or more requests, failed ones included: as the server counts them, else estimated."""

    input: int = 0
    output: int = 0

    @property
    def total(self) -> int:
        """Tokens read and written."""
        return self.input + self.output


type FailureKind = Literal["failed", "busy", "unpaid", "refused", "late", "cut", "useless"]
"""Any other failure of the server; it asks to try again later; the account has no credit; a request that it finds invalid; no answer in
time; an answer that the server ended early; one that is not what was asked for.

With the last two the server works, and only this prompt has no answer.
"""


BUSY_REASON_PREFIX: Final = "the model's server is busy"
"""Begins the reason for a pause that ends by itself."""


class ChatError(UnavailableError):
    """A chat model gave no usable answer. The message never contains client text or a library's error message."""

    code = "model_failed"

    def __init__(
        self,
        detail: str,
        *,
        permanent: bool,
        retry_after_s: float | None = None,
        read_share: float | None = None,
        kind: FailureKind = "failed",
    ) -> None:
        super().__init__(detail)
        self.permanent = permanent
        """The same request will fail again: the text, the key or the model is wrong."""
        self.retry_after_s = retry_after_s
        """The pause that the server asks for."""
        self.read_share = read_share
        """The share of the prompt that the model has read, if not all: a shorter one fits."""
        self.kind: FailureKind = kind
        self.field: str | None = None
        """The field of the request that the server objects to, if it says."""
        self.is_model_unknown = False
        self.blames_prompt = False
        """The server says that it refuses the request because of its prompt."""

    @property
    def is_postponed(self) -> bool:
        """Whether the server takes no such request at the moment. That never counts against the prompt."""
        return self.kind in {"busy", "unpaid"}


def object_schema(**properties: Mapping[str, object]) -> Mapping[str, object]:
    """Return the JSON schema of an object. OpenAI's strict mode demands that all properties are required, and no others allowed."""
    return {"type": "object", "properties": properties, "required": list(properties), "additionalProperties": False}


def build_json_request(messages: Sequence[ChatMessage], name: str, schema: Mapping[str, object]) -> ChatRequest:
    """Return a request for an answer in JSON. The prompt must describe the format, too: not every server takes a schema."""
    response_format = {"type": "json_schema", "json_schema": {"name": name, "strict": True, "schema": schema}}
    return ChatRequest(
        messages, {"response_format": response_format, "temperature": 0}, {"response_format": {"type": "json_object"}}
    )
