"""ChatGPT: `conversations.json`, or `conversations-000.json` and so on, a list of conversations.

Each is a tree: `current_node` is the last message of the branch that the user saw last, and `parent` leads from there to the
first. Canvases are written by calls of the tool `canmore`, and what ChatGPT notes of its user by those of `bio`.
"""

import json
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Any, Final

from engram.events import Role
from engram.import_export.importers.assistant_documents import (
    FAILED_EDITS_REASON,
    DocumentTracker,
    search_simple_pattern,
)
from engram.import_export.importers.branches import MessageBranch, trace_branch
from engram.import_export.importers.chatgpt_markup import strip_markup
from engram.import_export.importers.conversation import (
    IMAGE_PLACEHOLDER,
    ForeignConversation,
    ForeignFact,
    ForeignMessage,
    as_dict,
    as_list,
    id_or_hash,
    is_image_file,
    sanitize_text,
    split_into_facts,
)
from engram.import_export.importers.json_stream import Record
from engram.import_export.importers.times import parse_time_ms

_THINKING_TYPES: Final = frozenset({"thoughts", "reasoning_recap"})
_INSTRUCTION_TYPES: Final = frozenset({"user_editable_context", "model_editable_context"})
_CANVAS_TOOL_PREFIX: Final = "canmore."
_MEMORY_TOOL: Final = "bio"

_ABOUT_USER_SESSION: Final = "chatgpt-about-user"
"""The session for the user's custom instructions."""

_MEMORY_SESSION: Final = "chatgpt-memory"
"""The session for ChatGPT's memory notes about the user."""

_FENCED_TEXT: Final = re.compile(r"```(.*?)```", re.DOTALL)
_BACKREFERENCE: Final = re.compile(r"\\g<|\\\d")


def matches_format(record: Record) -> bool:
    """Return whether it is a conversation of ChatGPT."""
    return isinstance(record.get("mapping"), dict)


def read_record(record: Record) -> Iterator[ForeignConversation]:
    """Yield the conversation in a record, and the memory notes and custom instructions in it."""
    tree = {name: as_dict(node) for name, node in as_dict(record["mapping"]).items()}
    branch = _find_current_branch(tree, record.get("current_node"))
    branch_messages = [(name, message) for name in branch.names if (message := as_dict(tree[name].get("message")))]
    left_out: Counter[str] = Counter()
    messages = _convert_messages(branch_messages, left_out)
    seen = set(branch.names)
    others = (as_dict(node.get("message")) for name, node in tree.items() if name not in seen)
    left_out["in branches that were given up"] += sum(1 for message in others if message and not _skip_reason(message))
    left_out["gaps, where the export lacks messages"] += branch.gaps
    at_ms = parse_time_ms(record.get("create_time"))
    yield ForeignConversation(
        session_id=id_or_hash(
            record.get("conversation_id") or record.get("id"), record.get("create_time"), *branch.names[:2]
        ),
        at_ms=at_ms,
        title=sanitize_text(record.get("title")),
        messages=messages,
        left_out=+left_out,
    )
    if notes := _extract_memory_notes(branch_messages):
        yield ForeignConversation(session_id=_MEMORY_SESSION, is_of_user=True, messages=notes)
    if facts := _extract_instruction_facts(branch_messages):
        yield ForeignConversation(
            session_id=_ABOUT_USER_SESSION, is_of_user=True, is_latest=True, at_ms=at_ms, facts=facts
        )


def _convert_messages(
    branch_messages: Sequence[tuple[str, Mapping[str, Any]]], left_out: Counter[str]
) -> Sequence[ForeignMessage]:
    messages: list[ForeignMessage] = []
    documents = DocumentTracker()
    for (name, message), (_, reply) in pairwise([*branch_messages, ("", {})]):
        if _is_canvas_call(message):
            canvas = as_dict(as_dict(reply.get("metadata")).get("canvas"))
            _apply_canvas_call(documents, sanitize_text(canvas.get("textdoc_id")), message, len(messages))
            continue
        role: Role = "user" if as_dict(message.get("author")).get("role") == "user" else "assistant"
        text = _extract_text(message, is_answer=role == "assistant")
        reason = _skip_reason(message) or ("" if text.strip() else "without text")
        if reason:
            left_out[reason] += not _is_note_or_instruction(message)
            continue
        at_ms = parse_time_ms(message.get("create_time"))
        messages.append(
            ForeignMessage(message_id=id_or_hash(message.get("id") or name), role=role, text=text, at_ms=at_ms)
        )
        left_out["attached files, whose text is not in the conversation"] += len(_attachment_names(message))
    left_out[FAILED_EDITS_REASON] += documents.failed_edits
    return documents.merge_into_messages(messages)


def _find_current_branch(tree: Mapping[str, Mapping[str, Any]], last: object) -> MessageBranch:
    """Return the names of the nodes from the first to the last one that the user saw."""
    parents = {name: _parent_id(node) for name, node in tree.items()}
    times = {name: parse_time_ms(as_dict(node.get("message")).get("create_time")) or 0 for name, node in tree.items()}
    chronological = sorted((name for name, at_ms in times.items() if at_ms > 0), key=times.__getitem__)
    if isinstance(last, str) and last in tree:
        return trace_branch(last, parents, chronological)
    followed = set(parents.values())
    leaves = [name for name in tree if name not in followed]
    return trace_branch(max(leaves, key=times.__getitem__, default=None), parents, chronological)


def _parent_id(node: Mapping[str, Any]) -> str | None:
    parent = node.get("parent")
    return parent if isinstance(parent, str) else None


def _skip_reason(message: Mapping[str, Any]) -> str:
    """Return why a message is skipped; an empty string if it is imported."""
    role = sanitize_text(as_dict(message.get("author")).get("role"))
    kind = sanitize_text(as_dict(message.get("content")).get("content_type"))
    if kind in _INSTRUCTION_TYPES or role not in {"user", "assistant", "tool"}:
        return "system messages and instructions"
    if kind in _THINKING_TYPES or message.get("channel") == "analysis":
        return "thinking"
    if role == "tool" or sanitize_text(message.get("recipient")) not in {"", "all"}:
        return "calls of tools, and what they answered"
    return "hidden" if as_dict(message.get("metadata")).get("is_visually_hidden_from_conversation") else ""


def _is_note_or_instruction(message: Mapping[str, Any]) -> bool:
    """Return whether a message is imported as a memory note or as custom instructions."""
    return message.get("recipient") == _MEMORY_TOOL or any(_extract_custom_instructions(message))


def _extract_text(message: Mapping[str, Any], *, is_answer: bool) -> str:
    content = as_dict(message.get("content"))
    parts = [_part_to_text(part) for part in as_list(content.get("parts"))] or [sanitize_text(content.get("text"))]
    text = "\n".join(part for part in [*parts, *_attachment_names(message)] if part)
    return strip_markup(text, as_dict(message.get("metadata"))) if is_answer else text


def _part_to_text(part: object) -> str:
    if isinstance(part, str):
        return sanitize_text(part)
    kind = as_dict(part).get("content_type")
    return IMAGE_PLACEHOLDER if kind == "image_asset_pointer" else sanitize_text(as_dict(part).get("text"))


def _attachment_names(message: Mapping[str, Any]) -> Sequence[str]:
    """Return the names of attached files; pictures are among the parts of a message."""
    files = map(as_dict, as_list(as_dict(message.get("metadata")).get("attachments")))
    return [f"[{name}]" for file in files if (name := sanitize_text(file.get("name"))) and not is_image_file(name)]


def _is_canvas_call(message: Mapping[str, Any]) -> bool:
    return (
        str(message.get("recipient")).startswith(_CANVAS_TOOL_PREFIX)
        and as_dict(message.get("author")).get("role") == "assistant"
    )


def _apply_canvas_call(documents: DocumentTracker, key: str, message: Mapping[str, Any], position: int) -> None:
    """Apply a call of the canvas tool to the document `key`, or to the newest if that is empty. Comments are in the answer, too."""
    arguments = _parse_call_arguments(message)
    at_ms = parse_time_ms(message.get("create_time"))
    if isinstance(arguments.get("content"), str):
        title = sanitize_text(arguments.get("name"))
        documents.set_text(
            key or id_or_hash("", title, message.get("id")), title, sanitize_text(arguments["content"]), position, at_ms
        )
    key = key or documents.newest_key()
    for update in map(as_dict, as_list(arguments.get("updates"))):
        matched = search_simple_pattern(sanitize_text(update.get("pattern")), documents.get_text(key)) or ""
        new = sanitize_text(update.get("replacement"))
        old = "" if _BACKREFERENCE.search(new) else matched
        is_everywhere = update.get("multiple") is True
        documents.replace_text(key, old, new.replace("\\\\", "\\"), position, at_ms, everywhere=is_everywhere)


def _parse_call_arguments(message: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the arguments of a call, which are JSON in its text."""
    content = as_dict(message.get("content"))
    text = sanitize_text(content.get("text")) or "".join(
        filter(None, map(sanitize_text, as_list(content.get("parts"))))
    )
    try:
        return as_dict(json.loads(text, strict=False))
    except ValueError, RecursionError:
        return {}


def _extract_memory_notes(branch_messages: Sequence[tuple[str, Mapping[str, Any]]]) -> Sequence[ForeignMessage]:
    """Return ChatGPT's memory notes about the user. Ids are hashes of the texts, as a note may be written twice."""
    noted = [
        (_extract_text(message, is_answer=False).strip(), message)
        for _, message in branch_messages
        if message.get("recipient") == _MEMORY_TOOL
    ]
    return [
        ForeignMessage(
            message_id=id_or_hash("", text), role="user", text=text, at_ms=parse_time_ms(message.get("create_time"))
        )
        for text, message in noted
        if text
    ]


def _extract_instruction_facts(branch_messages: Sequence[tuple[str, Mapping[str, Any]]]) -> Sequence[ForeignFact]:
    """Return the user's custom instructions as facts."""
    facts = [
        fact
        for _, message in branch_messages
        for text in _extract_custom_instructions(message)
        for fact in split_into_facts(text)
    ]
    return [*{fact.fact_id: fact for fact in facts}.values()]


def _extract_custom_instructions(message: Mapping[str, Any]) -> Iterator[str]:
    user_context = as_dict(as_dict(message.get("metadata")).get("user_context_message_data"))
    plain = [sanitize_text(user_context.get(key)) for key in ("about_user_message", "about_model_message")]
    if any(plain):
        yield from filter(None, plain)
        return
    content = as_dict(message.get("content"))
    if content.get("content_type") == "user_editable_context":
        for key in ("user_profile", "user_instructions"):
            quoted = _FENCED_TEXT.search(sanitize_text(content.get(key)))
            if quoted is not None and quoted[1].strip():
                yield quoted[1].strip()
