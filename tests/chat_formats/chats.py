"""Messages as the chat APIs have them, made by OpenAI's own types where those are installed with the node."""

from typing import Any

from openai.types.chat import ChatCompletionMessage

Message = dict[str, Any]

CALL: Message = {
    "id": "call_7",
    "type": "function",
    "function": {"name": "book_table", "arguments": '{"place": "Zum Anker", "seats": 4}'},
}
CUSTOM_CALL: Message = {"id": "call_8", "type": "custom", "custom": {"name": "sql", "input": "SELECT 1"}}
PICTURE = "data:image/png;base64,iVBORw0KGgo="


def assistant_response(**fields: Any) -> Message:
    """Return an answer as a client of OpenAI's has it in hand, with every field that the API sends."""
    return ChatCompletionMessage.model_validate({"role": "assistant", "content": None, **fields}).model_dump()


OPENAI: dict[str, tuple[Message, str]] = {
    "calls only": (assistant_response(tool_calls=[CALL, CUSTOM_CALL]), ""),
    "a text and a call": (assistant_response(content="I book it.", tool_calls=[CALL]), "I book it."),
    "a blank text and a call": ({"role": "assistant", "content": "", "tool_calls": [CALL]}, ""),
    "no content": ({"role": "assistant", "tool_calls": [CALL]}, ""),
    "a refusal": (assistant_response(refusal="I cannot help with that."), "I cannot help with that."),
    "a spoken answer": (
        assistant_response(
            audio={"id": "audio_1", "data": "UklGRg==", "expires_at": 1_790_000_000, "transcript": "Good morning."}
        ),
        "Good morning.",
    ),
    "an old function call": (assistant_response(function_call={"name": "now", "arguments": "{}"}), ""),
    "an old function's result": ({"role": "function", "name": "now", "content": "10:30"}, "10:30"),
    "a result": ({"role": "tool", "tool_call_id": "call_7", "content": "Table 12"}, "Table 12"),
    "an empty result": ({"role": "tool", "tool_call_id": "call_7", "content": ""}, ""),
    "a developer's word": ({"role": "developer", "content": "Be brief."}, "Be brief."),
    "parts": (
        {
            "role": "user",
            "content": [
                {"type": "text", "text": "What is this?"},
                {"type": "image_url", "image_url": {"url": PICTURE, "detail": "low"}},
                {"type": "input_audio", "input_audio": {"data": "UklGRg==", "format": "wav"}},
                {"type": "file", "file": {"file_id": "file-1"}},
                {"type": "text", "text": "And who made it?"},
            ],
        },
        "What is this?\nAnd who made it?",
    ),
    "a refusing part": ({"role": "assistant", "content": [{"type": "refusal", "refusal": "No."}]}, "No."),
    "reasoning of another provider": (
        {
            "role": "assistant",
            "content": "42",
            "reasoning_content": "Six times seven.",
            "reasoning": "Six times seven.",
            "reasoning_details": [{"type": "reasoning.encrypted", "data": "CiQB", "id": "call_7", "index": 0}],
        },
        "42",
    ),
}

RESPONSES: dict[str, tuple[Message, str]] = {
    "a message": (
        {
            "id": "msg_1",
            "type": "message",
            "role": "assistant",
            "status": "completed",
            "content": [{"type": "output_text", "text": "Hello.", "annotations": []}],
        },
        "Hello.",
    ),
    "a call": ({"type": "function_call", "call_id": "call_7", "name": "now", "arguments": "{}"}, ""),
    "the output of a shell": (
        {
            "type": "shell_call_output",
            "call_id": "call_7",
            "output": [
                {"stdout": "boats.txt", "stderr": "", "outcome": {"type": "exit", "exit_code": 0}},
                {"stdout": "", "stderr": "no such file", "outcome": {"type": "timeout"}},
            ],
        },
        "boats.txt\nno such file",
    ),
    "a silent command": (
        {"type": "shell_call_output", "call_id": "call_7", "output": [{"stdout": "", "stderr": ""}]},
        "",
    ),
    "an output": ({"type": "function_call_output", "call_id": "call_7", "output": "10:30"}, "10:30"),
    "reasoning": ({"type": "reasoning", "id": "rs_1", "summary": [], "encrypted_content": "gAAA"}, ""),
}

ANTHROPIC: dict[str, tuple[Message, str]] = {
    "an answer": (
        {
            "id": "msg_01",
            "type": "message",
            "role": "assistant",
            "model": "claude-1",
            "content": [
                {"type": "thinking", "thinking": "They want a table.", "signature": "EqQB"},
                {"type": "redacted_thinking", "data": "EmwK"},
                {"type": "text", "text": "I book it."},
                {"type": "tool_use", "id": "toolu_1", "name": "book_table", "input": {"place": "Zum Anker"}},
                {"type": "server_tool_use", "id": "srvtoolu_1", "name": "web_search", "input": {"query": "menu"}},
            ],
            "stop_reason": "tool_use",
            "usage": {"input_tokens": 9, "output_tokens": 7},
        },
        "I book it.",
    ),
    "an answer cut by citations": (
        {
            "role": "assistant",
            "content": [
                {"type": "text", "text": "The lake is "},
                {"type": "text", "text": "42 m deep", "citations": [{"type": "char_location", "cited_text": "42 m"}]},
                {"type": "text", "text": "."},
            ],
        },
        "The lake is 42 m deep.",
    ),
    "an empty answer": ({"type": "message", "role": "assistant", "content": [], "stop_reason": "end_turn"}, ""),
    "results": (
        {
            "role": "user",
            "content": [
                {"type": "tool_result", "tool_use_id": "toolu_1", "content": "Table 12"},
                {
                    "type": "tool_result",
                    "tool_use_id": "toolu_2",
                    "is_error": True,
                    "content": [
                        {"type": "text", "text": "Closed"},
                        {"type": "image", "source": {"type": "base64", "media_type": "image/png", "data": "iVBO"}},
                    ],
                },
                {"type": "text", "text": "Try another."},
            ],
        },
        "Table 12\nClosed\nTry another.",
    ),
    "documents": (
        {
            "role": "user",
            "content": [
                {"type": "document", "source": {"type": "text", "media_type": "text/plain", "data": "Rent: 900"}},
                {"type": "document", "source": {"type": "base64", "media_type": "application/pdf", "data": "JVBE"}},
                {"type": "text", "text": "What is the rent?", "cache_control": {"type": "ephemeral"}},
            ],
        },
        "Rent: 900\nWhat is the rent?",
    ),
    "what was looked up": (
        {
            "role": "user",
            "content": [
                {
                    "type": "search_result",
                    "source": "https://example.org/lake",
                    "title": "The lake",
                    "content": [{"type": "text", "text": "It is 42 m deep."}],
                },
                {"type": "document", "source": {"type": "content", "content": [{"type": "text", "text": "Rent: 900"}]}},
                {"type": "document", "source": {"type": "content", "content": "Heating: 80"}},
            ],
        },
        "It is 42 m deep.\nRent: 900\nHeating: 80",
    ),
}

ALL = {
    f"{api}: {name}": each
    for api, chats in (("openai", OPENAI), ("responses", RESPONSES), ("anthropic", ANTHROPIC))
    for name, each in chats.items()
}
