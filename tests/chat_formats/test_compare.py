"""When a message that comes again is the same one."""

import pytest

from engram.chat_formats.compare import DEPTH_MAX, check_json, has_same_calls_and_media, is_same_json
from engram.chat_formats.parse import parse_message
from engram.errors import InvalidError
from tests.chat_formats.chats import ALL, ANTHROPIC, CALL, Message, answered


def kept(message: Message) -> str:
    return parse_message(message).original or "{}"


@pytest.mark.parametrize("name", ALL)
def test_a_message_does_the_same_as_itself(name: str) -> None:
    message, _ = ALL[name]

    assert has_same_calls_and_media(kept(message), kept(dict(reversed(message.items()))))


def test_another_call_is_another_message() -> None:
    other = CALL | {"function": {"name": "book_table", "arguments": "{}"}}

    assert not has_same_calls_and_media(kept(answered(tool_calls=[other])), kept(answered(tool_calls=[CALL])))
    assert not has_same_calls_and_media(kept(answered(tool_calls=[CALL])), None)


def test_what_moves_from_message_to_message_does_not_count() -> None:
    message, _ = ANTHROPIC["results"]
    marked = [part | {"cache_control": {"type": "ephemeral"}} for part in message["content"]]

    assert has_same_calls_and_media(kept({"role": "user", "content": marked}), kept(message))


def test_fields_that_say_nothing_of_what_is_done_may_differ() -> None:
    assert has_same_calls_and_media(kept({"role": "user", "content": "hi", "attempt": 2}), None)


def test_json_is_the_same_in_any_order_but_not_of_another_type() -> None:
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
def test_what_a_fold_could_stumble_over_is_refused(text: str, reason: str) -> None:
    with pytest.raises(InvalidError, match=reason):
        check_json("data", text)


def test_the_deepest_json_that_may_be() -> None:
    check_json("data", "[" * DEPTH_MAX + "]" * DEPTH_MAX)
