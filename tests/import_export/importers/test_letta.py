import json
from collections.abc import Sequence
from typing import Any

from engram.import_export.importers import letta
from engram.import_export.importers.conversation import ForeignConversation
from engram.import_export.importers.json_stream import records


def said(role: str, text: str, *spoken: str) -> dict[str, Any]:
    calls = [{"function": {"name": "send_message", "arguments": json.dumps({"message": each})}} for each in spoken]
    return {"id": "message-0", "role": role, "content": [{"type": "text", "text": text}], "tool_calls": calls}


def read(*messages: dict[str, Any], files: Sequence[dict[str, Any]] = (), **agent: object) -> ForeignConversation:
    record = {
        "agents": [{"id": "agent-0", "name": "Cook", "block_ids": ["block-1"], "messages": list(messages), **agent}],
        "files": [*files],
        "blocks": [{"id": "block-0", "value": "of another"}, {"id": "block-1", "label": "human", "value": "Ann rows."}],
        "created_at": "2026-05-01T09:00:00Z",
    }
    assert letta.knows(record)
    return next(letta.read(record))


def test_an_agent_is_a_session_with_its_blocks_as_facts() -> None:
    conversation = read(said("user", "Hi"), said("assistant", "Hello"))

    assert (conversation.session_id, conversation.owner, conversation.at_ms) == ("letta", "Cook", 1_777_626_000_000)
    assert [fact.text for fact in conversation.facts] == ["Ann rows."]
    assert [(message.role, message.text) for message in conversation.messages] == [
        ("user", "Hi"),
        ("assistant", "Hello"),
    ]


def test_what_was_wrapped_is_unwrapped_and_events_are_left_out() -> None:
    conversation = read(
        said("system", "You are Cook."),
        said("user", '{"type": "login", "last_login": "never"}'),
        said("user", '{"type": "user_message", "message": "Hi"}'),
        said("assistant", "They greet me.", "Hello"),
        said("tool", "OK"),
    )

    assert [message.text for message in conversation.messages] == ["Hi", "Hello"]
    assert sum(conversation.left_out.values()) == 3


def test_a_later_file_of_the_agent_has_the_same_ids_for_what_is_in_both() -> None:
    first, second = read(said("user", "A"), said("user", "B")), read(said("user", "B"), said("user", "C"))

    ids = [{message.text: message.message_id for message in each.messages} for each in (first, second)]
    assert ids[0]["B"] == ids[1]["B"]
    assert len({*ids[0].values(), *ids[1].values()}) == 3


def test_a_file_of_the_first_kind_is_one_agent() -> None:
    file = {
        "agent_type": "memgpt_agent",
        "core_memory": [{"label": "human", "value": "Ann rows."}],
        "created_at": "2025-04-01T03:40:00",
        "messages": [said("user", "Hi") | {"created_at": "2025-04-01T03:47:27+00:00"}],
        "name": "Cook",
    }
    [record] = records([json.dumps(file).encode()])

    assert letta.knows(record)
    [conversation] = letta.read(record)
    assert (conversation.owner, [fact.text for fact in conversation.facts]) == ("Cook", ["Ann rows."])
    assert [(message.text, message.at_ms) for message in conversation.messages] == [("Hi", 1_743_479_247_000)]


def test_what_an_agent_thought_is_not_taken_for_what_it_said() -> None:
    conversation = read(said("user", "Hi"), said("assistant", "They greet me."), agent_type="memgpt_v2_agent")

    assert [message.text for message in conversation.messages] == ["Hi"]
    assert conversation.left_out == {
        "thoughts: the file does not have what this agent said, as it spoke by a tool": 1,
    }


def test_times_are_found_in_what_was_wrapped() -> None:
    wrapped = {"type": "user_message", "message": "Hi", "time": "2025-03-31 08:51:08 PM PDT-0700"}

    assert read(said("user", json.dumps(wrapped))).messages[0].at_ms == 1_743_479_468_000


def test_documents_of_an_agent_are_messages() -> None:
    files = [{"id": "file-0", "file_name": "tar.md", "content": "Pine tar."}, {"id": "file-1", "content": "another's"}]

    conversation = read(files=files, files_agents=[{"file_id": "file-0"}])

    assert [message.text for message in conversation.messages] == ["[tar.md]\n\nPine tar."]
