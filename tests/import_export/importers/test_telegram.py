"""Telegram's export of a chat or of an account, read as plain messages. The texts are model-written."""

from typing import Any

import pytest

from engram.chat_formats.links import read_link
from engram.errors import CorruptionError
from engram.import_export.importers.json_stream import iter_records
from engram.import_export.importers.telegram import join_entities
from tests.import_export.importers.logs import convert

ENTITIES = [
    "See ",
    {"type": "text_link", "text": "this", "href": "https://a.example"},
    {"type": "bold", "text": " and "},
    {"type": "link", "text": "https://b.example"},
]


def build_message(number: int, sender: str | None, text: object, **fields: Any) -> dict[str, Any]:
    times = {"date": "2026-03-01T10:00:00", "date_unixtime": "1772355600"}
    return {"id": number, "type": "message", **times, "from": sender, "from_id": "user7", "text": text, **fields}


CHAT = {
    "name": "Club",
    "type": "private_group",
    "id": 55,
    "messages": [
        {"id": 1, "type": "service", "actor": "Ann", "action": "create_group", "text": ""},
        build_message(2, "Ann", ENTITIES),
        build_message(3, "Bob", "Thanks", reply_to_message_id=2),
        build_message(4, "Bob", "", photo="photos/1.jpg"),
        build_message(5, None, "Elsewhere", reply_to_message_id=2, reply_to_peer_id="channel9"),
    ],
}


def test_a_chat_keeps_its_names_addresses_and_replies() -> None:
    messages, users, converter = convert([CHAT])

    assert [(each.message_id, each.name, each.text, read_link(each.original)) for each in messages] == [
        ("2", "Ann", "See [this](https://a.example) and https://b.example", None),
        ("3", "Bob", "Thanks", "2"),
        ("5", "user7", "Elsewhere", "channel9/2"),
    ]
    assert users == [None]
    assert +converter.left_out == {"messages without a text, such as pictures and notices of the service": 2}


def test_the_time_is_not_the_local_one_of_the_exporting_computer() -> None:
    assert convert([CHAT]).messages[0].at_ms == 1_772_355_600_000


def test_derived_ids_are_those_of_the_release_that_dropped_the_entities() -> None:
    log = [{"from": "Ann", "text": ENTITIES}, build_message(1, "Ann", "A"), build_message(1, "Ann", ENTITIES)]

    assert [each.message_id for each in convert(log).messages] == [
        "d5e7c768516d06b8a6dd943b2be0482d",
        "1",
        "24ee49da53bd828b7c5f6af3518f222a",
    ]


@pytest.mark.parametrize(
    "text",
    ["Hi", ["a", "b"], [{"type": "text", "text": "a"}], [{"type": "bold", "text": "a"}, {"type": "image_url"}]],
)
def test_other_texts_and_parts_are_no_entities(text: object) -> None:
    assert join_entities(text) is None


def convert_texts(*messages: dict[str, Any]) -> list[str]:
    chat = {**CHAT, "messages": [build_message(1, "Bob", "Hi"), *messages]}
    return [each.text for each in convert([chat]).messages[1:]]


@pytest.mark.parametrize(
    ("fields", "text"),
    [
        ({"forwarded_from": "Ruth Berg"}, "Forwarded from Ruth Berg:\n> I have diabetes."),
        ({"forwarded_from": None}, "Forwarded from a deleted account:\n> I have diabetes."),
        ({"forwarded_from": "Ann", "forwarded_from_id": "user7"}, "I have diabetes."),
    ],
)
def test_a_forwarded_message_names_its_writer_unless_that_is_the_sender(fields: dict[str, Any], text: str) -> None:
    assert convert_texts(build_message(2, "Ann", "I have diabetes.", **fields)) == [text]


def test_quoted_and_struck_out_words_are_marked_and_counted() -> None:
    struck = ["Dinner is on ", {"type": "strikethrough", "text": "Friday "}, "Saturday."]
    quoted = ["He wrote ", {"type": "blockquote", "text": "I quit.\nToday."}, "\nSad."]

    messages, _, converter = convert([build_message(1, "Ann", struck), build_message(2, "Ann", quoted)])

    assert [each.text for each in messages] == [
        "Dinner is on ~~Friday~~ Saturday.",
        "He wrote\n\n> I quit.\n> Today.\n\nSad.",
    ]
    assert +converter.marked == {"messages with struck-out words": 1, "messages with a quotation": 1}


POINT = {"latitude": 52.5, "longitude": 13.4}
POLL = {"question": ["Eat ", {"type": "bold", "text": "what?"}], "answers": [{"text": "Soup", "voters": 2}]}


@pytest.mark.parametrize(
    ("fields", "text"),
    [
        ({"poll": POLL}, "[poll] Eat what?\n- Soup (votes: 2)"),
        ({"todo_list": {"title": "Trip", "answers": [{"text": "Tent", "id": 1}]}}, "[checklist] Trip\n- Tent"),
        (
            {"contact_information": {"first_name": "Ruth", "last_name": "", "phone_number": "+49 1"}},
            "[shared contact] Ruth, +49 1",
        ),
        (
            {"place_name": "Luna", "address": "Mill Lane 3", "location_information": POINT},
            "[shared place] Luna, Mill Lane 3, 52.5 13.4",
        ),
        ({"location_information": POINT, "text": "Here"}, "Here\n[shared place] 52.5 13.4"),
    ],
)
def test_polls_contacts_and_places_become_text(fields: dict[str, Any], text: str) -> None:
    assert convert_texts(build_message(2, "Ann", "") | fields) == [text]


def test_a_rich_message_keeps_its_words_and_their_marks() -> None:
    friday = {"type": "strikethrough", "text": {"type": "plain", "text": "Friday"}}
    blocks = [
        {"type": "paragraph", "text": {"type": "concat", "text": [friday, {"type": "plain", "text": " Saturday"}]}},
        {"type": "list", "items": [{"text": {"type": "plain", "text": each}} for each in ("Soup", "Cake")]},
        {"type": "quote", "text": {"type": "plain", "text": "I quit."}, "caption": {"type": "empty"}},
    ]
    message = build_message(2, "Ann", "", rich_message={"blocks": blocks})
    del message["text"]

    assert convert_texts(message) == ["~~Friday~~ Saturday\nSoup\nCake\n\n> I quit."]


def build_account(user_id: int) -> dict[str, Any]:
    """Return the export of an account. Its first chats are empty, as groups are by default."""
    with_bot = [build_message(1, "Ann", "Rain?"), build_message(2, "WeatherBot", "No.", from_id="user9")]
    chats = [
        *({"name": "Quiet", "type": "private_group", "id": 100 + number, "messages": []} for number in range(25)),
        {"name": "Ai", "type": "personal_chat", "id": 8, "messages": [build_message(3, "Ai", "Hi", from_id="user8")]},
        {"name": "WeatherBot", "type": "bot_chat", "id": 9, "messages": with_bot},
        {"name": "Telegram", "type": "personal_chat", "id": 777000, "messages": [build_message(4, "Telegram", "123")]},
    ]
    return {
        "about": "Your data.",
        "personal_information": {"user_id": user_id, "first_name": "Ann"},
        "contacts": {"about": "Your contacts.", "list": [{"user_id": 8, "first_name": "Ai"}]},
        "chats": {"about": "Your chats.", "list": chats},
        "left_chats": {"list": [{**CHAT, "messages": [build_message(5, "Bob", "", poll=POLL)]}]},
    }


@pytest.mark.parametrize("roles", [{}, {"*": "user"}])
def test_each_chat_of_an_account_is_a_session_of_that_account(roles: dict[str, str]) -> None:
    messages, users, converter = convert([build_account(7)], roles=roles)

    assert [(each.session_id, each.role, each.name) for each in messages] == [
        ("8", "user", "Ai"),
        ("9", "user", "Ann"),
        ("9", "assistant", "WeatherBot"),
        ("55", "user", "Bob"),
    ]
    assert users == ["7"] * 3
    assert +converter.left_out == {
        "conversations without messages": 25,
        "Telegram's own notices and login codes": 1,
        "entries of the Telegram account outside its chats, such as the address book": 1,
    }


def test_chats_whose_ids_were_saved_with_a_decimal_point_stay_apart() -> None:
    messages = convert([{**CHAT, "id": 55.0}, {**CHAT, "id": 56.0}]).messages

    assert {each.session_id for each in messages} == {"55", "56"}


def test_an_account_that_is_named_after_its_chats_is_refused() -> None:
    with pytest.raises(CorruptionError, match="move 'personal_information' before them"):
        convert([dict(sorted(build_account(7).items()))])


@pytest.mark.parametrize("size_bytes", [1, 7, 1000])
def test_its_escapes_of_control_characters_are_read(size_bytes: int) -> None:
    content = rb'[{"text": "a\x0Bb\\x0B\\\x1F"}, {"text": "\x01"}]'

    records = iter_records(content[start : start + size_bytes] for start in range(0, len(content), size_bytes))

    assert [each["text"] for each in records] == ["a\vb\\x0B\\\x1f", "\x01"]
