"""Whatever a chat API gives is taken whole, and given back as it was."""

from typing import Any

import msgspec
import pytest

from engram.chat_formats.parse import NATIVE_FIELDS, parse_message
from engram.chat_formats.render import restore_original
from engram.errors import InvalidError
from tests.chat_formats.chats import ALL, CALL, Message

TEXT = {"type": "text", "text": "hi"}


def without_native_fields(message: Message) -> Message:
    """Return what has to come back: null stands for a field left out, but for `content`."""
    return {
        key: value
        for key, value in message.items()
        if key == "content" or (value is not None and key not in NATIVE_FIELDS)
    }


@pytest.mark.parametrize("name", ALL)
def test_parse_extracts_the_text_and_restores_the_original(name: str) -> None:
    message, text = ALL[name]

    parsed = parse_message(message)

    assert parsed.text == text
    assert parsed.original is not None
    assert restore_original(parsed.original, parsed.text) == without_native_fields(message)


def test_plain_message_stores_no_original() -> None:
    assert parse_message({"role": "user", "content": "hi", "refusal": None, "id": "m1"}) == ("user", "hi", None)


def test_contiguous_text_is_stored_once() -> None:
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
def test_invalid_message_error_names_the_field(message: dict[str, Any], reason: str) -> None:
    with pytest.raises(InvalidError) as caught:
        parse_message(message, "messages[3].")

    assert str(caught.value).startswith(f"messages[3].{reason}")


@pytest.mark.parametrize("content", ["", " \n", None])
def test_assistant_message_may_be_empty(content: str | None) -> None:
    parsed = parse_message({"role": "assistant", "content": content})

    assert (parsed.text, restore_original(parsed.original or "", "")) == ("", {"role": "assistant", "content": content})


def test_empty_object_in_a_non_text_part_is_not_the_placeholder() -> None:
    message = {"role": "user", "content": [{"type": "text", "text": "hi"}, {"type": "form", "text": {}}]}

    parsed = parse_message(message)

    assert restore_original(parsed.original or "", parsed.text) == message
    assert msgspec.json.decode(parsed.original or "")["content"][0] == {"type": "text", "text": {}}


def test_data_can_replace_the_content() -> None:
    assert parse_message({"role": "assistant", "data": {"calls": [CALL]}}).text == ""


@pytest.mark.parametrize("field", ["content", "output"])
def test_results_that_are_nested_deeper_than_python_recurses_are_refused(field: str) -> None:
    parts: Any = "x"
    for _ in range(2000):
        parts = [{"type": "tool_result", "tool_use_id": "a", "content": parts}]

    with pytest.raises(InvalidError, match=f"{field} has more than 100 arrays and objects inside one another"):
        parse_message({"role": "tool", field: parts})
