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
from engram.import_export.importers.branches import MessageBranch, branch_to
from engram.import_export.importers.chatgpt_markup import unmarked
from engram.import_export.importers.conversation import (
    PICTURE,
    Fact,
    ForeignConversation,
    ForeignMessage,
    facts_in,
    fields,
    is_picture,
    items,
    named,
    sound,
)
from engram.import_export.importers.documents import CHANGES_LOST, Documents, found_by
from engram.import_export.importers.json_stream import Record
from engram.import_export.importers.times import time_ms

_THINKING: Final = frozenset({"thoughts", "reasoning_recap"})
_SETTINGS: Final = frozenset({"user_editable_context", "model_editable_context"})
_CANVAS: Final = "canmore."
_NOTES: Final = "bio"

_ABOUT_USER: Final = "chatgpt-about-user"
"""The session for the user's custom instructions."""

_NOTED: Final = "chatgpt-memory"
"""The session for ChatGPT's memory notes about the user."""

_QUOTED: Final = re.compile(r"```(.*?)```", re.DOTALL)
_GROUP: Final = re.compile(r"\\g<|\\\d")


def knows(record: Record) -> bool:
    """Return whether it is a conversation of ChatGPT."""
    return isinstance(record.get("mapping"), dict)


def read(record: Record) -> Iterator[ForeignConversation]:
    """Yield the conversation in a record, and the memory notes and custom instructions in it."""
    tree = {name: fields(node) for name, node in fields(record["mapping"]).items()}
    branch = _branch(tree, record.get("current_node"))
    sayings = [(name, said) for name in branch.names if (said := fields(tree[name].get("message")))]
    left_out: Counter[str] = Counter()
    messages = _messages(sayings, left_out)
    seen = set(branch.names)
    others = (fields(node.get("message")) for name, node in tree.items() if name not in seen)
    left_out["in branches that were given up"] += sum(1 for said in others if said and not _unwanted(said))
    left_out["gaps, where the export lacks messages"] += branch.gaps
    at_ms = time_ms(record.get("create_time"))
    yield ForeignConversation(
        session_id=named(
            record.get("conversation_id") or record.get("id"), record.get("create_time"), *branch.names[:2]
        ),
        at_ms=at_ms,
        title=sound(record.get("title")),
        messages=messages,
        left_out=+left_out,
    )
    if notes := _notes(sayings):
        yield ForeignConversation(session_id=_NOTED, is_of_user=True, messages=notes)
    if facts := _told(sayings):
        yield ForeignConversation(session_id=_ABOUT_USER, is_of_user=True, is_latest=True, at_ms=at_ms, facts=facts)


def _messages(sayings: Sequence[tuple[str, Mapping[str, Any]]], left_out: Counter[str]) -> Sequence[ForeignMessage]:
    messages: list[ForeignMessage] = []
    documents = Documents()
    for (name, said), (_, reply) in pairwise([*sayings, ("", {})]):
        if _is_canvas(said):
            canvas = fields(fields(reply.get("metadata")).get("canvas"))
            _write(documents, sound(canvas.get("textdoc_id")), said, len(messages))
            continue
        role: Role = "user" if fields(said.get("author")).get("role") == "user" else "assistant"
        text = _text(said, is_answer=role == "assistant")
        reason = _unwanted(said) or ("" if text.strip() else "without text")
        if reason:
            left_out[reason] += not _is_taken_otherwise(said)
            continue
        at_ms = time_ms(said.get("create_time"))
        messages.append(ForeignMessage(message_id=named(said.get("id") or name), role=role, text=text, at_ms=at_ms))
        left_out["attached files, whose text is not in the conversation"] += len(_attached(said))
    left_out[CHANGES_LOST] += documents.lost
    return documents.among(messages)


def _branch(tree: Mapping[str, Mapping[str, Any]], last: object) -> MessageBranch:
    """Return the names of the nodes from the first to the last one that the user saw."""
    parents = {name: _parent(node) for name, node in tree.items()}
    times = {name: time_ms(fields(node.get("message")).get("create_time")) or 0 for name, node in tree.items()}
    said = sorted((name for name, at_ms in times.items() if at_ms > 0), key=times.__getitem__)
    if isinstance(last, str) and last in tree:
        return branch_to(last, parents, said)
    followed = set(parents.values())
    leaves = [name for name in tree if name not in followed]
    return branch_to(max(leaves, key=times.__getitem__, default=None), parents, said)


def _parent(node: Mapping[str, Any]) -> str | None:
    parent = node.get("parent")
    return parent if isinstance(parent, str) else None


def _unwanted(said: Mapping[str, Any]) -> str:
    """Return why a message is skipped; an empty string if it is imported."""
    role = sound(fields(said.get("author")).get("role"))
    kind = sound(fields(said.get("content")).get("content_type"))
    if kind in _SETTINGS or role not in {"user", "assistant", "tool"}:
        return "instructions"
    if kind in _THINKING or said.get("channel") == "analysis":
        return "thinking"
    if role == "tool" or sound(said.get("recipient")) not in {"", "all"}:
        return "calls of tools, and what they answered"
    return "hidden" if fields(said.get("metadata")).get("is_visually_hidden_from_conversation") else ""


def _is_taken_otherwise(said: Mapping[str, Any]) -> bool:
    """Return whether a message is imported as a memory note or as custom instructions."""
    return said.get("recipient") == _NOTES or any(_instructions(said))


def _text(said: Mapping[str, Any], *, is_answer: bool) -> str:
    content = fields(said.get("content"))
    parts = [_part(part) for part in items(content.get("parts"))] or [sound(content.get("text"))]
    text = "\n".join(part for part in [*parts, *_attached(said)] if part)
    return unmarked(text, fields(said.get("metadata"))) if is_answer else text


def _part(part: object) -> str:
    if isinstance(part, str):
        return sound(part)
    kind = fields(part).get("content_type")
    return PICTURE if kind == "image_asset_pointer" else sound(fields(part).get("text"))


def _attached(said: Mapping[str, Any]) -> Sequence[str]:
    """Return the names of attached files; pictures are among the parts of a message."""
    files = map(fields, items(fields(said.get("metadata")).get("attachments")))
    return [f"[{name}]" for file in files if (name := sound(file.get("name"))) and not is_picture(name)]


def _is_canvas(said: Mapping[str, Any]) -> bool:
    return str(said.get("recipient")).startswith(_CANVAS) and fields(said.get("author")).get("role") == "assistant"


def _write(documents: Documents, key: str, said: Mapping[str, Any], place: int) -> None:
    """Apply a call of the canvas tool to the document `key`, or to the newest if that is empty. Comments are in the answer, too."""
    asked = _asked(said)
    at_ms = time_ms(said.get("create_time"))
    if isinstance(asked.get("content"), str):
        title = sound(asked.get("name"))
        documents.write(key or named("", title, said.get("id")), title, sound(asked["content"]), place, at_ms)
    key = key or documents.newest()
    for update in map(fields, items(asked.get("updates"))):
        found = found_by(sound(update.get("pattern")), documents.text_of(key)) or ""
        new = sound(update.get("replacement"))
        old = "" if _GROUP.search(new) else found
        is_everywhere = update.get("multiple") is True
        documents.change(key, old, new.replace("\\\\", "\\"), place, at_ms, everywhere=is_everywhere)


def _asked(said: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the arguments of a call, which are JSON in its text."""
    content = fields(said.get("content"))
    text = sound(content.get("text")) or "".join(filter(None, map(sound, items(content.get("parts")))))
    try:
        return fields(json.loads(text, strict=False))
    except (ValueError, RecursionError):
        return {}


def _notes(sayings: Sequence[tuple[str, Mapping[str, Any]]]) -> Sequence[ForeignMessage]:
    """Return ChatGPT's memory notes about the user. Ids are hashes of the texts, as a note may be written twice."""
    noted = [(_text(said, is_answer=False).strip(), said) for _, said in sayings if said.get("recipient") == _NOTES]
    return [
        ForeignMessage(message_id=named("", text), role="user", text=text, at_ms=time_ms(said.get("create_time")))
        for text, said in noted
        if text
    ]


def _told(sayings: Sequence[tuple[str, Mapping[str, Any]]]) -> Sequence[Fact]:
    """Return the user's custom instructions as facts."""
    facts = [fact for _, said in sayings for text in _instructions(said) for fact in facts_in(text)]
    return [*{fact.fact_id: fact for fact in facts}.values()]


def _instructions(said: Mapping[str, Any]) -> Iterator[str]:
    told = fields(fields(said.get("metadata")).get("user_context_message_data"))
    plain = [sound(told.get(key)) for key in ("about_user_message", "about_model_message")]
    if any(plain):
        yield from filter(None, plain)
        return
    content = fields(said.get("content"))
    if content.get("content_type") == "user_editable_context":
        for key in ("user_profile", "user_instructions"):
            quoted = _QUOTED.search(sound(content.get(key)))
            if quoted is not None and quoted[1].strip():
                yield quoted[1].strip()
