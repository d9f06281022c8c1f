"""Stores a run of Pydantic AI, and gives its model the node's prompt. `EngramCapability` is its entry."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from itertools import takewhile
from typing import Any, Final

from pydantic_ai import RunContext
from pydantic_ai.messages import (
    CachePoint,
    InstructionPart,
    ModelMessage,
    ModelRequest,
    ModelResponse,
    SystemPromptPart,
    TextContent,
    ToolReturnPart,
    UserPromptPart,
)
from pydantic_ai.models import ModelRequestContext

from engram_client.app_chat import AppChat
from engram_client.asynchronous.run_memory import AsyncRunMemory
from engram_client.asynchronous.session import AsyncSession
from engram_client.call_context import AddedContext, insert_context, renew_files, split_context
from engram_client.chat_history import ChatHistory, Json
from engram_client.identifiers import new_id
from engram_client.message_limits import mend_texts
from engram_client.model_families import drop_claude_thinking
from engram_client.prompt import MEMORY_TOOL
from engram_client.prompt_options import PromptOptions, resolve_prompt_options
from engram_client.pydantic_ai_cache import caches_by_default, choose_marker, enable_caching
from engram_client.pydantic_ai_look_ups import offer_memory_tool
from engram_client.pydantic_ai_messages import (
    CONVERSATION_PARTS,
    FRAMEWORK,
    QUESTION_PARTS,
    TurnDecoder,
    decode_entry,
    encode_for_prompt,
    join_texts,
    mark_if_stopped,
    outline_messages,
    prepare_without_prompt,
    split_requests,
)

_EARLIER_MESSAGES_MAX: Final = 50
"""So many are read when a run begins: for the thinking of earlier runs."""


class PromptedRun:
    """Knows how much of a run is stored. It counts from the last stored reply, since a hook may trim or rewrite the history."""

    def __init__(self, session: AsyncSession, options: PromptOptions) -> None:
        self._session = session
        self._options = options
        self._memory = AsyncRunMemory(session, options)
        self._input: Sequence[ModelMessage] | None = None
        """None: the run has not reached its model."""
        self._opening: Sequence[Any] = ()
        self._steps: list[list[Json]] = []
        self._is_input_stored = False
        self._stored_step_count = 0
        self._earlier: Sequence[ModelMessage] = ()
        self._stored_replies: set[object] = set()
        self._stored_request_count = 0
        """The parts that are stored after the last reply."""
        self._enqueued: list[object] = []

    def note_enqueued(self, ctx: RunContext[Any]) -> None:
        """Note what the user says in mid-run. Once it is in a request, it looks like a tool's content."""
        for pending in ctx.pending_messages or ():
            self._enqueued += [part.content for part in _list_user_parts(pending.messages)]

    async def build_request(self, ctx: RunContext[Any], request: ModelRequestContext) -> ModelRequestContext:
        """Store what is new in `request`, and return it with the prompt for its messages, if the node gives one."""
        memory = self._memory
        history, additions = _split_additions(request.messages, ctx.messages)
        history, contexts = _split_contexts(history, ctx.messages)
        history = [_attach_tool_content(message, ctx.run_id, [ctx.prompt, *self._enqueued]) for message in history]
        self._note_new(history, ctx.run_id)
        apply_prompt = partial(self._apply_prompt, ctx, request, history, contexts)
        if memory.error is None and (prompted := await memory.attempt(apply_prompt)):
            memory.record_prompt()
            return replace(prompted, messages=[*prompted.messages, *additions])
        memory.refuse_unredacted(lambda: outline_messages(request.messages))
        request = replace(request, messages=list(map(prepare_without_prompt, request.messages)))
        return offer_memory_tool(request, ()) if self._options.get("memory_tool") else request

    async def _apply_prompt(
        self,
        ctx: RunContext[Any],
        request: ModelRequestContext,
        history: Sequence[ModelMessage],
        contexts: Sequence[AddedContext],
    ) -> ModelRequestContext:
        await self._store()
        opening = _list_opening(history)
        instructions = request.model_request_parameters.instruction_parts or []
        system = mend_texts("\n\n".join(part.content for part in [*opening, *instructions]).strip())
        options = resolve_prompt_options(self._options, ctx)
        if options.get("cache_markers") is None:
            options["cache_markers"] = caches_by_default(request)
        prompt = await self._session.prompt(system=system or None, **options)
        if options.get("memory_tool"):
            request = offer_memory_tool(request, prompt.get("tools", ()))
        turns = renew_files(prompt["messages"], lambda: self._memory.as_stored(outline_messages(history)))
        turns = insert_context(turns, [AddedContext(*map(self._memory.as_stored, each)) for each in contexts])
        if turns[0]["role"] == "system":
            request = _add_instructions(request, join_texts(turns.pop(0)["content"]).replace(system, "", 1).strip())
        messages = TurnDecoder([*self._earlier, *history], choose_marker(request)).decode(turns)
        request = replace(request, messages=messages)
        if options["cache_markers"]:
            request = enable_caching(request, is_explicit=bool(self._options.get("cache_markers")))
        return replace(request, messages=_restore_framework_parts(request.messages, history))

    async def finish(self, ctx: RunContext[Any], history: Sequence[ModelMessage]) -> None:
        """Store the end of a run. A question that never reached the model may have been rejected, and is left out."""
        history = [_attach_tool_content(message, ctx.run_id, [ctx.prompt, *self._enqueued]) for message in history]
        if self._input is not None or not any(_has_question(each) for each in history if each.run_id == ctx.run_id):
            self._note_new(history, ctx.run_id)
            if self._memory.error and not self._is_input_stored:
                self._memory.keep(self._build_chat())
            else:
                await self._memory.finish(self._store, self._build_chat)

    def _note_new(self, history: Sequence[ModelMessage], run_id: str | None) -> None:
        messages = list(split_requests(history))
        if self._input is None:
            self._input = messages
            self._opening = _list_opening(history)
        else:
            steps = map(_encode_step, self._find_new_steps(messages, run_id))
            self._steps += ([{**first, "id": new_id()}, *pieces] for first, *pieces in steps)
        self._stored_replies.update(_identify(each) for each in messages if isinstance(each, ModelResponse))
        self._stored_request_count = len(_list_unanswered(messages))

    def _build_chat(self) -> AppChat:
        """An agent's `system_prompt` is stored with a chat's first message."""
        messages: list[Any] = [*_prepend(self._opening, self._input or ()), *self._steps]
        return AppChat.of(messages, lambda each: each if isinstance(each, list) else _encode_step(each))

    async def _store(self) -> bool:
        if not self._is_input_stored:
            changes = await self._memory.compare(self._build_chat(), latest=_EARLIER_MESSAGES_MAX)
            entries = ChatHistory(FRAMEWORK, changes.comparison.latest).all_entries
            self._earlier = [decode_entry(each) for each in entries if each.message.role != "system"]
            await self._memory.store(changes)
        else:
            pieces = [piece for step in self._steps[self._stored_step_count :] for piece in step]
            await self._session.add_all(map(drop_claude_thinking, pieces) if self._memory.error else pieces)
        self._is_input_stored, self._stored_step_count = True, len(self._steps)
        return True

    def _find_new_steps(self, messages: Sequence[ModelMessage], run_id: str | None) -> list[ModelMessage]:
        def follows_stored_reply(message: ModelMessage) -> bool:
            return _is_request(message) or (
                message.run_id in {run_id, None} and _identify(message) not in self._stored_replies
            )

        latest = list(takewhile(follows_stored_reply, reversed(messages)))[::-1]
        request_count = len(list(takewhile(_is_request, latest)))
        return latest[min(request_count, self._stored_request_count) :]


def _attach_tool_content(message: Any, run_id: str | None, user_contents: Sequence[object]) -> Any:
    """Move what tools show the model, `ToolReturn.content`, into their results.

    Pydantic AI sends it as the user's words. Stored so, a web page would be remembered as the user's, and could ask for a secret.
    """
    results = [part for part in message.parts if isinstance(part, ToolReturnPart)]
    shown = [part for part in message.parts if isinstance(part, UserPromptPart) and part.content not in user_contents]
    if not (results and shown and message.run_id == run_id):
        return message
    others = [part for part in message.parts if part not in results and part not in shown]
    for part in shown:
        # Only their times connect the two. The node would replace a look-up's result.
        distances = [(each.tool_name == MEMORY_TOOL, abs(each.timestamp - part.timestamp)) for each in results]
        position = distances.index(min(distances))
        items = [part.content] if isinstance(part.content, str) else part.content
        added = [
            item.content if isinstance(item, TextContent) else item
            for item in items
            if not isinstance(item, CachePoint)
        ]
        results[position] = replace(results[position], content=[*results[position].content_items(), *added])
    return replace(message, parts=[*results, *others])


def _encode_step(message: ModelMessage) -> list[Json]:
    return encode_for_prompt(mark_if_stopped(message))


def _list_call_ids(message: ModelMessage) -> list[str]:
    return [part.tool_call_id for part in message.parts if hasattr(part, "tool_call_id") and part.tool_call_id]


def _identify(message: ModelMessage) -> object:
    """Return what a message of `split_requests` shares with its copies."""
    if isinstance(message, ModelResponse):
        return (message.timestamp, *_list_call_ids(message))
    return _list_call_ids(message) or encode_for_prompt(message)[0]["content"]


def _is_request(message: ModelMessage) -> bool:
    return isinstance(message, ModelRequest)


def _has_question(message: ModelMessage) -> bool:
    return _is_request(message) and any(isinstance(part, QUESTION_PARTS) for part in message.parts)


def _list_unanswered(messages: Sequence[ModelMessage]) -> list[ModelMessage]:
    return list(takewhile(_is_request, reversed(messages)))[::-1]


def _list_opening(history: Sequence[ModelMessage]) -> list[Any]:
    """Return the parts of an agent's `system_prompt`. Pydantic AI adds them only to an empty history."""
    parts = (part for message in history for part in message.parts)
    return list(takewhile(lambda part: isinstance(part, SystemPromptPart), parts))


def _prepend(parts: Sequence[Any], messages: Sequence[Any]) -> list[ModelMessage]:
    if not (parts and messages and _is_request(messages[0])):
        return list(messages)
    return [replace(messages[0], parts=[*parts, *messages[0].parts]), *messages[1:]]


def _split_additions(
    messages: Sequence[Any], history: Sequence[ModelMessage]
) -> tuple[Sequence[ModelMessage], Sequence[ModelMessage]]:
    """Return a request's messages apart from what only this request has: a paused reply, or another hook's remarks."""
    if isinstance(messages[-1], ModelResponse):
        return messages[:-1], messages[-1:]
    # A hook may also have rewritten the question, so only number and age tell.
    own_count = len(_list_user_parts(history))
    added = sorted(_list_user_parts(messages), key=lambda part: part.timestamp)[own_count:]
    if not added:
        return messages, ()
    kept = [replace(each, parts=[part for part in each.parts if part not in added]) for each in messages]
    return kept, [ModelRequest(added)]


def _split_contexts(
    messages: Sequence[Any], history: Sequence[ModelMessage]
) -> tuple[Sequence[ModelMessage], list[AddedContext]]:
    """Return a request's messages without what another hook has put around the question, which the run's history has."""
    [own, sent] = [
        next(
            (part for each in reversed(chat) for part in reversed(each.parts) if isinstance(part, UserPromptPart)), None
        )
        for chat in (history, messages)
    ]
    context = own and sent and split_context(sent.content, own.content)
    if not context:
        return messages, []
    return [replace(each, parts=[own if part is sent else part for part in each.parts]) for each in messages], [context]


def _list_user_parts(messages: Sequence[ModelMessage]) -> list[UserPromptPart]:
    return [part for each in _list_unanswered(messages) for part in each.parts if isinstance(part, UserPromptPart)]


def _restore_framework_parts(messages: Sequence[Any], history: Sequence[ModelMessage]) -> list[ModelMessage]:
    """Return a prompt's messages with the parts that are not stored, such as the news that a tool has been revealed.

    Each follows the result or the latest question that it came with. If the prompt lacks that, it goes to the beginning.
    """
    positions: dict[str, int] = {}
    question_position = 0
    for position, message in enumerate(messages):
        match message.parts:
            case [ToolReturnPart(tool_call_id=call_id), *_]:
                positions[call_id] = position
            case [UserPromptPart()]:
                question_position = position
    opening = _list_opening(history)
    last_question = next(filter(_has_question, reversed(history)), None)
    restored = list(messages)
    position = 0
    for message in filter(_is_request, history):
        if call_ids := _list_call_ids(message):
            position = max(position, *(positions.get(each, 0) for each in call_ids))
        elif message is last_question:
            position = question_position
        if parts := [
            part for part in message.parts if not isinstance(part, CONVERSATION_PARTS) and part not in opening
        ]:
            restored[position] = replace(restored[position], parts=[*restored[position].parts, *parts])
    return _prepend(opening, restored)


def _add_instructions(request: ModelRequestContext, text: str) -> ModelRequestContext:
    """Add what the node has put beside the app's: a stored system prompt, or the memory with `memory_role="system"`."""
    if not text:
        return request
    parameters = request.model_request_parameters
    parts = [*(parameters.instruction_parts or ()), InstructionPart(text, dynamic=True)]
    return replace(request, model_request_parameters=replace(parameters, instruction_parts=parts))
