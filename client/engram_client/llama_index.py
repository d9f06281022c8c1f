"""Memory for LlamaIndex: a chat history, and a block for `Memory` that adds relevant memories from all the user's conversations."""

from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final, Self

from llama_index import core
from llama_index.core.base.llms.types import ChatMessage
from llama_index.core.memory import BaseMemory, BaseMemoryBlock
from pydantic import ConfigDict, Field

from engram_client.asynchronous.session import AsyncSession
from engram_client.call import encode
from engram_client.chat_history import Entry, History, Json, is_plain, to_messages
from engram_client.framework_messages import carried
from engram_client.synchronous.session import Session
from engram_client.wire import Role

KIND: Final = "llama_index"

ROLES: Final[dict[str, Role]] = {
    "user": "user", "system": "system", "developer": "system", "tool": "tool", "function": "tool"
}  # fmt: skip
"""The role for each of LlamaIndex's roles; all others are `assistant`."""


MEDIA_TOKENS: Final = {"image": 256, "audio": 256, "video": 256, "document": 2048}
"""Tokens of a block, as LlamaIndex estimates them."""

BYTES_A_TOKEN: Final = 2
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
        room = self.token_limit - initial_token_count
        if room < 0:
            raise ValueError("Initial token count exceeds token limit")  # word for word as LlamaIndex says it
        shown: list[Entry] = []
        for entry in self._newest_first():
            room -= _tokens(entry)
            if room < 0 and shown:
                break
            shown.append(entry)
        while room < 0 and len(shown) > 1 and shown[-1].message.role in {"assistant", "tool"}:
            shown.pop()
        return list(map(_read, reversed(shown)))

    def get_all(self) -> list[ChatMessage]:
        """Return the whole history, oldest first."""
        return list(map(_read, History(KIND, self.session.messages()).entries))

    def put(self, message: ChatMessage) -> None:
        """Add a message."""
        self.put_messages([message])

    def put_messages(self, messages: list[ChatMessage]) -> None:
        """Add messages, in order."""
        self.session.add_all(each for message in messages for each in _written(message))

    def set(self, messages: list[ChatMessage]) -> None:
        """Replace the history, as agents and chat engines do with a `chat_history`. What is taken out stays searchable."""
        self.session.add_all(History(KIND, self.session.messages()).replace(messages, _read, _written))

    def reset(self) -> None:
        """Erase all messages, also from searches; pinned facts stay."""
        self.session.clear()

    def _newest_first(self) -> Iterator[Entry]:
        """Yield the history backwards, without reading the whole session unless it must be."""
        newer: set[str] = set()
        for message in self.session.messages(order="desc"):
            if not is_plain(message):
                entries = History(KIND, self.session.messages()).entries
                yield from (entry for entry in reversed(entries) if entry.message.id not in newer)
                return
            newer.add(message.id)
            yield Entry(message, carried(KIND, message))


class EngramMemoryBlock(BaseMemoryBlock[str]):
    """For `Memory.from_defaults(memory_blocks=[...])`: stores messages that leave the short-term memory, and returns relevant ones."""

    session: AsyncSession = Field(exclude=True)
    name: str = "engram"
    max_tokens: int = 2000

    async def _aget(self, messages: list[ChatMessage] | None = None, **_: Any) -> str:
        said = [message.content for message in messages or () if message.role == "user" and message.content]
        context = await self.session.context(said[-1] if said else None, max_tokens=self.max_tokens, scope="user")
        return context.context

    async def _aput(self, messages: Sequence[ChatMessage]) -> None:
        await self.session.add_all(each for message in messages for each in _written(message))


def _tokens(entry: Entry) -> int:
    """Return how many tokens a message has: the node counts its text, and the rest is estimated, rather too high."""
    kept = entry.value or {}
    others = [block for block in kept.get("blocks") or () if block.get("block_type") != "text"]
    aside = kept.get("additional_kwargs")
    return (
        entry.message.tokens
        + sum(MEDIA_TOKENS.get(block.get("block_type")) or len(encode(block)) // BYTES_A_TOKEN for block in others)
        + (len(encode(aside)) // BYTES_A_TOKEN if aside else 0)
    )


def _written(message: ChatMessage) -> list[Json]:
    role = ROLES.get(message.role.value, "assistant")
    return to_messages(KIND, message.model_dump(mode="json"), role=role, text=message.content or "")


def _read(entry: Entry) -> ChatMessage:
    message, kept = entry
    return ChatMessage(message.content, role=message.role) if kept is None else ChatMessage.model_validate(kept)
