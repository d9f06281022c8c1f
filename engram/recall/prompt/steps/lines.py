"""Writes an old step of an agent as a line: `#12 Checking first. read(app/db.py) → #13`. Pure."""

import re
from collections.abc import Iterator, Mapping, Sequence
from enum import IntEnum
from itertools import accumulate, zip_longest
from typing import Final, NamedTuple
from zlib import crc32

import msgspec

from engram.chat_formats.anthropic_blocks import parse_call_arguments
from engram.chat_formats.decoding import ToolCall, decode
from engram.chat_formats.look_ups import MEMORY_TOOL
from engram.chat_formats.reasoning_fields import is_reasoning_item
from engram.chat_formats.render import Message
from engram.chat_formats.tool_use import list_calls, read_tool_ids
from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.turns import is_request
from engram.recall.context.layout.token_costs import TokenCosts
from engram.recall.context.packing.prompt_turns import LINES_HEADING
from engram.recall.prompt.steps.excerpts import excerpt_result
from engram.recall.prompt.steps.shortening import SMALL_RESULT_CHARACTERS, has_media, read_result_text
from engram.recall.text.call_text import order_arguments
from engram.recall.text.values import clip, join_lines

HEADING_TOKENS: Final = 10

WHOLE_RESULT_CHARACTERS: Final = 100
"""A result of this length is in every line: it says whether the call has failed."""

WORDS_CHARACTERS: Final = 100
DETAILED_WORDS_CHARACTERS: Final = 400
VALUE_CHARACTERS: Final = 100
ARGUMENTS_CHARACTERS: Final = 200
"""What a line has of the assistant's words, and of one value. After so many of a call's arguments, the rest is left out."""

_ERROR_MARK: Final = "error "
_PLAIN_VALUE: Final = re.compile(r"[^,;=()→]++")


class Detail(IntEnum):
    """What a line has besides its calls."""

    NONE = 0
    OUTCOME = 1
    """The agent's words, small results, and the end and the ids of long ones."""


class Phrase(NamedTuple):
    """A call or a result in words."""

    call_id: str
    text: str
    outcome: str = ""
    """Stands for the `text` of a result where there is room."""
    checksum: int = 0
    """Of a long result, to notice that it is fetched again."""

    def format(self, detail: Detail) -> str:
        """Return it with so much detail."""
        return self.text if detail is Detail.NONE else self.outcome or self.text

    def mark_as_error(self) -> Phrase:
        """Return a result that its API calls a failure."""
        return self._replace(text=_ERROR_MARK + self.text, outcome=self.outcome and _ERROR_MARK + self.outcome)


class LineParts(NamedTuple):
    """What one message adds to the line of its step."""

    words: str = ""
    calls: Sequence[Phrase] = ()
    results: Sequence[Phrase] = ()

    @property
    def is_complete(self) -> bool:
        """Whether even the briefest line has its calls and results whole."""
        return not any(each.outcome or "…" in each.text for each in (*self.calls, *self.results))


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
            results.append(result.mark_as_error() if block.get("is_error") else result)
        elif block["type"] == "text" and message.role == "assistant":
            words.append(block["text"])
    if message.role == "tool" and not results:
        results.append(_describe_result("", message.text, message.ordinal))
    return LineParts(clip(" ".join(words), DETAILED_WORDS_CHARACTERS), calls, results)


def format_line(number: int, parts: Sequence[LineParts], detail: Detail = Detail.NONE) -> str:
    """Return the line of a step. A result follows its call, which is found by its id, or else by its position."""
    calls = [call for each in parts for call in each.calls]
    results = [result for each in parts for result in each.results]
    by_id = {result.call_id: result for result in results}
    ordered: Sequence[Phrase | None] = results
    if len(by_id) == len(results) and "" not in by_id:
        ordered = [*(by_id.pop(call.call_id, None) for call in calls), *by_id.values()]
    elif len(results) < len(calls):
        calls.sort(key=_is_look_up)
    pairs = (_join_pair(call, result, detail) for call, result in zip_longest(calls, ordered))
    words = [each.words for each in parts]
    if detail is Detail.NONE:  # without a call, the words are the action
        words = [] if calls else [clip(each, WORDS_CHARACTERS) for each in words]
    return " ".join(filter(None, [f"#{number}", *words, "; ".join(pairs)]))


def write_lines(first: MessageRow, lines: Sequence[str], tokens: TokenCounter) -> MessageRow:
    """Return lines as a tool's output, in the place of a message. In its own turn, a model might learn to write calls so."""
    return _to_output(first, "\n".join([LINES_HEADING, *lines]), tokens)


def flatten_calls(messages: Sequence[MessageRow], tokens: TokenCounter) -> list[MessageRow]:
    """Return messages with calls as lines and results as plain output, of which an API accepts any part."""

    def flatten(message: MessageRow) -> MessageRow:
        if is_request(message) or not any(read_tool_ids(message)):
            return message
        parts = read_line_parts(message)
        if message.role == "assistant":
            return write_lines(message, [format_line(message.ordinal, [parts], Detail.OUTCOME)], tokens)
        errors = [result.text for result in parts.results if result.text.startswith(_ERROR_MARK)]
        text = message.text or "; ".join(result.text for result in parts.results)
        return _to_output(message, "\n".join([*errors, text]), tokens)

    return list(map(flatten, messages))


def _to_output(message: MessageRow, text: str, tokens: TokenCounter) -> MessageRow:
    return message._replace(
        role="tool", name=None, text=text, original=None, tokens=TokenCosts(tokens).count_text(text)
    )


def _is_look_up(call: Phrase) -> bool:
    return call.text.startswith(f"{MEMORY_TOOL}(")


def _join_pair(call: Phrase | None, result: Phrase | None, detail: Detail) -> str:
    if call and result and _is_look_up(call) and result.text == _quote(""):  # a placeholder, and not what it found
        return call.text
    text = call.text if call else ""
    return f"{text} → {result.format(detail)}".lstrip() if result else text


def _read_item(message: MessageRow, item: Message) -> LineParts:
    call_ids, result_ids = decode(message).ids
    call_id = min(call_ids | result_ids, default=message.message_id)
    result = _describe_result(call_id, item.get("output", item), message.ordinal)
    if _has_failed(item):
        result = result.mark_as_error()
    if message.role != "assistant":
        return LineParts(results=[result])
    if is_reasoning_item(item):
        return LineParts()
    name, arguments, _ = next(iter(list_calls(message)), ToolCall(str(item.get("type")), {}, None))
    call = Phrase(call_id, _format_call(name, arguments))
    return LineParts(calls=[call], results=[] if call_ids else [result])  # else the provider has run it


def _has_failed(item: Message) -> bool:
    commands = item["output"] if isinstance(item.get("output"), list) else ()
    outcomes = [
        each["outcome"] for each in commands if isinstance(each, dict) and isinstance(each.get("outcome"), dict)
    ]
    return item.get("status") == "failed" or any(each.get("exit_code") != 0 for each in outcomes)


def _format_call(name: object, arguments: object) -> str:
    """A single text speaks for itself. Other values have their names."""
    named = {key: value for key, value in parse_call_arguments(arguments).items() if value is not None}
    match list(named.values()):
        case [str(text)]:
            listed = clip(text, VALUE_CHARACTERS)
        case _:
            listed = ", ".join(_format_arguments(named))
    return f"{clip(str(name), VALUE_CHARACTERS)}({listed})"


def _format_arguments(arguments: Mapping[str, object]) -> Iterator[str]:
    """Yield those that fit. The longest are left out first, so that a call keeps what it was done to."""
    texts = [
        f"{clip(name, VALUE_CHARACTERS)}={_format_value(value)}" for name, value in order_arguments(arguments).items()
    ]
    by_length = sorted(texts, key=len)
    starts = accumulate(map(len, by_length), initial=0)
    kept = {text for text, start in zip(by_length, starts, strict=False) if start < ARGUMENTS_CHARACTERS}
    yield from (text for text in texts if text in kept)
    if len(kept) < len(texts):
        yield "…"


def _format_value(value: object) -> str:
    if not isinstance(value, str):
        return clip(msgspec.json.encode(value).decode(), VALUE_CHARACTERS)
    text = clip(value, VALUE_CHARACTERS)
    return text if _PLAIN_VALUE.fullmatch(text) else _quote(text)


def _describe_result(call_id: str, content: object, number: int) -> Phrase:
    """Return a short result in quotes, which it cannot close; of any other, the number of its message, and its error."""
    text = read_result_text(content)
    is_only_text = (text or not content) and not has_media(content)
    if is_only_text and len(text) <= WHOLE_RESULT_CHARACTERS:
        return Phrase(call_id, _quote(text))
    _, failure, ids, end = excerpt_result(text or _encode_outcome(content))
    brief = f"#{number} says {_quote(' … '.join(failure))}" if failure else f"#{number}"
    if is_only_text and len(text) <= SMALL_RESULT_CHARACTERS:
        return Phrase(call_id, brief, _quote(text))
    # Paths are long, and those that mattered are in the lines of later calls.
    listed = ", ".join(each for each in ids if "/" not in each and text)
    listed_ids = f" has {listed}" if listed else ""
    quoted_end = f" ends {_quote(' … '.join(end))}" if end else ""
    return Phrase(call_id, brief, brief + quoted_end + listed_ids, crc32(text.encode()))


def _encode_outcome(content: object) -> str:
    """A provider's own tool reports in fields instead of a text."""
    return "" if has_media(content) else msgspec.json.encode(content).decode()


def _quote(text: str) -> str:
    return msgspec.json.encode(join_lines(text)).decode()
