"""A message may hold any JSON, and was perhaps stored by another version: no reader stumbles over it."""

from typing import Any

import msgspec
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from engram.chat_formats.compare import has_same_calls_and_media
from engram.chat_formats.parse import parse_message
from engram.chat_formats.sanitize import sanitize_message
from engram.errors import InvalidError
from engram.projections.primary.speaker import speaker
from engram.recall.context.chat_messages import anthropic_messages, openai_messages
from engram.recall.context.inputs import ContextCandidates
from engram.recall.context.tool_calls import sendable, with_calls_as_text
from tests.chat_formats.chats import ANTHROPIC, OPENAI, RESPONSES
from tests.recall.rows import TOKENS, message

KNOWN = [each for dialect in (OPENAI, ANTHROPIC, RESPONSES) for each, _ in dialect.values()]
KEYS = st.sampled_from(
    [
        "role",
        "name",
        "type",
        "content",
        "text",
        "value",
        "refusal",
        "audio",
        "tool_calls",
        "function_call",
        "function",
        "custom",
        "name",
        "arguments",
        "input",
        "output",
        "tool_call_id",
        "call_id",
        "id",
        "source",
        "media_type",
        "data",
        "url",
        "image_url",
        "file",
        "file_data",
        "tool_use_id",
    ]
)
WORDS = st.sampled_from(
    [
        "user",
        "assistant",
        "tool",
        "function",
        "text",
        "refusal",
        "image",
        "document",
        "base64",
        "url",
        "tool_use",
        "tool_result",
        "image_url",
        "file",
        "search_result",
        "function_call",
        "function_call_output",
        "thinking",
    ]
)
json_values = st.recursive(
    st.none() | st.booleans() | st.integers(-2, 2) | WORDS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(KEYS, inner, max_size=4),
    max_leaves=12,
)


@st.composite
def spoilt(draw: st.DrawFn) -> Any:
    """Return a message of a chat API in which one value is another one."""
    whole = msgspec.json.decode(msgspec.json.encode(draw(st.sampled_from(KNOWN))))
    at: Any = whole
    while True:
        key = draw(st.sampled_from(sorted(at))) if isinstance(at, dict) else draw(st.integers(0, len(at) - 1))
        if not at[key] or not isinstance(at[key], dict | list) or draw(st.booleans()):
            at[key] = draw(json_values)
            return whole
        at = at[key]


def read(original: object, text: str) -> None:
    kept = msgspec.json.encode(original).decode()
    for role in ("user", "assistant", "tool"):
        row = message(0, text, role)._replace(original=kept)
        speaker(row)
        material = ContextCandidates(
            recent=[row], hits=[], asked=None, memories_max=0, similarity_threshold=None, task=[row]
        )
        with_calls_as_text(material, TOKENS.count)
        for max_tokens in (8000, 1):
            shown = sendable(material, max_tokens, TOKENS.count).recent
            for rows in (shown, [row]):
                msgspec.json.encode([openai_messages("", rows), anthropic_messages(rows)])
                openai_messages("", rows, left_out_tokens={0: 5})
    has_same_calls_and_media(kept, '{"role":"user","content":[]}')


@given(json_values | spoilt(), st.sampled_from(["", "hi"]))
@example({"role": "user", "content": [{"type": "search_result", "source": "https://example.org", "content": []}]}, "")
def test_whatever_is_stored_is_read(original: object, text: str) -> None:
    read(original, text)


@given(st.dictionaries(KEYS, json_values) | spoilt())
def test_whatever_is_sent_is_taken_or_refused(sent: dict[str, Any]) -> None:
    try:
        taken = parse_message(sent)
    except InvalidError:
        return
    if taken.original is not None:
        read(msgspec.json.decode(taken.original), taken.text)


@pytest.mark.parametrize("sent", KNOWN)
def test_what_the_apis_have_is_sound(sent: dict[str, Any]) -> None:
    assert sanitize_message(sent) == sent
