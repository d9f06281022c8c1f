"""Sessions for the OpenAI Agents SDK: `Runner.run(agent, text, session=EngramSession("trip", client, user_id="ann"))`.

The items of a run are messages of the Responses API, which a node accepts as they are. So contexts and searches include them, tool
calls too.

A message with over 1 MiB of text is refused, and under `with_prompt` shortened, whereas the other adapters split it.

Under `with_prompt`, the SDK does not load the history, so `to_input_list()` has only the current run. An app that keeps the
chat may pass all of it as input: the session follows it, and sets aside what an edit has replaced. Of an agent that
runs as a tool, only the result is stored, and its own input has no budget.
Reasoning that was stored without `with_prompt` is not sent back.

An agent with `tools=with_memory_tool(...)` can call `search_memory`, unless it runs as a tool. A look-up takes
a turn, and resets `tool_choice` like any call. A function in `tool_use_behavior` sees it, with an empty output.

Input that a guardrail rejects under `with_prompt` is erased, so its ids cannot be used again. If that fails, as with a key
that may not forget, a warning is logged, and the next run checks it again. A rejection at a handoff erases nothing.
"""

import inspect
from collections.abc import Mapping
from typing import Any, Final, Unpack, cast

from agents import RunConfig
from agents.items import TResponseInputItem
from agents.memory import OpenAIResponsesCompactionSession, await_session_mutation
from agents.memory.session_settings import SessionSettings, coerce_session_settings, resolve_session_limit

from engram_client.asynchronous.client import AsyncEngram
from engram_client.client_types import check_client_type
from engram_client.compacted_history import CompactedHistory
from engram_client.openai_agents_look_ups import with_memory_tool
from engram_client.openai_agents_run import PromptedRun, RunArguments
from engram_client.prompt_options import PromptOptions, check_prompt_options
from engram_client.wire import MessageView

__all__ = ["EngramSession", "with_memory_tool"]

RESERVED_FIELDS: Final = frozenset({"id", "name", "timestamp", "metadata", "data"})
"""Fields of an item that have another meaning for a node. They are stored in `data`, together with the fields that are null."""

ROLES: Final = frozenset({"user", "assistant", "system"})

JS_ITEM_FIELD: Final = "openai_agents_js"
"""The field in which the TypeScript client stores an item."""


class EngramSession:
    """A conversation of the SDK, and what engram adds: `memory.context()` and `memory.search()` over all that the user said.

    A cancelled write is completed first, as the SDK requires: else it could take effect after the next run has read the history.
    Compaction shortens the history, and all messages stay in `memory`.
    """

    def __init__(
        self,
        session_id: str,
        client: AsyncEngram,
        *,
        user_id: str | None = None,
        agent_id: str | None = None,
        session_settings: SessionSettings | dict[str, Any] | None = None,
    ) -> None:
        """`session_settings`: with `limit`, how many items a run is given."""
        check_client_type(AsyncEngram, client)
        self.session_id = session_id
        self.memory = client.session(session_id, user_id=user_id, agent_id=agent_id)
        self._history = CompactedHistory(self.memory, _message_to_item, _item_to_message)
        self._is_compacting = False
        self.session_settings: SessionSettings | None = (
            SessionSettings() if session_settings is None else coerce_session_settings(session_settings)
        )

    def with_prompt(self, run_config: RunConfig | None = None, **options: Unpack[PromptOptions]) -> RunArguments:
        """Return the arguments of a run that is stored here, and whose model gets `memory.prompt(**options)` at each step.

            await Runner.run(agent, text, **session.with_prompt(max_tokens=16_000))

        Raises:
            ValueError: `run_config` has its own way to choose the model's input.
        """
        check_prompt_options(options)
        run = PromptedRun(self, self.memory, _item_to_message, _message_to_item, options, run_config or RunConfig())
        return run.build_arguments()

    async def get_items(self, limit: int | None = None) -> list[TResponseInputItem]:
        """Return the newest items, or all, oldest first."""
        count = resolve_session_limit(limit, self.session_settings)
        if count is not None and count <= 0:
            return []
        return [cast("TResponseInputItem", entry.item) for entry in await self._history.latest(count)]

    async def add_items(self, items: list[TResponseInputItem]) -> None:
        """Add items, in order; those of one request are written together, all or none."""
        if items:
            await await_session_mutation(self._append_items(cast("list[Mapping[str, Any]]", items)))

    async def pop_item(self) -> TResponseInputItem | None:
        """Erase the newest item and return it. Concurrent calls get different items."""
        return cast("TResponseInputItem | None", await await_session_mutation(self._pop_newest()))

    async def clear_session(self) -> None:
        """Erase all items, also those that compaction took out of the history; pinned facts stay."""
        self._is_compacting = _is_called_by_compaction()
        await await_session_mutation(self._history.replace([]) if self._is_compacting else self.memory.clear())

    async def _atomic_replace_items(self, items: list[TResponseInputItem]) -> bool:
        """Replace the history. `OpenAIResponsesCompactionSession` calls this, if it exists, instead of clearing and adding."""
        await self._history.replace(cast("list[Mapping[str, Any]]", items))
        return True

    async def _append_items(self, items: list[Mapping[str, Any]]) -> None:
        if self._is_compacting:  # the history is empty, unless clearing it failed
            await self._history.replace([*(entry.item for entry in await self._history.latest()), *items])
            self._is_compacting = False
        else:
            await self.memory.add_all(map(_item_to_message, items))

    async def _pop_newest(self) -> Mapping[str, Any] | None:
        while newest := await self._history.latest(1):
            if await self.memory.forget(newest[0].message_id):
                return newest[0].item
        return None


def _is_called_by_compaction() -> bool:
    """Return whether the SDK is clearing the session in order to replace or restore its history.

    It does so when another session stands between its own and this one, since that hides `_atomic_replace_items`. Only the
    call stack then tells a compaction from the program's own `clear_session`.
    """
    frame = inspect.currentframe()
    while frame := frame and frame.f_back:
        if frame.f_globals.get("__name__") == OpenAIResponsesCompactionSession.__module__:
            return frame.f_code.co_name != "clear_session"
    return False


def _item_to_message(item: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the engram message for an item."""
    reserved = {key: value for key, value in item.items() if key in RESERVED_FIELDS or value is None}
    fields = {key: value for key, value in item.items() if key not in reserved}
    if isinstance(name := item.get("name"), str):
        fields["name"] = name  # of the tool: contexts say which was called
    if (
        "role" in fields
        or str(fields.get("type")).endswith(("_call", "_call_output"))
        or fields.get("type") == "reasoning"
    ):
        return {**fields, "data": {"aside": reserved}}
    return {**fields, "role": "assistant", "data": {"aside": reserved, "has_no_role": True}}


def _message_to_item(message: MessageView) -> Mapping[str, Any] | None:
    """Return the item for a message; None if it has none, such as a tool's message that another program wrote."""
    fields = message.original or {"role": message.role, "content": message.content}
    if not isinstance(message.data, dict) or "aside" not in message.data:
        if (item := fields.get(JS_ITEM_FIELD, {})).get("type") == "compaction":  # it stands for all that came before it
            return {key: item[key] for key in ("type", "id", "encrypted_content") if key in item}
        plain = {"role": message.role, "content": message.content}
        return plain if message.role in ROLES and message.content else None
    item = {**fields, **message.data["aside"]}
    item.pop("reply_to", None)  # it is for engram, and the API refuses unknown fields
    if message.data.get("has_no_role"):
        item.pop("role", None)
    return item
