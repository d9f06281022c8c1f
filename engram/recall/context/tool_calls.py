"""Tool calls, images and files of a conversation, for a model's API or for a context as text. Pure.

An API accepts a tool call only with all its results right after it. A text describes calls and images in words.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec
from msgspec.structs import replace

from engram.chat_formats.anthropic_blocks import Block, blocks_of, is_anthropic
from engram.chat_formats.attachments import attachments_of
from engram.chat_formats.parse import TEXT, has_text, without_text
from engram.chat_formats.render import REASONING, Dialect, Message, as_sent, original_messages
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker import user_speaks
from engram.recall.context.inputs import ContextCandidates
from engram.recall.context.truncation import SMALL_MARK

PICTURE_TOKENS: Final = 1_000
"""Estimated tokens of an image, a file or encrypted reasoning, about as APIs count them; the Base64 is not counted as text."""

_ENCODED: Final = re.compile(r'"(?:data:[^",]{0,200};base64,)?[A-Za-z0-9+/=_-]{500,}"')
_anthropic_parts = re.compile('"(tool_use|tool_result|thinking|redacted_thinking)"')

THOUGHTS: Final = frozenset({"thinking", "redacted_thinking"})
"""Content types of a model's reasoning."""

STRUCTURE_SHARE: Final = 1 / 4
"""Share of the budget: if the parts other than text of a message cost more, they are left out."""

PARTS_LEFT_OUT: Final = "[… pictures or files left out …]"
PARTS_LEFT_OUT_TOKENS: Final = 9
ARGUMENTS_LEFT_OUT: Final[Mapping[str, str]] = {"left_out": "[… arguments left out …]"}
ARGUMENTS_CHARACTERS: Final = 500
"""Arguments up to this length are never left out."""

SHORT_CHARACTERS: Final = 200
"""Texts up to this length are not cut in a shortened message."""


def sendable(
    material: ContextCandidates, max_tokens: int, count: Callable[[str], int], dialect: Dialect | None = None
) -> ContextCandidates:
    """Prepare the candidates for a chat API: pair tool calls with their results, and count the cost of what is not text.

    `dialect` defaults to the one in which the conversation was sent.
    """
    if all(message.original is None and message.text for message in material.conversation):
        return material
    asked = dialect or _dialect_of(material.conversation)
    paired = pair(material.recent, count)
    recent = {message.ordinal: message for message in paired.messages}
    grouped = frozenset[int]().union(*paired.groups)
    structures: dict[int, int] = {}

    def light(message: MessageRow) -> MessageRow:
        tokens = structure_tokens(message, asked, count)
        ways = (_without_arguments,) if message.ordinal in grouped else (_without_thoughts, _without_parts)
        for lighter in ways:
            if tokens > max_tokens * STRUCTURE_SHARE:
                message = lighter(message)
                tokens = structure_tokens(message, asked, count)
        if tokens:
            structures[message.ordinal] = tokens
        return message

    return replace(
        material,
        recent=list(map(light, paired.messages)),
        task=[light(recent.get(message.ordinal) or _words(message, count)) for message in material.task],
        groups=paired.groups,
        alone=paired.alone,
        structure_tokens=structures,
    )


def _words(message: MessageRow, count: Callable[[str], int]) -> MessageRow:
    """Return a user message without the tool results in it, whose calls are not shown."""
    blocks = _blocks(message)
    if not _ids(blocks)[1]:
        return message
    text = "\n".join(block["text"] for block in blocks if block["type"] == "text")
    return message._replace(text=text, original=None, tokens=count(text))


def _dialect_of(messages: Sequence[MessageRow]) -> Dialect:
    likely = (message for message in messages if _anthropic_parts.search(message.original or ""))
    return "anthropic" if any(is_anthropic(as_sent(message)) for message in likely) else "openai"


def _without_thoughts(message: MessageRow) -> MessageRow:
    """Return a message without the model's reasoning, which APIs want back only with a tool call."""
    told = as_sent(message)
    lighter = {key: value for key, value in told.items() if key not in REASONING}
    if isinstance(content := told.get("content"), list):
        lighter["content"] = [part for part in content if part.get("type") not in THOUGHTS]
    return message if lighter == told else _sent_as(message, lighter)


def _without_parts(message: MessageRow) -> MessageRow:
    """Return a message with its text alone, and a note if images or files were left out."""
    if not attachments_of([as_sent(message)], message.text).media:
        return message._replace(original=None)
    text = f"{message.text}\n{PARTS_LEFT_OUT}".lstrip()
    return message._replace(text=text, original=None, tokens=message.tokens + PARTS_LEFT_OUT_TOKENS)


def _without_arguments(message: MessageRow) -> MessageRow:
    """Return a message without long arguments of its tool calls: a call that writes a file has the whole file in them."""
    told = as_sent(message)
    for call in told.get("tool_calls") or ():
        called = call.get("function") or {}
        if len(called.get("arguments") or "") > ARGUMENTS_CHARACTERS:
            called["arguments"] = msgspec.json.encode(ARGUMENTS_LEFT_OUT).decode()
    content = told.get("content")
    for part in content if isinstance(content, list) else ():
        if part.get("type") == "tool_use" and len(msgspec.json.encode(part.get("input"))) > ARGUMENTS_CHARACTERS:
            part["input"] = ARGUMENTS_LEFT_OUT
    return _sent_as(message, told)


def _sent_as(message: MessageRow, told: Message) -> MessageRow:
    return message._replace(original=msgspec.json.encode(without_text(told, message.text)).decode())


class Paired(NamedTuple):
    """The messages that an API accepts, and the groups that it accepts only together."""

    messages: Sequence[MessageRow]
    groups: Sequence[frozenset[int]]
    """Ordinals of a message that calls tools, and of those with the results."""
    alone: Sequence[MessageRow]
    """Calls without all their results, results without their call, and empty messages."""


class _Said(NamedTuple):
    """A message, its calls that have no result yet, and the results."""

    message: MessageRow
    waits: set[str]
    results: list[MessageRow]


def pair(messages: Sequence[MessageRow], count: Callable[[str], int]) -> Paired:
    """Return `messages` without what an API would refuse, with results immediately after their calls.

    If a result cannot be shown, the user's own text in the same message is kept.
    """
    said, alone = _answered(messages, count)
    kept: list[MessageRow] = []
    for each in said:
        if not each.waits:
            kept += [each.message, *each.results]
            continue
        alone += [message for message in each.results if not user_speaks(message)]
        if each.message.text:  # kept as text without its calls
            kept.append(each.message._replace(original=None))
        else:
            alone.append(each.message)
        kept += [_words(message, count) for message in each.results if user_speaks(message)]
    groups = [[each.message, *each.results] for each in said if each.results and not each.waits]
    return Paired(kept, [frozenset(message.ordinal for message in group) for group in groups], alone)


def _answered(messages: Sequence[MessageRow], count: Callable[[str], int]) -> tuple[Sequence[_Said], list[MessageRow]]:
    """Return messages with the results of their calls, and those that cannot be shown."""
    said: list[_Said] = []
    waiting: dict[str, _Said] = {}
    alone: list[MessageRow] = []
    for each in messages:
        blocks = _blocks(each)
        calls, results = _ids(blocks)
        caller = waiting.get(min(results)) if results else None
        # An API rejects a tool result without a call id: it is sent as text.
        message = each._replace(original=None) if each.role == "tool" and not results else each
        if _says_nothing(message, blocks):
            alone.append(message)
        elif not results:
            said.append(_Said(message, calls, []))
            waiting.update(dict.fromkeys(calls, said[-1]))
        elif caller is not None and results <= caller.waits:
            caller.results.append(message)
            caller.waits.difference_update(results)
        elif user_speaks(message):
            said.append(_Said(_words(message, count), set(), []))
        else:
            alone.append(message)
    return said, alone


def structure_tokens(message: MessageRow, dialect: Dialect, count: Callable[[str], int]) -> int:
    """Return the tokens that a message costs besides its text: JSON of tool calls and results, reasoning, images and files."""
    if message.original is None:
        return 0
    beside = attachments_of(original_messages(message, dialect), message.text)
    plain, encoded = _ENCODED.subn('""', beside.json)
    return (count(plain) if plain else 0) + PICTURE_TOKENS * (beside.media + encoded)


def api_messages(message: MessageRow, dialect: Dialect, left_out_tokens: int) -> Iterator[Message]:
    """Yield a message in the API's format; if its text was shortened, long texts within it, such as tool results, are shortened alike."""
    for told in original_messages(message, dialect):
        if left_out_tokens and message.original is not None and not _stands_apart(message.original):
            share = message.tokens / (message.tokens + left_out_tokens)
            yield {**told, "content": _shortened(told.get("content"), share)}
        else:
            yield told


def _stands_apart(original: str) -> bool:
    """Return whether `original` has a placeholder for the message's text, so that it already gets the shortened one."""
    message = msgspec.json.decode(original)
    content = message.get("content") if isinstance(message, dict) else None
    parts = content if isinstance(content, list) else ()
    return content == TEXT or any(isinstance(part, dict) and has_text(part, TEXT) for part in parts)


def _says_nothing(message: MessageRow, blocks: Sequence[Block]) -> bool:
    """Return whether a message has nothing that an API accepts: it is an empty answer, or has only the client's own data."""
    if message.text or message.original is None:
        return not message.text
    is_blank = all(block["type"] == "text" and not block["text"].strip() for block in blocks)
    return is_blank and not attachments_of([as_sent(message)], "").media


def _blocks(message: MessageRow) -> Sequence[Block]:
    """Return the content blocks of a message; none for a plain text."""
    return [] if message.original is None else blocks_of(as_sent(message))


def _ids(blocks: Sequence[Block]) -> tuple[set[str], set[str]]:
    """Return the ids of the tool calls, and the call ids of the tool results."""
    return (
        {str(block.get("id")) for block in blocks if block.get("type") == "tool_use"},
        {str(block.get("tool_use_id")) for block in blocks if block.get("type") == "tool_result"},
    )


def _shortened(value: Any, share: float) -> Any:
    """Return content with long texts shortened to `share` of their characters."""
    if isinstance(value, list):
        return [_shortened(each, share) for each in value]
    if isinstance(value, dict):
        return {key: _shortened(each, share) if key in {"text", "content"} else each for key, each in value.items()}
    if not isinstance(value, str) or len(value) <= SHORT_CHARACTERS:
        return value
    half = int(len(value) * share / 2)
    return f"{value[:half]} {SMALL_MARK} {value[len(value) - half :]}"


TOLD_CHARACTERS: Final = 200
"""Characters of a call's arguments that a text shows."""

_SHOWN: Final = {"image": "[picture]", "document": "[file]"}
"""Placeholder texts for a message that has only attachments."""


def with_calls_as_text(material: ContextCandidates, count: Callable[[str], int]) -> ContextCandidates:
    """Prepare the candidates for a text context: calls and images are described in words, and messages with nothing to show are dropped."""
    if not [message for message in material.recent if message.original is not None or not message.text]:
        return material
    recent = [_told(message, count) for message in material.recent]
    return replace(material, recent=[message for message in recent if message.text])


def _told(message: MessageRow, count: Callable[[str], int]) -> MessageRow:
    if message.original is None or (message.text and message.role != "assistant"):
        return message
    blocks = blocks_of(as_sent(message))
    acts = [call for block in blocks for call in _calls(block)]
    if not (acts or message.text):
        acts = [_SHOWN[block["type"]] for block in blocks if block["type"] in _SHOWN]
    if not acts:
        return message
    act = "\n".join(acts)
    return message._replace(text=f"{message.text}\n{act}".lstrip(), tokens=message.tokens + count(act))


def _calls(block: dict[str, object]) -> Iterator[str]:
    if block["type"] in {"tool_use", "server_tool_use"}:
        arguments = msgspec.json.encode(block.get("input") or {}).decode()
        if len(arguments) > TOLD_CHARACTERS:
            arguments = f"{arguments[:TOLD_CHARACTERS]} {SMALL_MARK}"
        yield f"[called {block.get('name')}({arguments})]"
