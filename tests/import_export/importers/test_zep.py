import json
from typing import Any

from engram.import_export.importers import zep
from engram.import_export.importers.conversation import ForeignConversation, ForeignMessage
from engram.import_export.importers.json_stream import records

SAID = {"uuid": "m1", "role": "user", "name": "Ann", "content": "Hi", "created_at": "2026-05-01T09:00:00Z"}
FACT = {"uuid": "f1", "fact": "Ann rows", "name": "ROWS", "valid_at": "2026-05-01T09:00:00Z", "invalid_at": None}


def read(record: dict[str, Any]) -> ForeignConversation:
    assert zep.knows(record)
    [conversation] = zep.read_all([record])
    return conversation


def test_a_message_keeps_who_said_it_and_when() -> None:
    wanted = ForeignMessage(message_id="m1", role="user", name="Ann", text="Hi", at_ms=1_777_626_000_000)

    assert read(SAID) == ForeignConversation(session_id="zep", is_of_user=True, messages=[wanted])
    assert read({**SAID, "role": "Ann", "role_type": "user", "name": None}).messages == [wanted]


def test_threads_are_sessions() -> None:
    conversation = read({**SAID, "thread_id": "t1", "user_id": "ann"})

    assert (conversation.session_id, conversation.is_of_user, conversation.user_id) == ("t1", False, "ann")


def test_a_thread_may_be_named_beside_its_messages() -> None:
    [answer] = records([json.dumps({"messages": [SAID, {**SAID, "uuid": "m2"}], "thread_id": "t1"}).encode()])

    assert zep.knows(answer)
    assert [conversation.session_id for conversation in zep.read_all([answer])] == ["t1", "t1"]


def test_a_thread_and_a_user_may_have_ids_of_zep_alone() -> None:
    said, told = read({**SAID, "thread_uuid": "t1"}), read({**FACT, "user_uuid": "u1"})

    assert (said.session_id, said.is_of_user, said.formerly) == ("t1", False, "zep")
    assert (told.session_id, told.user_id, told.user_uuid) == ("zep-facts", None, "u1")


def test_a_message_has_the_time_at_which_it_was_said() -> None:
    conversation = read({**SAID, "reference_time": "2024-05-01T09:00:00Z"})

    assert conversation.messages[0].at_ms == 1_714_554_000_000


def test_what_zep_says_of_people_is_another_message_when_it_changes() -> None:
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
