"""Telegram's export of a chat, read as plain messages."""

from typing import Any

import pytest

from engram.chat_formats.links import read_link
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
