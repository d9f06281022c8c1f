"""Claude: `conversations.json`, a list of conversations, `memories.json`, what it noted of its user, and the user's projects.

Each message names its parent, as answers can be regenerated and questions edited. Older exports lack that.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from engram.events import Role
from engram.import_export.importers.branches import branch_to
from engram.import_export.importers.claude_artifacts import Artifacts, tagged
from engram.import_export.importers.conversation import (
    PICTURE,
    ForeignConversation,
    ForeignMessage,
    facts_in,
    fields,
    is_picture,
    items,
    named,
    sound,
)
from engram.import_export.importers.documents import CHANGES_LOST
from engram.import_export.importers.json_stream import Record
from engram.import_export.importers.times import time_ms

_PASTED: Final = frozenset({"", "paste.txt"})
"""Names of attachments that are a long text which the user pasted."""

_CALLS: Final = "calls of tools, and what they answered"
_LEFT_OUT: Final[Mapping[str, str]] = {
    "thinking": "thinking",
    "redacted_thinking": "thinking",
    "tool_use": _CALLS,
    "tool_result": _CALLS,
    "injected_prompt_block": "instructions",
}
"""Reasons for leaving out blocks that are no text."""

_NOTICE: Final = re.compile(r"(?:```\s*)?This block is not supported on your current device yet\.\s*(?:```)?")
"""Placeholder in `text` for blocks that are no text."""


def knows(record: Record) -> bool:
    """Return whether it is a conversation of Claude, its memories, or a project."""
    return isinstance(record.get("chat_messages"), list) or "conversations_memory" in record or _is_project(record)


def read(record: Record) -> Iterator[ForeignConversation]:
    """Yield the conversation in a record, the memories as facts, or the documents of a project."""
    if "conversations_memory" in record:
        yield _memories(record)
    elif _is_project(record):
        yield _project(record)
    else:
        yield _conversation(record)


def _conversation(record: Record) -> ForeignConversation:
    saved = [fields(each) for each in items(record["chat_messages"])]
    left_out: Counter[str] = Counter()
    messages: list[ForeignMessage] = []
    artifacts = Artifacts()
    for place, said in _seen(saved, sound(record.get("current_leaf_message_uuid")), left_out):
        message_id = named(said.get("uuid"), place)
        at_ms = time_ms(said.get("created_at"))
        text, tags = tagged("\n".join(filter(None, (_text(said), *_attached(said)))))
        role: Role = "assistant" if said.get("sender") == "assistant" else "user"
        if text.strip():
            messages.append(ForeignMessage(message_id=message_id, role=role, text=text, at_ms=at_ms))
        artifacts.take_tags(tags, len(messages), at_ms)
        blocks = [block for block in map(fields, items(said.get("content"))) if sound(block.get("type")) in _LEFT_OUT]
        others = [block for block in blocks if not artifacts.take(block, len(messages), at_ms)]
        left_out.update(_LEFT_OUT[block["type"]] for block in others)
        files = _files(said, message_id, at_ms, left_out)
        if not (text.strip() or files or tags or len(others) < len(blocks)):
            left_out["without text"] += 1
        messages += files
    shown = artifacts.among(messages)
    left_out[CHANGES_LOST] += artifacts.lost
    return ForeignConversation(
        session_id=named(
            record.get("uuid"), record.get("created_at"), *(message.message_id for message in messages[:1])
        ),
        at_ms=time_ms(record.get("created_at")),
        title=sound(record.get("name")),
        messages=shown,
        left_out=+left_out,
    )


def _seen(
    saved: Sequence[Mapping[str, Any]], leaf: str, left_out: Counter[str]
) -> Sequence[tuple[int, Mapping[str, Any]]]:
    """Return the messages of the branch that the user saw last, each with its position in the export."""
    times = [time_ms(said.get("created_at")) or 0 for said in saved]
    order = sorted(range(len(saved)), key=times.__getitem__) if all(at_ms > 0 for at_ms in times) else range(len(saved))
    places = {said["uuid"]: str(place) for place, said in enumerate(saved) if isinstance(said.get("uuid"), str)}
    parents: dict[str, str | None] = {}
    before, is_linked = None, False
    for place in order:
        parent = saved[place].get("parent_message_uuid")
        is_named = isinstance(parent, str) and bool(parent)
        # The first messages of a conversation may not name their parents. Later ones without a parent begin a new branch.
        parents[str(place)] = places.get(parent, parent) if is_named else None if is_linked else before
        before, is_linked = str(place), is_named
    if not any(parent in parents for parent in parents.values()):
        return [(place, saved[place]) for place in order]
    branch = branch_to(places.get(leaf, before), parents, [*parents])
    left_out["in branches that were given up"] += len(saved) - len(branch.names)
    left_out["gaps, where the export lacks messages"] += branch.gaps
    return [(int(name), saved[int(name)]) for name in branch.names]


def _text(said: Mapping[str, Any]) -> str:
    """Return the blocks of text, else `text`: newer exports have notices in it where something cannot be shown."""
    blocks = [fields(block) for block in items(said.get("content"))]
    texts = [sound(block.get("text")) for block in blocks if sound(block.get("type")) not in _LEFT_OUT]
    return "\n".join(filter(None, texts)) or _NOTICE.sub("", sound(said.get("text"))).strip()


def _attached(said: Mapping[str, Any]) -> Sequence[str]:
    """Return texts that were pasted, and the names of files."""
    attached = []
    for file in map(fields, [*items(said.get("attachments")), *items(said.get("files"))]):
        name = sound(file.get("file_name"))
        if name in _PASTED:
            attached.append(sound(file.get("extracted_content")))
        else:
            attached.append(PICTURE if is_picture(name) else f"[{name}]")
    return attached


def _files(
    said: Mapping[str, Any], message_id: str, at_ms: int | None, left_out: Counter[str]
) -> Sequence[ForeignMessage]:
    """Return a message for each attached file whose text is in the export."""
    messages = []
    for number, file in enumerate(map(fields, items(said.get("attachments")))):
        name, text = sound(file.get("file_name")), sound(file.get("extracted_content"))
        if name in _PASTED:
            continue
        if text.strip():
            file_id = named("", message_id, "file", number)
            messages.append(ForeignMessage(message_id=file_id, role="user", text=f"[{name}]\n\n{text}", at_ms=at_ms))
        else:
            left_out[_FILES] += 1
    names = (sound(fields(file).get("file_name")) for file in items(said.get("files")))
    left_out[_FILES] += sum(1 for name in names if name and not is_picture(name))
    return messages


_FILES: Final = "attached files, whose text the export does not have"


def _memories(record: Record) -> ForeignConversation:
    notes = [record["conversations_memory"], *fields(record.get("project_memories")).values()]
    notes += [fields(file).get("content") for file in items(record.get("memory_files"))]
    facts = {fact.fact_id: fact for note in notes for fact in facts_in(note)}
    return ForeignConversation(session_id="claude-memory", is_of_user=True, facts=[*facts.values()])


def _is_project(record: Record) -> bool:
    return isinstance(record.get("docs"), list) and "prompt_template" in record


def _project(record: Record) -> ForeignConversation:
    """Return a project: what it is about, how Claude was to answer, and its documents."""
    if record.get("is_starter_project"):
        return ForeignConversation(
            session_id=named(record.get("uuid")), left_out={"projects that Claude made as examples": 1}
        )
    at_ms = time_ms(record.get("created_at"))
    told = [("", sound(record.get("description")), at_ms), ("", sound(record.get("prompt_template")), at_ms)]
    for document in map(fields, record["docs"]):
        title = f"[{sound(document.get('filename'))}]\n\n"
        told.append((title, sound(document.get("content")), time_ms(document.get("created_at"))))
    empty = sum(not text.strip() for title, text, _ in told if title)
    messages = [
        ForeignMessage(message_id=named("", title, text), role="user", text=title + text, at_ms=said_ms)
        for title, text, said_ms in told
        if text.strip()
    ]
    return ForeignConversation(
        session_id=named(record.get("uuid"), record.get("created_at")),
        at_ms=at_ms,
        title=sound(record.get("name")),
        messages=[*{message.message_id: message for message in messages}.values()],
        left_out=+Counter({"projects without documents": int(not messages), "documents without text": empty}),
    )
