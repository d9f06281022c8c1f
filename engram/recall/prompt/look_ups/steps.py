"""Finds the look-ups in the conversation of a prompt, and puts their results after them. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import count, pairwise
from typing import Final, NamedTuple

from engram.chat_formats.anthropic_blocks import parse_call_arguments
from engram.chat_formats.decoding import ToolCall, decode
from engram.chat_formats.look_ups import MEMORY_TOOL, list_app_calls, list_look_ups
from engram.chat_formats.render import Dialect, restore_sanitized
from engram.chat_formats.tool_use import list_argument_fields, list_calls, read_tool_ids
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.turns import ends_step
from engram.recall.context.packing.call_pairing import drop_results
from engram.recall.context.packing.originals import read_item, replace_original
from engram.recall.prompt.look_ups.definition import LOOK_UPS_MAX
from engram.recall.prompt.look_ups.page import Result

NOT_KEPT: Final = Result("(No longer shown. Call again if you need it.)", 0)
"""It takes no room: `count_look_up_tokens` has it."""

type CallKey = tuple[int, str | None]
"""The ordinal of a reply, and the id of a call in it."""


class LookUpCall(NamedTuple):
    """A call of the tool, in its reply."""

    message: MessageRow
    call: ToolCall

    @property
    def key(self) -> CallKey:
        """Identifies it in its session."""
        return self.message.ordinal, self.call.call_id


class ModelStep(NamedTuple):
    """What the model returned at one time, and the messages up to its next reply."""

    replies: Sequence[MessageRow]
    later: Sequence[MessageRow]

    @property
    def look_ups(self) -> list[LookUpCall]:
        """In their order."""
        return [LookUpCall(reply, call) for reply in self.replies for call in list_look_ups(reply)]

    def count_in_a_row(self, earlier_count: int) -> int:
        """Return how many look-ups count towards the limit after this step."""
        if any(call.call_id is not None for reply in self.replies for call in list_app_calls(reply)):
            return 0
        return earlier_count + len(self.look_ups)


def split_model_steps(messages: Sequence[MessageRow], dialect: Dialect) -> list[ModelStep]:
    """Return the steps. What precedes the first reply is one without replies."""
    starts = [
        position
        for position, (previous, message) in enumerate(pairwise(messages), 1)
        if message.role == "assistant" and (ends_step(previous, message) or not read_item(message, dialect))
    ]
    groups = (messages[start:end] for start, end in pairwise([0, *starts, len(messages)]))
    return [
        ModelStep(
            [each for each in group if each.role == "assistant"], [each for each in group if each.role != "assistant"]
        )
        for group in groups
    ]


def is_tool_closed(replies: Sequence[MessageRow]) -> bool:
    """Return whether the model has called it again after it was told to stop."""
    previous_count = present_count = 0
    for step in split_model_steps(replies, "responses"):
        previous_count, present_count = present_count, step.count_in_a_row(present_count)
    return present_count > previous_count >= LOOK_UPS_MAX


def insert_results(steps: Sequence[ModelStep], results: Mapping[CallKey, Result]) -> Iterator[MessageRow]:
    """Yield the messages with the result of each look-up, in place of any that the app has stored for it."""
    ordinals = count(-2, -1)  # -1 is that of `system`
    stored_ids: set[str | None] = set()
    for step in steps:
        call_ids = [call.call_id for reply in step.replies for call in list_calls(reply) if call.call_id is not None]
        stored_ids.difference_update(call_ids)  # some models use their ids again
        stored_ids.update(each.call.call_id for each in step.look_ups)
        later = list(filter(None, (drop_results(message, stored_ids) for message in step.later)))
        result_count = sum(message.role == "tool" and bool(read_tool_ids(message).results) for message in later)
        for number, each in enumerate(step.look_ups):
            result = _build_result(each, results.get(each.key, NOT_KEPT), next(ordinals))
            later.insert(min(call_ids.index(each.call.call_id or ""), result_count + number), result)  # for Ollama
        yield from map(_repair_arguments, step.replies)
        yield from later


def _build_result(look_up: LookUpCall, result: Result, ordinal: int) -> MessageRow:
    reply = look_up.message
    sent = {"role": "tool", "tool_call_id": look_up.call.call_id, "content": result.text}
    fields = list_argument_fields(decode(reply).sent)
    if any(key == "arguments" and isinstance(holder[key], dict) for holder, key in fields):  # Ollama's form
        sent["tool_name"] = MEMORY_TOOL
    row = reply._replace(ordinal=ordinal, role="tool", name=None, text=result.text, tokens=result.tokens)
    return replace_original(row, sent)


def _repair_arguments(reply: MessageRow) -> MessageRow:
    """Servers that parse the calls of a request refuse broken JSON, and would do so for the rest of the chat."""
    if not any(call.arguments.keys() <= {"input"} for call in list_look_ups(reply)):
        return reply
    sent = restore_sanitized(reply)
    for holder, key in list_argument_fields(sent):
        is_text = holder.get("name") == MEMORY_TOOL and key == "arguments" and isinstance(holder[key], str)
        if is_text and parse_call_arguments(holder[key]).keys() <= {"input"}:
            holder[key] = "{}"
    return replace_original(reply, sent)
