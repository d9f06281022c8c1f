"""Gives the model of a run of the OpenAI Agents SDK the node's prompt. `EngramSession.with_prompt` is its entry.

It takes a session and a filter of the model's input together: the filter never sees the final answer, and a streamed run
calls it before the session has the question.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from secrets import token_hex
from typing import Any, Final, TypedDict

from agents import Handoff, ModelSettings, RunConfig
from agents.memory import Session, await_session_mutation
from agents.memory.session_settings import SessionSettings
from agents.models.fake_id import FAKE_RESPONSES_ID
from agents.run import CallModelData, ModelInputData

from engram_client.asynchronous.session import AsyncSession
from engram_client.prompt_options import PromptOptions

Item = Mapping[str, Any]

_REFUSED_SETTINGS: Final = (
    "call_model_input_filter",
    "session_input_callback",
    "handoff_input_filter",
    "nest_handoff_history",
)

_FAKE_ID_PREFIX: Final = "fake_"
"""Stands for the one id that the SDK gives to all items of a model without the Responses API."""

_NO_ID_PREFIX: Final = "none_"
"""Stands for the id of reasoning that has none."""

_CALL_ID_FIELDS: Final = ("call_id", "approval_request_id")
_COMPARED_FIELDS: Final = (*_CALL_ID_FIELDS, "type", "arguments", "output")
_COMPARED_ITEMS_MAX: Final = 20


class RunArguments(TypedDict):
    """Keyword arguments for `Runner.run`, `run_sync` and `run_streamed`: pass them with `**`."""

    session: Session
    run_config: RunConfig


class PromptedRun:
    """The session that the runner writes to, and the hooks that go with it."""

    def __init__(
        self, history: Session, memory: AsyncSession, to_message: Callable[[Item], Item], options: PromptOptions
    ) -> None:
        self.session_id = history.session_id
        self.session_settings: SessionSettings | None = None
        self._history = history
        self._memory = memory
        self._to_message = to_message
        self._options = options
        self._is_first_call = False
        self._agent: object = None
        self._first_items: Sequence[Item] = ()
        self._unstored_input: Sequence[Item] = ()
        self._is_input_stored_early = False
        self._last_added: Sequence[Item] = ()

    def build_arguments(self, config: RunConfig) -> RunArguments:
        """Return the runner's arguments, with a copy of `config` that has the hooks."""
        if not isinstance(config, RunConfig):
            raise TypeError(f"run_config is {config!r:.200}; it takes a RunConfig")
        for name in _REFUSED_SETTINGS:
            if getattr(config, name):
                raise ValueError(f"run_config has {name}, which with_prompt would undo: use only one of them")
        config = replace(
            config,
            call_model_input_filter=self._build_model_input,
            session_input_callback=self._begin_run,
            session_settings=SessionSettings(limit=0),
        )
        if self._options.get("cache_markers"):
            caching = ModelSettings(prompt_cache_options={"mode": "explicit"})
            config.model_settings = caching.resolve(config.model_settings)
        return {"session": self, "run_config": config}

    async def get_items(self, limit: int | None = None) -> list[Any]:
        """Return the newest items, or all, oldest first."""
        return list(await self._history.get_items(limit))

    async def add_items(self, items: list[Any]) -> None:
        """Add items, unless they are the input that the first prompt has stored."""
        if self._is_input_stored_early:
            self._is_input_stored_early = False
        else:
            await self._store(items)

    async def pop_item(self) -> Any:
        """Erase the newest item and return it."""
        return await self._history.pop_item()

    async def clear_session(self) -> None:
        """Erase all items."""
        await self._history.clear_session()

    def _begin_run(self, _history: list[Any], new_items: list[Any]) -> list[Any]:
        self._is_first_call = True
        self._unstored_input = new_items
        self._is_input_stored_early = False
        return new_items

    async def _store(self, items: Sequence[Item]) -> None:
        messages = [{**self._to_message(item), "id": _choose_message_id(item)} for item in items]
        await await_session_mutation(self._memory.add_all(messages))
        self._unstored_input = ()
        self._last_added = items

    async def _build_model_input(self, call: CallModelData[Any]) -> ModelInputData:
        if not (self._is_first_call or await self._is_own_call(call)):
            return call.model_data
        self._is_first_call = False
        self._agent = call.agent
        self._first_items = call.model_data.input[:1]
        _refuse_handoff_filters(call.agent.handoffs)
        if self._unstored_input:
            await self._store(self._unstored_input)
            self._is_input_stored_early = True
        prompt = await self._memory.prompt("responses", system=call.model_data.instructions, **self._options)
        items = list(map(_restore_item_id, prompt["input"]))
        match items:
            case [{"role": "system", "content": str(instructions)}, *conversation]:
                return ModelInputData(conversation, instructions)
            case _:  # instructions cannot have a cache marker
                return ModelInputData(items, None)

    async def _is_own_call(self, call: CallModelData[Any]) -> bool:
        """Return whether the input continues this session. An agent that runs as a tool inherits the filter, too."""
        items = call.model_data.input
        if call.agent is self._agent and items[:1] == self._first_items:
            return True
        if _share_a_call(items, self._last_added):
            return True
        return _share_a_call(items, await self.get_items(_COMPARED_ITEMS_MAX))  # a resumed run may have added nothing


def _share_a_call(items: Sequence[Item], stored: Sequence[Item]) -> bool:
    """Only calls and results tell: two agents may well have the same words, or the same empty reasoning."""
    calls = [list(map(item.get, _COMPARED_FIELDS)) for item in stored if item.keys() & _CALL_ID_FIELDS]
    return any(list(map(item.get, _COMPARED_FIELDS)) in calls for item in reversed(items))


def _refuse_handoff_filters(handoffs: Sequence[object]) -> None:
    for handoff in handoffs:
        if isinstance(handoff, Handoff) and (handoff.input_filter or handoff.nest_handoff_history):
            raise ValueError(
                f"the handoff to {handoff.agent_name!r} filters or nests the history, but with_prompt shows every agent "
                "the same conversation: remove that setting, or run the agent as a tool"
            )


def _choose_message_id(item: Item) -> str | None:
    """A prompt has reasoning only if the ids of a response's messages have the form that the API gives to items."""
    item_id: str | None = item.get("id")
    if item_id == FAKE_RESPONSES_ID:
        return _FAKE_ID_PREFIX + token_hex(8)
    if not item_id and item.get("type") == "reasoning":
        return _NO_ID_PREFIX + token_hex(8)
    return item_id or None


def _restore_item_id(item: Item) -> Any:
    item_id = item.get("id", "")
    if item_id.startswith(_FAKE_ID_PREFIX):
        return {**item, "id": FAKE_RESPONSES_ID}
    if item_id.startswith(_NO_ID_PREFIX):
        return {key: value for key, value in item.items() if key != "id"}
    return item
