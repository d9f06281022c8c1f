"""Claude: `conversations.json`, a list of conversations, `memories.json`, what it noted of its user, and the user's projects.

Each message names its parent, as answers can be regenerated and questions edited. Older exports lack that.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from engram.events import Role
from engram.import_export.importers.assistant_documents import FAILED_EDITS_REASON
from engram.import_export.importers.branches import trace_branch
from engram.import_export.importers.claude_artifacts import ArtifactCollector, extract_artifact_tags
from engram.import_export.importers.conversation import (
    IMAGE_PLACEHOLDER,
    ForeignConversation,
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

_PASTED_FILE_NAMES: Final = frozenset({"", "paste.txt"})
"""Names of attachments that are a long text which the user pasted."""

_TOOL_CALLS_REASON: Final = "calls of tools, and what they answered"
_SKIP_REASONS: Final[Mapping[str, str]] = {
    "thinking": "thinking",
    "redacted_thinking": "thinking",
    "tool_use": _TOOL_CALLS_REASON,
    "tool_result": _TOOL_CALLS_REASON,
    "injected_prompt_block": "instructions",
}
"""Reasons for leaving out blocks that are no text."""

_UNSUPPORTED_BLOCK_NOTICE: Final = re.compile(
    r"(?:```\s*)?This block is not supported on your current device yet\.\s*(?:```)?"
)
"""Placeholder in `text` for blocks that are no text."""


def matches_format(record: Record) -> bool:
    """Return whether it is a conversation of Claude, its memories, or a project."""
    return isinstance(record.get("chat_messages"), list) or "conversations_memory" in record or _is_project(record)


def read_record(record: Record) -> Iterator[ForeignConversation]:
    """Yield the conversation in a record, the memories as facts, or the documents of a project."""
    if "conversations_memory" in record:
        yield _convert_memories(record)
    elif _is_project(record):
        yield _convert_project(record)
    else:
        yield _convert_conversation(record)


def _convert_conversation(record: Record) -> ForeignConversation:
    raw_messages = [as_dict(each) for each in as_list(record["chat_messages"])]
    left_out: Counter[str] = Counter()
    messages: list[ForeignMessage] = []
    artifacts = ArtifactCollector()
    for position, raw_message in _current_branch_messages(
        raw_messages, sanitize_text(record.get("current_leaf_message_uuid")), left_out
    ):
        message_id = id_or_hash(raw_message.get("uuid"), position)
        at_ms = parse_time_ms(raw_message.get("created_at"))
        text, tags = extract_artifact_tags(
            "\n".join(filter(None, (_extract_text(raw_message), *_attachment_texts(raw_message))))
        )
        role: Role = "assistant" if raw_message.get("sender") == "assistant" else "user"
        if text.strip():
            messages.append(ForeignMessage(message_id=message_id, role=role, text=text, at_ms=at_ms))
        artifacts.add_tags(tags, len(messages), at_ms)
        blocks = [
            block
            for block in map(as_dict, as_list(raw_message.get("content")))
            if sanitize_text(block.get("type")) in _SKIP_REASONS
        ]
        others = [block for block in blocks if not artifacts.apply_tool_block(block, len(messages), at_ms)]
        left_out.update(_SKIP_REASONS[block["type"]] for block in others)
        files = _convert_attached_files(raw_message, message_id, at_ms, left_out)
        if not (text.strip() or files or tags or len(others) < len(blocks)):
            left_out["without text"] += 1
        messages += files
    merged = artifacts.merge_into_messages(messages)
    left_out[FAILED_EDITS_REASON] += artifacts.failed_edits
    return ForeignConversation(
        session_id=id_or_hash(
            record.get("uuid"), record.get("created_at"), *(message.message_id for message in messages[:1])
        ),
        at_ms=parse_time_ms(record.get("created_at")),
        title=sanitize_text(record.get("name")),
        messages=merged,
        left_out=+left_out,
    )


def _current_branch_messages(
    raw_messages: Sequence[Mapping[str, Any]], leaf: str, left_out: Counter[str]
) -> Sequence[tuple[int, Mapping[str, Any]]]:
    """Return the messages of the branch that the user saw last, each with its position in the export."""
    times = [parse_time_ms(raw_message.get("created_at")) or 0 for raw_message in raw_messages]
    order = (
        sorted(range(len(raw_messages)), key=times.__getitem__)
        if all(at_ms > 0 for at_ms in times)
        else range(len(raw_messages))
    )
    positions = {
        raw_message["uuid"]: str(position)
        for position, raw_message in enumerate(raw_messages)
        if isinstance(raw_message.get("uuid"), str)
    }
    parents: dict[str, str | None] = {}
    before, is_linked = None, False
    for position in order:
        parent = raw_messages[position].get("parent_message_uuid")
        is_named = isinstance(parent, str) and bool(parent)
        # The first messages of a conversation may not name their parents. Later ones without a parent begin a new branch.
        parents[str(position)] = positions.get(parent, parent) if is_named else None if is_linked else before
        before, is_linked = str(position), is_named
    if not any(parent in parents for parent in parents.values()):
        return [(position, raw_messages[position]) for position in order]
    branch = trace_branch(positions.get(leaf, before), parents, [*parents])
    left_out["in branches that were given up"] += len(raw_messages) - len(branch.names)
    left_out["gaps, where the export lacks messages"] += branch.gaps
    return [(int(name), raw_messages[int(name)]) for name in branch.names]


def _extract_text(raw_message: Mapping[str, Any]) -> str:
    """Return the blocks of text, else `text`: newer exports have notices in it where something cannot be shown."""
    blocks = [as_dict(block) for block in as_list(raw_message.get("content"))]
    texts = [
        sanitize_text(block.get("text")) for block in blocks if sanitize_text(block.get("type")) not in _SKIP_REASONS
    ]
    return (
        "\n".join(filter(None, texts))
        or _UNSUPPORTED_BLOCK_NOTICE.sub("", sanitize_text(raw_message.get("text"))).strip()
    )


def _attachment_texts(raw_message: Mapping[str, Any]) -> Sequence[str]:
    """Return texts that were pasted, and the names of files."""
    attached = []
    for file in map(as_dict, [*as_list(raw_message.get("attachments")), *as_list(raw_message.get("files"))]):
        name = sanitize_text(file.get("file_name"))
        if name in _PASTED_FILE_NAMES:
            attached.append(sanitize_text(file.get("extracted_content")))
        else:
            attached.append(IMAGE_PLACEHOLDER if is_image_file(name) else f"[{name}]")
    return attached


def _convert_attached_files(
    raw_message: Mapping[str, Any], message_id: str, at_ms: int | None, left_out: Counter[str]
) -> Sequence[ForeignMessage]:
    """Return a message for each attached file whose text is in the export."""
    messages = []
    for number, file in enumerate(map(as_dict, as_list(raw_message.get("attachments")))):
        name, text = sanitize_text(file.get("file_name")), sanitize_text(file.get("extracted_content"))
        if name in _PASTED_FILE_NAMES:
            continue
        if text.strip():
            file_id = id_or_hash("", message_id, "file", number)
            messages.append(ForeignMessage(message_id=file_id, role="user", text=f"[{name}]\n\n{text}", at_ms=at_ms))
        else:
            left_out[_MISSING_FILE_TEXT_REASON] += 1
    names = (sanitize_text(as_dict(file).get("file_name")) for file in as_list(raw_message.get("files")))
    left_out[_MISSING_FILE_TEXT_REASON] += sum(1 for name in names if name and not is_image_file(name))
    return messages


_MISSING_FILE_TEXT_REASON: Final = "attached files, whose text the export does not have"


def _convert_memories(record: Record) -> ForeignConversation:
    notes = [record["conversations_memory"], *as_dict(record.get("project_memories")).values()]
    notes += [as_dict(file).get("content") for file in as_list(record.get("memory_files"))]
    facts = {fact.fact_id: fact for note in notes for fact in split_into_facts(note)}
    return ForeignConversation(session_id="claude-memory", is_of_user=True, facts=[*facts.values()])


def _is_project(record: Record) -> bool:
    return isinstance(record.get("docs"), list) and "prompt_template" in record


def _convert_project(record: Record) -> ForeignConversation:
    """Return a project: what it is about, how Claude was to answer, and its documents."""
    if record.get("is_starter_project"):
        return ForeignConversation(
            session_id=id_or_hash(record.get("uuid")), left_out={"projects that Claude made as examples": 1}
        )
    at_ms = parse_time_ms(record.get("created_at"))
    sections = [
        ("", sanitize_text(record.get("description")), at_ms),
        ("", sanitize_text(record.get("prompt_template")), at_ms),
    ]
    for document in map(as_dict, record["docs"]):
        title = f"[{sanitize_text(document.get('filename'))}]\n\n"
        sections.append((title, sanitize_text(document.get("content")), parse_time_ms(document.get("created_at"))))
    empty = sum(not text.strip() for title, text, _ in sections if title)
    messages = [
        ForeignMessage(message_id=id_or_hash("", title, text), role="user", text=title + text, at_ms=section_ms)
        for title, text, section_ms in sections
        if text.strip()
    ]
    return ForeignConversation(
        session_id=id_or_hash(record.get("uuid"), record.get("created_at")),
        at_ms=at_ms,
        title=sanitize_text(record.get("name")),
        messages=[*{message.message_id: message for message in messages}.values()],
        left_out=+Counter({"projects without documents": int(not messages), "documents without text": empty}),
    )
