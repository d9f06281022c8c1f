"""Memory for LlamaIndex: a chat history, and a block for `Memory` that adds relevant memories from all the user's conversations.

The history's `token_limit` also counts tool calls and images.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final, Self

from llama_index import core
from llama_index.core.base.llms.types import ChatMessage
from llama_index.core.memory import BaseMemory, BaseMemoryBlock
from pydantic import ConfigDict, Field

from engram_client.asynchronous.session import AsyncSession
from engram_client.chat_history import ChatHistory, HistoryEntry, Json, is_standalone, to_engram_messages
from engram_client.framework_messages import unwrap_framework_message
from engram_client.http.call import encode_json
from engram_client.owner_queries import RecallMode
from engram_client.synchronous.session import Session
from engram_client.wire import Role

FRAMEWORK: Final = "llama_index"

ROLES: Final[dict[str, Role]] = {
    "user": "user", "system": "system", "developer": "system", "tool": "tool", "function": "tool"
}  # fmt: skip
"""The role for each of LlamaIndex's roles; all others are `assistant`."""


MEDIA_TOKENS: Final = {"image": 256, "audio": 256, "video": 256, "document": 2048}
"""Tokens of a block, as LlamaIndex estimates them."""

BYTES_PER_TOKEN: Final = 2
"""Estimate for JSON, such as that of tool calls."""


class EngramMemory(BaseMemory):
    """The messages of a session, for `agent.run(text, memory=EngramMemory(session=...))`."""

    model_config = ConfigDict(arbitrary_types_allowed=True)

    session: Session = Field(exclude=True)
    token_limit: int = 30_000
    """Token budget of `get`, which returns the newest messages that fit."""

    @classmethod
    def class_name(cls) -> str:
        """Return the name that identifies the class in LlamaIndex's serialized data."""
        return "EngramMemory"

    @classmethod
    def from_defaults(cls, chat_history: list[ChatMessage] | None = None, llm: Any = None, **kwargs: Any) -> Self:
        """Return a memory; `session` is required. With `llm`, `token_limit` is by default three quarters of that model's context window."""
        if llm is not None:
            kwargs.setdefault("token_limit", llm.metadata.context_window * 3 // 4)
        memory = cls(**kwargs)
        if chat_history is not None:
            memory.set(chat_history)
        return memory

    @property
    def tokenizer_fn(self) -> Callable[[str], list[Any]]:
        """The tokenizer for chat engines to count their system prompt; without one they would reserve no tokens for it."""
        tokenizer: Callable[[str], list[Any]] = core.utils.get_tokenizer()
        return tokenizer

    def get(
        self,
        input: str | None = None,  # noqa: A002, ARG002 - as its base has it
        initial_token_count: int = 0,
        **_: Any,
    ) -> list[ChatMessage]:
        """Return the newest messages that fit beside a system prompt, oldest first; the newest is always there.

        If older ones are left out, answers and tool results at the beginning are dropped, too: no model accepts them first.

        Raises:
            ValueError: The system prompt alone, of `initial_token_count`, is over the limit.
        """
        remaining_tokens = self.token_limit - initial_token_count
        if remaining_tokens < 0:
            raise ValueError("Initial token count exceeds token limit")  # word for word as LlamaIndex says it
        included: list[HistoryEntry] = []
        for entry in self._entries_newest_first():
            remaining_tokens -= _estimate_tokens(entry)
            if remaining_tokens < 0 and included:
                break
            included.append(entry)
        while remaining_tokens < 0 and len(included) > 1 and included[-1].message.role in {"assistant", "tool"}:
            included.pop()
        return list(map(_decode_entry, reversed(included)))

    def get_all(self) -> list[ChatMessage]:
        """Return the whole history, oldest first."""
        return list(map(_decode_entry, ChatHistory(FRAMEWORK, self.session.messages()).entries))

    def put(self, message: ChatMessage) -> None:
        """Add a message."""
        self.put_messages([message])

    def put_messages(self, messages: list[ChatMessage]) -> None:
        """Add messages, in order."""
        self.session.add_all(each for message in messages for each in _encode_message(message))

    def set(self, messages: list[ChatMessage]) -> None:
        """Replace the history, as agents and chat engines do with a `chat_history`. What is taken out stays searchable."""
        self.session.add_all(
            ChatHistory(FRAMEWORK, self.session.messages()).plan_replacement(messages, _decode_entry, _encode_message)
        )

    def reset(self) -> None:
        """Erase all messages, also from searches; pinned facts stay."""
        self.session.clear()

    def _entries_newest_first(self) -> Iterator[HistoryEntry]:
        """Yield the history backwards, without reading the whole session unless it must be."""
        newer: set[str] = set()
        for message in self.session.messages(order="desc"):
            if not is_standalone(message):
                entries = ChatHistory(FRAMEWORK, self.session.messages()).entries
                yield from (entry for entry in reversed(entries) if entry.message.id not in newer)
                return
            newer.add(message.id)
            yield HistoryEntry(message, unwrap_framework_message(FRAMEWORK, message))


class EngramMemoryBlock(BaseMemoryBlock[str]):
    """For `Memory.from_defaults(memory_blocks=[...])`: stores messages that leave the short-term memory, and returns relevant ones."""

    session: AsyncSession = Field(exclude=True)
    name: str = "engram"
    max_tokens: int = 2000
    recall: RecallMode | None = None

    async def _aget(self, messages: list[ChatMessage] | None = None, **_: Any) -> str:
        user_texts = [message.content for message in messages or () if message.role == "user" and message.content]
        context = await self.session.context(
            user_texts[-1] if user_texts else None, max_tokens=self.max_tokens, scope="user", recall=self.recall
        )
        return context.context

    async def _aput(self, messages: Sequence[ChatMessage]) -> None:
        await self.session.add_all(each for message in messages for each in _encode_message(message))


def _estimate_tokens(entry: HistoryEntry) -> int:
    """Return how many tokens a message has: the node counts its text, and the rest is estimated, rather too high."""
    original = entry.value or {}
    others = [block for block in original.get("blocks") or () if block.get("block_type") != "text"]
    extra_fields = original.get("additional_kwargs")
    return (
        entry.message.tokens
        + sum(
            MEDIA_TOKENS.get(block.get("block_type")) or len(encode_json(block)) // BYTES_PER_TOKEN for block in others
        )
        + (len(encode_json(extra_fields)) // BYTES_PER_TOKEN if extra_fields else 0)
    )


def _encode_message(message: ChatMessage) -> list[Json]:
    role = ROLES.get(message.role.value, "assistant")
    text = message.content or str(message.additional_kwargs.get("refusal") or "")
    return to_engram_messages(FRAMEWORK, message.model_dump(mode="json"), role=role, text=text)


def _decode_entry(entry: HistoryEntry) -> ChatMessage:
    message, original = entry
    return ChatMessage(message.content, role=message.role) if original is None else ChatMessage.model_validate(original)
