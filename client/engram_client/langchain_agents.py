"""Memory and a budget for LangChain's agents: `create_agent(model, tools, middleware=EngramMiddleware(session).around())`.

* A step is stored before the next call of the model, or at the run's end. If the run fails before that, only a
  checkpointer has it.
* The node compares the agent's messages with the session, and sets aside what an edit or a regeneration has replaced.
  Changes to a stored answer are not seen, except to its files.
* If a session or its user is deleted during a run, that run's messages are stored again when it goes on.
* `middleware=[guardrail, memory]` depends on LangChain's internals, and raises an error where only `around` can work.
* Messages that later middleware adds to a request are outside the budget. Among its tools, `search_memory` is a dict.
* Thinking and a provider's own blocks are sent back only with tool calls, while the agent's state has them.
* A question that never reaches this middleware's call of the model counts as rejected, also if a cache that is listed
  earlier answers it. `EngramChatMessageHistory` still has it, but prompts and searches do not.
* A guardrail that raises an error looks like a crash. If a checkpointer then keeps a question that never reached the
  model, or a final answer, the next run counts it as rejected, and logs a warning.
"""

import inspect
import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from threading import Lock
from typing import Annotated, Any, Final, Unpack

from langchain.agents.middleware import AgentMiddleware, AgentState, ModelRequest, ModelResponse
from langchain.agents.middleware.types import PrivateStateAttr
from langchain_core.messages import AIMessage, BaseMessage, SystemMessage
from langgraph.runtime import Runtime

from engram_client import run_system
from engram_client.call_context import AddedContext, insert_context, renew_files, split_context
from engram_client.chat_history import ChatHistory
from engram_client.client_types import check_client_type
from engram_client.errors import NotFoundError
from engram_client.framework_look_ups import explain_placeholders
from engram_client.http.waiting import run_in_thread
from engram_client.langchain_cache import choose_marker_form, convert_markers, enable_caching, mark_end
from engram_client.langchain_look_ups import PlaceholderTool, accept_broken_look_ups, has_memory_tool, offer_memory_tool
from engram_client.langchain_messages import (
    FRAMEWORK,
    decode_entry,
    decode_turns,
    derive_message_id,
    outline_message,
    prepare_without_prompt,
)
from engram_client.langchain_writer import build_chat, find_end_of_last, list_remarks, list_sent_opening, read_both_ends
from engram_client.message_limits import mend_texts
from engram_client.prompt_options import PromptOptions, check_prompt_options, resolve_prompt_options
from engram_client.synchronous.run_memory import RunMemory
from engram_client.synchronous.session import Session
from engram_client.wire import MessageView

_OPEN_RUNS_MAX: Final = 10_000
"""A run that fails never says that it has ended."""

_HOOKS_VARIABLE: Final = "middleware_w_after_agent"

_logger = logging.getLogger("engram_client")


class EngramState(AgentState[Any]):
    """What the middleware adds to a checkpoint."""

    engram_stored_until: Annotated[str | None, PrivateStateAttr]
    """The id of the last run's last message. It tells a checkpoint's system messages from those that the app has sent."""
    engram_open_input: Annotated[str | None, PrivateStateAttr]
    """The id of the last message of a run's input, until that run has ended."""
    engram_rejected: Annotated[list[str], PrivateStateAttr]
    """The ids of rejected messages. Without them, one from an outage would pass for a turn that the session has missed."""


@dataclass
class _Run:
    """A run whose question has passed the guardrails."""

    memory: RunMemory
    input: Sequence[BaseMessage] = ()
    """Its chat up to the question, from a request: the state lacks what other middleware has redacted there."""
    rejected_ids: Sequence[str] = ()
    is_stored: bool = False
    """The session has its question."""
    system_ids: Sequence[str] | None = None
    """The stored system messages that it needs."""


class EngramMiddleware(AgentMiddleware[EngramState, Any]):
    """Stores an agent's messages, and gives its model the session's `prompt` in their place. The agent's state stays whole.

    It keeps no messages between calls, so one agent can serve many users. An asynchronous run calls the node in a thread.
    """

    def __init__(self, session: Session | Callable[[Runtime[Any]], Session], **options: Unpack[PromptOptions]) -> None:
        """`session`: the conversation, or a function that finds it in a run's `runtime.context`. `options`: as in `prompt`."""
        super().__init__()
        self.state_schema = EngramState
        check_prompt_options(options)
        if not callable(session):
            _check_session(session)
        self._session = session
        self._options = options
        if options.get("memory_tool"):
            self.tools = [*getattr(self, "tools", ()), PlaceholderTool()]
        self._open_runs: dict[int, _Run] = {}
        self._lock = Lock()

    def around(self, *others: AgentMiddleware[Any, Any]) -> list[AgentMiddleware[Any, Any]]:
        """Return the `middleware` of an agent, with guardrails, fallbacks and others between two parts of this one.

        The first part stores the answer after they have checked it. The last builds the prompt for the model that they chose.
        """
        return [EngramRecorder(self), *others, EngramPrompt(self)]

    @property
    def name(self) -> str:
        """The class's name. `create_agent` reads it before it connects the hooks: without `around`, the only moment to order them."""
        _run_after_other_hooks(self)
        return type(self).__name__

    def before_agent(self, state: EngramState, runtime: Runtime[Any]) -> dict[str, Any]:
        """Keep out of prompts what a checkpoint has of a run that a guardrail may have stopped with an error."""
        messages = state["messages"]
        update: dict[str, Any] = {"engram_open_input": messages[-1].id if messages else None}
        if failed := _cut_after_failed_run(messages, state.get("engram_open_input")):
            update |= self._store_run(self._find_session(runtime), failed, state, has_failed=True)
        return update

    async def abefore_agent(self, state: EngramState, runtime: Runtime[Any]) -> dict[str, Any]:
        """Do the same in a thread."""
        return await run_in_thread(self.before_agent, state, runtime)

    def wrap_model_call(
        self, request: ModelRequest[Any], handler: Callable[[ModelRequest[Any]], ModelResponse[Any]]
    ) -> ModelResponse[Any]:
        """Call the model with the prompt. Its reply is stored later, since other middleware may still edit or reject it."""
        return self._accept(handler(self._build_request(request)))

    async def awrap_model_call(
        self, request: ModelRequest[Any], handler: Callable[[ModelRequest[Any]], Awaitable[ModelResponse[Any]]]
    ) -> ModelResponse[Any]:
        """Call the model with the prompt."""
        return self._accept(await handler(await run_in_thread(self._build_request, request)))

    def after_agent(self, state: EngramState, runtime: Runtime[Any]) -> dict[str, Any]:
        """Store the final answer."""
        update = self._store_run(self._find_session(runtime), state["messages"], state, has_failed=False)
        return {**update, "engram_open_input": None}

    async def aafter_agent(self, state: EngramState, runtime: Runtime[Any]) -> dict[str, Any]:
        """Store the final answer."""
        return await run_in_thread(self.after_agent, state, runtime)

    def _store_run(
        self, session: Session, messages: Sequence[BaseMessage], state: EngramState, *, has_failed: bool
    ) -> dict[str, Any]:
        """Store the end of a run, and return what changes in the state."""
        with self._lock:
            run = self._open_runs.pop(_derive_run_key(session, messages), None)
        question_end = find_end_of_last("human", messages)
        rejected: list[BaseMessage] = []
        if run is None:
            run = _Run(RunMemory(session, self._options), messages[:question_end], state.get("engram_rejected") or ())
            question = [messages[position] for position in _find_last_question(messages)]
            ids = [derive_message_id(each) or "" for each in question[-1:]]
            run.is_stored = bool(run.memory.attempt(partial(_read_by_ids, session, ids)))  # by another process
            rejected += () if run.is_stored else question
        elif has_failed:
            run.memory = RunMemory(session, self._options)
        if has_failed and isinstance(messages[-1], AIMessage) and not messages[-1].tool_calls:
            rejected.append(messages[-1])
        rejected_ids = [message.id for message in rejected if message.id]
        run.rejected_ids = [*run.rejected_ids, *rejected_ids]
        _store_replies(run, messages[question_end:])
        update: dict[str, Any] = {"engram_stored_until": messages[-1].id if messages else None}
        for message_id in rejected_ids:
            level = logging.WARNING if has_failed else logging.INFO
            _logger.log(level, "message %r counts as rejected, and is kept out of prompts", message_id)
        if rejected_ids:
            update["engram_rejected"] = [*(state.get("engram_rejected") or ()), *rejected_ids]
        return update

    def _accept(self, response: ModelResponse[Any]) -> ModelResponse[Any]:
        return accept_broken_look_ups(response) if self._options.get("memory_tool") else response

    def _find_session(self, runtime: Runtime[Any]) -> Session:
        return _check_session(self._session(runtime)) if callable(self._session) else self._session

    def _build_request(self, request: ModelRequest[Any]) -> ModelRequest[Any]:
        _refuse_added_messages(request)
        session = self._find_session(request.runtime)
        run = self._open_run(session, request.state["messages"])  # first, since a node's error is no rejection
        state: Mapping[str, Any] = request.state
        asked_again = {request.messages[position].id for position in _find_last_question(request.messages)[-1:]}
        rejected_ids = [each for each in state.get("engram_rejected") or () if each not in asked_again]
        sent, contexts = _split_contexts(request)
        run.input, run.rejected_ids = sent[: find_end_of_last("human", sent)], rejected_ids
        store_and_prompt = partial(self._store_and_prompt, request.override(messages=sent), contexts, session, run)
        if run.memory.error is None and (prompted := run.memory.attempt(store_and_prompt)):
            run.memory.record_prompt()
            return prompted
        messages = prepare_without_prompt(request.messages, rejected_ids)
        run.memory.refuse_unredacted(lambda: [each.content for each in (request.system_message, *messages) if each])
        request = request.override(messages=messages)
        return offer_memory_tool(request, ()) if self._options.get("memory_tool") else request

    def _store_and_prompt(
        self, request: ModelRequest[Any], contexts: Sequence[AddedContext], session: Session, run: _Run
    ) -> ModelRequest[Any]:
        messages, stored_until = request.messages, request.state.get("engram_stored_until")
        chat = build_chat(messages, run.rejected_ids, list_remarks(session, messages, stored_until))
        run.memory.store(run.memory.compare(chat))
        run.is_stored = True
        sent = list_sent_opening(messages, stored_until)
        if run.system_ids is None or not messages or messages[-1].type != "tool":
            stored = _read_system_messages(session, sent)
            run.system_ids = [message.id for message in stored]
        else:
            stored = _read_by_ids(session, run.system_ids)
        of_run = _choose_run_system(stored, sent, messages)
        return self._apply_prompt(request, session, of_run, contexts, run.memory)

    def _open_run(self, session: Session, messages: Sequence[BaseMessage]) -> _Run:
        key = _derive_run_key(session, messages)
        with self._lock:
            if key not in self._open_runs:
                self._open_runs[key] = _Run(RunMemory(session, self._options))
            if len(self._open_runs) > _OPEN_RUNS_MAX:
                del self._open_runs[next(iter(self._open_runs))]
            return self._open_runs[key]

    def _apply_prompt(
        self,
        request: ModelRequest[Any],
        session: Session,
        of_run: Sequence[BaseMessage],
        contexts: Sequence[AddedContext],
        memory: RunMemory,
    ) -> ModelRequest[Any]:
        own_system: list[Any] = [each for each in (request.system_message, *of_run) if each and each.text]
        options = resolve_prompt_options(self._options, request.runtime)
        form = choose_marker_form(request.model, cache_markers=options.get("cache_markers"))
        marks_for_claude = form in {"anthropic", "bedrock"}
        options["cache_markers"] = marks_for_claude or form == "openai"
        prompt = session.prompt(system=mend_texts("\n\n".join(each.text for each in own_system)) or None, **options)
        turns = renew_files(prompt["messages"], lambda: memory.as_stored(list(map(outline_message, request.messages))))
        turns = insert_context(turns, [AddedContext(*map(memory.as_stored, each)) for each in contexts])
        if options.get("memory_tool"):
            request = offer_memory_tool(request, prompt.get("tools", ()))
        elif not has_memory_tool(request):
            turns = explain_placeholders(turns)
        messages: list[Any] = decode_turns(convert_markers(turns) if marks_for_claude else turns, request.messages)
        system = messages.pop(0) if isinstance(messages[0], SystemMessage) else None
        if system and own_system and system.text == own_system[0].text:  # it may have the app's cache marker
            if marks_for_claude:
                system = SystemMessage(mark_end(own_system[0].content))
            elif not options.get("cache_markers"):
                system = own_system[0]
        request = request.override(system_message=system, messages=messages)
        return enable_caching(request, form) if form else request


class EngramRecorder(AgentMiddleware[EngramState, Any]):
    """The first part of `around`. LangChain runs the first middleware's `after_agent` last."""

    def __init__(self, memory: EngramMiddleware) -> None:
        super().__init__()
        self.state_schema = memory.state_schema
        self._memory = memory

    def before_agent(self, state: EngramState, runtime: Runtime[Any]) -> dict[str, Any]:
        """Note that a run has begun."""
        return self._memory.before_agent(state, runtime)

    async def abefore_agent(self, state: EngramState, runtime: Runtime[Any]) -> dict[str, Any]:
        """Note that a run has begun."""
        return await self._memory.abefore_agent(state, runtime)

    def after_agent(self, state: EngramState, runtime: Runtime[Any]) -> dict[str, Any]:
        """Store the final answer."""
        return self._memory.after_agent(state, runtime)

    async def aafter_agent(self, state: EngramState, runtime: Runtime[Any]) -> dict[str, Any]:
        """Store the final answer."""
        return await self._memory.aafter_agent(state, runtime)


class EngramPrompt(AgentMiddleware[EngramState, Any]):
    """The last part of `around`."""

    def __init__(self, memory: EngramMiddleware) -> None:
        super().__init__()
        self.tools = getattr(memory, "tools", [])
        self._memory = memory

    def wrap_model_call(
        self, request: ModelRequest[Any], handler: Callable[[ModelRequest[Any]], ModelResponse[Any]]
    ) -> ModelResponse[Any]:
        """Call the model with the prompt."""
        return self._memory.wrap_model_call(request, handler)

    async def awrap_model_call(
        self, request: ModelRequest[Any], handler: Callable[[ModelRequest[Any]], Awaitable[ModelResponse[Any]]]
    ) -> ModelResponse[Any]:
        """Call the model with the prompt."""
        return await self._memory.awrap_model_call(request, handler)


def _store_replies(run: _Run, replies: Sequence[BaseMessage]) -> None:
    memory = run.memory
    chat = build_chat([*run.input, *replies], run.rejected_ids)
    if memory.error is None:
        new = build_chat(replies, run.rejected_ids) if run.is_stored else chat
        memory.finish(lambda: memory.store(memory.compare(new)), lambda: chat)
    else:
        memory.keep(chat)
        if run.is_stored:  # the node may be back
            memory.attempt(memory.send_unstored)


def _run_after_other_hooks(middleware: EngramMiddleware) -> None:
    """Have the `create_agent` that is calling run this `after_agent` last, after those that may replace or reject the answer.

    It runs them in reverse order. Listing the middleware first is no remedy: it must follow those that change the prompt.
    """
    frame = inspect.currentframe()
    while frame := frame and frame.f_back:
        code = frame.f_code
        if code.co_name != "create_agent" or not frame.f_globals.get("__name__", "").startswith("langchain."):
            continue
        if _HOOKS_VARIABLE in {*code.co_varnames, *code.co_cellvars}:
            frame.f_locals.get(_HOOKS_VARIABLE, []).sort(key=lambda each: each is not middleware)
        elif next(iter(frame.f_locals.get("middleware", ())), None) is not middleware:
            raise RuntimeError(
                "in this version of LangChain, EngramMiddleware would store an answer before other middleware has "
                "checked it: pass middleware=memory.around(*others)"
            )
        return


def _cut_after_failed_run(messages: Sequence[BaseMessage], input_id: str | None) -> Sequence[BaseMessage]:
    """Return the messages before a new run's question; none if the last run has ended, or is only tried again."""
    if input_id is None:
        return ()
    follows_input = False
    for position, message in enumerate(messages):
        if follows_input and message.type in {"human", "system"}:
            return messages[:position]
        if message.id == input_id:
            follows_input = True
    return ()


def _check_session(session: object) -> Session:
    check_client_type(Session, session)
    if not isinstance(session, Session):
        raise TypeError(f'session is {session!r:.200}; it takes one such as `engram.user("ann").session("ann-task")`')
    return session


def _refuse_added_messages(request: ModelRequest[Any]) -> None:
    """LangChain itself adds only results, for calls that it cannot parse."""
    ids = {message.id for message in request.state["messages"]}
    if any(message.id not in ids and message.type != "tool" for message in request.messages):
        raise ValueError(
            "another middleware has added a message to the request, which would be stored as part of the conversation: "
            "list that middleware after EngramMiddleware"
        )


def _split_contexts(request: ModelRequest[Any]) -> tuple[list[Any], list[AddedContext]]:
    """Return a request's messages without what other middleware has put around the user's words, which the state has."""
    questions = {message.id: message for message in request.state["messages"] if message.type == "human"}
    messages, contexts = [], []
    for message in request.messages:
        own = questions.get(message.id)
        context = own and split_context(str(message.text), str(own.text))
        messages.append(own if context else message)
        if context:
            contexts.append(context)
    return messages, contexts


def _derive_run_key(session: Session, messages: Sequence[BaseMessage]) -> int:
    question = [(messages[position].id, str(messages[position].text)) for position in _find_last_question(messages)]
    return hash((session.session_id, *question))


def _find_last_question(messages: Sequence[BaseMessage]) -> list[int]:
    """Return the positions of the user's last messages that no reply separates."""
    end = find_end_of_last("human", messages)
    start = find_end_of_last("ai", messages[:end])
    return [position for position in range(start, end) if messages[position].type == "human"]


def _read_system_messages(session: Session, sent: Sequence[BaseMessage]) -> list[MessageView]:
    """Return the current system messages of runs, and those of `sent` that the node shows by itself."""
    stored = read_both_ends(session, needs_current=not sent)
    texts = {message.text for message in sent}
    shown = {each.content: each for each in stored if each.role == "system" and each.content in texts}
    if shown:
        stored = read_both_ends(session, needs_current=True)
    on_top = run_system.list_opening_texts(stored)
    current = ChatHistory(FRAMEWORK, run_system.find_current_system(stored)).entries
    return [*(entry.message for entry in current if decode_entry(entry).text not in on_top), *shown.values()]


def _read_by_ids(session: Session, ids: Sequence[str]) -> list[MessageView]:
    messages = []
    for message_id in ids:
        with suppress(NotFoundError):  # forgotten in mid-run
            messages.append(session.message(message_id))
    return messages


def _choose_run_system(
    stored: Sequence[MessageView], sent: Sequence[BaseMessage], messages: Sequence[BaseMessage]
) -> list[BaseMessage]:
    """Return the system messages that the run was opened with, or else those of an earlier run."""
    shown = {message.content for message in stored}
    if missing := [message for message in sent if message.text not in shown]:
        return missing
    in_state = {each.id: each for each in messages if each.type == "system"}  # an app may rewrite one under its id
    entries = ChatHistory(FRAMEWORK, filter(run_system.is_run_system, stored)).entries
    return [in_state.get(message.id, message) for message in map(decode_entry, entries)]
