"""Each string that the SDKs' types allow in a message is its text, unless it is listed here. A new one fails until it is decided."""

from contextlib import suppress

import pytest

from engram.chat_formats.parse import parse_message
from engram.errors import InvalidError
from tests.chat_formats.sdk_messages import MESSAGE_TYPES, WORDS, Example, list_examples

NOT_TEXT = {
    "it is encoded data, or a token": (
        "message.audio.data input_audio.input_audio.data input_audio.audio output_audio.audio audio.audio base64.data"
        " image_generation_call.result available.token available_on_other_model.token"
    ),
    "it is an argument of a call": (
        "custom.custom.input function.function.arguments message.function_call.arguments function_call.arguments"
        " custom_tool_call.input mcp_call.arguments mcp_approval_request.arguments shell_call.action.commands"
        " exec.command exec.user exec.working_directory create_file.diff update_file.diff file_search_call.queries"
        " search.queries search.query find_in_page.pattern image_generation_call.revised_prompt type.text"
        " click.keys double_click.keys drag.keys keypress.keys move.keys scroll.keys"
    ),
    "it is the model's reasoning, or its summary of other messages": (
        "thinking.thinking redacted_thinking.data reasoning_text.text summary_text.text compaction.content"
    ),
    "a provider's tool has found it, and the reply says what matters": (
        "file_search_call.results.text text_result.snippet text_result.title image_result.caption logs.logs"
        " web_search_result.title encrypted_code_execution_result.stderr text_editor_code_execution_str_replace_result.lines"
    ),
    "it is a tool's error or warning": (
        "http_error.message mcp_protocol_error.message protocol_error.message tool_execution_error.message"
        " mcp_list_tools.error download_failed.error x_1.message x_1.param x_1.moderation_details.categories"
        " text_editor_code_execution_tool_result_error.error_message tool_search_tool_result_error.error_message"
        " computer_call.pending_safety_checks.message computer_call_output.acknowledged_safety_checks.message"
    ),
    "it labels an attachment, or is a setting": (
        "document.title document.context search_result.title search_result.source browser_state.tabs.title"
        " json_schema.description"
    ),
    "it answers a call, and as a text it would begin a new turn": "mcp_approval_response.reason",
    "Claude writes it anew when it resumes, and takes none of it back": (
        "incomplete_text.text incomplete_thinking.thinking incomplete_tool_use.partial_json"
        " incomplete_server_tool_use.partial_json incomplete_mcp_tool_use.partial_json"
    ),
    "all parts share one class, and this type does not use the field": (
        "input_text.audio input_text.transcript output_text.audio output_text.transcript text.audio text.transcript"
        " input_image.audio input_image.text input_image.transcript"
        " item_reference.audio item_reference.text item_reference.transcript"
    ),
}
"""Reasons, each with its places. `x_1` stands for a type that is no literal."""


def is_read(example: Example) -> bool:
    with suppress(InvalidError):
        return WORDS in parse_message(example.value).text
    return False


def test_every_string_of_a_message_is_its_text_or_has_a_reason() -> None:
    unread = {each.place for api in MESSAGE_TYPES for each in list_examples(api) if not is_read(each)}

    assert unread == set(" ".join(NOT_TEXT.values()).split())


@pytest.mark.parametrize(
    ("fields", "text"),
    [
        ({"content": "Here is half.", "refusal": "Not the rest."}, "Here is half.\nNot the rest."),
        ({"content": "See the map.", "audio": {"transcript": "Turn left."}}, "See the map.\nTurn left."),
        ({"content": "Turn left.", "audio": {"transcript": "Turn left.\n"}}, "Turn left."),
        ({"content": " ", "audio": {"id": "a1", "transcript": " "}}, ""),
    ],
)
def test_words_beside_the_content_are_added_once(fields: dict, text: str) -> None:
    assert parse_message({"role": "assistant", **fields}).text == text


def test_a_transcript_that_is_no_string_is_refused() -> None:
    with pytest.raises(InvalidError, match=r"content\[0\].transcript is an array; it takes a string"):
        parse_message({"role": "user", "content": [{"type": "input_audio", "transcript": ["Hello"]}]})
