"""Removes Claude's thinking from the `messages` of a context, where it was made after another beginning.

The thinking of Mistral and Ollama is treated alike here, whereas a prompt keeps it for the whole turn.
"""

from typing import Final

import msgspec

from engram.chat_formats.thinking import strip_thinking
from engram.recall.context.packing.chat_messages import Turn
from engram.recall.context.packing.response import Context
from engram.recall.context.packing.tool_calls import has_thinking
from engram.recall.context.request import ContextRequest
from engram.recall.prompt.chat.turns import ChatTurnReader

CHECKED_STEPS_MAX: Final = 4
"""A context keeps the thinking of at most so many steps, since each takes a read. The API allows dropping the oldest."""


async def drop_stale_thinking(turns: ChatTurnReader, request: ContextRequest, context: Context) -> Context:
    """Return the context of a request without the thinking that the API would refuse."""
    messages = context.messages or []
    stripped = _strip_thinking(context)
    if stripped == messages:
        return context
    first = await _find_first_valid_step(turns, request, context.system, stripped)
    return msgspec.structs.replace(context, messages=[*stripped[:first], *messages[first:]])


async def _find_first_valid_step(
    turns: ChatTurnReader, request: ContextRequest, system: str | None, messages: list[Turn]
) -> int:
    """Return the position from which on the messages have thought after the same context as this one."""
    first = len(messages)
    if (stored := await turns.read_open_turn(request)) is None:
        return first
    turn = [stored.question, *stored.replies]
    erasures = await turns.list_erasures(stored.session, stored.question.log_index, turns.log_index)
    for step in [each for each in reversed(turn) if has_thinking(each)][:CHECKED_STEPS_MAX]:
        previous = next((each for each in reversed(turn) if each.log_index < step.log_index), None)
        if previous is None or any(erasure.log_index > previous.log_index for erasure in erasures):
            break
        time = await turns.choose_time(request, previous.at_ms, [step])
        earlier_request = request._replace(now_ms=time.now_ms, explain=False)
        earlier = await turns.get_reader(previous.log_index).read(earlier_request, turns.tenant, turns.restriction)
        sent = _strip_thinking(earlier)
        if (earlier.system, sent) != (system, messages[: len(sent)]):
            break
        first = len(sent)
    return first


def _strip_thinking(context: Context) -> list[Turn]:
    return [
        msgspec.convert(strip_thinking(msgspec.to_builtins(turn)), Turn) if turn.role == "assistant" else turn
        for turn in context.messages or ()
    ]
