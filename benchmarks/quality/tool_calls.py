"""Calls of a chat model that may answer with tool calls, which the node's own adapter does not read."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Annotated, Any, NamedTuple

import msgspec

from engram.chat_formats.reasoning import strip_reasoning
from engram.inference.chat import ChatError, TokenUsage
from engram.inference.remote.chat import CHARACTERS_PER_TOKEN, COMPLETE_FINISH_REASONS
from engram.inference.remote.lazy_client import LazyOpenAIClient


class Reply(NamedTuple):
    """A model's answer, or its tool calls."""

    text: str
    tool_names: list[str]
    """One for each call."""
    message: dict[str, Any]
    """As the server sent it: some want their reasoning and signatures back."""


class _Function(msgspec.Struct):
    name: str


class _ToolCall(msgspec.Struct):
    function: _Function


class _Message(msgspec.Struct):
    content: str | list[dict[str, Any]] | None = None
    tool_calls: list[_ToolCall] | None = None

    @property
    def text(self) -> str:
        """Its words, without reasoning."""
        parts = self.content if isinstance(self.content, list) else [{"text": self.content}]
        return strip_reasoning("".join(part.get("text") or "" for part in parts)).strip()


class _Choice(msgspec.Struct):
    message: dict[str, Any] | None = None
    finish_reason: str | None = None


class _Usage(msgspec.Struct):
    prompt_tokens: int | None = None
    completion_tokens: int | None = None
    total_tokens: int | None = None


class _Response(msgspec.Struct):
    choices: Annotated[list[_Choice], msgspec.Meta(min_length=1)]
    usage: _Usage | None = None


class ToolChat:
    """Sends the `arguments` of a prompt as they are, at temperature 0 unless the server refuses that."""

    def __init__(self, connection: LazyOpenAIClient, *, model: str, service_name: str, deadline_s: float) -> None:
        """The caller closes `connection`. Errors begin with `service_name`."""
        self._connection = connection
        self._model = model
        self._service_name = service_name
        self._deadline_s = deadline_s
        self._options = {"temperature": 0}

    async def complete(self, arguments: Mapping[str, Any], usage: TokenUsage) -> Reply:
        """Return a reply with tool calls or a complete text, and add its tokens to `usage`.

        Raises:
            ChatError: There is no such reply.
        """
        try:
            response = await self._send({**self._options, **arguments})
        except ChatError as error:
            if error.kind != "refused" or not self._options:
                raise
            response = await self._send(arguments)
            self._options = {}
        choice, reported = response.choices[0], response.usage or _Usage()
        input_tokens = reported.prompt_tokens or _estimate_tokens(arguments)
        output_tokens = reported.completion_tokens or _estimate_tokens(choice.message)
        usage.input += input_tokens
        usage.output += max(output_tokens, (reported.total_tokens or 0) - input_tokens)
        return self._parse_reply(choice.message or {}, choice.finish_reason or "")

    def _parse_reply(self, message: dict[str, Any], finish_reason: str) -> Reply:
        with suppress(msgspec.ValidationError):
            parsed = msgspec.convert(message, _Message)
            if parsed.tool_calls or (parsed.text and finish_reason.lower() in COMPLETE_FINISH_REASONS):
                return Reply(parsed.text, [call.function.name for call in parsed.tool_calls or ()], message)
        raise ChatError(f"{self._service_name} sent no complete answer or call", permanent=False, kind="useless")

    async def _send(self, arguments: Mapping[str, Any]) -> _Response:
        client = await self._connection.get_client()
        body = await client.chat(
            arguments["messages"],
            model=self._model,
            deadline_s=self._deadline_s,
            fields={name: value for name, value in arguments.items() if name != "messages"},
            service_name=self._service_name,
        )
        try:
            return msgspec.json.decode(body, type=_Response)
        except msgspec.MsgspecError, UnicodeDecodeError:
            raise ChatError(
                f"{self._service_name} sent {len(body)} bytes that are no answer", permanent=False
            ) from None


def _estimate_tokens(value: object) -> int:
    return len(msgspec.json.encode(value)) // CHARACTERS_PER_TOKEN
