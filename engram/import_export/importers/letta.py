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
    facts_in,
    fields,
    is_id,
    items,
    named,
    sound,
)
from engram.import_export.importers.json_stream import Record
from engram.import_export.importers.owners import json_object, owners_of, reassigned
from engram.import_export.importers.times import time_ms

_OTHERS: Final = "instructions, events, calls of tools, and what they answered"
_THOUGHTS: Final = "thoughts: the file does not have what this agent said, as it spoke by a tool"


def knows(record: Record) -> bool:
    """Return whether it is the content of an agent file."""
    return all(isinstance(record.get(name), list) for name in ("agents", "blocks")) or _is_agent(record)


def read(record: Record) -> Iterator[ForeignConversation]:
    """Yield a session for each agent."""
    if _is_agent(record):
        yield _owned(_conversation(record, record["core_memory"], record), record, record)
        return
    blocks = {sound(block.get("id")): block for block in map(fields, record["blocks"])}
    agents = [fields(each) for each in record["agents"]]
    used_blocks: set[str] = set()
    for agent in agents:
        names = [name for name in items(agent.get("block_ids")) if isinstance(name, str) and name in blocks]
        used_blocks.update(names)
        yield _owned(_conversation(agent, [blocks[name] for name in names], record), agent, record)
    used_files = {file.message_id for agent in agents for file in _files(agent, record)}
    left_out = +Counter(
        {
            "blocks that no agent has": len(record["blocks"]) - len(used_blocks),
            "files without text, or that no agent has": len(items(record.get("files"))) - len(used_files),
        }
    )
    if left_out:
        yield ForeignConversation(session_id="", left_out=left_out)


def _owned(conversation: ForeignConversation, agent: Record, file: Record) -> ForeignConversation:
    owners = owners_of(agent, file)
    name = sound(agent.get("name"))
    return reassigned(conversation, owners._replace(agent_id=owners.agent_id or (name if is_id(name) else None)))


def _is_agent(record: Record) -> bool:
    return all(isinstance(record.get(name), list) for name in ("core_memory", "messages"))


def _conversation(agent: Mapping[str, Any], blocks: Sequence[object], file: Record) -> ForeignConversation:
    facts = {fact.fact_id: fact for block in map(fields, blocks) for fact in facts_in(block.get("value"))}
    saved = [fields(each) for each in items(agent.get("messages"))]
    # Files from some months lack the tool calls by which these agents answer: only their thoughts are left.
    is_mute = str(agent.get("agent_type")).startswith("memgpt") and not any(said.get("tool_calls") for said in saved)
    messages = _messages([said for said in saved if not (is_mute and said.get("role") == "assistant")])
    thoughts = sum(1 for said in saved if said.get("role") == "assistant" and _text(said)) if is_mute else 0
    files = _files(agent, file)
    left_out = {_THOUGHTS: thoughts, _OTHERS: len(saved) - len(messages) - thoughts}
    return ForeignConversation(
        session_id="letta",
        is_of_user=True,
        owner=sound(agent.get("name")) or str(agent.get("id")),
        at_ms=time_ms(file.get("created_at")),
        messages=[*messages, *files],
        facts=[*facts.values()],
        left_out={reason: count for reason, count in left_out.items() if count},
    )


def _messages(saved: Sequence[Mapping[str, Any]]) -> Sequence[ForeignMessage]:
    messages = []
    times: Counter[tuple[str, str]] = Counter()
    for said in saved:
        role = sound(said.get("role"))
        text, sent_at = _of_user(_text(said)) if role == "user" else ("", None)
        text = _of_agent(said) if role == "assistant" else text
        if not text.strip():
            continue
        times[role, text] += 1
        speaker: Role = "assistant" if role == "assistant" else "user"
        messages.append(
            ForeignMessage(
                message_id=named("", role, text, times[role, text]),
                role=speaker,
                text=text,
                at_ms=time_ms(said.get("created_at"), sent_at),
            )
        )
    return messages


def _files(agent: Mapping[str, Any], file: Record) -> Sequence[ForeignMessage]:
    """Return the documents that an agent could read, as far as their text is in the file."""
    wanted = [fields(each).get("file_id") for each in items(agent.get("files_agents"))]
    texts = [
        f"[{sound(each.get('original_file_name') or each.get('file_name'))}]\n\n{sound(each['content'])}"
        for each in map(fields, items(file.get("files")))
        if each.get("id") in wanted and sound(each.get("content")).strip()
    ]
    return [ForeignMessage(message_id=named("", "file", text), role="user", text=text) for text in dict.fromkeys(texts)]


def _text(said: Mapping[str, Any]) -> str:
    content = said.get("content")
    if isinstance(content, str):
        return sound(content)
    return "\n".join(filter(None, (sound(block.get("text")) for block in map(fields, items(content)))))


def _of_user(text: str) -> tuple[str, object]:
    """Return what the user said, and when: Letta wraps that in JSON, and its own events, too."""
    wrapped = json_object(text)
    if "type" not in wrapped:
        return text, None
    return sound(wrapped.get("message")) if wrapped["type"] == "user_message" else "", wrapped.get("time")


def _of_agent(said: Mapping[str, Any]) -> str:
    """Return what the agent said: many answer by a tool call, and the text beside it is their thoughts."""
    calls = [fields(fields(call).get("function")) for call in items(said.get("tool_calls"))]
    if not calls:
        return _text(said)
    spoken = [json_object(call.get("arguments")).get("message") for call in calls if call.get("name") == "send_message"]
    return "\n".join(filter(None, map(sound, spoken)))
