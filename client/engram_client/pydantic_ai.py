"""Message history for Pydantic AI's agents.

result = await agent.run(text, message_history=await load(session))
await save(session, result.new_messages())
"""

from collections.abc import Iterator, Sequence
from typing import Final

from pydantic_ai.messages import (
    ModelMessage,
    ModelMessagesTypeAdapter,
    ModelRequest,
    ModelResponse,
    TextPart,
    ToolReturnPart,
    UserPromptPart,
)

from engram_client.asynchronous.session import AsyncSession
from engram_client.chat_history import ChatHistory, HistoryEntry, Json, is_standalone, to_engram_messages
from engram_client.client_types import check_client_type
from engram_client.errors import DeniedError
from engram_client.wire import Role

FRAMEWORK: Final = "pydantic_ai"


async def load(session: AsyncSession, *, latest: int | None = None) -> list[ModelMessage]:
    """Return the messages of a session for `message_history`: all, or the newest, oldest first."""
    check_client_type(AsyncSession, session)
    if latest is not None and all(map(is_standalone, messages := await session.latest(latest))):
        return list(map(_decode_entry, ChatHistory(FRAMEWORK, messages).entries))
    entries = ChatHistory(FRAMEWORK, await session.messages().all()).entries
    return list(map(_decode_entry, entries if latest is None else entries[-latest:]))


async def save(session: AsyncSession, messages: Sequence[ModelMessage]) -> None:
    """Add messages of a run: `result.new_messages()`. Those that the history has already, as `all_messages()` does, are skipped."""
    try:
        existing = await load(session, latest=len(messages))
    except DeniedError:  # a key that only writes
        existing = []
    # Messages have timestamps, so equal ones are the same, and not something that was said twice.
    stored = set(map(_dump_json, existing))
    await session.add_all(
        each for message in messages if _dump_json(message) not in stored for each in _encode_message(message)
    )


async def replace(session: AsyncSession, messages: Sequence[ModelMessage]) -> None:
    """Make `messages` the history: `result.all_messages()` after a history processor. What is taken out stays searchable."""
    check_client_type(AsyncSession, session)
    await session.add_all(
        ChatHistory(FRAMEWORK, await session.messages().all()).plan_replacement(
            messages, _decode_entry, _encode_message
        )
    )


def _dump_json(message: ModelMessage) -> bytes:
    data: bytes = ModelMessagesTypeAdapter.dump_json([message])
    return data


def _encode_message(message: ModelMessage) -> list[Json]:
    [value] = ModelMessagesTypeAdapter.dump_python([message], mode="json")
    return to_engram_messages(FRAMEWORK, value, role=_infer_role(message), text="\n".join(_extract_texts(message)))


def _infer_role(message: ModelMessage) -> Role:
    if isinstance(message, ModelResponse):
        return "assistant"
    return "user" if any(isinstance(part, UserPromptPart) for part in message.parts) else "tool"


def _extract_texts(message: ModelMessage) -> Iterator[str]:
    """Yield the texts, without instructions and thoughts."""
    for part in message.parts:
        if isinstance(part, TextPart):
            yield part.content
        elif isinstance(part, ToolReturnPart):
            yield part.model_response_str()
        elif isinstance(part, UserPromptPart):
            pieces = [part.content] if isinstance(part.content, str) else part.content
            yield from (piece for piece in pieces if isinstance(piece, str))


def _decode_entry(entry: HistoryEntry) -> ModelMessage:
    message, original = entry
    if original is not None:
        return ModelMessagesTypeAdapter.validate_python([original])[0]
    if message.role == "assistant":
        return ModelResponse(parts=[TextPart(message.content)])
    return ModelRequest(parts=[UserPromptPart(message.content)])
