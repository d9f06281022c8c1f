"""The shorter forms of a message in a long run. Each has a mark with the message's number, by which it can be read. Pure."""

import re
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Any, Final

import msgspec

from engram.chat_formats.anthropic_blocks import list_parts, parse_call_arguments
from engram.chat_formats.attachments import extract_attachments
from engram.chat_formats.parse import join_texts, parse_message
from engram.chat_formats.provider_tools import is_provider_result
from engram.chat_formats.render import Message, restore_sanitized
from engram.chat_formats.tool_use import list_argument_fields
from engram.errors import InvalidError
from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageRow
from engram.recall.context.layout.find_question import find_question_span
from engram.recall.context.layout.render import format_turn_prefix
from engram.recall.context.layout.token_costs import TokenCosts
from engram.recall.context.layout.truncation import shorten_text
from engram.recall.context.packing.budget_fill import split_fairly
from engram.recall.context.packing.call_pairing import strip_tool_results
from engram.recall.context.packing.originals import replace_original

MARK: Final = "[… rest in #{number}]"
MARK_TOKENS: Final = 9

SMALL_RESULT_CHARACTERS: Final = 400
"""A result of this length stays whole: its start, ids and end would save little."""

RESULT_START_CHARACTERS: Final = 50
END_LINES: Final = 2
END_LINE_CHARACTERS: Final = 120
IDS_MAX: Final = 20
"""A longer result keeps its start and so many ids or paths, but no pictures."""

ID_CHARACTERS_MAX: Final = 120
SCANNED_CHARACTERS_MAX: Final = 20_000

WHOLE_ARGUMENT_CHARACTERS: Final = 4_000
ARGUMENT_START_CHARACTERS: Final = 200
"""What stays of a longer argument, such as a file that was written."""

_WORD: Final = re.compile(r"[\w./@-]{5,}", re.ASCII)
_ID_HINT: Final = re.compile(r"\d|\w[/@]\w")

_Field = tuple[Message, str]
"""An object within a message, and one of its keys."""


def shorten_action(message: MessageRow, tokens: TokenCounter) -> MessageRow:
    """Return a message in which each long result has only its start, its ids and its end, and a very long argument its start."""
    return _rewrite_results(shorten_arguments(message), lambda texts: list(map(_shorten_result, texts)), tokens)


def cut_results(message: MessageRow, tokens_max: int, tokens: TokenCounter) -> MessageRow:
    """Return a message whose results have their beginnings and ends, in about `tokens_max` tokens."""
    count = TokenCosts(tokens).count_text

    def cut(texts: Sequence[str]) -> list[str]:
        costs = list(map(count, texts))
        return [
            text if cost <= granted else shorten_text(text, cost, granted - MARK_TOKENS, count).text
            for text, cost, granted in zip(texts, costs, split_fairly(tokens_max, costs), strict=True)
        ]

    return _rewrite_results(message, cut, tokens)


def keep_words(message: MessageRow, tokens: TokenCounter) -> MessageRow:
    """Return a message without calls and results. An API would also miss the rest of a reply that had its id."""
    if message.role != "assistant" or message.original is None:
        return strip_tool_results(message, tokens.count)
    parts = list_parts(restore_sanitized(message))
    if any(map(is_provider_result, parts)):  # no line names these
        text = _add_mark("".join(part["text"] for part in parts if part.get("type") == "text"), message)
        message = message._replace(text=text, tokens=tokens.count(text))
    return message._replace(original=None)


def cut_text(message: MessageRow, tokens_max: int, tokens: TokenCounter) -> MessageRow:
    """Return the text of a message alone, or its beginning and end, so that it costs at most `tokens_max`."""
    costs = TokenCosts(tokens)
    text = message.text.removesuffix(MARK.format(number=message.ordinal))
    text_max = tokens_max - MARK_TOKENS - costs.count_prefix(format_turn_prefix(message))
    if message.tokens > text_max or costs.count_text(text) > text_max:
        question_span = find_question_span(text) if message.role == "user" else None
        text = shorten_text(text, message.tokens, text_max, costs.count_text, question_span).text
    text = _add_mark(text, message)
    return message._replace(text=text, original=None, tokens=tokens.count(text))


def shorten_arguments(message: MessageRow) -> MessageRow:
    """Return a message whose calls have only the start of each very long argument."""
    if message.role != "assistant" or len(message.original or "") <= WHOLE_ARGUMENT_CHARACTERS:
        return message

    def shorten(value: object) -> object:
        text = value if isinstance(value, str) else msgspec.json.encode(value).decode()
        return value if len(text) <= WHOLE_ARGUMENT_CHARACTERS else _add_mark(text[:ARGUMENT_START_CHARACTERS], message)

    sent = restore_sanitized(message)
    for holder, key in list_argument_fields(sent):
        arguments = parse_call_arguments(holder[key])
        shortened = {name: shorten(value) for name, value in arguments.items()}
        if shortened != arguments:
            holder[key] = msgspec.json.encode(shortened).decode() if isinstance(holder[key], str) else shortened
    return replace_original(message, sent)


def read_result_text(content: object) -> str:
    """Return the text of a tool's result, which may be a list of parts."""
    if isinstance(content, str):
        return content
    try:
        return join_texts(content, "content") if isinstance(content, list) else ""
    except InvalidError:  # an import may have stored any JSON
        return ""


def list_ids(text: str) -> list[str]:
    """Return the first ids and paths in a text: they are what later calls need of an old result."""
    words = dict.fromkeys(word.rstrip(".") for word in _WORD.findall(text, endpos=SCANNED_CHARACTERS_MAX))
    return list(islice(filter(_is_id, words), IDS_MAX))


def extract_end(text: str) -> str:
    """Return the last lines of a text that has several: a command says there how it ended. Closing tags and brackets are skipped."""
    lines = [line.strip() for line in text[-SCANNED_CHARACTERS_MAX:].splitlines()[1:]]
    worded = (line for line in reversed(lines) if any(map(str.isalnum, line)) and not line.startswith("</"))
    last = reversed(list(islice(worded, END_LINES)))
    return "\n".join(line if len(line) <= END_LINE_CHARACTERS else f"{line[:END_LINE_CHARACTERS]}…" for line in last)


def has_media(content: object) -> bool:
    """Return whether a tool's result has a picture or a file."""
    return isinstance(content, list) and extract_attachments([{"content": content}], "").media > 0


def _add_mark(text: str, message: MessageRow) -> str:
    return f"{text} {MARK.format(number=message.ordinal)}".lstrip()


def _shorten_result(text: str) -> str:
    if len(text) <= SMALL_RESULT_CHARACTERS:
        return text
    start, end = text[:RESULT_START_CHARACTERS], extract_end(text)
    ids = [each for each in list_ids(text) if each not in start and each not in end]
    shortened = " ".join([f"{start}…", *ids]) + (f"\n… {end}" if end else "")
    return shortened if len(shortened) + len(MARK) < len(text) else text


def _is_id(word: str) -> bool:
    return len(word) <= ID_CHARACTERS_MAX and (word.isupper() or _ID_HINT.search(word) is not None)


def _rewrite_results(
    message: MessageRow, rewrite: Callable[[Sequence[str]], Sequence[str]], tokens: TokenCounter
) -> MessageRow:
    """Return a message with other texts for its results, and without their pictures."""
    sent = restore_sanitized(message)
    fields = list(_list_result_fields(sent))
    texts = [read_result_text(holder[key]) for holder, key in fields]
    has_changed = False
    for (holder, key), text, new_text in zip(fields, texts, rewrite(texts), strict=True):
        if holder.pop("images", None) or new_text != text or has_media(holder[key]):
            holder[key] = _add_mark(new_text, message)
            has_changed = True
    if not has_changed:
        return message
    try:
        parsed = parse_message(sent)
    except InvalidError:  # an import may have stored any JSON
        return message
    return message._replace(text=parsed.text, original=parsed.original, tokens=tokens.count(parsed.text))


def _list_result_fields(sent: Message) -> Iterator[_Field]:
    """Yield the places of the results that an API also accepts as a string."""
    fields: list[tuple[Any, str]]
    if sent.get("role") in {"tool", "function"}:
        fields = [(sent, "content")]
    elif sent.get("type") == "shell_call_output" and isinstance(sent.get("output"), list):
        fields = [(command, stream) for command in sent["output"] for stream in ("stdout", "stderr")]
    elif "role" not in sent:
        fields = [(sent, "output")]
    else:
        fields = [(part, "content") for part in list_parts(sent) if part.get("type") == "tool_result"]
    return ((holder, key) for holder, key in fields if isinstance(holder.get(key), str | list))
