"""The shorter forms of a message in a long run. Each has a mark with the message's number, by which it can be read. Pure."""

import re
from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final

from engram.chat_formats.anthropic_blocks import list_parts
from engram.chat_formats.attachments import extract_attachments
from engram.chat_formats.decoding import decode
from engram.chat_formats.parse import join_texts, parse_message
from engram.chat_formats.provider_tools import is_provider_result
from engram.chat_formats.reasoning_fields import copy_required_fields, strip_reasoning_fields
from engram.chat_formats.render import Message, restore_sanitized
from engram.chat_formats.sanitize import sanitize_message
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
from engram.recall.prompt.steps.excerpts import excerpt_result, extract_failure
from engram.recall.text.values import find_split_value, iter_values

MARK: Final = "[… rest in #{number}]"
MARK_TOKENS: Final = 9

SMALL_RESULT_CHARACTERS: Final = 400
"""A result of this length stays whole: its start, ids and end would save little."""

_SENTENCES: Final = re.compile(r".*(?:\D[.!?](?=\s)|[\n。])", re.DOTALL)

_Field = tuple[Message, str]
"""An object within a message, and one of its keys."""


def shorten_action(message: MessageRow, tokens: TokenCounter) -> MessageRow:
    """Return a message in which each long result has only its excerpt, and no picture."""
    return _rewrite_results(message, lambda texts: list(map(_shorten_result, texts)), tokens)


def cut_results(message: MessageRow, tokens_max: int, tokens: TokenCounter) -> MessageRow:
    """Return a message whose results have their beginnings, ends and errors, in about `tokens_max` tokens."""
    count = TokenCosts(tokens).count_text

    def cut(texts: Sequence[str]) -> list[str]:
        costs = list(map(count, texts))
        return [
            text if cost <= granted else _cut_result(text, cost, granted - MARK_TOKENS, count)
            for text, cost, granted in zip(texts, costs, split_fairly(tokens_max, costs), strict=True)
        ]

    return _rewrite_results(message, cut, tokens)


def drop_reasoning(message: MessageRow) -> MessageRow:
    """Return a message without the fields in which a model has reasoned."""
    if message.role != "assistant" or message.original is None:
        return message
    sent = decode(message).sent
    stripped = strip_reasoning_fields(sent)
    return message if stripped == sent else replace_original(message, stripped)


def keep_words(message: MessageRow, tokens: TokenCounter) -> MessageRow:
    """Return a message without calls and results. An API would also miss the rest of a reply that had its id."""
    if message.role != "assistant" or message.original is None:
        return strip_tool_results(message, tokens.count)
    parts = list_parts(decode(message).sent)
    text = message.text
    if any(map(is_provider_result, parts)):  # no line names these
        text = _add_mark("".join(part["text"] for part in parts if part.get("type") == "text"), message)
    return _replace_content(message, text, tokens)


def cut_text(message: MessageRow, tokens_max: int, tokens: TokenCounter) -> MessageRow:
    """Return the text of a message alone, in at most `tokens_max`: its beginning, and unless it is the model's, its end."""
    costs = TokenCosts(tokens)
    text, _ = split_mark(message)
    text_max = tokens_max - MARK_TOKENS - costs.count_prefix(format_turn_prefix(message))
    if message.role == "assistant":
        text = _take_beginning(text, text_max, costs.count_text)
    elif message.tokens > text_max or costs.count_text(text) > text_max:
        question_span = find_question_span(text) if message.role == "user" else None
        text = shorten_text(text, message.tokens, text_max, costs.count_text, question_span).text
    return drop_pictures(message._replace(text=text), tokens)


def drop_pictures(message: MessageRow, tokens: TokenCounter) -> MessageRow:
    """Return the text of a message alone, with its mark."""
    return _replace_content(message, _add_mark(message.text, message), tokens)


def split_mark(message: MessageRow) -> tuple[str, str]:
    """Return the text of a message without its mark, and the mark, if it has one."""
    mark = MARK.format(number=message.ordinal)
    return (message.text.removesuffix(mark).rstrip(), mark) if message.text.endswith(mark) else (message.text, "")


def read_result_text(content: object) -> str:
    """Return the text of a tool's result, which may be a list of parts."""
    if isinstance(content, str):
        return content
    try:
        return join_texts(content, "content") if isinstance(content, list) else ""
    except InvalidError:  # an import may have stored any JSON
        return ""


def has_media(content: object) -> bool:
    """Return whether a tool's result has a picture or a file."""
    if not isinstance(content, list):
        return False
    message = sanitize_message({"role": "user", "content": content})  # a built-in tool's output may be any JSON
    return extract_attachments([message], "").media > 0


def _add_mark(text: str, message: MessageRow) -> str:
    return f"{text} {MARK.format(number=message.ordinal)}".lstrip()


def _shorten_result(text: str) -> str:
    if len(text) <= SMALL_RESULT_CHARACTERS:
        return text
    start, failure, ids, end = excerpt_result(text)
    in_start = set(iter_values(start))
    listed = ", ".join(each for each in ids if each not in in_start)
    shortened = "\n… ".join(filter(None, [f"{start} {listed}".rstrip(), *failure, "\n".join(end)]))
    return shortened if len(shortened) + len(MARK) < len(text) else text


def _cut_result(text: str, tokens: int, tokens_max: int, count: Callable[[str], int]) -> str:
    ends = shorten_text(text, tokens, tokens_max, count).text
    failure = extract_failure(text)
    if all(line in ends for line in failure):
        return ends
    note = f"\n[it has: {' … '.join(failure)}]"
    return shorten_text(text, tokens, tokens_max - count(note), count).text + note


def _take_beginning(text: str, tokens_max: int, count: Callable[[str], int]) -> str:
    """Return the first sentences of a text that fit, or else its first words."""
    beginning = text
    while beginning and (tokens := count(beginning)) > tokens_max:
        end = find_split_value(text, len(beginning) * max(tokens_max, 0) * 15 // (tokens * 16)).start
        sentences = _SENTENCES.match(text, endpos=end)
        beginning = sentences[0] if sentences and sentences.end() > end // 3 else text[:end]
    return beginning.rstrip()


def _replace_content(message: MessageRow, text: str, tokens: TokenCounter) -> MessageRow:
    plain = message._replace(text=text, original=None, tokens=tokens.count(text))
    fields = copy_required_fields(decode(message).sent)
    return replace_original(plain, {"role": message.role, "content": text, **fields}) if fields else plain


def _rewrite_results(
    message: MessageRow, rewrite: Callable[[Sequence[str]], Sequence[str]], tokens: TokenCounter
) -> MessageRow:
    """Return a message with other texts for its results, and without their pictures."""
    if not any(_list_result_fields(decode(message).sent)):
        return message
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
        commands = [each for each in sent["output"] if isinstance(each, dict)]
        fields = [(command, stream) for command in commands for stream in ("stdout", "stderr")]
    elif "role" not in sent:
        fields = [(sent, "output")]
    else:
        fields = [(part, "content") for part in list_parts(sent) if part.get("type") == "tool_result"]
    return ((holder, key) for holder, key in fields if isinstance(holder.get(key), str | list))
