import json
from typing import Any

from engram.import_export.importers import zep
from engram.import_export.importers.conversation import ForeignConversation, ForeignMessage
from engram.import_export.importers.json_stream import iter_records

MESSAGE = {"uuid": "m1", "role": "user", "name": "Ann", "content": "Hi", "created_at": "2026-05-01T09:00:00Z"}
FACT = {"uuid": "f1", "fact": "Ann rows", "name": "ROWS", "valid_at": "2026-05-01T09:00:00Z", "invalid_at": None}


def read(record: dict[str, Any]) -> ForeignConversation:
    assert zep.matches_format(record)
    [conversation] = zep.read_records([record])
    return conversation


def test_message_keeps_its_speaker_and_time() -> None:
    expected = ForeignMessage(message_id="m1", role="user", name="Ann", text="Hi", at_ms=1_777_626_000_000)

    assert read(MESSAGE) == ForeignConversation(session_id="zep", is_of_user=True, messages=[expected])
    assert read({**MESSAGE, "role": "Ann", "role_type": "user", "name": None}).messages == [expected]


def test_threads_are_sessions() -> None:
    conversation = read({**MESSAGE, "thread_id": "t1", "user_id": "ann"})

    assert (conversation.session_id, conversation.is_of_user, conversation.user_id) == ("t1", False, "ann")


def test_a_thread_may_be_named_beside_its_messages() -> None:
    [record] = iter_records(
        [json.dumps({"messages": [MESSAGE, {**MESSAGE, "uuid": "m2"}], "thread_id": "t1"}).encode()]
    )

    assert zep.matches_format(record)
    assert [conversation.session_id for conversation in zep.read_records([record])] == ["t1", "t1"]


def test_a_thread_and_a_user_may_have_ids_of_zep_alone() -> None:
    from_message, from_fact = read({**MESSAGE, "thread_uuid": "t1"}), read({**FACT, "user_uuid": "u1"})

    assert (from_message.session_id, from_message.is_of_user, from_message.formerly) == ("t1", False, "zep")
    assert (from_fact.session_id, from_fact.user_id, from_fact.user_uuid) == ("zep-facts", None, "u1")


def test_message_keeps_its_original_time() -> None:
    conversation = read({**MESSAGE, "reference_time": "2024-05-01T09:00:00Z"})

    assert conversation.messages[0].at_ms == 1_714_554_000_000


def test_changed_node_summary_is_a_new_message() -> None:
    first, second = (read({"uuid_": "n1", "name": "Ann", "summary": text}).messages[0] for text in ("rows", "sails"))

    assert (first.text, second.text) == ("Ann: rows", "Ann: sails")
    assert first.message_id != second.message_id


def test_data_that_was_loaded_is_a_message_of_the_user() -> None:
    conversation = read({"uuid": "e1", "content": "A letter", "source": "text", "role": None})

    assert [(message.role, message.text) for message in conversation.messages] == [("user", "A letter")]


def test_a_fact_is_a_message_while_it_is_true() -> None:
    true, outdated = read(FACT), read({**FACT, "invalid_at": "2026-06-01T09:00:00Z"})

    assert [(message.text, message.at_ms) for message in true.messages] == [("Ann rows", 1_777_626_000_000)]
    assert (outdated.messages, outdated.left_out) == ([], {"facts that are no longer true": 1})
