"""Memory and a budget for LangChain's agents: `create_agent(model, tools, middleware=[EngramMiddleware(session)])`.

* A step is stored before the next call of the model, or at the run's end. If the run fails before that, only a
  checkpointer has it. Later changes to a stored message are not seen.
* Input is new from where it goes beyond the session's latest messages. Those are recognized by their ids, or else by
  the text of the last answer. So a question is stored once if it comes again before any reply, or as the same message
  object.
* If a session or its user is deleted during a run, that run's messages are stored again when it goes on.
* Messages that later middleware adds to a request are outside the budget.
* Thinking and a provider's own blocks are sent back only with tool calls, while the agent's state has them.
  `cache_markers` is for OpenAI.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from operator import itemgetter
from typing import Annotated, Any, Final, Unpack

from langchain.agents.middleware import AgentMiddleware, AgentState, ModelRequest, ModelResponse
from langchain.agents.middleware.types import PrivateStateAttr
from langchain_core.messages import BaseMessage, SystemMessage
from langgraph.runtime import Runtime

from engram_client.chat_history import ChatHistory
from engram_client.client_types import check_client_type
from engram_client.errors import ConflictError
from engram_client.langchain_messages import FRAMEWORK, decode_entry, decode_turns, encode_for_prompt
from engram_client.prompt_options import PromptOptions, check_prompt_options
from engram_client.synchronous.session import Session

_COMPARED_MESSAGES_MAX: Final = 50

_logger = logging.getLogger("engram_client")


class EngramState(AgentState[Any]):
    """What the middleware adds to a checkpoint."""

    engram_stored_until: Annotated[str | None, PrivateStateAttr]
    """The id of the last run's last message. A deleted session knows no ids, and must not be filled again from a checkpoint."""


class EngramMiddleware(AgentMiddleware[EngramState, Any]):
    """Stores an agent's messages, and gives its model the session's `prompt` in their place. The agent's state stays whole.

    It keeps nothing between calls, so one agent can serve many users. An asynchronous run calls the node in a thread.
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

    def wrap_model_call(
        self, request: ModelRequest[Any], handler: Callable[[ModelRequest[Any]], ModelResponse[Any]]
    ) -> ModelResponse[Any]:
        """Call the model with the prompt. Its reply is stored later, since other middleware may still edit or reject it."""
        return handler(self._build_request(request))

    async def awrap_model_call(
        self, request: ModelRequest[Any], handler: Callable[[ModelRequest[Any]], Awaitable[ModelResponse[Any]]]
    ) -> ModelResponse[Any]:
        """Call the model with the prompt."""
        return await handler(await asyncio.to_thread(self._build_request, request))

    def after_agent(self, state: EngramState, runtime: Runtime[Any]) -> dict[str, Any]:
        """Store the final answer."""
        session = self._find_session(runtime)
        messages = state["messages"]
        _store_messages(session, _find_new_messages(session, messages, state.get("engram_stored_until")))
        return {"engram_stored_until": messages[-1].id if messages else None}

    async def aafter_agent(self, state: EngramState, runtime: Runtime[Any]) -> dict[str, Any]:
        """Store the final answer."""
        return await asyncio.to_thread(self.after_agent, state, runtime)

    def _find_session(self, runtime: Runtime[Any]) -> Session:
        return _check_session(self._session(runtime)) if callable(self._session) else self._session

    def _build_request(self, request: ModelRequest[Any]) -> ModelRequest[Any]:
        _refuse_added_messages(request)
        session = self._find_session(request.runtime)
        _store_messages(
            session, _find_new_messages(session, request.messages, request.state.get("engram_stored_until"))
        )
        prompt = session.prompt(system=request.system_prompt, **self._options)
        messages: list[Any] = decode_turns(prompt.pop("messages"), request.messages)
        system = messages.pop(0) if isinstance(messages[0], SystemMessage) else None
        if system and system.content == request.system_prompt:
            system = request.system_message  # it may have the app's cache marker
        return request.override(
            system_message=system, messages=messages, model_settings={**prompt, **request.model_settings}
        )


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


def _store_messages(session: Session, messages: Sequence[BaseMessage]) -> None:
    """Add messages under their ids, so that none is stored twice, or again after it was forgotten."""
    try:
        session.add_all(each for message in messages for each in encode_for_prompt(message))
    except ConflictError as error:
        if error.code != "message_deleted":
            raise
        if len(messages) == 1:
            _logger.info("message %r was forgotten, and is not stored again", messages[0].id)
            return
        for message in messages:
            _store_messages(session, [message])


def _find_new_messages(
    session: Session, messages: Sequence[BaseMessage], stored_until: object
) -> Sequence[BaseMessage]:
    """Return what follows the part of `messages` that the session has. Within a run, its newest message tells."""
    stored = _read_latest(session, 1)
    overlap = _find_same_id(stored, messages)
    if overlap is None:
        stored = _read_latest(session, _COMPARED_MESSAGES_MAX)
        overlap = _find_same_answer(stored, messages)
        if same_id := _find_same_id(stored, messages):
            overlap = max(same_id, overlap, key=itemgetter(1))
    stored_end, end = overlap
    for old, new in zip(stored[stored_end:], messages[end:], strict=False):
        if not _say_the_same(old, new):
            break
        end += 1
    ids = [message.id for message in messages[end:]]
    if stored_until and stored_until in ids:
        end += ids.index(stored_until) + 1
    return messages[end:]


def _read_latest(session: Session, count: int) -> list[BaseMessage]:
    messages = []
    for entry in ChatHistory(FRAMEWORK, session.latest(count)).all_entries:
        message = decode_entry(entry)
        message.id = message.id or entry.message.id
        messages.append(message)
    return messages


def _find_same_id(stored: Sequence[BaseMessage], messages: Sequence[BaseMessage]) -> tuple[int, int] | None:
    """Return the positions after the last message that both have."""
    positions = {message.id: position for position, message in enumerate(stored)}
    for end in range(len(messages), 0, -1):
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
