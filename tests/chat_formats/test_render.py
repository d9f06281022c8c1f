"""What is stored goes into a request to either API, whichever it came from."""

from typing import Any, NamedTuple

import pytest

from engram.chat_formats.parse import parse_message
from engram.chat_formats.render import Dialect, render_for_dialect, restore_sanitized
from engram.events import Role
from tests.chat_formats.chats import (
    ANTHROPIC,
    CALL,
    CUSTOM_CALL,
    OPENAI,
    PICTURE,
    RESPONSES,
    Message,
    assistant_response,
)


class Stored(NamedTuple):
    """A row, as far as it is looked at."""

    role: Role
    text: str
    original: str | None
    name: str | None = None


def rendered(message: Message, dialect: Dialect) -> list[Message]:
    stored = Stored(*parse_message(message), name=message.get("name"))
    return list(render_for_dialect(restore_sanitized(stored), stored.role, dialect))


def tool_use_block(call_id: str, name: str, arguments: Any) -> Message:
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
def test_openai_message_renders_unchanged_for_openai(message: Message) -> None:
    assert rendered(message, "openai") == [{key: value for key, value in message.items() if value is not None}]


def test_openai_response_is_reduced_to_request_fields() -> None:
    [message] = rendered(
        assistant_response(audio={"id": "a1", "data": "U", "expires_at": 1, "transcript": "Hi."}), "openai"
    )

    assert message == {"role": "assistant", "content": None, "audio": {"id": "a1"}}


def test_openai_gets_no_empty_list_of_calls_and_no_message_that_is_empty() -> None:
    assert rendered({"role": "assistant", "content": "Yes.", "tool_calls": []}, "openai") == [
        {"role": "assistant", "content": "Yes."}
    ]
    assert rendered({"role": "assistant", "content": [], "stop_reason": "end_turn"}, "openai") == []


@pytest.mark.parametrize("name", ["an answer", "results", "documents"])
def test_anthropic_message_renders_unchanged_for_anthropic(name: str) -> None:
    message, _ = ANTHROPIC[name]

    assert rendered(message, "anthropic") == [{"role": message["role"], "content": message["content"]}]


@pytest.mark.parametrize("dialect", ["openai", "anthropic"])
def test_plain_message_is_plain_in_both_dialects(dialect: Dialect) -> None:
    assert rendered({"role": "assistant", "content": "hi"}, dialect) == [{"role": "assistant", "content": "hi"}]


def test_openai_tool_calls_are_translated_for_anthropic() -> None:
    booked = tool_use_block("call_7", "book_table", {"place": "Zum Anker", "seats": 4})
    message = assistant_response(content="I book it.", tool_calls=[CALL, CUSTOM_CALL])

    assert rendered(message, "anthropic") == [
        {
            "role": "assistant",
            "content": [
                {"type": "text", "text": "I book it."},
                booked,
                tool_use_block("call_8", "sql", {"input": "SELECT 1"}),
            ],
        }
    ]


def test_tool_call_with_non_json_arguments_is_translated() -> None:
    broken = CALL | {"function": {"name": "now", "arguments": "{"}}

    assert rendered(assistant_response(tool_calls=[broken]), "anthropic")[0]["content"] == [
        tool_use_block("call_7", "now", {"input": "{"})
    ]


def test_legacy_function_call_and_result_share_an_id() -> None:
    [call] = rendered(OPENAI["an old function call"][0], "anthropic")
    [result] = rendered(OPENAI["an old function's result"][0], "anthropic")

    assert call["content"][0]["id"] == result["content"][0]["tool_use_id"]
    assert (result["role"], result["content"][0]["content"]) == ("user", "10:30")


def test_images_and_files_are_translated_both_ways() -> None:
    file = {"type": "file", "file": {"filename": "menu.pdf", "file_data": "data:application/pdf;base64,JVBE"}}
    linked = {"type": "image_url", "image_url": {"url": "https://example.org/lake.png"}}
    message = {"role": "user", "content": [{"type": "image_url", "image_url": {"url": PICTURE}}, linked, file]}

    [for_anthropic] = rendered(message, "anthropic")
    [back] = rendered(for_anthropic, "openai")

    assert [part["type"] for part in for_anthropic["content"]] == ["image", "image", "document"]
    assert for_anthropic["content"][0]["source"] == {
        "type": "base64",
        "media_type": "image/png",
        "data": "iVBORw0KGgo=",
    }
    assert back["content"][:2] == message["content"][:2]
    assert back["content"][2]["file"]["file_data"] == file["file"]["file_data"]  # type: ignore[index]


def test_anthropic_text_fields_are_dropped_for_openai() -> None:
    marked = {"type": "text", "text": "hi", "cache_control": {"type": "ephemeral"}}

    assert rendered({"role": "user", "content": [marked]}, "openai") == [{"role": "user", "content": "hi"}]


def test_anthropic_response_is_translated_for_openai() -> None:
    [message] = rendered(ANTHROPIC["an answer"][0], "openai")

    called = {"name": "book_table", "arguments": '{"place":"Zum Anker"}'}
    assert message == {
        "role": "assistant",
        "content": "I book it.",
        "tool_calls": [{"id": "toolu_1", "type": "function", "function": called}],
    }


def test_text_split_by_citations_is_joined_for_openai() -> None:
    message, text = ANTHROPIC["an answer cut by citations"]

    assert rendered(message, "openai") == [{"role": "assistant", "content": text}]


def test_search_result_becomes_text_for_openai() -> None:
    message, text = ANTHROPIC["what was looked up"]

    assert rendered(message, "openai") == [{"role": "user", "content": text}]
    assert rendered(message, "anthropic") == [message]


def test_tool_results_become_separate_leading_messages_for_openai() -> None:
    first, second, rest = rendered(ANTHROPIC["results"][0], "openai")

    assert first == {"role": "tool", "tool_call_id": "toolu_1", "content": "Table 12"}
    assert second == {"role": "tool", "tool_call_id": "toolu_2", "content": "Closed"}
    assert (rest["role"], [part["type"] for part in rest["content"]]) == ("user", ["text", "image_url"])


def test_responses_items_render_in_both_dialects() -> None:
    call, output = RESPONSES["a call"][0], RESPONSES["an output"][0]

    assert rendered(call, "anthropic") == [{"role": "assistant", "content": [tool_use_block("call_7", "now", {})]}]
    assert rendered(output, "openai") == [{"role": "tool", "tool_call_id": "call_7", "content": "10:30"}]
    assert rendered(RESPONSES["a message"][0], "openai") == [{"role": "assistant", "content": "Hello."}]
    assert rendered(RESPONSES["reasoning"][0], "openai") == []


@pytest.mark.parametrize("dialect", ["openai", "anthropic"])
def test_text_document_becomes_text_for_openai(dialect: Dialect) -> None:
    [message] = rendered(ANTHROPIC["documents"][0], dialect)

    assert [part["type"] for part in message["content"]] == (
        ["text", "file", "text"] if dialect == "openai" else ["document", "document", "text"]
    )
