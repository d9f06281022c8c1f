import json
from typing import Any

import pytest

from engram.errors import CorruptionError
from engram.import_export.importers import plain_messages
from engram.import_export.importers.attribution import OwnerOptions
from engram.import_export.importers.conversation import ForeignConversation
from engram.import_export.importers.json_stream import iter_records


def read(*values: object, file: str = "chat.json") -> list[ForeignConversation]:
    """Return the conversations in a file with `values`, a line each."""
    parsed = [*iter_records([json.dumps(value).encode() + b"\n" for value in values])]
    assert all(map(plain_messages.matches_format, parsed))
    return [*plain_messages.read_records(parsed, file)]


def roles_and_texts(conversations: list[ForeignConversation]) -> list[tuple[str, str]]:
    return [(message.role, message.text) for conversation in conversations for message in conversation.messages]


HI = [{"role": "user", "content": "Hi"}, {"role": "assistant", "content": "Hello"}]


@pytest.mark.parametrize(
    "values",
    [
        [HI],
        HI,
        [{"model": "m", "messages": HI}],
        [[HI]],
        [{"conversations": [{"from": "human", "value": "Hi"}, {"from": "gpt", "value": "Hello"}]}],
        [{"contents": [{"role": "user", "parts": [{"text": "Hi"}]}, {"role": "model", "parts": [{"text": "Hello"}]}]}],
        [[{"type": "human", "data": {"content": "Hi"}}, {"type": "ai", "data": {"content": "Hello"}}]],
    ],
    ids=["list", "lines", "request", "lists", "share", "gemini", "langchain"],
)
def test_messages_are_read_in_the_forms_that_people_save(values: list[Any]) -> None:
    assert roles_and_texts(read(*values)) == [("user", "Hi"), ("assistant", "Hello")]


def test_a_list_is_one_session_and_adds_what_is_new_when_it_has_grown() -> None:
    first, grown = read(HI), read([*HI, *HI])

    assert len({conversation.session_id for conversation in [*first, *grown]}) == 1
    ids = [
        [message.message_id for each in conversations for message in each.messages] for conversations in (first, grown)
    ]
    assert ids[1][:2] == ids[0]
    assert len({*ids[1]}) == 4


def test_each_object_with_messages_is_a_session() -> None:
    sessions = [
        conversation.session_id
        for conversation in read({"messages": HI}, {"messages": HI}, {"id": "c3", "messages": HI})
    ]

    assert len({*sessions}) == 3
    assert sessions[2] == "c3"


def test_the_name_of_the_file_is_in_no_id() -> None:
    [plain, packed, other] = [
        read(HI, file=file)[0].session_id for file in ("x/ann.jsonl", "a.zip: b/ann.jsonl.gz", "ben.jsonl")
    ]

    assert plain == packed != other
    assert "ann" not in plain


def test_messages_may_specify_session_user_and_time() -> None:
    message = {"session_id": "s1", "user_id": "ann", "id": "m1", "created_at": "2026-05-01T09:00:00Z", **HI[0]}

    [conversation] = read(message)

    assert (conversation.session_id, conversation.user_id) == ("s1", "ann")
    [imported_message] = conversation.messages
    assert (imported_message.message_id, imported_message.at_ms, imported_message.original) == (
        "m1",
        1_777_626_000_000,
        None,
    )


def test_newest_first_list_is_reversed() -> None:
    listed = [{"created_at": 2_000_000_002 - number, **message} for number, message in enumerate(reversed(HI))]

    assert roles_and_texts(read({"data": listed})) == [("user", "Hi"), ("assistant", "Hello")]


def test_tool_calls_stay_with_their_message() -> None:
    call = {"id": "c1", "type": "function", "function": {"name": "look", "arguments": "{}"}}
    call_message = {"role": "assistant", "content": None, "tool_calls": [call]}

    [conversation] = read(
        {"messages": [HI[0], call_message, {"role": "tool", "tool_call_id": "c1", "content": "A boat"}]}
    )

    assert [message.role for message in conversation.messages] == ["user", "assistant", "tool"]
    assert json.loads(conversation.messages[1].original or "")["tool_calls"] == [call]


def test_invalid_message_is_counted_with_its_reason() -> None:
    [conversation] = read({"messages": [HI[0], {"role": "user", "content": " "}, {"type": "king", "content": "Hi"}]})

    assert len(conversation.messages) == 1
    assert sum(conversation.left_out.values()) == 2


def test_unpaired_surrogates_are_replaced_everywhere() -> None:
    part = {"type": "text", "text": "Hi \ud83d", "more": ["\ud83d"]}

    assert roles_and_texts(
        read([{"role": "user", "content": [part, {"type": "image_url", "image_url": {"url": "x"}}]}])
    ) == [("user", "Hi \ufffd")]


def build_log(*speakers: str, field: str = "role") -> list[dict[str, Any]]:
    return [{field: speaker, "content": f"Text of {speaker}"} for speaker in speakers]


@pytest.mark.parametrize("field", ["role", "from", "sender", "type"])
@pytest.mark.parametrize("is_nested", [False, True])
def test_the_roles_of_help_desks_are_known(field: str, *, is_nested: bool) -> None:
    log = build_log("customer", "assistant", "End-User", "Support agent", field=field)

    conversations = read({"messages": log} if is_nested else log)

    assert [role for role, _ in roles_and_texts(conversations)] == ["user", "assistant"] * 2


@pytest.mark.parametrize(
    ("records", "error"),
    [
        (build_log("user", "Sam"), "'Sam' in the message 'Text of Sam' is not a known role: pass --role 'Sam'"),
        ([{"messages": build_log("user", "Sam", field="from")}], "'Sam' in the message"),
        (build_log("customer", "user"), "may mean your staff: pass --role user assistant"),
    ],
)
def test_a_speaker_whose_role_is_not_certain_stops_the_import(records: list[Any], error: str) -> None:
    with pytest.raises(CorruptionError, match=f"(?i){error}"):
        [*plain_messages.read_records(records, "desk.json")]


def test_the_options_give_speakers_their_roles_or_skip_them() -> None:
    options = OwnerOptions(roles={"user": "assistant", "note": "skip", "*": "user"})

    [conversation] = plain_messages.read_records(build_log("customer", "User", "note", "Ann"), "desk.json", options)

    assert [message.role for message in conversation.messages] == ["user", "assistant", "user"]
    assert conversation.left_out == {"messages that --role skips": 1}


@pytest.mark.parametrize("step", [1, -1], ids=["oldest first", "newest first"])
def test_the_messages_that_earlier_versions_read_keep_their_ids(step: int) -> None:
    log = build_log("customer", "assistant", "customer", " bot", "agent", "assistant")
    log = [each | {"created_at": 2_000_000_000 + step * number} for number, each in enumerate(log)]

    before, now = (
        {message.message_id for conversation in read(records) for message in conversation.messages}
        for records in (log[1::2], log)
    )

    assert before < now
    assert len(now) == 6
