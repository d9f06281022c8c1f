from typing import Any

from engram.import_export.importers import claude
from engram.import_export.importers.conversation import ForeignConversation, ForeignMessage


def read(record: dict[str, Any]) -> ForeignConversation:
    assert claude.matches_format(record)
    [conversation] = claude.read_record(record)
    return conversation


NOTICE = "```\nThis block is not supported on your current device yet.\n```"


def raw_message(sender: str, *blocks: object, **fields: object) -> dict[str, object]:
    return {"uuid": f"of {sender}", "sender": sender, "text": NOTICE, "content": list(blocks), **fields}


def turn(uuid: str, parent: object, sender: str = "human", **fields: object) -> dict[str, object]:
    """Return a message that says its own id."""
    return {"uuid": uuid, "parent_message_uuid": parent, "sender": sender, "text": uuid, **fields}


def texts(*messages: dict[str, object], **fields: object) -> list[str]:
    return [message.text for message in read({"uuid": "c1", "chat_messages": [*messages], **fields}).messages]


def test_conversation_keeps_times_ids_and_roles() -> None:
    conversation = read(
        {
            "uuid": "c1",
            "name": "Boat",
            "created_at": "2026-05-01T09:00:00Z",
            "chat_messages": [
                {"uuid": "m1", "sender": "human", "text": "Hi", "created_at": "2026-05-01T09:00:01.250000+00:00"},
                {"uuid": "m2", "sender": "assistant", "text": "Hello", "created_at": "2026-05-01T11:00:02+02:00"},
            ],
        }
    )

    assert conversation == ForeignConversation(
        session_id="c1",
        at_ms=1_777_626_000_000,
        title="Boat",
        messages=[
            ForeignMessage(message_id="m1", role="user", text="Hi", at_ms=1_777_626_001_250),
            ForeignMessage(message_id="m2", role="assistant", text="Hello", at_ms=1_777_626_002_000),
        ],
    )


def test_only_text_blocks_are_imported() -> None:
    reply = raw_message(
        "assistant",
        {"type": "thinking", "thinking": "hm"},
        {"type": "text", "text": "A"},
        {"type": "text", "text": "B"},
    )
    call = raw_message("assistant", {"type": "tool_use", "name": "search"})

    conversation = read({"uuid": "c1", "chat_messages": [reply, call]})

    assert [message.text for message in conversation.messages] == ["A\nB"]
    assert conversation.left_out == {"thinking": 1, "calls of tools, and what they answered": 1, "without text": 1}


def test_pasted_text_is_inlined_and_files_become_messages() -> None:
    pasted = {"file_name": "paste.txt", "extracted_content": "a long letter"}
    report = {"file_name": "report.pdf", "extracted_content": "forty pages"}
    message = raw_message(
        "human",
        {"type": "text", "text": "Read"},
        attachments=[pasted, report],
        files=[{"file_name": "a.PNG"}, {"file_name": "b.pdf"}],
    )

    conversation = read({"uuid": "c1", "chat_messages": [message]})

    assert [(each.role, each.text) for each in conversation.messages] == [
        ("user", "Read\na long letter\n[report.pdf]\n[image]\n[b.pdf]"),
        ("user", "[report.pdf]\n\nforty pages"),
    ]
    assert conversation.left_out == {"attached files, whose text the export does not have": 1}


def test_only_the_branch_that_was_seen_last_counts() -> None:
    conversation = read(
        {
            "uuid": "c1",
            "chat_messages": [
                turn("q1", "root"),
                turn("a1", "q1", "assistant"),
                turn("a2", "q1", "assistant"),
                turn("old", "a2"),
                turn("q2", "a2"),
            ],
        }
    )

    assert [message.text for message in conversation.messages] == ["q1", "a2", "q2"]
    assert conversation.left_out == {"in branches that were given up": 2}


def test_the_last_message_is_the_one_that_is_named_else_the_latest() -> None:
    first = turn("a1", "q1", created_at="2026-05-01T09:00:02Z")
    second = turn("a2", "q1", created_at="2026-05-01T09:00:01Z")
    question = turn("q1", None, created_at="2026-05-01T09:00:00Z")

    assert texts(first, second, question) == ["q1", "a1"]
    assert texts(first, second, question, current_leaf_message_uuid="a2") == ["q1", "a2"]


def test_messages_without_parents_are_all_kept() -> None:
    assert texts(turn("q1", None), turn("a1", None), turn("q2", "gone")) == ["q1", "a1", "q2"]
    assert texts(turn("q1", None), turn("a1", None), turn("q2", "a1"), turn("a2", "q2")) == ["q1", "a1", "q2", "a2"]


def test_branch_of_an_edited_first_question_is_dropped() -> None:
    assert texts(turn("q1", None), turn("a1", "q1"), turn("changed", None), turn("a2", "changed")) == ["changed", "a2"]


def test_gap_is_bridged_and_counted() -> None:
    conversation = read({"uuid": "c1", "chat_messages": [turn("q1", "r"), turn("a1", "q1"), turn("a2", "gone")]})

    assert [message.text for message in conversation.messages] == ["q1", "a1", "a2"]
    assert conversation.left_out == {"gaps, where the export lacks messages": 1}


def test_a_project_is_a_session_with_its_documents() -> None:
    record = {
        "uuid": "p1",
        "name": "Boats",
        "description": "",
        "prompt_template": "Answer briefly.",
        "docs": [{"uuid": "d1", "filename": "tar.md", "content": "Pine tar.", "created_at": "2026-05-01T09:00:00Z"}],
    }

    conversation = read(record)

    assert (conversation.session_id, conversation.title) == ("p1", "Boats")
    assert [message.text for message in conversation.messages] == ["Answer briefly.", "[tar.md]\n\nPine tar."]
    assert read({**record, "is_starter_project": True}).left_out == {"projects that Claude made as examples": 1}


def test_unchanged_memories_keep_their_fact_ids() -> None:
    first = read(
        {"conversations_memory": "**Work**\n\nBuilds boats.\n\nLives in Porto.", "project_memories": {"p": "Tar."}}
    )
    second = read({"conversations_memory": "Lives in Porto.\n\n**Work**\n\nSells boats."})

    assert [fact.text for fact in first.facts] == ["**Work**\nBuilds boats.", "Lives in Porto.", "Tar."]
    assert {fact.text for fact in first.facts if fact in second.facts} == {"Lives in Porto."}
