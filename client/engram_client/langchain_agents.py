"""Memory and a budget for LangChain's agents: `create_agent(model, tools, middleware=EngramMiddleware(session).around())`.

* A step is stored before the next call of the model, or at the run's end. If the run fails before that, only a
  checkpointer has it. Later changes to a stored message are not seen.
* Input is new from where it goes beyond the session's latest messages. Those are recognized by their ids, or else by
  the text of the last answer. So a question is stored once if it comes again before any reply, or as the same message
  object.
* If a session or its user is deleted during a run, that run's messages are stored again when it goes on.
* Messages that later middleware adds to a request are outside the budget. Among its tools, `search_memory` is a dict.
* Thinking and a provider's own blocks are sent back only with tool calls, while the agent's state has them.
* A question that never reaches this middleware's call of the model counts as rejected, also if a cache that is listed
  earlier answers it. `EngramChatMessageHistory` still has it, but prompts and searches do not.
* A guardrail that raises an error looks like a crash. If a checkpointer then keeps a question that never reached the
  model, or a final answer, the next run counts it as rejected, and logs a warning.
"""

import asyncio
import inspect
import logging
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from itertools import takewhile
from operator import itemgetter
from threading import Lock
from typing import Annotated, Any, Final, Unpack

from langchain.agents.middleware import AgentMiddleware, AgentState, ModelRequest, ModelResponse
from langchain.agents.middleware.types import PrivateStateAttr
from langchain_core.messages import AIMessage, BaseMessage, SystemMessage
from langgraph.runtime import Runtime

from engram_client import run_system
from engram_client.chat_history import ChatHistory, Json
from engram_client.client_types import check_client_type
from engram_client.errors import ConflictError, NotFoundError
from engram_client.framework_look_ups import explain_placeholders
from engram_client.framework_messages import WITHHELD_TEXT
from engram_client.langchain_cache import choose_marker_form, convert_markers, enable_caching, mark_end
from engram_client.langchain_look_ups import PlaceholderTool, accept_broken_look_ups, has_memory_tool, offer_memory_tool
from engram_client.langchain_messages import (
    FRAMEWORK,
    decode_entry,
    decode_turns,
    encode_for_prompt,
    encode_run_system,
    encode_withheld,
)
from engram_client.prompt_options import PromptOptions, check_prompt_options, resolve_prompt_options
from engram_client.synchronous.session import Session
from engram_client.wire import MessageView

_COMPARED_MESSAGES_MAX: Final = 50

_OPEN_RUNS_MAX: Final = 10_000
"""A run that fails never says that it has ended."""

_HOOKS_VARIABLE: Final = "middleware_w_after_agent"

_logger = logging.getLogger("engram_client")


class EngramState(AgentState[Any]):
    """What the middleware adds to a checkpoint."""

    engram_stored_until: Annotated[str | None, PrivateStateAttr]
    """The id of the last run's last message. A deleted session knows no ids, and must not be filled again from a checkpoint."""
    engram_open_input: Annotated[str | None, PrivateStateAttr]
    """The id of the last message of a run's input, until that run has ended."""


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
        self._open_runs: dict[int, Sequence[str] | None] = {}
        """For each question that has passed the guardrails, the ids of the stored system messages that its run needs."""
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
        update = {"engram_open_input": messages[-1].id if messages else None}
        if failed := _cut_after_failed_run(messages, state.get("engram_open_input")):
            self._store_run(self._find_session(runtime), failed, state.get("engram_stored_until"), has_failed=True)
            update["engram_stored_until"] = failed[-1].id
        return update

    async def abefore_agent(self, state: EngramState, runtime: Runtime[Any]) -> dict[str, Any]:
        """Do the same in a thread."""
        return await asyncio.to_thread(self.before_agent, state, runtime)

    def wrap_model_call(
        self, request: ModelRequest[Any], handler: Callable[[ModelRequest[Any]], ModelResponse[Any]]
    ) -> ModelResponse[Any]:
        """Call the model with the prompt. Its reply is stored later, since other middleware may still edit or reject it."""
        return self._accept(handler(self._build_request(request)))

    async def awrap_model_call(
        self, request: ModelRequest[Any], handler: Callable[[ModelRequest[Any]], Awaitable[ModelResponse[Any]]]
    ) -> ModelResponse[Any]:
        """Call the model with the prompt."""
        return self._accept(await handler(await asyncio.to_thread(self._build_request, request)))

    def after_agent(self, state: EngramState, runtime: Runtime[Any]) -> dict[str, Any]:
        """Store the final answer."""
        messages = state["messages"]
        self._store_run(self._find_session(runtime), messages, state.get("engram_stored_until"), has_failed=False)
        return {"engram_stored_until": messages[-1].id if messages else None, "engram_open_input": None}

    async def aafter_agent(self, state: EngramState, runtime: Runtime[Any]) -> dict[str, Any]:
        """Store the final answer."""
        return await asyncio.to_thread(self.after_agent, state, runtime)

    def _store_run(
        self, session: Session, messages: Sequence[BaseMessage], stored_until: object, *, has_failed: bool
    ) -> None:
        new = _find_new_messages(session, messages, stored_until)
        key = _derive_run_key(session, messages)
        encoded = _encode_new_messages(session, messages, new, stored_until)
        rejected = [] if key in self._open_runs else _find_last_question(new)
        if has_failed and new and isinstance(new[-1], AIMessage) and not new[-1].tool_calls:
            rejected.append(len(new) - 1)
        for position in rejected:
            level = logging.WARNING if has_failed else logging.INFO
            _logger.log(level, "message %r counts as rejected, and is kept out of prompts", new[position].id)
            encoded[position] = encode_withheld(new[position])
        _store_messages(session, encoded)
        with self._lock:
            self._open_runs.pop(key, None)

    def _accept(self, response: ModelResponse[Any]) -> ModelResponse[Any]:
        return accept_broken_look_ups(response) if self._options.get("memory_tool") else response

    def _find_session(self, runtime: Runtime[Any]) -> Session:
        return _check_session(self._session(runtime)) if callable(self._session) else self._session

    def _build_request(self, request: ModelRequest[Any]) -> ModelRequest[Any]:
        _refuse_added_messages(request)
        session = self._find_session(request.runtime)
        messages = request.messages
        stored_until = request.state.get("engram_stored_until")
        key = _derive_run_key(session, messages)
        system_ids = self._open_runs.get(key)
        self._note_open_run(key, system_ids)  # first, since a node's error is no rejection
        new = _find_new_messages(session, messages, stored_until)
        _store_messages(session, _encode_new_messages(session, messages, new, stored_until))
        sent = _list_sent_opening(messages, stored_until)
        if system_ids is None or not messages or messages[-1].type != "tool":
            stored = _read_system_messages(session, sent)
            self._note_open_run(key, [message.id for message in stored])
        else:
            stored = _read_by_ids(session, system_ids)
        return self._apply_prompt(request, session, _choose_run_system(stored, sent, messages))

    def _note_open_run(self, key: int, system_ids: Sequence[str] | None) -> None:
        with self._lock:
            self._open_runs[key] = system_ids
            if len(self._open_runs) > _OPEN_RUNS_MAX:
                del self._open_runs[next(iter(self._open_runs))]

    def _apply_prompt(
        self, request: ModelRequest[Any], session: Session, of_run: Sequence[BaseMessage]
    ) -> ModelRequest[Any]:
        own_system: list[Any] = [each for each in (request.system_message, *of_run) if each and each.text]
        options = resolve_prompt_options(self._options, request.runtime)
        form = choose_marker_form(request.model, cache_markers=options.get("cache_markers"))
        marks_for_claude = form in {"anthropic", "bedrock"}
        options["cache_markers"] = marks_for_claude or form == "openai"
        prompt = session.prompt(system="\n\n".join(each.text for each in own_system) or None, **options)
        turns = prompt["messages"]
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


def _derive_run_key(session: Session, messages: Sequence[BaseMessage]) -> int:
    question = [(messages[position].id, messages[position].text) for position in _find_last_question(messages)]
    return hash((session.session_id, *question))


def _find_last_question(messages: Sequence[BaseMessage]) -> list[int]:
    """Return the positions of the user's last messages that no reply separates."""
    end = _find_end_of_last("human", messages)
    start = _find_end_of_last("ai", messages[:end])
    return [position for position in range(start, end) if messages[position].type == "human"]


def _list_opening(messages: Sequence[BaseMessage]) -> list[BaseMessage]:
    return list(takewhile(lambda message: message.type == "system", messages))


def _list_sent_opening(messages: Sequence[BaseMessage], stored_until: object) -> list[BaseMessage]:
    """Return the system messages that the state begins with, unless they are an earlier run's, from a checkpoint."""
    if stored_until and any(message.id == stored_until for message in messages):
        return []
    return _list_opening(messages)


def _encode_new_messages(
    session: Session, messages: Sequence[BaseMessage], new: Sequence[BaseMessage], stored_until: object
) -> list[list[Json]]:
    """Return the engram messages for each of `new`, which is the end of `messages`."""
    opening = _list_opening(new)
    if len(messages) - len(new) > len(_list_sent_opening(messages, stored_until)) > 0:
        opening = []  # a remark within a chat that was sent whole
    question_end = _find_end_of_last("human", new)
    has_history = any(message.type == "ai" for message in new[:question_end])
    encode_opening = encode_run_system
    if opening and not has_history:
        stored = _read_both_ends(session, needs_current=True)
        if not run_system.can_replace_system(stored, has_question=question_end > 0):
            encode_opening = encode_for_prompt
    # An app may use one id for the system messages of all its runs.
    unnamed: list[list[Json]] = [[{**piece, "id": None} for piece in encode_opening(message)] for message in opening]
    return [*unnamed, *map(encode_for_prompt, new[len(opening) :])]


def _read_both_ends(session: Session, *, needs_current: bool) -> list[MessageView]:
    """Return a session's first and latest messages; with `needs_current`, also those with the current system messages."""
    latest = session.latest(run_system.LATEST_MESSAGES)
    if len(latest) < run_system.LATEST_MESSAGES:
        return latest
    opening = session.messages().page(None, limit=run_system.OPENING_MESSAGES).items
    if needs_current and run_system.needs_whole_chat(opening, latest):
        return session.messages().all()
    return [*opening, *latest]


def _read_system_messages(session: Session, sent: Sequence[BaseMessage]) -> list[MessageView]:
    """Return the current system messages of runs, and those of `sent` that the node shows by itself."""
    stored = _read_both_ends(session, needs_current=not sent)
    texts = {message.text for message in sent}
    shown = {each.content: each for each in stored if each.role == "system" and each.content in texts}
    if shown:
        stored = _read_both_ends(session, needs_current=True)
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


def _store_messages(session: Session, encoded: Sequence[Sequence[Json]]) -> None:
    """Add messages under their ids, so that none is stored twice, or again after it was forgotten."""
    try:
        session.add_all(each for pieces in encoded for each in pieces)
    except ConflictError as error:
        if error.code != "message_deleted":
            raise
        if len(encoded) == 1:
            _logger.info("message %r was forgotten, and is not stored again", encoded[0][0]["id"])
            return
        for pieces in encoded:
            _store_messages(session, [pieces])


def _find_new_messages(
    session: Session, messages: Sequence[BaseMessage], stored_until: object
) -> Sequence[BaseMessage]:
    """Return what follows the part of `messages` that the session has. Within a run, its newest message tells."""
    stored = _read_latest(session, 1, messages)
    overlap = _find_same_id(stored, messages)
    if overlap is None:
        stored = _read_latest(session, _COMPARED_MESSAGES_MAX, messages)
        overlap = _find_same_answer(stored, messages)
        if same_id := _find_same_id(stored, messages):
            overlap = max(same_id, overlap, key=itemgetter(1))
    stored_end, end = overlap
    for old, new in zip(stored[stored_end:], messages[end:], strict=False):
        is_rewritten = old.type == "system" and end < len(_list_opening(messages))
        if not (is_rewritten or _say_the_same(old, new)):
            break
        end += 1
    ids = [message.id for message in messages[end:]]
    if stored_until and stored_until in ids:
        end += ids.index(stored_until) + 1
    return messages[end:]


def _read_latest(session: Session, count: int, state: Sequence[BaseMessage]) -> list[BaseMessage]:
    """Return the latest messages, without a rejected question that `state` asks again."""
    messages = []
    for entry in ChatHistory(FRAMEWORK, session.latest(count)).all_entries:
        message = decode_entry(entry)
        message.id = message.id or entry.message.id
        if entry.message.content != WITHHELD_TEXT or not any(_say_the_same(message, each) for each in state[-1:]):
            messages.append(message)
    return messages


def _find_same_id(stored: Sequence[BaseMessage], messages: Sequence[BaseMessage]) -> tuple[int, int] | None:
    """Return the positions after the last message that both have. Every run may open with the same system message."""
    positions = {message.id: position for position, message in enumerate(stored)}
    for end in range(len(messages), len(_list_opening(messages)), -1):
        message = messages[end - 1]
        position = positions.get(message.id)
        # Another question under a stored id must reach the node, which refuses it.
        if position is not None and (message.type != "human" or _say_the_same(stored[position], message)):
            return position + 1, end
    return None


def _find_same_answer(stored: Sequence[BaseMessage], messages: Sequence[BaseMessage]) -> tuple[int, int]:
    """Return the positions after the answer that precedes the question; if it is not stored, after the last reply and 0."""
    end = _find_end_of_last("ai", messages[: _find_end_of_last("human", messages)])
    for stored_end in range(len(stored), 0, -1):
        if end and _say_the_same(stored[stored_end - 1], messages[end - 1]):
            return stored_end, end
    return max(_find_end_of_last("ai", stored), _find_end_of_last("tool", stored)), 0


def _find_end_of_last(kind: str, messages: Sequence[BaseMessage]) -> int:
    return next((end for end in range(len(messages), 0, -1) if messages[end - 1].type == kind), 0)


def _say_the_same(one: BaseMessage, other: BaseMessage) -> bool:
    # A front end keeps only the text of an answer, while two questions may differ in their pictures.
    names = ("type", "text", "tool_calls") if one.type == "ai" else ("type", "content", "tool_call_id")
    return all(getattr(one, name, None) == getattr(other, name, None) for name in names)
