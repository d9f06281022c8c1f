"""What a stored message has besides its text, whatever its format: calls, results and pictures.

Within `decode_once`, each message is decoded a single time. Nothing is kept afterwards, so erasure has no cache to clear.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cached_property
from typing import Any, Final, NamedTuple, Protocol

from engram.chat_formats.anthropic_blocks import (
    REALTIME_ID_PREFIX,
    REALTIME_MARK,
    Block,
    is_responses_item,
    parse_call_arguments,
    to_anthropic_blocks,
)
from engram.chat_formats.attachments import Attachments, extract_attachments
from engram.chat_formats.provider_tools import is_provider_call
from engram.chat_formats.render import Dialect, Message, StoredMessage, render_for_dialect, restore_sanitized
from engram.chat_formats.written_form import to_written_form

CACHED_BYTES_MAX: Final = 32 * 1024 * 1024
"""A request may build an index on its way, and then reads all messages of a user."""

ENTRY_BYTES: Final = 2_000

_ARGUMENT_FIELDS: Final = ("action", "actions", "operation", "queries", "code", "revised_prompt")
"""Where the built-in tools of the Responses API have their arguments."""


class IdentifiedMessage(StoredMessage, Protocol):
    """A stored message with its id."""

    @property
    def message_id(self) -> str:
        """Some items of the Responses API are answered by it."""


class ToolCall(NamedTuple):
    """What the assistant told a tool to do."""

    name: str
    arguments: Mapping[str, Any]
    call_id: str | None
    """Empty if the API gives none. None: the provider ran the tool, so no other message has its result."""


class ToolIds(NamedTuple):
    """The ids of the calls that a message makes, and of those that it answers."""

    calls: frozenset[str] = frozenset()
    results: frozenset[str] = frozenset()


class DecodedMessage:
    """A message, read as far as it is asked. Its values are shared: to change one, start from `restore_sanitized`."""

    def __init__(self, message: IdentifiedMessage) -> None:
        self._message = message
        self.sent: Final = to_written_form(restore_sanitized(message), message.text)
        if message.message_id.startswith(REALTIME_ID_PREFIX) and "type" in self.sent:
            self.sent.update(REALTIME_MARK)
        self._renderings: dict[Dialect, Sequence[Message]] = {}
        self._attachments: dict[Dialect, Attachments] = {}

    @cached_property
    def blocks(self) -> Sequence[Block]:
        """Its content in Anthropic's form."""
        return to_anthropic_blocks(self.sent)

    @cached_property
    def is_item(self) -> bool:
        """Whether it was sent in the form of the Responses API."""
        return is_responses_item(self.sent)

    @cached_property
    def calls(self) -> Sequence[ToolCall]:
        """In their order, with those that the provider has run."""
        if "role" not in self.sent:
            return _read_item_call(self.sent)
        return [_read_call(block) for block in self.blocks if block["type"] == "tool_use" or is_provider_call(block)]

    @cached_property
    def block_ids(self) -> ToolIds:
        """Those that every API can take."""
        return ToolIds(
            frozenset(str(block.get("id")) for block in self.blocks if block["type"] == "tool_use"),
            frozenset(str(block.get("tool_use_id")) for block in self.blocks if block["type"] == "tool_result"),
        )

    @cached_property
    def ids(self) -> ToolIds:
        """Those that its own API pairs. A request for approval counts as a call."""
        if "role" in self.sent:
            return self.block_ids
        call_id = self.sent.get("call_id")
        if self.sent.get("type") in {"mcp_approval_request", "local_shell_call_output"}:
            call_id = call_id or self._message.message_id
        elif self.sent.get("type") == "mcp_approval_response":
            call_id = self.sent.get("approval_request_id")
        ids = frozenset(() if call_id is None else [call_id])
        return ToolIds(calls=ids) if self._message.role == "assistant" else ToolIds(results=ids)

    @cached_property
    def has_media(self) -> bool:
        """Whether it has a picture, a file or a sound."""
        return extract_attachments([self.sent], self._message.text).media > 0

    def render(self, dialect: Dialect) -> Sequence[Message]:
        """Return it as a request to an API has it."""
        if dialect not in self._renderings:
            self._renderings[dialect] = render_for_dialect(self.sent, self._message.role, dialect)
        return self._renderings[dialect]

    def extract_attachments(self, dialect: Dialect) -> Attachments:
        """Return what that form has besides the text."""
        if dialect not in self._attachments:
            self._attachments[dialect] = extract_attachments(self.render(dialect), self._message.text)
        return self._attachments[dialect]


class _Cache:
    def __init__(self) -> None:
        self.messages: dict[tuple[str | None, ...], DecodedMessage] = {}
        self.free_bytes = CACHED_BYTES_MAX


_cache: Final[ContextVar[_Cache | None]] = ContextVar("decoded_messages", default=None)


@contextmanager
def decode_once() -> Iterator[None]:
    """Share the decoded messages within one request, and with the threads that work for it."""
    cache = _Cache()
    token = _cache.set(cache)
    try:
        yield
    finally:
        _cache.reset(token)
        cache.free_bytes = 0  # a task that the request has started still refers to it
        cache.messages.clear()


def decode(message: IdentifiedMessage) -> DecodedMessage:
    """Return what a message has."""
    cache = _cache.get()
    if cache is None:
        return DecodedMessage(message)
    key = message.message_id, message.role, message.name, message.text, message.original
    decoded = cache.messages.get(key)
    if decoded is None:
        decoded = DecodedMessage(message)
        if cache.free_bytes > 0:
            cache.free_bytes -= ENTRY_BYTES + len(message.text) + 2 * len(message.original or "")
            cache.messages[key] = decoded
    return decoded


def _read_call(block: Block) -> ToolCall:
    call_id = None if is_provider_call(block) else block.get("id") or ""
    return ToolCall(str(block.get("name") or "tool"), parse_call_arguments(block.get("input")), call_id)


def _read_item_call(item: Message) -> Sequence[ToolCall]:
    kind = item.get("type") or ""
    if not kind.endswith("_call"):
        return ()
    built_in = {field: item[field] for field in _ARGUMENT_FIELDS if field in item}
    arguments = parse_call_arguments(item.get("arguments") or item.get("input") or built_in)
    return [ToolCall(item.get("name") or kind.removesuffix("_call"), arguments, item.get("call_id"))]
