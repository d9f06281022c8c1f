"""Whatever a chat API gives is taken whole, and given back as it was."""

from typing import Any

import msgspec
import pytest

from engram.chat_formats.parse import OWN, parse_message
from engram.chat_formats.render import restore
from engram.errors import InvalidError
from tests.chat_formats.chats import ALL, CALL, Message

TEXT = {"type": "text", "text": "hi"}


def sent(message: Message) -> Message:
    """Return what has to come back: null stands for a field left out, but for `content`."""
    return {key: value for key, value in message.items() if key == "content" or (value is not None and key not in OWN)}


@pytest.mark.parametrize("name", ALL)
def test_a_message_is_found_by_its_texts_and_comes_back_as_it_was(name: str) -> None:
    message, text = ALL[name]

    taken = parse_message(message)

    assert taken.text == text
    assert taken.original is not None
    assert restore(taken.original, taken.text) == sent(message)


def test_a_plain_message_keeps_nothing_beside() -> None:
    assert parse_message({"role": "user", "content": "hi", "refusal": None, "id": "m1"}) == ("user", "hi", None)


def test_a_text_in_one_piece_is_kept_once() -> None:
    for content in ("a long story", [{"type": "text", "text": "a long story"}, {"type": "image"}]):
        assert "story" not in (parse_message({"role": "user", "content": content, "seen": True}).original or "")


@pytest.mark.parametrize(
    ("message", "reason"),
    [
        ({"content": "hi"}, "role is missing"),
        ({"type": "message", "content": "hi"}, "role is missing"),
        ({"role": "robot", "content": "hi"}, "role is 'robot'; it takes 'user' or"),
        ({"role": "user", "content": {"text": "hi"}}, "content is an object; it takes a string"),
        (
            {"role": "user", "content": [TEXT, "hi"]},
            "content is an array; it takes a string, or parts that are objects",
        ),
        ({"role": "user", "content": [TEXT, {"type": "text"}]}, "content[1].text is missing; it takes a string"),
        (
            {"role": "user", "content": [{"type": "text", "text": {}}]},
            "content[0].text is an object; it takes a string",
        ),
        ({"role": "user", "content": [{"type": 5}]}, "content[0].type is 5; it takes a string"),
        ({"role": "user", "content": []}, "content must not be blank"),
        ({"role": "user", "content": [{"type": "text", "text": " "}]}, "content must not be blank"),
        ({"role": "user", "content": None}, "content is null; it takes a string"),
        ({"role": "assistant", "tool_calls": None}, "content is missing"),
    ],
)
def test_what_no_message_has_is_named(message: dict[str, Any], reason: str) -> None:
    with pytest.raises(InvalidError) as caught:
        parse_message(message, "messages[3].")

    assert str(caught.value).startswith(f"messages[3].{reason}")


@pytest.mark.parametrize("content", ["", " \n", None])
def test_an_assistant_may_say_nothing(content: str | None) -> None:
    taken = parse_message({"role": "assistant", "content": content})

    assert (taken.text, restore(taken.original or "", "")) == ("", {"role": "assistant", "content": content})


def test_an_empty_object_in_a_part_of_another_kind_is_no_text() -> None:
    message = {"role": "user", "content": [{"type": "text", "text": "hi"}, {"type": "form", "text": {}}]}

    taken = parse_message(message)

    assert restore(taken.original or "", taken.text) == message
    assert msgspec.json.decode(taken.original or "")["content"][0] == {"type": "text", "text": {}}


def test_data_may_stand_for_the_content() -> None:
    assert parse_message({"role": "assistant", "data": {"calls": [CALL]}}).text == ""
