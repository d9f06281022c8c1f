"""Chat history for LangChain, for `RunnableWithMessageHistory` and programs that keep one by hand."""

from collections.abc import Sequence
from contextlib import suppress

from langchain_core.chat_history import BaseChatMessageHistory
from langchain_core.messages import BaseMessage

from engram_client.chat_history import ChatHistory
from engram_client.client_types import check_client_type
from engram_client.errors import DeniedError
from engram_client.langchain_messages import FRAMEWORK, decode_entry, derive_message_id, encode_message
from engram_client.synchronous.session import Session


class EngramChatMessageHistory(BaseChatMessageHistory):
    """The messages of a session. The asynchronous methods are inherited from LangChain, and call these in a thread."""

    def __init__(self, session: Session) -> None:
        super().__init__()
        check_client_type(Session, session)
        self.session = session

    @property
    def messages(self) -> list[BaseMessage]:  # type: ignore[override]
        """The history, oldest first. Assign to it to trim or summarize it: what is taken out stays searchable."""
        return list(map(decode_entry, ChatHistory(FRAMEWORK, self.session.messages()).entries))

    @messages.setter
    def messages(self, messages: Sequence[BaseMessage]) -> None:
        self.session.add_all(
            ChatHistory(FRAMEWORK, self.session.messages()).plan_replacement(messages, decode_entry, encode_message)
        )

    def add_messages(self, messages: Sequence[BaseMessage]) -> None:
        """Add messages, in order. Of an agent's messages, those that `EngramMiddleware` has stored are not added again."""
        messages = list(messages)
        ids = list(map(derive_message_id, messages))
        with suppress(DeniedError):  # a key that only writes
            if any(ids) and (latest := self.session.latest(1)) and latest[0].id in ids:
                messages = messages[ids.index(latest[0].id) + 1 :]
        self.session.add_all(each for message in messages for each in encode_message(message))

    def clear(self) -> None:
        """Erase all messages, also from searches; pinned facts stay."""
        self.session.clear()
