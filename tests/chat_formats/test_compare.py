"""When a message that comes again is the same one."""

import pytest

from engram.chat_formats.compare import DEPTH_MAX, check_json, has_same_calls_and_media, is_same_json
from engram.chat_formats.parse import parse_message
from engram.errors import InvalidError
from tests.chat_formats.chats import ALL, ANTHROPIC, CALL, Message, assistant_response


def stored_json(message: Message) -> str:
    return parse_message(message).original or "{}"


@pytest.mark.parametrize("name", ALL)
def test_message_has_same_calls_and_media_as_itself(name: str) -> None:
    message, _ = ALL[name]

    assert has_same_calls_and_media(stored_json(message), stored_json(dict(reversed(message.items()))))


def test_different_tool_call_makes_messages_differ() -> None:
    other = CALL | {"function": {"name": "book_table", "arguments": "{}"}}

    assert not has_same_calls_and_media(
        stored_json(assistant_response(tool_calls=[other])), stored_json(assistant_response(tool_calls=[CALL]))
    )
    assert not has_same_calls_and_media(stored_json(assistant_response(tool_calls=[CALL])), None)


def test_comparison_ignores_cache_control() -> None:
    message, _ = ANTHROPIC["results"]
    marked = [part | {"cache_control": {"type": "ephemeral"}} for part in message["content"]]

    assert has_same_calls_and_media(stored_json({"role": "user", "content": marked}), stored_json(message))


def test_comparison_ignores_fields_unrelated_to_calls() -> None:
    assert has_same_calls_and_media(stored_json({"role": "user", "content": "hi", "attempt": 2}), None)


def test_json_comparison_ignores_key_order_but_not_types() -> None:
    assert is_same_json('{"a":1,"b":[1,2]}', '{"b":[1,2],"a":1}')
    assert not is_same_json("1", "true")
    assert not is_same_json("[1,2]", "[2,1]")


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("{", "data is not JSON"),
        ('"\\ud800"', "data is not JSON"),
        ("[1,\n2]", "data has several lines"),
        ("[" * (DEPTH_MAX + 1) + "]" * (DEPTH_MAX + 1), "data has more than 100 arrays and objects inside one another"),
        ("[" * 100_000 + "]" * 100_000, "data is not JSON"),
    ],
)
def test_check_json_rejects_json_unsafe_for_the_fold(text: str, reason: str) -> None:
    with pytest.raises(InvalidError, match=reason):
        check_json("data", text)


def test_check_json_accepts_the_maximum_depth() -> None:
    check_json("data", "[" * DEPTH_MAX + "]" * DEPTH_MAX)
