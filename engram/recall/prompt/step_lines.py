"""Writes an old step of an agent as a line: `#12 Checking first. read(app/db.py) → #13`. Pure."""

from collections.abc import Iterator, Sequence
from enum import IntEnum
from itertools import islice, zip_longest
from typing import Final, NamedTuple

import msgspec

from engram.chat_formats.decoding import ToolCall, decode
from engram.chat_formats.render import Message
from engram.chat_formats.tool_use import list_calls
from engram.projections.primary.rows import MessageRow
from engram.recall.prompt.shortening import SMALL_RESULT_CHARACTERS, extract_end, has_media, list_ids, read_result_text

HEADING: Final = "[your earlier steps, shortened]"
HEADING_TOKENS: Final = 10

WHOLE_RESULT_CHARACTERS: Final = 100
"""A result of this length is in every line: it says whether the call has failed."""

WORDS_CHARACTERS: Final = 100
DETAILED_WORDS_CHARACTERS: Final = 400
VALUE_CHARACTERS: Final = 100
ARGUMENTS_CHARACTERS: Final = 160
"""What a line has of the assistant's words, of one value, and of all arguments of a call."""

VALUES_MAX: Final = 40


class Detail(IntEnum):
    """What a line has besides its calls. Each level includes those before it."""

    NONE = 0
    OUTCOME = 1
    """More of the agent's words, small results, and the end of long ones."""
    IDS = 2


class Phrase(NamedTuple):
    """A call or a result in words."""

    call_id: str
    text: str
    outcome: str = ""
    ids: str = ""
    """The details of a result, to be put after `text`."""

    def format(self, detail: Detail) -> str:
        """Return it with so much detail."""
        return "".join((self.text, self.outcome, self.ids)[: detail + 1])


class LineParts(NamedTuple):
    """What one message adds to the line of its step."""

    words: str = ""
    calls: Sequence[Phrase] = ()
    results: Sequence[Phrase] = ()


def read_line_parts(message: MessageRow) -> LineParts:
    """Return the calls and results of a message in short, and the start of an assistant's words."""
    sent = decode(message).sent
    if "role" not in sent:
        return _read_item(message, sent)
    words: list[str] = []
    calls: list[Phrase] = []
    results: list[Phrase] = []
    for block in decode(message).blocks:
        if block["type"].endswith("tool_use"):
            calls.append(Phrase(str(block.get("id") or ""), _format_call(block.get("name"), block.get("input"))))
        elif block["type"].endswith("tool_result"):
            result = _describe_result(str(block.get("tool_use_id")), block.get("content"), message.ordinal)
            results.append(result._replace(text=f"error {result.text}") if block.get("is_error") else result)
        elif block["type"] == "text" and message.role == "assistant":
            words.append(block["text"])
    if message.role == "tool" and not results:
        results.append(_describe_result("", message.text, message.ordinal))
    return LineParts(_clip(" ".join(words), DETAILED_WORDS_CHARACTERS), calls, results)


def format_line(number: int, parts: Sequence[LineParts], detail: Detail = Detail.NONE) -> str:
    """Return the line of a step. A result follows its call, which is found by its id, or else by its position."""
    calls = [call for each in parts for call in each.calls]
    results = [result for each in parts for result in each.results]
    by_id = {result.call_id: result for result in results}
    ordered: Sequence[Phrase | None] = results
    if len(by_id) == len(results) and "" not in by_id:
        ordered = [*(by_id.pop(call.call_id, None) for call in calls), *by_id.values()]
    pairs = (_join_pair(call, result, detail) for call, result in zip_longest(calls, ordered))
    words = (_clip(each.words, WORDS_CHARACTERS) if detail is Detail.NONE else each.words for each in parts)
    return " ".join(filter(None, [f"#{number}", *words, "; ".join(pairs)]))


def _join_pair(call: Phrase | None, result: Phrase | None, detail: Detail) -> str:
    text = call.text if call else ""
    return f"{text} → {result.format(detail)}".lstrip() if result else text


def _read_item(message: MessageRow, item: Message) -> LineParts:
    call_ids, result_ids = decode(message).ids
    call_id = min(call_ids | result_ids, default=message.message_id)
    result = _describe_result(call_id, item.get("output", item), message.ordinal)
    if message.role != "assistant":
        return LineParts(results=[result])
    if item.get("type") == "reasoning":
        return LineParts()
    name, arguments, _ = next(iter(list_calls(message)), ToolCall(str(item.get("type")), {}, None))
    call = Phrase(call_id, _format_call(name, arguments))
    return LineParts(calls=[call], results=[] if call_ids else [result])  # else the provider has run it


def _format_call(name: object, arguments: object) -> str:
    values = ", ".join(islice(_format_values(arguments), VALUES_MAX))
    return f"{_clip(str(name), VALUE_CHARACTERS)}({_clip(values, ARGUMENTS_CHARACTERS)})"


def _format_values(arguments: object) -> Iterator[str]:
    """Yield the values in their order. A text speaks for itself; a number gets its name."""
    pending: list[tuple[str, object]] = [("", arguments)]
    while pending:
        name, value = pending.pop()
        if isinstance(value, dict):
            pending += reversed(value.items())
        elif isinstance(value, list):
            pending += [(name, each) for each in reversed(value[:VALUES_MAX])]
        elif isinstance(value, str):
            yield _clip(value, VALUE_CHARACTERS)
        elif value is not None:
            yield f"{name}={msgspec.json.encode(value).decode()}"


def _describe_result(call_id: str, content: object, number: int) -> Phrase:
    """Return a short result in quotes, which it cannot close; of any other, the number of its message."""
    text = read_result_text(content)
    is_only_text = (text or not content) and not has_media(content)
    if is_only_text and len(text) <= WHOLE_RESULT_CHARACTERS:
        return Phrase(call_id, _quote(text))
    if is_only_text and len(text) <= SMALL_RESULT_CHARACTERS:
        return Phrase(call_id, f"#{number}", f" {_quote(text)}")
    end = extract_end(text)
    # Paths are long, and those that mattered are in the lines of later calls.
    ids = " ".join(each for each in list_ids(text) if "/" not in each and each not in end)
    listed_ids = f" has {ids}" if ids else ""
    if not end:  # the outcome of JSON in one line is its ids
        return Phrase(call_id, f"#{number}", outcome=listed_ids)
    return Phrase(call_id, f"#{number}", outcome=f" ends {_quote(end)}", ids=listed_ids)


def _quote(text: str) -> str:
    return msgspec.json.encode(" ".join(text.split())).decode()


def _clip(text: str, length: int) -> str:
    line = " ".join(text[: 4 * length].split())
    return line if len(line) <= length and len(text) <= 4 * length else f"{line[:length]}…"
