"""What a message costs besides its text."""

from engram.chat_formats.attachments import extract_attachments


def test_of_the_agents_sdks_items_only_what_a_model_gets_is_counted() -> None:
    origin = {"model": "claude-sonnet-5-5", "response_id": "chatcmpl-1"}
    reasoning = {
        "type": "reasoning",
        "summary": [{"type": "summary_text", "text": "Let me see."}],
        "content": [{"type": "reasoning_text", "text": "Let me see."}],
        "provider_data": {**origin, "thinking_blocks": [{"type": "thinking", "thinking": "Let me see."}]},
    }
    call = {"type": "function_call", "provider_data": {**origin, "thought_signature": "c2Vh"}}

    counted = extract_attachments([reasoning, call], "").json

    assert [counted.count(text) for text in ("Let me see.", "c2Vh", "claude", "chatcmpl")] == [1, 1, 0, 0]
