"""Letta: an agent file, `.af`. It has an agent's last messages, and the blocks of its memory, which become facts.

Ids count from 0 in each file, so new ones are made from the agent's name and the texts. In the first version of the format, a file is
one agent, with its blocks in `core_memory`.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from engram.events import Role
from engram.import_export.importers.conversation import (
    ForeignConversation,
    ForeignMessage,
    as_dict,
    as_list,
    id_or_hash,
    is_valid_id,
    sanitize_text,
    split_into_facts,
)
from engram.import_export.importers.json_stream import Record
from engram.import_export.importers.owners import as_json_object, find_owners, with_owners
from engram.import_export.importers.times import parse_time_ms

_NON_CHAT_REASON: Final = "instructions, events, calls of tools, and what they answered"
_THOUGHTS_REASON: Final = "thoughts: the file does not have what this agent said, as it spoke by a tool"


def matches_format(record: Record) -> bool:
    """Return whether it is the content of an agent file."""
    return all(isinstance(record.get(name), list) for name in ("agents", "blocks")) or _is_agent(record)


def read_record(record: Record) -> Iterator[ForeignConversation]:
    """Yield a session for each agent."""
    if _is_agent(record):
        yield _assign_owners(_convert_agent(record, record["core_memory"], record), record, record)
        return
    blocks = {sanitize_text(block.get("id")): block for block in map(as_dict, record["blocks"])}
    agents = [as_dict(each) for each in record["agents"]]
    used_blocks: set[str] = set()
    for agent in agents:
        names = [name for name in as_list(agent.get("block_ids")) if isinstance(name, str) and name in blocks]
        used_blocks.update(names)
        yield _assign_owners(_convert_agent(agent, [blocks[name] for name in names], record), agent, record)
    used_files = {file.message_id for agent in agents for file in _convert_agent_files(agent, record)}
    left_out = +Counter(
        {
            "blocks that no agent has": len(record["blocks"]) - len(used_blocks),
            "files without text, or that no agent has": len(as_list(record.get("files"))) - len(used_files),
        }
    )
    if left_out:
        yield ForeignConversation(session_id="", left_out=left_out)


def _assign_owners(conversation: ForeignConversation, agent: Record, file: Record) -> ForeignConversation:
    owners = find_owners(agent, file)
    name = sanitize_text(agent.get("name"))
    return with_owners(conversation, owners._replace(agent_id=owners.agent_id or (name if is_valid_id(name) else None)))


def _is_agent(record: Record) -> bool:
    return all(isinstance(record.get(name), list) for name in ("core_memory", "messages"))


def _convert_agent(agent: Mapping[str, Any], blocks: Sequence[object], file: Record) -> ForeignConversation:
    facts = {fact.fact_id: fact for block in map(as_dict, blocks) for fact in split_into_facts(block.get("value"))}
    raw_messages = [as_dict(each) for each in as_list(agent.get("messages"))]
    # Files from some months lack the tool calls by which these agents answer: only their thoughts are left.
    is_mute = str(agent.get("agent_type")).startswith("memgpt") and not any(
        raw_message.get("tool_calls") for raw_message in raw_messages
    )
    messages = _convert_messages(
        [raw_message for raw_message in raw_messages if not (is_mute and raw_message.get("role") == "assistant")]
    )
    thoughts = (
        sum(1 for raw_message in raw_messages if raw_message.get("role") == "assistant" and _extract_text(raw_message))
        if is_mute
        else 0
    )
    files = _convert_agent_files(agent, file)
    left_out = {_THOUGHTS_REASON: thoughts, _NON_CHAT_REASON: len(raw_messages) - len(messages) - thoughts}
    return ForeignConversation(
        session_id="letta",
        is_of_user=True,
        owner=sanitize_text(agent.get("name")) or str(agent.get("id")),
        at_ms=parse_time_ms(file.get("created_at")),
        messages=[*messages, *files],
        facts=[*facts.values()],
        left_out={reason: count for reason, count in left_out.items() if count},
    )


def _convert_messages(raw_messages: Sequence[Mapping[str, Any]]) -> Sequence[ForeignMessage]:
    messages = []
    occurrences: Counter[tuple[str, str]] = Counter()
    for raw_message in raw_messages:
        role = sanitize_text(raw_message.get("role"))
        text, sent_at = _parse_user_message(_extract_text(raw_message)) if role == "user" else ("", None)
        text = _extract_agent_reply(raw_message) if role == "assistant" else text
        if not text.strip():
            continue
        occurrences[role, text] += 1
        speaker: Role = "assistant" if role == "assistant" else "user"
        messages.append(
            ForeignMessage(
                message_id=id_or_hash("", role, text, occurrences[role, text]),
                role=speaker,
                text=text,
                at_ms=parse_time_ms(raw_message.get("created_at"), sent_at),
            )
        )
    return messages


def _convert_agent_files(agent: Mapping[str, Any], file: Record) -> Sequence[ForeignMessage]:
    """Return the documents that an agent could read, as far as their text is in the file."""
    file_ids = [as_dict(each).get("file_id") for each in as_list(agent.get("files_agents"))]
    texts = [
        f"[{sanitize_text(each.get('original_file_name') or each.get('file_name'))}]\n\n{sanitize_text(each['content'])}"
        for each in map(as_dict, as_list(file.get("files")))
        if each.get("id") in file_ids and sanitize_text(each.get("content")).strip()
    ]
    return [
        ForeignMessage(message_id=id_or_hash("", "file", text), role="user", text=text) for text in dict.fromkeys(texts)
    ]


def _extract_text(raw_message: Mapping[str, Any]) -> str:
    content = raw_message.get("content")
    if isinstance(content, str):
        return sanitize_text(content)
    return "\n".join(filter(None, (sanitize_text(block.get("text")) for block in map(as_dict, as_list(content)))))


def _parse_user_message(text: str) -> tuple[str, object]:
    """Return what the user said, and when: Letta wraps that in JSON, and its own events, too."""
    wrapped = as_json_object(text)
    if "type" not in wrapped:
        return text, None
    return sanitize_text(wrapped.get("message")) if wrapped["type"] == "user_message" else "", wrapped.get("time")


def _extract_agent_reply(raw_message: Mapping[str, Any]) -> str:
    """Return what the agent said: many answer by a tool call, and the text beside it is their thoughts."""
    calls = [as_dict(as_dict(call).get("function")) for call in as_list(raw_message.get("tool_calls"))]
    if not calls:
        return _extract_text(raw_message)
    replies = [
        as_json_object(call.get("arguments")).get("message") for call in calls if call.get("name") == "send_message"
    ]
    return "\n".join(filter(None, map(sanitize_text, replies)))
