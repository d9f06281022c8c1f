"""Stored messages in the format of a model's API, for a prompt. Pure.

A reply that Claude has paused stands last. Once the user speaks, its calls without a result are left out. Reasoning in
tags such as `<think>` stays in the conversation, although summaries and notes use only the answer.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import count, groupby
from operator import itemgetter
from typing import Any, Final

import msgspec

from engram.chat_formats.anthropic_blocks import THINKING_BLOCK_TYPES, list_parts
from engram.chat_formats.block_copies import MEMORY_TAG
from engram.chat_formats.render import Dialect, Message
from engram.projections.primary.rows import MessageRow
from engram.recall.context.layout.render import (
    GAP_MARKER,
    SECTION_JOINER,
    format_turn_prefix,
    indent_continuation_lines,
)
from engram.recall.context.packing.originals import read_blocks
from engram.recall.context.packing.speaker_labels import add_label, choose_labels
from engram.recall.context.packing.tool_calls import to_api_messages

_openai_name = re.compile(r"[^\s<|\\/>]{1,64}")
"""Participant names that OpenAI accepts."""

_invalid_id_character = re.compile(r"[^a-zA-Z0-9_-]")

_prompt_markup = re.compile(
    rf"^[^\S\n]*+(?:(?:tool|system): |(?i:<[\s/]*+{MEMORY_TAG})|{re.escape(GAP_MARKER)})", re.MULTILINE
)
"""Matches lines that look like engram's own. Headings count only inside the block, so a user's own are harmless."""

_TOOL_CHANGE_TYPES: Final = frozenset({"tool_addition", "tool_removal"})

Block = dict[str, Any]
Content = str | list[Block]


class _OpenAiTurn(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A message of Chat Completions, with the fields that OpenAI or a compatible server takes back."""

    role: str
    content: str | list[dict[str, Any]] | None
    name: str | None = None
    tool_calls: list[dict[str, Any]] | None = None
    tool_call_id: str | None = None
    function_call: dict[str, Any] | None = None
    refusal: str | None = None
    audio: dict[str, Any] | None = None
    reasoning_content: str | None = None
    reasoning: str | None = None
    reasoning_details: list[dict[str, Any]] | None = None
    reasoning_items: list[dict[str, Any]] | None = None
    thinking: str | None = None
    thinking_blocks: list[dict[str, Any]] | None = None
    images: list[Any] | None = None
    tool_name: str | None = None
    provider_specific_fields: dict[str, Any] | None = None
    extra_content: dict[str, Any] | None = None


def _move_results_after_calls(turns: Sequence[_OpenAiTurn]) -> Iterator[_OpenAiTurn]:
    """Yield turns with tool results right after their calls: other turns between them follow after the results."""
    pending_call_ids: set[object] = set()
    deferred: list[_OpenAiTurn] = []
    for turn in turns:
        if pending_call_ids and turn.role != "tool":
            deferred.append(turn)
            continue
        yield turn
        pending_call_ids |= {call.get("id") for call in turn.tool_calls or ()}
        pending_call_ids.discard(turn.tool_call_id)
        if not pending_call_ids:
            yield from deferred
            deferred = []
    yield from deferred


def to_anthropic_turns(messages: Iterable[Message]) -> list[Message]:
    """Return messages of Anthropic's API so that no role follows itself, and no two calls have one id.

    A final assistant turn loses its trailing white space, which that API rejects.
    """
    contents = _merge_same_role_turns(_merge_same_role_turns((each["role"], each["content"]) for each in messages))
    turns: list[Message] = [{"role": role, "content": content} for role, content in _make_call_ids_unique(contents)]
    if turns and turns[-1]["role"] == "assistant":
        turns[-1]["content"] = _strip_trailing_whitespace(turns[-1]["content"])
    return turns


def _merge_same_role_turns(contents: Iterable[tuple[str, Content]]) -> Iterator[tuple[str, Content]]:
    """Merge consecutive contents of one role into one turn; empty turns are left out."""
    for role, group in groupby(contents, itemgetter(0)):
        content = join_contents([content for _, content in group])
        if role == "assistant" and isinstance(content, list):
            content = _strip_trailing_reasoning(content)
        if content:
            yield role, content


def _strip_trailing_reasoning(blocks: list[Block]) -> list[Block]:
    """Return an assistant's blocks without trailing reasoning, which the API rejects."""
    ends = (position for position, block in enumerate(blocks, 1) if block.get("type") not in THINKING_BLOCK_TYPES)
    return blocks[: max(ends, default=0)]


def _make_call_ids_unique(contents: Iterable[tuple[str, Content]]) -> Iterator[tuple[str, Content]]:
    """Yield turns in which each tool call has a unique id: some models restart their numbering in each answer."""
    used_ids: set[str] = set()
    ids: dict[object, str] = {}
    for role, content in contents:
        if isinstance(content, str):
            yield role, content
            continue
        blocks = [_replace_block_id(block, "tool_use_id", ids) for block in content]
        ids = {
            str(block.get("id")): _claim_unique_id(str(block.get("id")), used_ids)
            for block in blocks
            if block.get("type") == "tool_use"
        }
        yield role, [_replace_block_id(block, "id", ids) for block in blocks]


def _replace_block_id(block: Block, field: str, ids: Mapping[object, str]) -> Block:
    call_id = str(block.get(field))  # a stored block may have any JSON there
    return {**block, field: ids[call_id]} if field in block and call_id in ids else block


def _claim_unique_id(call_id: str, used_ids: set[str]) -> str:
    """Return an id that is not in `used_ids` and has only characters that Anthropic accepts, and add it to the set."""
    sanitized = _invalid_id_character.sub("_", call_id)
    unique_id = next(
        name for number in count(1) if (name := sanitized if number == 1 else f"{sanitized}_{number}") not in used_ids
    )
    used_ids.add(unique_id)
    return unique_id


def iter_api_messages(
    conversation: Sequence[MessageRow], notes: Mapping[int, str], left_out_tokens: Mapping[int, int], dialect: Dialect
) -> Iterator[Message]:
    """Yield the messages of a prompt in an API's format, with their notes and their speakers."""
    for message, label in zip(conversation, choose_labels(conversation), strict=True):
        yield from _insert_note(_render_message(message, dialect, left_out_tokens, label), message, notes)


def _render_message(
    message: MessageRow, dialect: Dialect, left_out_tokens: Mapping[int, int], label: str | None
) -> list[Message]:
    """A system message, and output without a call, come as the user's."""
    if message.original is not None and (message.role != "system" or _changes_tools(message, dialect)):
        forms = list(to_api_messages(message, dialect, left_out_tokens.get(message.ordinal, 0)))
    elif message.role in {"tool", "system"}:
        return [{"role": "user", "content": format_turn_prefix(message) + message.text}]
    else:
        name = {"name": message.name} if dialect == "openai" else {}
        forms = [{"role": message.role, "content": message.text, **name}]
    if label is not None:
        return [add_label(form, label, dialect) if form.get("role") == message.role else form for form in forms]
    if message.role == "user" and _prompt_markup.search(message.text):
        return [_quote_markup(form, message) for form in forms]
    return forms


def _insert_note(forms: list[Message], message: MessageRow, notes: Mapping[int, str]) -> list[Message]:
    if message.ordinal in notes:  # results stay next to their calls
        results = sum(form.get("type") == "function_call_output" for form in forms) if message.role == "user" else 0
        forms.insert(results, {"role": "user", "content": notes[message.ordinal]})
    return forms


def _changes_tools(message: MessageRow, dialect: Dialect) -> bool:
    """Return whether a system message adds or removes tools of Claude, which no line in a user's turn can do."""
    return dialect == "anthropic" and any(block["type"] in _TOOL_CHANGE_TYPES for block in read_blocks(message))


def _quote_markup(form: Message, message: MessageRow) -> Message:
    """Return a user's message of an API with the speaker before each text that looks like engram's own lines."""

    def quote(holder: Message, field: str) -> Message:
        text = holder.get(field)
        if not isinstance(text, str) or not _prompt_markup.search(text):
            return holder
        return {**holder, field: format_turn_prefix(message._replace(text=text)) + indent_continuation_lines(text)}

    if form.get("role") != "user":
        return form
    if parts := list_parts(form):
        return {**form, "content": [quote(part, "text") for part in parts]}
    return quote(form, "content")


def to_openai_turns(messages: Iterable[Message]) -> list[Message]:
    """Return messages of Chat Completions with only the fields, and in the order, that the API accepts."""
    named = (each if _keeps_name(each) else each | {"name": None} for each in messages)
    turns = [msgspec.convert({"content": None, **message}, _OpenAiTurn) for message in named]
    ordered: list[Message] = msgspec.to_builtins(list(_move_results_after_calls(turns)))
    return ordered


def _keeps_name(message: Message) -> bool:
    """Some servers refuse the name of an assistant. Where several speak, their texts begin with it."""
    return message["role"] != "assistant" and _openai_name.fullmatch(message.get("name") or "") is not None


def join_contents(contents: Sequence[Content], text_type: str = "text") -> Content:
    """Join the contents of one speaker; tool results come first."""
    texts = [content for content in contents if isinstance(content, str)]
    if len(texts) == len(contents):
        return SECTION_JOINER.join(texts)
    blocks = [
        block
        for content in contents
        for block in ([{"type": text_type, "text": content}] if isinstance(content, str) else content)
        if block.get("type") != text_type or block["text"].strip()
    ]
    return sorted(blocks, key=lambda block: block.get("type") != "tool_result")


def _strip_trailing_whitespace(content: Content) -> Content:
    if isinstance(content, str):
        return content.rstrip()
    if content and content[-1].get("type") == "text":
        return [*content[:-1], {**content[-1], "text": content[-1]["text"].rstrip()}]
    return content
