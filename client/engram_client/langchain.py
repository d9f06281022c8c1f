"""Chat history for LangChain, for `RunnableWithMessageHistory` and programs that keep one by hand."""

from collections.abc import Sequence
from typing import Final

from langchain_core.chat_history import BaseChatMessageHistory
from langchain_core.messages import BaseMessage, convert_to_messages, message_to_dict, messages_from_dict

from engram_client.chat_history import ChatHistory, HistoryEntry, Json, to_engram_messages
from engram_client.client_types import check_client_type
from engram_client.synchronous.session import Session
from engram_client.wire import Role

FRAMEWORK: Final = "langchain"

ROLES: Final[dict[str, Role]] = {"human": "user", "system": "system", "tool": "tool", "function": "tool"}
"""The role for each of LangChain's message types; all others are `assistant`."""


class EngramChatMessageHistory(BaseChatMessageHistory):
    """The messages of a session. The asynchronous methods are inherited from LangChain, and call these in a thread."""

    def __init__(self, session: Session) -> None:
        super().__init__()
        check_client_type(Session, session)
        self.session = session

    @property
    def messages(self) -> list[BaseMessage]:  # type: ignore[override]
        """The history, oldest first. Assign to it to trim or summarize it: what is taken out stays searchable."""
        return list(map(_decode_entry, ChatHistory(FRAMEWORK, self.session.messages()).entries))

    @messages.setter
    def messages(self, messages: Sequence[BaseMessage]) -> None:
        self.session.add_all(
            ChatHistory(FRAMEWORK, self.session.messages()).plan_replacement(messages, _decode_entry, _encode_message)
        )

    def add_messages(self, messages: Sequence[BaseMessage]) -> None:
        """Add messages, in order."""
        self.session.add_all(each for message in messages for each in _encode_message(message))

    def clear(self) -> None:
        """Erase all messages, also from searches; pinned facts stay."""
        self.session.clear()


def _encode_message(message: BaseMessage) -> list[Json]:
    return to_engram_messages(
        FRAMEWORK, message_to_dict(message), role=ROLES.get(message.type, "assistant"), text=str(message.text)
    )


def _decode_entry(entry: HistoryEntry) -> BaseMessage:
    message, value = entry
    if value is not None:
        return messages_from_dict([value])[0]
    role = "assistant" if message.role == "tool" else message.role  # a `ToolMessage` would need the id of a call
    return convert_to_messages([(role, message.content)])[0]
