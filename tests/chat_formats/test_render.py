"""What is stored goes into a request to either API, whichever it came from."""

from typing import Any, NamedTuple

import pytest

from engram.chat_formats.parse import parse_message
from engram.chat_formats.render import Dialect, original_messages
from engram.events import Role
from tests.chat_formats.chats import ANTHROPIC, CALL, CUSTOM_CALL, OPENAI, PICTURE, RESPONSES, Message, answered


class Stored(NamedTuple):
    """A row, as far as it is looked at."""

    role: Role
    text: str
    original: str | None
    name: str | None = None


def given(message: Message, dialect: Dialect) -> list[Message]:
    stored = Stored(*parse_message(message), name=message.get("name"))
    return list(original_messages(stored, dialect))


def use(call_id: str, name: str, arguments: Any) -> Message:
    return {"type": "tool_use", "id": call_id, "name": name, "input": arguments}


@pytest.mark.parametrize(
    "message",
    [
        {"role": "user", "content": "hi"},
        {"role": "user", "content": "hi", "name": "Ann"},
        OPENAI["a text and a call"][0],
        OPENAI["a result"][0],
        OPENAI["an old function's result"][0],
        OPENAI["parts"][0],
        OPENAI["a developer's word"][0],
        OPENAI["reasoning of another provider"][0],
        {"role": "user", "content": [{"type": "video_url", "video_url": {"url": "https://example.org/lake.mp4"}}]},
    ],
)
def test_what_openai_took_it_takes_again(message: Message) -> None:
    assert given(message, "openai") == [{key: value for key, value in message.items() if value is not None}]


def test_an_answer_of_openai_becomes_what_a_request_takes() -> None:
    [message] = given(answered(audio={"id": "a1", "data": "U", "expires_at": 1, "transcript": "Hi."}), "openai")

    assert message == {"role": "assistant", "content": None, "audio": {"id": "a1"}}


def test_openai_gets_no_empty_list_of_calls_and_no_message_that_is_empty() -> None:
    assert given({"role": "assistant", "content": "Yes.", "tool_calls": []}, "openai") == [
        {"role": "assistant", "content": "Yes."}
    ]
    assert given({"role": "assistant", "content": [], "stop_reason": "end_turn"}, "openai") == []


@pytest.mark.parametrize("name", ["an answer", "results", "documents"])
def test_what_anthropic_took_it_takes_again(name: str) -> None:
    message, _ = ANTHROPIC[name]

    assert given(message, "anthropic") == [{"role": message["role"], "content": message["content"]}]


@pytest.mark.parametrize("dialect", ["openai", "anthropic"])
def test_a_plain_message_is_plain_in_both(dialect: Dialect) -> None:
    assert given({"role": "assistant", "content": "hi"}, dialect) == [{"role": "assistant", "content": "hi"}]


def test_calls_of_openai_are_told_to_anthropic() -> None:
    booked = use("call_7", "book_table", {"place": "Zum Anker", "seats": 4})
    message = answered(content="I book it.", tool_calls=[CALL, CUSTOM_CALL])

    assert given(message, "anthropic") == [
        {
            "role": "assistant",
            "content": [{"type": "text", "text": "I book it."}, booked, use("call_8", "sql", {"input": "SELECT 1"})],
        }
    ]


def test_a_call_whose_arguments_are_no_json_is_told_all_the_same() -> None:
    broken = CALL | {"function": {"name": "now", "arguments": "{"}}

    assert given(answered(tool_calls=[broken]), "anthropic")[0]["content"] == [use("call_7", "now", {"input": "{"})]


def test_an_old_function_call_and_its_result_find_each_other() -> None:
    [call] = given(OPENAI["an old function call"][0], "anthropic")
    [result] = given(OPENAI["an old function's result"][0], "anthropic")

    assert call["content"][0]["id"] == result["content"][0]["tool_use_id"]
    assert (result["role"], result["content"][0]["content"]) == ("user", "10:30")


def test_pictures_and_files_change_their_dress() -> None:
    file = {"type": "file", "file": {"filename": "menu.pdf", "file_data": "data:application/pdf;base64,JVBE"}}
    linked = {"type": "image_url", "image_url": {"url": "https://example.org/lake.png"}}
    message = {"role": "user", "content": [{"type": "image_url", "image_url": {"url": PICTURE}}, linked, file]}

    [told] = given(message, "anthropic")
    [back] = given(told, "openai")

    assert [part["type"] for part in told["content"]] == ["image", "image", "document"]
    assert told["content"][0]["source"] == {"type": "base64", "media_type": "image/png", "data": "iVBORw0KGgo="}
    assert back["content"][:2] == message["content"][:2]
    assert back["content"][2]["file"]["file_data"] == file["file"]["file_data"]  # type: ignore[index]


def test_a_text_with_marks_of_anthropic_is_plain_for_openai() -> None:
    marked = {"type": "text", "text": "hi", "cache_control": {"type": "ephemeral"}}

    assert given({"role": "user", "content": [marked]}, "openai") == [{"role": "user", "content": "hi"}]


def test_an_answer_of_anthropic_is_told_to_openai() -> None:
    [message] = given(ANTHROPIC["an answer"][0], "openai")

    called = {"name": "book_table", "arguments": '{"place":"Zum Anker"}'}
    assert message == {
        "role": "assistant",
        "content": "I book it.",
        "tool_calls": [{"id": "toolu_1", "type": "function", "function": called}],
    }


def test_a_text_that_citations_have_cut_is_whole_for_openai() -> None:
    message, text = ANTHROPIC["an answer cut by citations"]

    assert given(message, "openai") == [{"role": "assistant", "content": text}]


def test_what_was_looked_up_is_a_text_for_openai() -> None:
    message, text = ANTHROPIC["what was looked up"]

    assert given(message, "openai") == [{"role": "user", "content": text}]
    assert given(message, "anthropic") == [message]


def test_each_result_is_a_message_of_its_own_for_openai_and_the_rest_comes_behind_them() -> None:
    first, second, rest = given(ANTHROPIC["results"][0], "openai")

    assert first == {"role": "tool", "tool_call_id": "toolu_1", "content": "Table 12"}
    assert second == {"role": "tool", "tool_call_id": "toolu_2", "content": "Closed"}
    assert (rest["role"], [part["type"] for part in rest["content"]]) == ("user", ["text", "image_url"])


def test_items_of_responses_go_into_both() -> None:
    call, output = RESPONSES["a call"][0], RESPONSES["an output"][0]

    assert given(call, "anthropic") == [{"role": "assistant", "content": [use("call_7", "now", {})]}]
    assert given(output, "openai") == [{"role": "tool", "tool_call_id": "call_7", "content": "10:30"}]
    assert given(RESPONSES["a message"][0], "openai") == [{"role": "assistant", "content": "Hello."}]
    assert given(RESPONSES["reasoning"][0], "openai") == []


@pytest.mark.parametrize("dialect", ["openai", "anthropic"])
def test_a_document_is_a_text_where_there_are_none(dialect: Dialect) -> None:
    [message] = given(ANTHROPIC["documents"][0], dialect)

    assert [part["type"] for part in message["content"]] == (
        ["text", "file", "text"] if dialect == "openai" else ["document", "document", "text"]
    )
