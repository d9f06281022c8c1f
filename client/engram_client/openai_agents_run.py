"""Gives the model of a run of the OpenAI Agents SDK the node's prompt. `EngramSession.with_prompt` is its entry.

It takes a session and a filter of the model's input together: the filter never sees the final answer, and a streamed run
calls it before the session has the question.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import replace
from itertools import groupby, takewhile
from secrets import token_hex
from typing import Any, Final, TypedDict

from agents import Agent, Handoff, InputGuardrailResult, InputGuardrailTripwireTriggered, ModelSettings, RunConfig
from agents.memory import Session, await_session_mutation
from agents.memory.session_settings import SessionSettings
from agents.models.fake_id import FAKE_RESPONSES_ID
from agents.run import CallModelData, ModelInputData

from engram_client import openai_agents_claude as claude
from engram_client import run_system
from engram_client.app_chat import STOPPED_MARK, AppChat
from engram_client.asynchronous.run_memory import AsyncRunMemory, Changes
from engram_client.asynchronous.session import AsyncSession
from engram_client.call_context import renew_files
from engram_client.errors import EngramError
from engram_client.framework_look_ups import explain_placeholders
from engram_client.framework_messages import WITHHELD_TEXT
from engram_client.identifiers import new_id
from engram_client.message_limits import fit_message, mend_texts
from engram_client.openai_agents_guardrails import Check, WatchedGuardrails
from engram_client.openai_agents_look_ups import add_tool_to_step, has_memory_tool, has_own_search, uses_memory_tool
from engram_client.outage import SHORT_WAIT_S
from engram_client.prompt_options import PromptOptions, resolve_prompt_options
from engram_client.wire import MessageView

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

_INPUT_FIELD: Final = "is_run_input"
"""Marks a question in its `data`. What an app has added by itself is not for guardrails to erase."""

_ERASURE_TIMEOUT_S: Final = 2
"""The runner learns of a rejection only after the erasure, and beside a parallel guardrail its tools go on until then."""

_logger = logging.getLogger("engram_client")


class RunArguments(TypedDict):
    """Keyword arguments for `Runner.run`, `run_sync` and `run_streamed`: pass them with `**`."""

    session: Session
    run_config: RunConfig


class PromptedRun:
    """The session that the runner writes to, and the hooks that go with it."""

    def __init__(
        self,
        history: Session,
        memory: AsyncSession,
        to_message: Callable[[Item], Item],
        to_item: Callable[[MessageView], Item | None],
        options: PromptOptions,
        config: RunConfig,
    ) -> None:
        _check_config(config)
        self.session_id = history.session_id
        self.session_settings: SessionSettings | None = None
        self._history = history
        self._memory = memory
        self._to_message = to_message
        self._to_item = to_item
        self._options = options
        self._run_memory = AsyncRunMemory(memory, options)
        self._is_first_call = False
        self._agent: object = None
        self._first_items: Sequence[Item] = ()
        self._unstored_input: Sequence[Item] = ()
        self._is_input_stored_early = False
        self._last_added: Sequence[Item] = ()
        self._opening_count = 0
        self._changes: Changes | None = None
        self._steps: list[Item] = []
        self._stored_step_count = 0
        self._system_texts: Sequence[str] | None = None
        self._input: Sequence[Item] = ()
        self._input_ids: Sequence[str] = ()
        self._unanswered: Sequence[Sequence[MessageView]] = ()
        self._config = config
        self._guardrails = WatchedGuardrails(config.input_guardrails or (), self._check_input)
        self._rejection: InputGuardrailResult | None = None
        self._writing = asyncio.Lock()

    def build_arguments(self) -> RunArguments:
        """Return the runner's arguments, with a copy of the app's `RunConfig` that has the hooks."""
        config = replace(
            self._config,
            call_model_input_filter=self._build_model_input,
            session_input_callback=self._begin_run,
            session_settings=SessionSettings(limit=0),
            input_guardrails=self._guardrails,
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

    async def _begin_run(self, _history: list[Any], new_items: list[Any]) -> list[Any]:
        self._run_memory = AsyncRunMemory(self._memory, self._options)
        self._is_first_call = True
        self._input = new_items
        self._unstored_input = new_items
        self._is_input_stored_early = False
        self._input_ids = ()
        self._unanswered = ()
        self._guardrails.begin_run()
        self._rejection = None
        self._writing = asyncio.Lock()  # the last run may have had another event loop
        self._changes, self._steps, self._stored_step_count = None, [], 0
        self._opening_count = len(list(takewhile(_read_system_text, new_items)))
        await self._run_memory.attempt(self._compare_input)
        return new_items

    async def _compare_input(self) -> None:
        """Read what the session has before the run, and find which of the run's input it lacks."""
        changes = await self._run_memory.compare(self._build_chat(), latest=run_system.LATEST_MESSAGES)
        stored = await self._read_both_ends(changes.comparison.latest)
        opening = self._input[: self._opening_count]
        if opening and not run_system.can_replace_system(stored, has_question=len(self._input) > len(opening)):
            self._opening_count, opening = 0, ()
            changes = await self._run_memory.compare(self._build_chat())
        self._system_texts = self._list_system_texts(stored, opening)
        self._unanswered = _list_unanswered_inputs(stored)
        messages = [each for each in changes.messages if "run_system" not in each["data"]]
        self._changes = changes._replace(messages=[*map(self._encode_opening, opening), *messages])

    def _build_chat(self) -> AppChat:
        items, opening_count = self._input, self._opening_count
        question = max((position for position, item in enumerate(items) if item.get("role") == "user"), default=0)

        def encode(position: int) -> list[Item]:
            if position >= len(items):
                return [self._steps[position - len(items)]]
            item = items[position]
            if position < opening_count:
                return [self._encode_opening(item)]
            return list(map(self._encode, claude.drop_thinking([item]) if position < question else [item]))

        return AppChat.of(range(len(items) + len(self._steps)), encode)

    def _encode_opening(self, item: Item) -> Item:
        message = self._to_message(item)
        aside = {**message["data"]["aside"], "content": item["content"]}
        return run_system.mark_run_system(fit_message({**message, "data": {"aside": aside}}), item["role"])

    def _encode(self, item: Item) -> Item:
        message = self._to_message(_mark_if_stopped(item))
        mark = {_INPUT_FIELD: True} if item.get("role") == "user" and any(item is each for each in self._input) else {}
        return fit_message({**message, "data": {**message["data"], **mark}, "id": _choose_message_id(item)})

    async def _read_both_ends(self, latest: list[MessageView]) -> list[MessageView]:
        """Return the messages among which the current system messages are."""
        if len(latest) < run_system.LATEST_MESSAGES:
            return latest
        opening = (await self._memory.messages().page(None, limit=run_system.OPENING_MESSAGES)).items
        if run_system.needs_whole_chat(opening, latest):
            return await self._memory.messages().all()
        return [*opening, *latest]

    def _list_system_texts(self, stored: Sequence[MessageView], opening: Sequence[Item]) -> list[str]:
        replaced_roles = {item["role"] for item in opening}
        earlier = filter(None, map(self._to_item, run_system.find_current_system(stored)))
        kept = [item for item in earlier if item["role"] not in replaced_roles]
        on_top = run_system.list_opening_texts(stored)
        return [text for text in map(_read_system_text, [*kept, *opening]) if text not in on_top]

    async def _store(self, items: Sequence[Item]) -> None:
        """The runner's first items are its copy of the input."""
        memory = self._run_memory
        is_input = bool(self._unstored_input)
        if self._find_rejection(items) and not is_input:
            return None
        if not is_input:
            steps = map(self._encode, claude.drop_thinking(items) if memory.error else items)
            self._steps += ({**step, "id": step["id"] or new_id()} for step in steps)
        is_answer = not is_input and any(each.get("role") == "assistant" for each in items[-1:])
        if is_answer and (self._input_ids or not memory.error):
            memory.discard_kept()
            return await _finish_write(memory.finish(lambda: self._write(items), self._build_chat))
        if not memory.error:
            await _finish_write(memory.attempt(lambda: self._write(items)))
        if memory.error and is_input:  # it is kept with its first reply, since a guardrail may still reject it
            self._unstored_input = ()
        elif memory.error:
            memory.keep(self._build_chat())
        return None

    async def _write(self, items: Sequence[Item]) -> bool:
        async with self._writing:
            if self._find_rejection(items) and not self._unstored_input:
                return True
            if self._unstored_input and self._changes:
                written = await self._run_memory.store(self._changes)
                self._input_ids = [each.id for each in written if each.status == "created"]
                self._unstored_input = ()
            else:
                await self._run_memory.send_unstored()
                await self._memory.add_all(self._steps[self._stored_step_count :])
                self._stored_step_count = len(self._steps)
            self._last_added = items
        return True

    def _find_rejection(self, items: Sequence[Item]) -> InputGuardrailResult | None:
        """Return the verdict if these are the rejected run's input. The same arguments may also resume an older run."""
        is_input = [item.get("content") for item in items[-1:]] == [item.get("content") for item in self._input[-1:]]
        return self._rejection if is_input else None

    async def _stop_if_rejected(self, items: Sequence[Item]) -> None:
        if rejection := self._find_rejection(items):
            async with self._writing:  # an earlier error would cancel the erasure
                raise InputGuardrailTripwireTriggered(rejection)

    async def _check_input(self, check: Check, run_input: Any) -> InputGuardrailResult:
        """Check the run's input, and that of failed runs, which the model would answer with it."""
        result = await check(run_input)
        if result.output.tripwire_triggered:
            return await self._reject(result, None)
        for messages in self._unanswered:
            if items := list(filter(None, map(self._to_item, messages))):
                earlier = await check(items)
                if earlier.output.tripwire_triggered:
                    return await self._reject(earlier, [message.id for message in messages])
        return result

    async def _reject(self, result: InputGuardrailResult, earlier_ids: Sequence[str] | None) -> InputGuardrailResult:
        """Erase the input of an earlier run, or else this one's."""
        self._rejection = result
        name = result.guardrail.get_name()
        try:
            async with asyncio.timeout(_ERASURE_TIMEOUT_S), self._writing:
                await (self._erase(earlier_ids) if earlier_ids else self._withdraw_input())
        except (EngramError, TimeoutError) as error:
            _logger.warning("session %r may still have input that %r rejected: %r", self.session_id, name, error)
        else:
            _logger.info("erased the input that %r rejected from session %r", name, self.session_id)
        return result

    async def _erase(self, ids: Sequence[str]) -> None:
        """All at once: a message is unreadable well before the node answers, which may be after the timeout."""
        await asyncio.gather(*map(self._memory.forget, ids))

    async def _withdraw_input(self) -> None:
        """Leave a placeholder for each item: an app that pops its rejected input must not erase an answer instead."""
        ids = self._input_ids[self._opening_count :]
        unstored = self._changes.messages if self._changes and self._unstored_input else ()
        opening = unstored[: self._opening_count]
        count = len(ids) + len(unstored) - len(opening)
        self._run_memory.discard_kept()
        self._input_ids = ()
        self._unstored_input = ()
        if self._run_memory.error and not ids:
            return
        placeholder = {"role": "user", "content": WITHHELD_TEXT, "private": True}
        await self._memory.add_all([*opening, *[placeholder] * count])
        await self._erase(ids)

    async def _build_model_input(self, call: CallModelData[Any]) -> ModelInputData:
        memory = self._run_memory
        if not (self._is_first_call or memory.error or await memory.attempt(lambda: self._is_own_call(call))):
            return self._pass_on(call)
        if self._is_first_call or not memory.error:
            self._is_first_call = False
            self._agent = call.agent
            self._first_items = call.model_data.input[:1]
            _refuse_handoff_filters(call.agent.handoffs)
            self._guardrails.check_seen(call.agent)
        if self._unstored_input:
            await self._store(self._unstored_input)
            self._is_input_stored_early = True
        await self._stop_if_rejected(call.model_data.input)
        items = None if memory.error else await memory.attempt(lambda: self._read_prompt(call))
        await self._stop_if_rejected(call.model_data.input)
        if items is None:
            return self._pass_on(call)
        memory.record_prompt()
        match items:
            case [{"role": "system", "content": str(instructions)}, *conversation]:
                return ModelInputData(conversation, instructions)
            case _:  # instructions cannot have a cache marker
                return ModelInputData(items, None)

    def _pass_on(self, call: CallModelData[Any]) -> ModelInputData:
        """Return the runner's own input. Without memory, it lacks Claude's thinking, which is bound to the earlier prompts."""
        items = _explain_look_ups(call.agent, call.model_data.input)
        self._run_memory.refuse_unredacted(lambda: [call.model_data.instructions, items])
        return replace(call.model_data, input=claude.drop_thinking(items) if self._run_memory.error else items)

    async def _read_prompt(self, call: CallModelData[Any]) -> list[Any]:
        if self._system_texts is None:  # a resumed run
            latest = await self._memory.latest(run_system.LATEST_MESSAGES)
            self._system_texts = self._list_system_texts(await self._read_both_ends(latest), ())
        system = mend_texts("\n\n".join(filter(None, [call.model_data.instructions, *self._system_texts])))
        agent = call.agent
        options = resolve_prompt_options(self._options, call.context)
        options["memory_tool"] = uses_memory_tool(agent, option=options.get("memory_tool"))
        is_for_claude = claude.calls_claude(agent, self._config)
        if is_for_claude and options.get("cache_markers") is None:
            options["cache_markers"] = not claude.sets_own_markers(agent, self._config)
        prompt = await self._memory.prompt("responses", system=system or None, **options)
        sent: Sequence[Item] = call.model_data.input
        items = list(map(_restore_item_id, renew_files(prompt["input"], lambda: self._run_memory.as_stored(sent))))
        if is_for_claude:
            items = claude.move_marker_to_question(items)
        if not options["memory_tool"]:
            return _explain_look_ups(agent, items)
        if has_memory_tool(agent):
            return items
        # The runner resets `tool_choice` after any call, so a closed tool is left out instead.
        if prompt.get("tool_choice") == "none":
            return claude.drop_thinking(items)
        add_tool_to_step(prompt["tools"][0])
        return items

    async def _is_own_call(self, call: CallModelData[Any]) -> bool:
        """Return whether the input continues this session. An agent that runs as a tool inherits the filter, too."""
        items = call.model_data.input
        if call.agent is self._agent and items[:1] == self._first_items:
            return True
        if _share_a_call(items, self._last_added):
            return True
        return _share_a_call(items, await self.get_items(_COMPARED_ITEMS_MAX))  # a resumed run may have added nothing


async def _finish_write(write: Awaitable[object]) -> None:
    """Complete a write that is cancelled, as the SDK requires, but do not wait long for a node that is away."""
    task = asyncio.ensure_future(write)  # noqa: TID251 - a TaskGroup would cancel it at once
    try:
        await asyncio.shield(task)
    except asyncio.CancelledError:
        await await_session_mutation(asyncio.wait([task], timeout=SHORT_WAIT_S))
        if not task.cancel() and not task.cancelled():
            task.exception()  # else asyncio would log it
        raise


def _mark_if_stopped(item: Item) -> Item:
    """The SDK reports that an answer was cut off only for the Responses API."""
    match item:
        case {"role": "assistant", "status": "incomplete", "content": [*parts, {"text": str(text), **last}]}:
            return {
                **item,
                "content": [*parts, {**last, "text": text.removesuffix(STOPPED_MARK).rstrip() + STOPPED_MARK}],
            }
        case _:
            return item


def _check_config(config: object) -> None:
    if not isinstance(config, RunConfig):
        raise TypeError(f"run_config is {config!r:.200}; it takes a RunConfig")
    for name in _REFUSED_SETTINGS:
        if getattr(config, name):
            raise ValueError(f"run_config has {name}, which with_prompt would undo: use only one of them")


def _explain_look_ups(agent: Agent[Any], items: list[Any]) -> list[Any]:
    return items if has_own_search(agent) else explain_placeholders(items)


def _read_system_text(item: Item) -> str:
    """Return the text of a system or developer message that has nothing else; of any other item, none."""
    match item:
        case {"role": "system" | "developer", "content": str(text)}:
            return text
        case {"role": "system" | "developer", "content": list(parts)} if all("text" in part for part in parts):
            return "\n".join(part["text"] for part in parts)
        case _:
            return ""


def _list_unanswered_inputs(stored: Sequence[MessageView]) -> list[list[MessageView]]:
    """Return the user's messages of each run since the last reply."""
    unanswered = list(takewhile(lambda message: message.role in {"user", "system"}, reversed(stored)))
    questions = [each for each in reversed(unanswered) if isinstance(each.data, dict) and _INPUT_FIELD in each.data]
    return [list(group) for _, group in groupby(questions, lambda message: message.index)]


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
