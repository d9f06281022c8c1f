"""Tool calls, images and files of a conversation, for a model's API or for a context as text. Pure.

An API accepts a tool call only with all its results right after it. A text describes calls and images in words.
"""

import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec
from msgspec.structs import replace

from engram.chat_formats.anthropic_blocks import Block, has_anthropic_content, to_anthropic_blocks
from engram.chat_formats.attachments import extract_attachments
from engram.chat_formats.parse import TEXT_PLACEHOLDER, is_part_with_text, replace_text_with_placeholder
from engram.chat_formats.render import REASONING_FIELDS, Dialect, Message, render_for_dialect, restore_sanitized
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import has_user_text, speaker_role
from engram.recall.context.layout.truncation import SHORT_OMISSION_MARK
from engram.recall.context.packing.candidates import ContextCandidates

PICTURE_TOKENS: Final = 1_000
"""Estimated tokens of an image, a file or encrypted reasoning, about as APIs count them; the Base64 is not counted as text."""

_BASE64_STRING: Final = re.compile(r'"(?:data:[^",]{0,200};base64,)?[A-Za-z0-9+/=_-]{500,}"')
_anthropic_parts = re.compile('"(tool_use|tool_result|thinking|redacted_thinking)"')

REASONING_BLOCK_TYPES: Final = frozenset({"thinking", "redacted_thinking"})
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


def prepare_for_chat_api(
    candidates: ContextCandidates,
    max_tokens: int,
    count_tokens: Callable[[str], int],
    dialect: Dialect | None = None,
    whole_ordinals: Collection[int] = (),
) -> ContextCandidates:
    """Prepare the candidates for a chat API: pair tool calls with their results, and count the cost of what is not text.

    `dialect` defaults to the one in which the conversation was sent. The messages at `whole_ordinals` keep all parts, however large.
    """
    if all(message.original is None and message.text for message in candidates.conversation):
        return candidates
    target_dialect = dialect or _detect_dialect(candidates.conversation)
    paired = pair_calls_with_results(candidates.recent, count_tokens)
    recent = {message.ordinal: message for message in paired.messages}
    grouped = frozenset[int]().union(*paired.groups)
    structures: dict[int, int] = {}

    def fit_structure(message: MessageRow) -> MessageRow:
        tokens = count_structure_tokens(message, target_dialect, count_tokens)
        reducers = (_strip_long_arguments,) if message.ordinal in grouped else (_strip_reasoning, _strip_attachments)
        for reduce_structure in reducers:
            if tokens > max_tokens * STRUCTURE_SHARE and message.ordinal not in whole_ordinals:
                message = reduce_structure(message)
                tokens = count_structure_tokens(message, target_dialect, count_tokens)
        if tokens:
            structures[message.ordinal] = tokens
        return message

    return replace(
        candidates,
        opening=list(map(fit_structure, candidates.opening)),
        recent=list(map(fit_structure, paired.messages)),
        task=[
            fit_structure(recent.get(message.ordinal) or _strip_tool_results(message, count_tokens))
            for message in candidates.task
        ],
        tool_groups=paired.groups,
        unpaired=paired.unpaired,
        structure_tokens=structures,
    )


def _strip_tool_results(message: MessageRow, count_tokens: Callable[[str], int]) -> MessageRow:
    """Return a user message without the tool results in it, whose calls are not shown."""
    blocks = _content_blocks(message)
    if not _call_and_result_ids(blocks)[1]:
        return message
    text = "\n".join(block["text"] for block in blocks if block["type"] == "text")
    return message._replace(text=text, original=None, tokens=count_tokens(text))


def _detect_dialect(messages: Sequence[MessageRow]) -> Dialect:
    likely = (message for message in messages if _anthropic_parts.search(message.original or ""))
    return "anthropic" if any(has_anthropic_content(restore_sanitized(message)) for message in likely) else "openai"


def _strip_reasoning(message: MessageRow) -> MessageRow:
    """Return a message without the model's reasoning, which APIs want back only with a tool call."""
    api_message = restore_sanitized(message)
    stripped = {key: value for key, value in api_message.items() if key not in REASONING_FIELDS}
    if isinstance(content := api_message.get("content"), list):
        stripped["content"] = [part for part in content if part.get("type") not in REASONING_BLOCK_TYPES]
    return message if stripped == api_message else _replace_original(message, stripped)


def _strip_attachments(message: MessageRow) -> MessageRow:
    """Return a message with its text alone, and a note if images or files were left out."""
    if not extract_attachments([restore_sanitized(message)], message.text).media:
        return message._replace(original=None)
    text = f"{message.text}\n{PARTS_LEFT_OUT}".lstrip()
    return message._replace(text=text, original=None, tokens=message.tokens + PARTS_LEFT_OUT_TOKENS)


def _strip_long_arguments(message: MessageRow) -> MessageRow:
    """Return a message without long arguments of its tool calls: a call that writes a file has the whole file in them."""
    api_message = restore_sanitized(message)
    for call in api_message.get("tool_calls") or ():
        function = call.get("function") or {}
        if len(function.get("arguments") or "") > ARGUMENTS_CHARACTERS:
            function["arguments"] = msgspec.json.encode(ARGUMENTS_LEFT_OUT).decode()
    content = api_message.get("content")
    for part in content if isinstance(content, list) else ():
        if part.get("type") == "tool_use" and len(msgspec.json.encode(part.get("input"))) > ARGUMENTS_CHARACTERS:
            part["input"] = ARGUMENTS_LEFT_OUT
    return _replace_original(message, api_message)


def _replace_original(message: MessageRow, api_message: Message) -> MessageRow:
    return message._replace(
        original=msgspec.json.encode(replace_text_with_placeholder(api_message, message.text)).decode()
    )


class PairedMessages(NamedTuple):
    """The messages that an API accepts, and the groups that it accepts only together."""

    messages: Sequence[MessageRow]
    groups: Sequence[frozenset[int]]
    """Ordinals of a message that calls tools, and of those with the results."""
    unpaired: Sequence[MessageRow]
    """Calls without all their results, results without their call, and empty messages."""


class _MessageWithResults(NamedTuple):
    """A message, its calls that have no result yet, and the results."""

    message: MessageRow
    pending_call_ids: set[str]
    results: list[MessageRow]


def pair_calls_with_results(messages: Sequence[MessageRow], count_tokens: Callable[[str], int]) -> PairedMessages:
    """Return `messages` without what an API would refuse, with results immediately after their calls.

    If a result cannot be shown, the user's own text in the same message is kept.
    """
    entries, unpaired = _match_results_to_calls(messages, count_tokens)
    accepted: list[MessageRow] = []
    for each in entries:
        if not each.pending_call_ids:
            accepted += [each.message, *each.results]
            continue
        unpaired += [message for message in each.results if not has_user_text(message)]
        if each.message.text:  # kept as text without its calls
            accepted.append(each.message._replace(original=None))
        else:
            unpaired.append(each.message)
        accepted += [_strip_tool_results(message, count_tokens) for message in each.results if has_user_text(message)]
    groups = [[each.message, *each.results] for each in entries if each.results and not each.pending_call_ids]
    return PairedMessages(accepted, [frozenset(message.ordinal for message in group) for group in groups], unpaired)


def _match_results_to_calls(
    messages: Sequence[MessageRow], count_tokens: Callable[[str], int]
) -> tuple[Sequence[_MessageWithResults], list[MessageRow]]:
    """Return messages with the results of their calls, and those that cannot be shown."""
    entries: list[_MessageWithResults] = []
    callers_by_id: dict[str, _MessageWithResults] = {}
    unpaired: list[MessageRow] = []
    for each in messages:
        blocks = _content_blocks(each)
        calls, results = _call_and_result_ids(blocks)
        caller = callers_by_id.get(min(results)) if results else None
        # An API rejects a tool result without a call id: it is sent as text.
        message = each._replace(original=None) if each.role == "tool" and not results else each
        if _is_empty_message(message, blocks):
            unpaired.append(message)
        elif not results:
            entries.append(_MessageWithResults(message, calls, []))
            callers_by_id.update(dict.fromkeys(calls, entries[-1]))
        elif caller is not None and results <= caller.pending_call_ids:
            caller.results.append(message)
            caller.pending_call_ids.difference_update(results)
        elif has_user_text(message):
            entries.append(_MessageWithResults(_strip_tool_results(message, count_tokens), set(), []))
        else:
            unpaired.append(message)
    return entries, unpaired


def count_structure_tokens(message: MessageRow, dialect: Dialect, count_tokens: Callable[[str], int]) -> int:
    """Return the tokens that a message costs besides its text: JSON of tool calls and results, reasoning, images and files."""
    if message.original is None:
        return 0
    attachments = extract_attachments(render_for_dialect(message, dialect), message.text)
    plain, encoded = _BASE64_STRING.subn('""', attachments.json)
    return (count_tokens(plain) if plain else 0) + PICTURE_TOKENS * (attachments.media + encoded)


def to_api_messages(message: MessageRow, dialect: Dialect, left_out_tokens: int) -> Iterator[Message]:
    """Yield a message in the API's format; if its text was shortened, long texts within it, such as tool results, are shortened alike."""
    for api_message in render_for_dialect(message, dialect):
        if left_out_tokens and message.original is not None and not _has_text_placeholder(message.original):
            share = message.tokens / (message.tokens + left_out_tokens)
            yield {**api_message, "content": _shorten_content(api_message.get("content"), share)}
        else:
            yield api_message


def _has_text_placeholder(original: str) -> bool:
    """Return whether `original` has a placeholder for the message's text, so that it already gets the shortened one."""
    message = msgspec.json.decode(original)
    content = message.get("content") if isinstance(message, dict) else None
    parts = content if isinstance(content, list) else ()
    return content == TEXT_PLACEHOLDER or any(
        isinstance(part, dict) and is_part_with_text(part, TEXT_PLACEHOLDER) for part in parts
    )


def _is_empty_message(message: MessageRow, blocks: Sequence[Block]) -> bool:
    """Return whether a message has nothing that an API accepts: it is an empty answer, or has only the client's own data."""
    if message.text or message.original is None:
        return not message.text
    is_blank = all(block["type"] == "text" and not block["text"].strip() for block in blocks)
    return is_blank and not extract_attachments([restore_sanitized(message)], "").media


def _content_blocks(message: MessageRow) -> Sequence[Block]:
    """Return the content blocks of a message; none for a plain text."""
    return [] if message.original is None else to_anthropic_blocks(restore_sanitized(message))


def read_call_and_result_ids(message: MessageRow) -> tuple[set[str], set[str]]:
    """Return the ids of a message's tool calls, and the call ids of its tool results."""
    return _call_and_result_ids(_content_blocks(message))


def _call_and_result_ids(blocks: Sequence[Block]) -> tuple[set[str], set[str]]:
    return (
        {str(block.get("id")) for block in blocks if block.get("type") == "tool_use"},
        {str(block.get("tool_use_id")) for block in blocks if block.get("type") == "tool_result"},
    )


def _shorten_content(value: Any, share: float) -> Any:
    """Return content with long texts shortened to `share` of their characters."""
    if isinstance(value, list):
        return [_shorten_content(each, share) for each in value]
    if isinstance(value, dict):
        return {
            key: _shorten_content(each, share) if key in {"text", "content"} else each for key, each in value.items()
        }
    if not isinstance(value, str) or len(value) <= SHORT_CHARACTERS:
        return value
    half = int(len(value) * share / 2)
    return f"{value[:half]} {SHORT_OMISSION_MARK} {value[len(value) - half :]}"


ARGUMENTS_PREVIEW_CHARACTERS: Final = 200
"""Characters of a call's arguments that a text shows."""

_ATTACHMENT_PLACEHOLDERS: Final = {"image": "[picture]", "document": "[file]"}
"""Placeholder texts for a message that has only attachments."""


def render_calls_as_text(candidates: ContextCandidates, count_tokens: Callable[[str], int]) -> ContextCandidates:
    """Prepare the candidates for a text context: calls and images are described in words, and messages with nothing to show are dropped."""
    if not [message for message in candidates.recent if message.original is not None or not message.text]:
        return candidates
    recent = [_describe_calls_in_text(message, count_tokens) for message in candidates.recent]
    return replace(candidates, recent=[message for message in recent if message.text])


def flatten_tool_calls(candidates: ContextCandidates, count_tokens: Callable[[str], int]) -> ContextCandidates:
    """Return the candidates with tool calls and results as plain messages, which an API accepts one by one."""

    def flatten(message: MessageRow) -> MessageRow:
        if has_user_text(message) or not any(read_call_and_result_ids(message)):
            return message
        return _describe_calls_in_text(message, count_tokens)._replace(role=speaker_role(message), original=None)

    return replace(candidates, recent=list(map(flatten, candidates.recent)))


def _describe_calls_in_text(message: MessageRow, count_tokens: Callable[[str], int]) -> MessageRow:
    if message.original is None or (message.text and message.role != "assistant"):
        return message
    blocks = to_anthropic_blocks(restore_sanitized(message))
    descriptions = [call for block in blocks for call in _format_tool_call(block)]
    if not (descriptions or message.text):
        descriptions = [
            _ATTACHMENT_PLACEHOLDERS[block["type"]] for block in blocks if block["type"] in _ATTACHMENT_PLACEHOLDERS
        ]
    if not descriptions:
        return message
    description = "\n".join(descriptions)
    return message._replace(
        text=f"{message.text}\n{description}".lstrip(), tokens=message.tokens + count_tokens(description)
    )


def _format_tool_call(block: dict[str, object]) -> Iterator[str]:
    if block["type"] in {"tool_use", "server_tool_use"}:
        arguments = msgspec.json.encode(block.get("input") or {}).decode()
        if len(arguments) > ARGUMENTS_PREVIEW_CHARACTERS:
            arguments = f"{arguments[:ARGUMENTS_PREVIEW_CHARACTERS]} {SHORT_OMISSION_MARK}"
        yield f"[called {block.get('name')}({arguments})]"
