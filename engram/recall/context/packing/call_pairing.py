"""Puts the results of the app's tools right after their calls, and leaves out what lacks its other half. Pure.

If an item of the Responses API is missing, or its reasoning is too large for the budget, the other items of that
response come back without reasoning and ids.
"""

import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import cache, partial
from itertools import pairwise
from typing import Final, NamedTuple

import msgspec

from engram.chat_formats.anthropic_blocks import Block, list_parts
from engram.chat_formats.decoding import decode
from engram.chat_formats.look_ups import list_look_ups
from engram.chat_formats.provider_tools import find_paused_dialect
from engram.chat_formats.reasoning_fields import is_reasoning_item
from engram.chat_formats.render import Dialect, Message
from engram.chat_formats.tool_use import NO_IDS, list_result_blocks, read_tool_ids
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import has_user_text
from engram.projections.primary.turns import ends_step, find_answers, find_turn_starts
from engram.recall.context.packing.call_ids import add_missing_call_ids
from engram.recall.context.packing.originals import read_blocks, read_item, replace_original

NO_RESULT: Final = "[no result: this call was interrupted, and may or may not have run]"
NO_LOOK_UP_RESULT: Final = "[this result is no longer shown]"

_ITEM_ID: Final = re.compile(r"[a-z]{2,4}_[\w-]+")
"""The form of the ids that the Responses API gives to items. It refuses others."""

_PROVIDER_ID: Final = re.compile(r"[a-z]{1,32}_[\w-]+")
"""The same for items that need their id. No app makes these, so any prefix will do."""

_OPTIONAL_ID_TYPES: Final = frozenset(
    {"compaction", "additional_tools", "configuration_update", "tool_search_call", "tool_search_output"}
)
"""Items that are valid without an id, besides messages and the calls of the app's tools."""

_REQUIRED_ID_TYPES: Final = frozenset({"program", "program_output", "clock_call", "clock_call_output"})
"""Items that need their id although they have a `call_id`."""

_PROVIDER_OUTPUT_TYPES: Final = frozenset(
    {
        "program_output",
        "tool_search_output",
        "shell_call_output",
        "clock_call_output",
        "video_metadata_call_output",
        "video_read_call_output",
    }
)
"""Results that can be items of a response. The id of another result may be the app's own, which the API would refuse."""


class PairedMessages(NamedTuple):
    """The messages that an API accepts, and the groups that it accepts only together."""

    messages: Sequence[MessageRow]
    groups: Sequence[frozenset[int]]
    """Ordinals of a message that calls tools, and of those with the results."""
    unpaired: Sequence[MessageRow]
    """Calls without a result, results without their call, and empty messages."""


class _Step(NamedTuple):
    """A message, or the items of one response of the Responses API; the calls in it that have no result yet, and the results."""

    messages: list[MessageRow]
    pending_call_ids: set[str]
    results: list[MessageRow]
    is_response: bool = False


type _Items = Mapping[int, Message]
"""What `read_item` returns for each message, by its ordinal."""


def pair_calls_with_results(
    messages: Sequence[MessageRow],
    count_tokens: Callable[[str], int],
    dialect: Dialect = "openai",
    left_out_ordinals: Collection[int] = (),
    *,
    has_memory_tool: bool = False,
) -> PairedMessages:
    """Return `messages` without what an API would refuse, with results immediately after their calls.

    If a result cannot be shown, the user's own text in the same message is kept. With `has_memory_tool`, a look-up
    needs no result yet. Without it, the empty result of an earlier turn's look-up counts as none.
    """
    kept = add_missing_call_ids([message for message in messages if message.ordinal not in left_out_ordinals])
    items = {message.ordinal: read_item(message, dialect) for message in kept}
    after_user = {later.ordinal for earlier, later in pairwise(messages) if earlier.role == "user"}
    find_turn_start = cache(partial(_find_open_turn, messages))
    accepted: list[MessageRow] = []
    groups: list[frozenset[int]] = []
    for step in _match_results_to_calls(kept, items, count_tokens):
        look_up_ids = {call.call_id for each in step.messages for call in list_look_ups(each)}
        if has_memory_tool:
            step.pending_call_ids.difference_update(look_up_ids)
        elif look_up_ids and step.messages[0].ordinal < find_turn_start():
            _drop_placeholders(step, look_up_ids)
        if not step.is_response:
            shown = _complete_message(step, count_tokens)
        elif _is_whole_response(step, items, after_user):
            shown = list(_restore_item_ids(step, items))
        else:
            shown = _salvage_items(step, items)
        accepted += shown
        if len(shown) > 1:
            groups.append(frozenset(message.ordinal for message in shown))
    accepted_ordinals = {message.ordinal for message in accepted}
    return PairedMessages(accepted, groups, [each for each in messages if each.ordinal not in accepted_ordinals])


def _find_open_turn(messages: Sequence[MessageRow]) -> int:
    """Return the ordinal at which it begins. From there on, an empty result may be that of an app's tool of the same name."""
    return messages[max([0, *find_turn_starts(messages), *find_answers(messages)])].ordinal


def _drop_placeholders(step: _Step, look_up_ids: Collection[str | None]) -> None:
    """An empty result only holds the place of the node's. A model would conclude that nothing was found."""
    blocks = (block for message in step.results for block in read_blocks(message) if block["type"] == "tool_result")
    call_ids = {
        block["tool_use_id"] for block in blocks if block.get("tool_use_id") in look_up_ids and not block.get("content")
    }
    step.results[:] = filter(None, [drop_results(message, call_ids) for message in step.results])
    step.pending_call_ids.update(call_ids)


def drop_results(message: MessageRow, call_ids: Collection[str | None]) -> MessageRow | None:
    """Return a message without the results of some calls; None if it has nothing else."""
    if read_tool_ids(message).results.isdisjoint(call_ids):
        return message
    if not list_result_blocks(message):
        return None
    sent = decode(message).sent
    parts = [part for part in list_parts(sent) if part.get("tool_use_id") not in call_ids]
    return replace_original(message, {**sent, "content": parts}) if parts else None


def _match_results_to_calls(
    messages: Sequence[MessageRow], items: _Items, count_tokens: Callable[[str], int]
) -> Sequence[_Step]:
    """Return the messages that can be shown, with the results of their calls."""
    steps: list[_Step] = []
    callers_by_id: dict[str, _Step] = {}
    background_ids = _find_background_calls(messages, items)
    follows_item = False
    for each in messages:
        item = items[each.ordinal]
        blocks = [] if item else read_blocks(each)
        calls, results = decode(each).ids if item else decode(each).block_ids
        is_item = bool(item) and each.role == "assistant"
        if item.get("call_id") in background_ids or (item.get("type") == "tool_search_output" and not results):
            calls, results = NO_IDS  # these stay where they are
            is_item = True
        caller = callers_by_id.get(min(results)) if results else None
        # An API rejects a tool result without a call id: it is sent as text.
        message = each._replace(original=None) if each.role == "tool" and not (results or is_item) else each
        if not (item and message.original) and _is_empty_message(message, blocks):
            continue
        if not results:
            if not (is_item and follows_item) or _follows_look_up(steps[-1], message):
                steps.append(_Step([], set(), [], is_item))
            steps[-1].messages.append(message)
            steps[-1].pending_call_ids.update(calls)
            callers_by_id.update(dict.fromkeys(calls, steps[-1]))
        elif caller is not None and results <= caller.pending_call_ids:
            caller.results.append(message)
            caller.pending_call_ids.difference_update(results)
        elif has_user_text(message):
            steps.append(_Step([strip_tool_results(message, count_tokens)], set(), []))
        follows_item = is_item
    return steps


def _follows_look_up(step: _Step, item: MessageRow) -> bool:
    """Return whether an item begins the response after a look-up. A further call may belong to either."""
    if step.messages[-1].role != "assistant" or not ends_step(step.messages[-1], item):
        return False
    return not decode(item).ids.calls


def runs_in_background(item: Message) -> bool:
    """Return whether an item is a call that other steps may follow before its result: a program, or an asynchronous tool."""
    return item.get("type") == "program" or bool(item.get("async") or item.get("async_"))


def _find_background_calls(messages: Sequence[MessageRow], items: _Items) -> set[str]:
    """Return the ids of such calls, except of programs that the user has interrupted."""
    call_ids: set[str] = set()
    running_ids: set[object] = set()
    for message in messages:
        item = items[message.ordinal]
        if runs_in_background(item) and item.get("call_id"):
            call_ids.add(item["call_id"])
        if item.get("type") == "program":
            running_ids.add(item.get("call_id"))
        elif item.get("type") == "program_output":
            running_ids.discard(item.get("call_id"))
        elif running_ids and has_user_text(message):
            call_ids.difference_update(running_ids)
    return call_ids


def _complete_message(step: _Step, count_tokens: Callable[[str], int]) -> list[MessageRow]:
    """Return a message with its results. If only some calls have one, the last result says that the others have none."""
    [message] = step.messages
    if not step.pending_call_ids:
        return [message, *step.results]
    if not step.results:
        return [message._replace(original=None)] if message.text else []
    *results, last = step.results
    look_up_ids = {call.call_id for call in list_look_ups(message)}
    notices = {each: NO_LOOK_UP_RESULT if each in look_up_ids else NO_RESULT for each in sorted(step.pending_call_ids)}
    missing = [{"type": "tool_result", "tool_use_id": each, "content": notice} for each, notice in notices.items()]
    original = msgspec.json.encode({"role": "user", "content": [*read_blocks(last), *missing]}).decode()
    text = "\n".join([last.text, *notices.values()]).lstrip()
    return [message, *results, last._replace(original=original, text=text, tokens=count_tokens(text))]


def _is_whole_response(step: _Step, items: _Items, after_user: Collection[int]) -> bool:
    """Return whether no item of a response is missing, and no result."""
    first = step.messages[0].ordinal
    last = step.messages[-1].ordinal
    if step.pending_call_ids or last - first + 1 != len(step.messages) or is_reasoning_item(items[last]):
        return False
    if is_reasoning_item(items[first]) or first - 1 in items:
        return True
    # A gap after the question is most likely a regenerated answer. Rely on that only where doubt would lose an item.
    return first in after_user and any(_needs_id(items[message.ordinal]) for message in step.messages)


def _needs_id(item: Message) -> bool:
    if "role" in item or item.get("type") in _OPTIONAL_ID_TYPES:
        return False
    return "call_id" not in item or item.get("type") in _REQUIRED_ID_TYPES


def _restore_item_ids(step: _Step, items: _Items) -> Iterator[MessageRow]:
    """Yield the items of a whole response and its results, with the ids that the API gave them."""
    for message in (*step.messages, *step.results):
        item = items[message.ordinal]
        if _has_id_of_call(item):
            yield replace_original(message, {**item, "id": message.message_id})
        elif message.role != "assistant" and item.get("type") not in _PROVIDER_OUTPUT_TYPES:
            yield message
        elif (_PROVIDER_ID if _needs_id(item) else _ITEM_ID).fullmatch(message.message_id):
            yield replace_original(message, {**item, "id": message.message_id})
        elif _is_valid_without_id(message, item):
            yield message


def _salvage_items(step: _Step, items: _Items) -> list[MessageRow]:
    """Return what a broken response can show without ids. For an item with its id, the API would miss the rest."""
    shown = []
    for message in (*step.messages, *step.results):
        item = items[message.ordinal]
        if _has_id_of_call(item):
            shown.append(replace_original(message, {**item, "id": message.message_id}))
        elif not item or (_is_valid_without_id(message, item) and item.get("call_id") not in step.pending_call_ids):
            shown.append(message)
    return shown


def _has_id_of_call(item: Message) -> bool:
    return item.get("type") == "local_shell_call_output" and "call_id" not in item


def _is_valid_without_id(message: MessageRow, item: Message) -> bool:
    if "role" in item and "content" in item:
        return bool(message.text)
    return not _needs_id(item)


def strip_tool_results(message: MessageRow, count_tokens: Callable[[str], int]) -> MessageRow:
    """Return a user message without the tool results in it, whose calls are not shown."""
    blocks = read_blocks(message)
    if not (blocks and decode(message).block_ids.results):
        return message
    text = "\n".join(block["text"] for block in blocks if block["type"] == "text")
    return message._replace(text=text, original=None, tokens=count_tokens(text))


def _is_empty_message(message: MessageRow, blocks: Sequence[Block]) -> bool:
    """Return whether a message has nothing that an API accepts: it is an empty answer, or has only the client's own data."""
    if message.text or message.original is None:
        return not message.text
    is_blank = all(block["type"] == "text" and not block["text"].strip() for block in blocks)
    if not is_blank or find_paused_dialect(message) == "openai":
        return False
    return not decode(message).has_media
