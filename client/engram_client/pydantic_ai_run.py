"""Stores a run of Pydantic AI, and gives its model the node's prompt. `EngramCapability` is its entry."""

from collections.abc import Sequence
from dataclasses import replace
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

from engram_client.asynchronous.session import AsyncSession
from engram_client.call_context import AddedContext, insert_context, renew_files, split_context
from engram_client.chat_comparison import ChatComparison, mark_continuation
from engram_client.chat_history import ChatHistory, Json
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
    describe_line,
    encode_for_prompt,
    join_texts,
    outline_messages,
    prepare_without_prompt,
    split_requests,
)
from engram_client.run_memory import RunMemory, async_read_erasures

_EARLIER_MESSAGES_MAX: Final = 50
"""So many are read when a run begins: to recognize its input, and for the thinking of earlier runs."""


class PromptedRun:
    """Knows how much of a run is stored. It counts from the last stored reply, since a hook may trim or rewrite the history."""

    def __init__(self, session: AsyncSession, options: PromptOptions) -> None:
        self._session = session
        self._options = options
        self._memory = RunMemory(session, options)
        self._has_begun = False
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
        if memory.error is None and (prompted := await memory.async_attempt(lambda: self._apply_prompt(ctx, request))):
            memory.record_prompt()
            return prompted
        memory.refuse_unredacted(lambda: outline_messages(request.messages))
        request = replace(request, messages=list(map(prepare_without_prompt, request.messages)))
        return offer_memory_tool(request, ()) if self._options.get("memory_tool") else request

    async def _apply_prompt(self, ctx: RunContext[Any], request: ModelRequestContext) -> ModelRequestContext:
        history, additions = _split_additions(request.messages, ctx.messages)
        history, contexts = _split_contexts(history, ctx.messages)
        history = [_attach_tool_content(message, ctx.run_id, [ctx.prompt, *self._enqueued]) for message in history]
        await self._store(history, ctx.run_id)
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
        return replace(request, messages=[*_restore_framework_parts(request.messages, history), *additions])

    async def finish(self, ctx: RunContext[Any], history: Sequence[ModelMessage]) -> None:
        """Store the end of a run. A question that never reached the model may have been rejected, and is left out."""
        history = [_attach_tool_content(message, ctx.run_id, [ctx.prompt, *self._enqueued]) for message in history]
        if self._has_begun or not any(_has_question(each) for each in history if each.run_id == ctx.run_id):
            with self._memory.keeping_answer():
                await self._memory.async_attempt(lambda: self._store(history, ctx.run_id))

    async def _store(self, history: Sequence[ModelMessage], run_id: str | None) -> None:
        messages = list(split_requests(history))
        if self._has_begun:
            encoded = [
                piece for message in self._find_new_steps(messages, run_id) for piece in encode_for_prompt(message)
            ]
        else:
            encoded = await self._encode_input(messages, _list_opening(history))
        await self._session.add_all(map(drop_claude_thinking, encoded) if self._memory.error else encoded)
        self._has_begun = True
        self._stored_replies.update(_identify(each) for each in messages if isinstance(each, ModelResponse))
        self._stored_request_count = len(_list_unanswered(messages))

    async def _encode_input(self, messages: Sequence[ModelMessage], opening: Sequence[Any]) -> list[Json]:
        """Return the engram messages for what the session lacks when a run begins."""
        latest = await self._session.latest(_EARLIER_MESSAGES_MAX)
        entries = [each for each in ChatHistory(FRAMEWORK, latest).all_entries if each.message.role != "system"]
        stored = [(each.message, message) for each in entries for message in split_requests([decode_entry(each)])]
        self._earlier = [message for _, message in stored]
        sent = [describe_line(message, self._memory.as_stored) for message in messages]
        comparison = ChatComparison(latest, [(view, describe_line(message, str)) for view, message in stored], sent)
        comparison.refuse_fork()
        erased = await async_read_erasures(self._session) if comparison.needs_erasures else None
        start = comparison.find_start(erased, adopts_any=False)
        if not stored:
            new = _prepend(opening, messages[start:])
        elif comparison.continues_chat and start <= comparison.turn_start:
            new = list(messages[start:])
        else:
            new = _find_input(messages, self._earlier)
        missed_count = max(0, comparison.turn_start - start)
        missed = [drop_claude_thinking(piece) for each in new[:missed_count] for piece in encode_for_prompt(each)]
        current = [piece for each in new[missed_count:] for piece in encode_for_prompt(each)]
        return [*missed, *(map(mark_continuation, current) if comparison.continues_chat else current)]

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


def _find_input(messages: Sequence[ModelMessage], stored: Sequence[ModelMessage]) -> list[ModelMessage]:
    """Return the unanswered end of `messages`, as far as the session lacks it."""
    unanswered = _list_unanswered(messages)
    last_reply = messages[: len(messages) - len(unanswered)][-1:]
    is_resumed = bool(unanswered) and not any(map(_has_question, unanswered))
    if is_resumed and last_reply and not _has_calls_of(stored, last_reply[0]):  # a tool has failed its run
        return [*last_reply, *unanswered]
    stored_keys = list(map(_identify, _list_unanswered(stored)))
    return [message for message in unanswered if _identify(message) not in stored_keys]


def _has_calls_of(stored: Sequence[ModelMessage], reply: ModelMessage) -> bool:
    """A front end that sends a reply back keeps the ids of its calls, but not its time."""
    return _list_call_ids(reply) in [_list_call_ids(each) for each in stored if isinstance(each, ModelResponse)]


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
