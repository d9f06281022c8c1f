"""Tool calls, images and files of a conversation, for a model's API or for a context as text. Pure.

An API accepts a tool call only with all its results right after it. A text describes calls and images in words.
"""

import re
from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from engram.chat_formats.anthropic_blocks import list_parts, parse_call_arguments
from engram.chat_formats.decoding import decode
from engram.chat_formats.look_ups import list_look_ups
from engram.chat_formats.parse import is_part_with_text
from engram.chat_formats.reasoning_fields import is_reasoning_item, strip_all_reasoning
from engram.chat_formats.render import Dialect, Message, restore_sanitized
from engram.chat_formats.thinking import THINKING_HINT, has_unbound_thinking, strip_thinking
from engram.chat_formats.tool_use import list_argument_fields, read_tool_ids
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import has_user_text, speaker_role
from engram.recall.context.layout.truncation import SHORT_OMISSION_MARK
from engram.recall.context.packing.call_pairing import PairedMessages, pair_calls_with_results, strip_tool_results
from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.packing.originals import read_item, recover_words, replace_original
from engram.recall.context.packing.provider_calls import pair_provider_calls
from engram.recall.context.packing.speaker_labels import count_label_tokens
from engram.recall.text.call_text import order_arguments
from engram.recall.text.values import find_split_value

PICTURE_TOKENS: Final = 1_000
"""Estimated tokens of an image or a file, about as APIs count them; the Base64 is not counted as text."""

SIGNATURE_CHARACTERS_PER_TOKEN: Final = 4
"""A signature is the model's reasoning, encrypted, and is billed as that."""

_DATA_URL: Final = re.compile(r'"data:[^",]{0,200};base64,[A-Za-z0-9+/=_-]*"')
_SIGNATURE: Final = re.compile(r'"[A-Za-z0-9+/=_-]{500,}"')
_SIGNATURE_IN_ID: Final = re.compile(r'("[\w-]{0,100}?)__thought__[A-Za-z0-9+/=_-]+(?=")')
"""LiteLLM appends a copy of Gemini's signature to the id of a call. The model does not get that copy."""

LOOK_UP_TOKENS: Final = 36
"""The JSON of a result without its id, and a notice of up to 16 tokens."""

STRUCTURE_SHARE: Final = 1 / 4
"""Share of the budget: if the parts other than text of a message cost more, they are left out."""

PARTS_LEFT_OUT: Final = "[… pictures or files left out …]"
PARTS_LEFT_OUT_TOKENS: Final = 9
ARGUMENTS_LEFT_OUT: Final[Mapping[str, str]] = {"left_out": "[… arguments left out …]"}
ARGUMENTS_CHARACTERS: Final = 500
"""Arguments up to this length are never left out."""

_TEXT_FIELDS: Final = frozenset({"text", "content", "output", "stdout", "stderr"})

SHORT_CHARACTERS: Final = 200
"""Texts up to this length are not cut in a shortened message."""


def prepare_for_chat_api(
    candidates: ContextCandidates,
    max_tokens: int,
    count_tokens: Callable[[str], int],
    dialect: Dialect = "openai",
    whole_ordinals: Collection[int] = (),
) -> ContextCandidates:
    """Prepare the candidates for a chat API: pair tool calls with their results, and count the cost of what is not text.

    The messages at `whole_ordinals` keep all parts, however large.
    """
    if _is_plain_text(candidates):
        return candidates
    candidates = _recover_words(candidates, count_tokens)
    structure_max = max_tokens * STRUCTURE_SHARE
    paired = _pair_calls(candidates, structure_max, count_tokens, dialect, whole_ordinals)
    recent = {message.ordinal: message for message in paired.messages}
    grouped = frozenset[int]().union(*paired.groups)
    structures: dict[int, int] = {}

    def fit_structure(message: MessageRow) -> MessageRow:
        if message.ordinal not in grouped and _loses_attachments(message, dialect):
            message = _strip_attachments(message)
        tokens = count_structure_tokens(message, dialect, count_tokens)
        reducers = (_strip_long_arguments,) if message.ordinal in grouped else (_strip_reasoning, _strip_attachments)
        for reduce_structure in reducers:
            if tokens > structure_max and message.ordinal not in whole_ordinals:
                message = reduce_structure(message)
                tokens = count_structure_tokens(message, dialect, count_tokens)
        tokens += _count_additions(message, candidates, count_tokens)
        if tokens or message.ordinal in structures:
            structures[message.ordinal] = tokens
        return message

    # After the fitting, which may take one half of a pair away.
    fitted = {message.ordinal: fit_structure(message) for message in paired.messages}
    paired = pair_provider_calls(paired._replace(messages=list(fitted.values())), dialect)
    return replace(
        candidates,
        opening=list(map(fit_structure, candidates.opening)),
        recent=[each if each is fitted[each.ordinal] else fit_structure(each) for each in paired.messages],
        task=[
            fit_structure(recent.get(message.ordinal) or strip_tool_results(message, count_tokens))
            for message in candidates.task
        ],
        tool_groups=paired.groups,
        unpaired=paired.unpaired,
        structure_tokens=structures,
    )


def _is_plain_text(candidates: ContextCandidates) -> bool:
    if any(each.name and each.role == "assistant" for each in candidates.recent):
        return False
    return all(message.original is None and message.text for message in candidates.conversation)


def _recover_words(candidates: ContextCandidates, count_tokens: Callable[[str], int]) -> ContextCandidates:
    return replace(
        candidates,
        recent=[recover_words(message, count_tokens) for message in candidates.recent],
        task=[recover_words(message, count_tokens) for message in candidates.task],
    )


def _count_additions(message: MessageRow, candidates: ContextCandidates, count_tokens: Callable[[str], int]) -> int:
    """Return the tokens that a prompt adds to a message: notices for its look-ups, and an assistant's name."""
    tokens = count_look_up_tokens(message, count_tokens) if candidates.has_memory_tool else 0
    if message.name:
        tokens += count_label_tokens(message, count_tokens)
    return tokens


def _pair_calls(
    candidates: ContextCandidates,
    structure_max: float,
    count_tokens: Callable[[str], int],
    dialect: Dialect,
    whole_ordinals: Collection[int],
) -> PairedMessages:
    """Pair them without old thinking, and without the items of reasoning that are too large."""
    messages = _drop_finished_thinking(candidates)
    reasoning = [each for each in messages if is_reasoning_item(read_item(each, dialect))]
    large = {each.ordinal for each in reasoning if count_structure_tokens(each, dialect, count_tokens) > structure_max}
    return pair_calls_with_results(
        messages, count_tokens, dialect, large.difference(whole_ordinals), has_memory_tool=candidates.has_memory_tool
    )


def _strip_reasoning(message: MessageRow) -> MessageRow:
    """Return a message without the model's reasoning, which APIs want back only with a tool call."""
    api_message = decode(message).sent
    stripped = strip_all_reasoning(api_message)
    return message if stripped == api_message else replace_original(message, stripped)


def has_thinking(message: MessageRow) -> bool:
    """Return whether a message may have thinking that counts only in its turn."""
    return message.role == "assistant" and THINKING_HINT.search(message.original or "") is not None


def drop_thinking(message: MessageRow) -> MessageRow:
    """Return a message for a prompt that begins differently from the one that the model thought after.

    Only Claude's thinking is bound to that. A call of Mistral or Ollama keeps its own until the turn is finished.
    """
    if not has_thinking(message):
        return message
    sent = decode(message).sent
    if sent.get("tool_calls") and has_unbound_thinking(sent):
        return message
    return replace_original(message, strip_thinking(sent))


def _drop_finished_thinking(candidates: ContextCandidates) -> list[MessageRow]:
    """Return the recent messages, with thinking only in the turn under way."""
    turn = candidates.turn
    finished = candidates.recent[: len(candidates.recent) - len(turn)]
    return [*map(_drop_all_thinking, finished), *turn]


def _drop_all_thinking(message: MessageRow) -> MessageRow:
    return replace_original(message, strip_thinking(decode(message).sent)) if has_thinking(message) else message


def _loses_attachments(message: MessageRow, dialect: Dialect) -> bool:
    """Return whether an API can take none of a message's images and files, such as those that another one knows by an id."""
    if message.original is None or not decode(message).has_media:
        return False
    return not decode(message).extract_attachments(dialect).media


def _strip_attachments(message: MessageRow) -> MessageRow:
    """Return a message with its text alone, and a note if images or files were left out."""
    if not decode(message).has_media:
        return message._replace(original=None)
    text = f"{message.text}\n{PARTS_LEFT_OUT}".lstrip()
    return message._replace(text=text, original=None, tokens=message.tokens + PARTS_LEFT_OUT_TOKENS)


def _strip_long_arguments(message: MessageRow) -> MessageRow:
    """Return a message without long arguments of its tool calls: a call that writes a file has the whole file in them."""
    api_message = restore_sanitized(message)
    for holder, key in list_argument_fields(api_message):
        arguments = holder[key]
        if key == "arguments" and isinstance(arguments, str):
            if len(arguments) > ARGUMENTS_CHARACTERS:
                holder[key] = msgspec.json.encode(ARGUMENTS_LEFT_OUT).decode()
        elif len(msgspec.json.encode(arguments)) > ARGUMENTS_CHARACTERS:
            holder[key] = ARGUMENTS_LEFT_OUT
    return replace_original(message, api_message)


def count_structure_tokens(message: MessageRow, dialect: Dialect, count_tokens: Callable[[str], int]) -> int:
    """Return the tokens that a message costs besides its text: JSON of tool calls and results, reasoning, images and files."""
    if message.original is None:
        return 0
    attachments = decode(message).extract_attachments(dialect)
    signed, pictures = _DATA_URL.subn('""', _SIGNATURE_IN_ID.sub(r"\1", attachments.json))
    signatures = set(_SIGNATURE.findall(signed))  # a gateway may have one in several fields
    signature_tokens = sum(map(len, signatures)) // SIGNATURE_CHARACTERS_PER_TOKEN
    plain = _SIGNATURE.sub('""', signed) if signatures else signed
    return (count_tokens(plain) if plain else 0) + signature_tokens + PICTURE_TOKENS * (attachments.media + pictures)


def count_look_up_tokens(message: MessageRow, count_tokens: Callable[[str], int]) -> int:
    """Return what the results of a reply's look-ups cost if each is a short notice."""
    call_ids = ((call.call_id or "").partition("__thought__")[0] for call in list_look_ups(message))
    return sum(LOOK_UP_TOKENS + count_tokens(call_id) for call_id in call_ids)


def to_api_messages(message: MessageRow, dialect: Dialect, left_out_tokens: int) -> Iterator[Message]:
    """Yield a message in the API's format; if its text was shortened, long texts within it, such as tool results, are shortened alike."""
    for api_message in decode(message).render(dialect):
        if left_out_tokens and not _has_text_in_one_piece(message):
            share = message.tokens / (message.tokens + left_out_tokens)
            yield _shorten_content(api_message, share)
        else:
            yield api_message


def _has_text_in_one_piece(message: MessageRow) -> bool:
    """Return whether the form of a message is made from its text, so that it already has the shortened one."""
    sent = decode(message).sent
    return sent.get("content") == message.text or any(
        is_part_with_text(part, message.text) for part in list_parts(sent)
    )


def _shorten_content(value: Any, share: float) -> Any:
    """Return content with long texts shortened to `share` of their characters."""
    if isinstance(value, list):
        return [_shorten_content(each, share) for each in value]
    if isinstance(value, dict):
        return {key: _shorten_content(each, share) if key in _TEXT_FIELDS else each for key, each in value.items()}
    if not isinstance(value, str) or len(value) <= SHORT_CHARACTERS:
        return value
    half = int(len(value) * share / 2)
    head_end = find_split_value(value, half).start
    tail_start = find_split_value(value, len(value) - half).stop
    return f"{value[:head_end]} {SHORT_OMISSION_MARK} {value[tail_start:]}"


ARGUMENTS_PREVIEW_CHARACTERS: Final = 200
"""Characters of a call's arguments that a text shows."""

_ATTACHMENT_PLACEHOLDERS: Final = {"image": "[picture]", "document": "[file]"}
"""Placeholder texts for a message that has only attachments."""


def render_calls_as_text(candidates: ContextCandidates, count_tokens: Callable[[str], int]) -> ContextCandidates:
    """Prepare the candidates for a text context: calls and images are described in words, and messages with nothing to show are dropped."""
    if not [message for message in candidates.recent if message.original is not None or not message.text]:
        return candidates
    candidates = _recover_words(candidates, count_tokens)
    recent = [_describe_calls_in_text(message, count_tokens) for message in candidates.recent]
    return replace(candidates, recent=[message for message in recent if message.text])


def flatten_tool_calls(candidates: ContextCandidates, count_tokens: Callable[[str], int]) -> ContextCandidates:
    """Return the candidates with tool calls and results as plain messages, which an API accepts one by one."""

    def flatten(message: MessageRow) -> MessageRow:
        if has_user_text(message) or not any(read_tool_ids(message)):
            return message
        return _describe_calls_in_text(message, count_tokens)._replace(role=speaker_role(message), original=None)

    return replace(candidates, recent=list(map(flatten, candidates.recent)))


def _describe_calls_in_text(message: MessageRow, count_tokens: Callable[[str], int]) -> MessageRow:
    if message.original is None or (message.text and message.role != "assistant"):
        return message
    blocks = decode(message).blocks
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
    if block["type"] in {"tool_use", "server_tool_use", "mcp_tool_use"}:
        arguments = msgspec.json.encode(block.get("input") or {}).decode()
        if len(arguments) > ARGUMENTS_PREVIEW_CHARACTERS:
            arguments = msgspec.json.encode(order_arguments(parse_call_arguments(block.get("input")))).decode()
            end = find_split_value(arguments, ARGUMENTS_PREVIEW_CHARACTERS).start
            arguments = f"{arguments[:end]} {SHORT_OMISSION_MARK}"
        yield f"[called {block.get('name')}({arguments})]"
