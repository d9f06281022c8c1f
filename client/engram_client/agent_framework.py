"""History for Microsoft's Agent Framework: `Agent(client, context_providers=[EngramHistoryProvider(engram, user_id="ann")])`.

A provider with another `source_id` than the default writes to the session `ID#SOURCE_ID`.
"""

from collections.abc import Mapping, Sequence
from hashlib import sha256
from itertools import takewhile
from typing import Any, Final

from agent_framework import HistoryProvider, Message

from engram_client.asynchronous.client import AsyncEngram
from engram_client.asynchronous.session import AsyncSession
from engram_client.chat_history import ChatHistory, HistoryEntry, build_boundary_messages, to_engram_messages
from engram_client.client_types import check_client_type
from engram_client.errors import DeniedError
from engram_client.framework_messages import unwrap_framework_message
from engram_client.identifiers import new_id
from engram_client.wire import MessageView, Role

FRAMEWORK: Final = "agent_framework"

DEFAULT_SOURCE: Final = "engram"

ROLES: Final[dict[str, Role]] = {"user": "user", "system": "system", "tool": "tool"}
"""All other roles are `assistant`."""

ID_CHARACTERS_MAX: Final = 200

SOURCE_KEY: Final = "source_id"
"""In the `data` of a message: the provider that wrote it. Messages of version 0.1.0 have none."""
IS_SUMMARY: Final = "is_summary"
"""In the `data` of a message that compaction wrote."""

STORED_ID_KEY: Final = "engram_message_id"
"""Property of the copies that compaction works on."""
IS_NEW_TURN: Final = "engram_is_new_turn"
"""In the state, while a run is saved that cannot repeat a transcript."""


class EngramHistoryProvider(HistoryProvider):
    """Stores the messages of each of the framework's sessions in one of engram; each `source_id` has its own."""

    def __init__(
        self,
        client: AsyncEngram,
        *,
        user_id: str | None = None,
        agent_id: str | None = None,
        source_id: str = DEFAULT_SOURCE,
        **storage_options: Any,
    ) -> None:
        """`storage_options`: the framework's options for what is stored and loaded, such as `store_outputs=False`."""
        check_client_type(AsyncEngram, client)
        super().__init__(source_id, **storage_options)
        self._client = client
        self._owner: dict[str, Any] = {"user_id": user_id, "agent_id": agent_id}

    def session(self, session_id: str | None) -> AsyncSession:
        """Return the session that this provider writes to: with the default `source_id` it has the framework's id."""
        if session_id is None:
            raise ValueError("run the agent with a session: `agent.run(text, session=agent.create_session())`")
        name = session_id if self.source_id == DEFAULT_SOURCE else f"{session_id}#{self.source_id}"
        if name != session_id and len(name) > ID_CHARACTERS_MAX:
            name = sha256(name.encode()).hexdigest()
        return self._client.session(name, **self._owner)

    async def get_messages(
        self,
        session_id: str | None,
        *,
        state: dict[str, Any] | None = None,  # noqa: ARG002 - required by the base class
        **_others: Any,
    ) -> list[Message]:
        """Return the history of a session, oldest first."""
        return list(map(_decode_entry, (await self._load_history(session_id)).entries))

    async def save_messages(
        self,
        session_id: str | None,
        messages: Sequence[Message],
        *,
        state: dict[str, Any] | None = None,
        **_others: Any,
    ) -> None:
        """Add messages, in order. Of a transcript that is sent again, only those after the stored ones are added."""
        if messages and not (state or {}).get(IS_NEW_TURN):
            messages = messages[_count_already_stored(await self._load_transcript(session_id), messages) :]
        await self.session(session_id).add_all(each for message in messages for each in self._encode_message(message))

    async def before_run(self, *, agent: Any, session: Any, context: Any, state: dict[str, Any]) -> None:
        """Load the history. If a `CompactionProvider` will compact it after the run, put a copy into the state, where that provider expects it."""
        await self._store_compaction(context.session_id, state)
        await super().before_run(agent=agent, session=session, context=context, state=state)
        if any(self._is_compacted_by(provider) for provider in getattr(agent, "context_providers", ())):
            state["messages"] = list(map(_copy_for_compaction, (await self._load_history(context.session_id)).entries))

    async def after_run(self, *, agent: Any, session: Any, context: Any, state: dict[str, Any]) -> None:
        """Store the run, and what compaction did to the history."""
        await self._store_compaction(context.session_id, state)
        # One input and its answer are new even if they equal the last turn: "Go on." - "Done."
        state[IS_NEW_TURN] = len(context.input_messages) <= 1 and not self.store_context_messages
        try:
            await super().after_run(agent=agent, session=session, context=context, state=state)
        finally:
            del state[IS_NEW_TURN]

    def _is_compacted_by(self, provider: Any) -> bool:
        is_for_this = getattr(provider, "history_source_id", None) == self.source_id
        return is_for_this and getattr(provider, "after_strategy", None) is not None

    async def _store_compaction(self, session_id: str | None, state: dict[str, Any]) -> None:
        """Remove from the history the messages that compaction excluded from the copy, and add its summaries."""
        copies: Sequence[Message] = state.get("messages", ())
        included = [each for each in copies if not each.additional_properties.get("_excluded")]
        if len(included) == len(copies):
            return
        current = dict.fromkeys(entry.message.id for entry in (await self._load_history(session_id)).entries)
        copied = {each.additional_properties.get(STORED_ID_KEY) for each in copies}
        if not copied.isdisjoint(current):  # else the session was cleared, and a summary would bring it back
            parts = [
                each.additional_properties.get(STORED_ID_KEY)
                or self._encode_message(_with_unique_id(each), is_summary=True)
                for each in included
            ]
            later = [message_id for message_id in current if message_id not in copied]
            await self.session(session_id).add_all(build_boundary_messages([*parts, *later]))
        del state["messages"]

    async def _load_history(self, session_id: str | None) -> ChatHistory:
        messages = await self.session(session_id).messages().all()
        if self.source_id != DEFAULT_SOURCE and self.load_messages and session_id is not None:
            # Version 0.1.0 wrote to the session with the framework's id, whatever the source.
            shared = await self._client.session(session_id, **self._owner).messages().all()
            earlier = list(takewhile(lambda message: SOURCE_KEY not in _message_data(message), shared))
            if any(unwrap_framework_message(FRAMEWORK, message) for message in earlier):
                messages = earlier + messages
        return ChatHistory(FRAMEWORK, messages)

    async def _load_transcript(self, session_id: str | None) -> list[Message]:
        """Return all messages of a session, including those that compaction removed from its history."""
        try:
            history = await self._load_history(session_id)
        except DeniedError:  # a key that only writes
            return []
        return [_decode_entry(entry) for entry in history.all_entries if IS_SUMMARY not in _message_data(entry.message)]

    def _encode_message(self, message: Message, *, is_summary: bool = False) -> list[Mapping[str, Any]]:
        messages = to_engram_messages(
            FRAMEWORK, message.to_dict(), role=ROLES.get(message.role, "assistant"), text=message.text
        )
        marks = {SOURCE_KEY: self.source_id, **({IS_SUMMARY: True} if is_summary else {})}
        return [{**each, "data": {**each["data"], **marks}} for each in messages]


def _message_data(message: MessageView) -> Mapping[str, Any]:
    return message.data if isinstance(message.data, dict) else {}


def _decode_entry(entry: HistoryEntry) -> Message:
    if entry.value is not None:
        return Message.from_dict(entry.value)
    role = entry.message.role
    return Message(
        "assistant" if role == "tool" else role, [entry.message.content]
    )  # a tool's would need the id of a call


def _copy_for_compaction(entry: HistoryEntry) -> Message:
    message = _decode_entry(entry)
    message.additional_properties[STORED_ID_KEY] = entry.message.id
    return message


def _with_unique_id(summary: Message) -> Message:
    """Return a summary with a unique id and no group: the framework names both by the length of the history, which now repeats."""
    properties = {name: value for name, value in summary.additional_properties.items() if name != "_group"}
    return Message.from_dict({**summary.to_dict(), "message_id": new_id(), "additional_properties": properties})


def _count_already_stored(stored: Sequence[Message], incoming: Sequence[Message]) -> int:
    """Return how many leading incoming messages are already stored: their end matches that of the stored ones, over the shorter list."""
    old, new = [message.to_dict() for message in stored], [message.to_dict() for message in incoming]
    for end in range(len(new) if old else 0, 0, -1):
        if all(map(_is_same_message, reversed(old), (new[index] for index in reversed(range(end))))):
            is_one_input = min(end, len(old)) == 1 and stored[-1].role == "user" and not old[-1].get("message_id")
            if not is_one_input:  # a user may well say the same again
                return end
    return 0


def _is_same_message(one: Mapping[str, Any], other: Mapping[str, Any]) -> bool:
    if one.get("message_id") and other.get("message_id"):
        return bool(one["message_id"] == other["message_id"])
    return (one["role"], one["contents"]) == (other["role"], other["contents"])
