"""A context as messages that are ready to send to a model's API. Pure.

What is recalled is a first system message for OpenAI, and the field `system` for Anthropic. The session's opening
system messages follow it. The turn under way and the exchange before it are whole if they fit. If the newest call
cannot fit with its results, they become plain text.

A reply that Claude has paused stands last. Once the user speaks, its calls without a result are left out. Reasoning in
tags such as `<think>` stays in the conversation, although summaries and notes use only the answer.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import count, groupby
from operator import itemgetter
from typing import Annotated, Any, Final

import msgspec
from msgspec import Meta

from engram.chat_formats.anthropic_blocks import THINKING_BLOCK_TYPES, list_parts
from engram.chat_formats.block_copies import MEMORY_TAG
from engram.chat_formats.render import Dialect, Message
from engram.projections.primary.rows import MessageRow
from engram.recall.context.layout.render import (
    GAP_MARKER,
    HEADINGS,
    SECTION_JOINER,
    format_turn_prefix,
    indent_continuation_lines,
)
from engram.recall.context.packing.originals import read_blocks
from engram.recall.context.packing.speaker_labels import add_label, choose_labels
from engram.recall.context.packing.tool_calls import to_api_messages

PLACEHOLDER_FIRST_TURN = "(earlier messages are not shown)"
"""First turn for Anthropic's API if the conversation shown starts with the assistant: the API wants a user turn first."""

_openai_name = re.compile(r"[^\s<|\\/>]{1,64}")
"""Participant names that OpenAI accepts."""

_invalid_id_character = re.compile(r"[^a-zA-Z0-9_-]")

_context_markup = re.compile(
    rf"^[^\S\n]*(?:(?:tool|system|assistant|user): |</?{MEMORY_TAG}|{re.escape(GAP_MARKER)}|\[\d{{4}}-\d\d-\d\d|"
    rf"(?:{'|'.join(HEADINGS)})\s*$)",
    re.MULTILINE,
)
"""Matches lines that look like engram's own headings and prefixes."""

_prompt_markup = re.compile(
    rf"^[^\S\n]*+(?:(?:tool|system): |(?i:<[\s/]*+{MEMORY_TAG})|{re.escape(GAP_MARKER)})", re.MULTILINE
)
"""The same for a prompt. Its headings count only inside the block, so a user's own are harmless."""

_TOOL_CHANGE_TYPES: Final = frozenset({"tool_addition", "tool_removal"})

NO_NOTES: Final[Mapping[int, str]] = {}
NO_LEFT_OUT_TOKENS: Final[Mapping[int, int]] = {}

Block = dict[str, Any]
Content = str | list[Block]

CONTENT_DESCRIPTION: Final = "a text, or the API's list of parts; null: the message only calls tools"
"""Shared with the messages that clients write: for equal schemas, client generators make a single type."""

_REASONING_DESCRIPTION: Final = "the model's reasoning, for servers that expect it back under this name"


class Turn(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One message in the form that a model's API takes."""

    role: Annotated[str, Meta(description="who wrote the message")]
    content: Annotated[str | list[dict[str, Any]] | None, Meta(description=CONTENT_DESCRIPTION)]
    name: Annotated[str, Meta(description="the speaker")] | None = None
    tool_calls: Annotated[list[dict[str, Any]], Meta(description="the tools that the assistant calls")] | None = None
    tool_call_id: Annotated[str, Meta(description="the call that this message is the result of")] | None = None
    function_call: Annotated[dict[str, Any], Meta(description="a tool call in OpenAI's older form")] | None = None
    refusal: Annotated[str, Meta(description="the model's refusal")] | None = None
    audio: Annotated[dict[str, Any], Meta(description="the reference to an audio response")] | None = None
    reasoning_content: Annotated[str, Meta(description=_REASONING_DESCRIPTION)] | None = None
    reasoning: Annotated[str, Meta(description=_REASONING_DESCRIPTION)] | None = None
    reasoning_details: Annotated[list[dict[str, Any]], Meta(description=_REASONING_DESCRIPTION)] | None = None
    reasoning_items: Annotated[list[dict[str, Any]], Meta(description=_REASONING_DESCRIPTION)] | None = None
    thinking: Annotated[str, Meta(description=_REASONING_DESCRIPTION)] | None = None
    thinking_blocks: Annotated[list[dict[str, Any]], Meta(description=_REASONING_DESCRIPTION)] | None = None
    images: Annotated[list[Any], Meta(description="pictures, as Ollama or LiteLLM has them")] | None = None
    tool_name: Annotated[str, Meta(description="for Ollama: the tool whose result this is")] | None = None
    provider_specific_fields: Annotated[dict[str, Any], Meta(description="what LiteLLM needs back")] | None = None
    extra_content: Annotated[dict[str, Any], Meta(description="what Gemini needs back")] | None = None


def build_openai_messages(
    system: str,
    conversation: Sequence[MessageRow],
    notes: Mapping[int, str] = NO_NOTES,
    left_out_tokens: Mapping[int, int] = NO_LEFT_OUT_TOKENS,
) -> list[Turn]:
    """Return the messages for OpenAI's chat API: the background as a system message, then the conversation.

    `notes` has the gap and date markers that precede some messages, by their ordinals.

    Messages that were sent in a chat API's format come back in it. Other tool output becomes a user turn, since the API accepts a tool
    result only right after its call.
    """
    turns = [Turn(role="system", content=system)] if system else []
    names = _participant_names(conversation)
    for message in conversation:
        own_turns = _build_openai_turns(message, names, left_out_tokens.get(message.ordinal, 0))
        turns += _prepend_note(notes[message.ordinal], own_turns) if message.ordinal in notes else own_turns
    return list(_move_results_after_calls(turns))


def _build_openai_turns(message: MessageRow, names: Collection[str], left_out_tokens: int) -> list[Turn]:
    if message.original is not None:
        return to_openai_turns(to_api_messages(message, "openai", left_out_tokens))
    if message.role == "tool":
        return [Turn(role="user", content=format_turn_prefix(message) + message.text)]
    has_name = message.name is None or _openai_name.fullmatch(message.name) is not None
    content = _format_message_text(message, () if has_name else names, _context_markup)
    return [Turn(role=message.role, content=content, name=message.name if has_name else None)]


def _prepend_note(note: str, turns: Sequence[Turn]) -> list[Turn]:
    """Return a message's turns after a marker. A date goes into the user's own turn: many chat templates refuse two in a row."""
    if turns and turns[0].role == "user" and turns[0].content and not note.startswith(GAP_MARKER):
        return [msgspec.structs.replace(turns[0], content=join_contents([note, turns[0].content])), *turns[1:]]
    return [Turn(role="user", content=note), *turns]


def _move_results_after_calls(turns: Sequence[Turn]) -> Iterator[Turn]:
    """Yield turns with tool results right after their calls: other turns between them follow after the results."""
    pending_call_ids: set[object] = set()
    deferred: list[Turn] = []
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


def build_anthropic_messages(
    conversation: Sequence[MessageRow],
    notes: Mapping[int, str] = NO_NOTES,
    left_out_tokens: Mapping[int, int] = NO_LEFT_OUT_TOKENS,
) -> list[Turn]:
    """Return the messages for Anthropic's API: user and assistant alternate, the user first.

    Tool results come first in the turn after their calls. Other tool and system messages become part of the user's turn, prefixed with
    their role; consecutive messages of one role are joined by a blank line. A final assistant turn loses its trailing white space, which
    that API rejects.
    """
    turns = to_anthropic_turns(_iter_context_messages(conversation, notes, left_out_tokens))
    if turns and turns[0].role == "assistant":
        return [Turn(role="user", content=PLACEHOLDER_FIRST_TURN), *turns]
    return turns


def to_anthropic_turns(messages: Iterable[Message]) -> list[Turn]:
    """Return messages of Anthropic's API so that no role follows itself, and no two calls have one id."""
    contents = _merge_same_role_turns(_merge_same_role_turns((each["role"], each["content"]) for each in messages))
    turns = [Turn(role=role, content=content) for role, content in _make_call_ids_unique(contents)]
    if turns and turns[-1].role == "assistant":
        turns[-1] = Turn(role="assistant", content=_strip_trailing_whitespace(turns[-1].content))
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


def _iter_context_messages(
    conversation: Sequence[MessageRow], notes: Mapping[int, str], left_out_tokens: Mapping[int, int]
) -> Iterator[Message]:
    """Yield the messages of a context for Anthropic. As released, only plain texts have names, and only in a group."""
    names = _participant_names(conversation)
    for message in conversation:
        if message.original is None and message.role in {"user", "assistant"}:
            forms = [{"role": message.role, "content": _format_message_text(message, names, _context_markup)}]
        else:
            forms = _render_message(message, "anthropic", left_out_tokens, None)
        yield from _insert_note(forms, message, notes)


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
        if not isinstance(text, str):
            return holder
        return {**holder, field: _format_message_text(message._replace(text=text), (), _prompt_markup)}

    if form.get("role") != "user":
        return form
    if parts := list_parts(form):
        return {**form, "content": [quote(part, "text") for part in parts]}
    return quote(form, "content")


def to_openai_turns(messages: Iterable[Message]) -> list[Turn]:
    """Return messages of Chat Completions with only the fields, and in the order, that the API accepts."""
    named = (each if _openai_name.fullmatch(each.get("name") or "") else each | {"name": None} for each in messages)
    turns = [msgspec.convert({"content": None, **message}, Turn) for message in named]
    return list(_move_results_after_calls(turns))


def _participant_names(conversation: Sequence[MessageRow]) -> Collection[str]:
    """Return the names of the users in a conversation; none if there is only one, who needs no name."""
    names = {message.name for message in conversation if message.role == "user" and message.name}
    return names if len(names) > 1 else ()


def _format_message_text(message: MessageRow, names: Collection[str], markup: re.Pattern[str]) -> str:
    """Return a message's text, with the speaker before it in a group, or if the text looks like engram's own lines."""
    looks_like_markup = message.role == "user" and markup.search(message.text) is not None
    return (
        format_turn_prefix(message) + indent_continuation_lines(message.text)
        if looks_like_markup or message.name in names
        else message.text
    )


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


def _strip_trailing_whitespace(content: Content | None) -> Content | None:
    if isinstance(content, str):
        return content.rstrip()
    if content and content[-1].get("type") == "text":
        return [*content[:-1], {**content[-1], "text": content[-1]["text"].rstrip()}]
    return content
