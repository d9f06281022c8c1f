import json
from collections.abc import Sequence
from typing import Any

from engram.import_export.importers import letta
from engram.import_export.importers.conversation import ForeignConversation
from engram.import_export.importers.json_stream import iter_records


def raw_message(role: str, text: str, *spoken: str) -> dict[str, Any]:
    calls = [{"function": {"name": "send_message", "arguments": json.dumps({"message": each})}} for each in spoken]
    return {"id": "message-0", "role": role, "content": [{"type": "text", "text": text}], "tool_calls": calls}


def read(*messages: dict[str, Any], files: Sequence[dict[str, Any]] = (), **agent: object) -> ForeignConversation:
    record = {
        "agents": [{"id": "agent-0", "name": "Cook", "block_ids": ["block-1"], "messages": list(messages), **agent}],
        "files": [*files],
        "blocks": [{"id": "block-0", "value": "of another"}, {"id": "block-1", "label": "human", "value": "Ann rows."}],
        "created_at": "2026-05-01T09:00:00Z",
    }
    assert letta.matches_format(record)
    return next(letta.read_record(record))


def test_an_agent_is_a_session_with_its_blocks_as_facts() -> None:
    conversation = read(raw_message("user", "Hi"), raw_message("assistant", "Hello"))

    assert (conversation.session_id, conversation.owner, conversation.at_ms) == ("letta", "Cook", 1_777_626_000_000)
    assert [fact.text for fact in conversation.facts] == ["Ann rows."]
    assert [(message.role, message.text) for message in conversation.messages] == [
        ("user", "Hi"),
        ("assistant", "Hello"),
    ]


def test_wrapped_messages_are_unwrapped_and_events_are_skipped() -> None:
    conversation = read(
        raw_message("system", "You are Cook."),
        raw_message("user", '{"type": "login", "last_login": "never"}'),
        raw_message("user", '{"type": "user_message", "message": "Hi"}'),
        raw_message("assistant", "They greet me.", "Hello"),
        raw_message("tool", "OK"),
    )

    assert [message.text for message in conversation.messages] == ["Hi", "Hello"]
    assert sum(conversation.left_out.values()) == 3


def test_later_file_keeps_the_ids_of_shared_messages() -> None:
    first, second = (
        read(raw_message("user", "A"), raw_message("user", "B")),
        read(raw_message("user", "B"), raw_message("user", "C")),
    )

    ids = [{message.text: message.message_id for message in each.messages} for each in (first, second)]
    assert ids[0]["B"] == ids[1]["B"]
    assert len({*ids[0].values(), *ids[1].values()}) == 3


def test_first_format_version_is_one_agent() -> None:
    file = {
        "agent_type": "memgpt_agent",
        "core_memory": [{"label": "human", "value": "Ann rows."}],
        "created_at": "2025-04-01T03:40:00",
        "messages": [raw_message("user", "Hi") | {"created_at": "2025-04-01T03:47:27+00:00"}],
        "name": "Cook",
    }
    [record] = iter_records([json.dumps(file).encode()])

    assert letta.matches_format(record)
    [conversation] = letta.read_record(record)
    assert (conversation.owner, [fact.text for fact in conversation.facts]) == ("Cook", ["Ann rows."])
    assert [(message.text, message.at_ms) for message in conversation.messages] == [("Hi", 1_743_479_247_000)]


def test_agent_thoughts_are_not_imported_as_replies() -> None:
    conversation = read(
        raw_message("user", "Hi"), raw_message("assistant", "They greet me."), agent_type="memgpt_v2_agent"
    )

    assert [message.text for message in conversation.messages] == ["Hi"]
    assert conversation.left_out == {
        "thoughts: the file does not have what this agent said, as it spoke by a tool": 1,
    }


def test_times_are_read_from_wrapped_messages() -> None:
    wrapped = {"type": "user_message", "message": "Hi", "time": "2025-03-31 08:51:08 PM PDT-0700"}

    assert read(raw_message("user", json.dumps(wrapped))).messages[0].at_ms == 1_743_479_468_000


def test_documents_of_an_agent_are_messages() -> None:
    files = [{"id": "file-0", "file_name": "tar.md", "content": "Pine tar."}, {"id": "file-1", "content": "another's"}]

    conversation = read(files=files, files_agents=[{"file_id": "file-0"}])

    assert [message.text for message in conversation.messages] == ["[tar.md]\n\nPine tar."]
