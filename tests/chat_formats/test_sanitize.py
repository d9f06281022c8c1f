"""A message may hold any JSON, and was perhaps stored by another version: no reader stumbles over it."""

from datetime import UTC
from itertools import product
from typing import Any, get_args

import msgspec
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from engram.chat_formats.compare import has_same_calls_and_media
from engram.chat_formats.parse import parse_message
from engram.chat_formats.render import Dialect
from engram.chat_formats.sanitize import sanitize_message
from engram.errors import InvalidError
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import speaker_role
from engram.recall.context.inputs import ContextSources
from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.packing.prompt_turns import build_prompt_turns
from engram.recall.context.packing.tool_calls import prepare_for_chat_api, render_calls_as_text
from engram.recall.context.request import PromptRequest
from engram.recall.prompt.arguments import build_arguments
from engram.recall.prompt.chat.chat import History, OpenTurn, prepare_chat
from engram.recall.prompt.run.layout import lay_out_run
from engram.recall.prompt.run.run import Run, split_into_steps
from engram.recall.prompt.run.window import build_run_window
from engram.recall.prompt.steps.outlines import Outliner
from tests.chat_formats.chats import ANTHROPIC, OPENAI, RESPONSES
from tests.recall.prompt.chats import open_packers
from tests.recall.rows import TOKENS, message

pytestmark = pytest.mark.slow

VALID_MESSAGES = [each for dialect in (OPENAI, ANTHROPIC, RESPONSES) for each, _ in dialect.values()]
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
        "images",
        "thinking",
        "tool_name",
        "provider_specific_fields",
        "stop_reason",
        "caller",
        "async",
        "approval_request_id",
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
        "server_tool_use",
        "mcp_tool_result",
        "pause_turn",
        "program",
        "additional_tools",
    ]
)
json_values = st.recursive(
    st.none() | st.booleans() | st.integers(-2, 2) | WORDS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(KEYS, inner, max_size=4),
    max_leaves=12,
)


@st.composite
def corrupted(draw: st.DrawFn) -> Any:
    """Return a message of a chat API in which one value is another one."""
    whole = msgspec.json.decode(msgspec.json.encode(draw(st.sampled_from(VALID_MESSAGES))))
    at: Any = whole
    while True:
        key = draw(st.sampled_from(sorted(at))) if isinstance(at, dict) else draw(st.integers(0, len(at) - 1))
        if not at[key] or not isinstance(at[key], dict | list) or draw(st.booleans()):
            at[key] = draw(json_values)
            return whole
        at = at[key]


def build_prompt(row: MessageRow, dialect: Dialect) -> object:
    """With the message as the question, and as a reply."""
    prompt = PromptRequest(dialect, cache_markers=True)
    turn = OpenTurn(row, [row._replace(ordinal=1)])
    sources = ContextSources((), UTC, None, (), (), None)
    chat = prepare_chat(History([message(-1, "Why?"), row]), sources, turn, prompt, 8000, TOKENS)
    packer, memory = open_packers(chat, turn, 8000, dialect)
    return build_arguments(packer.pack(packer.measure_room(0), memory, 0), row, prompt, [row], "")


def compact(row: MessageRow, dialect: Dialect) -> None:
    """With the message as each step of a run, in rooms that give it every form."""
    rows = {ordinal: row._replace(ordinal=ordinal) for ordinal in range(4)}
    outliner = Outliner(TOKENS, dialect)
    run = Run(split_into_steps(outliner(list(rows.values())), ()), 0, 0)
    for room in (1, 150):
        window = build_run_window(lay_out_run(run, room, 0, UTC), rows, (), outliner)
        assert window.messages or run.steps[0].messages[0].is_reasoning  # that has no shorter form


def run_all_readers(original: object, text: str) -> None:
    stored_json = msgspec.json.encode(original).decode()
    for role in ("user", "assistant", "tool"):
        row = message(0, text, role)._replace(original=stored_json)
        speaker_role(row)
        candidates = ContextCandidates(
            recent=[row], hits=[], question_message=None, memories_max=0, similarity_threshold=None, task=[row]
        )
        render_calls_as_text(candidates, TOKENS.count)
        for max_tokens in (8000, 1):
            recent = prepare_for_chat_api(candidates, max_tokens, TOKENS.count).recent
            for rows, dialect, left_out in product((recent, [row]), get_args(Dialect), ({}, {0: 5})):
                msgspec.json.encode(build_prompt_turns(rows, {}, left_out, "", dialect))
        for dialect in get_args(Dialect):
            msgspec.json.encode(build_prompt(row, dialect))
            compact(row, dialect)
    has_same_calls_and_media(stored_json, '{"role":"user","content":[]}')


@given(json_values | corrupted(), st.sampled_from(["", "hi"]))
@example({"role": "user", "content": [{"type": "search_result", "source": "https://example.org", "content": []}]}, "")
@example({"role": "assistant", "content": [{"type": "tool_use"}, {"type": "server_tool_use", "id": []}]}, "")
@example({"type": "shell_call_output", "call_id": "c", "output": [None]}, "")
def test_readers_accept_any_stored_json(original: object, text: str) -> None:
    run_all_readers(original, text)


@given(st.dictionaries(KEYS, json_values) | corrupted())
def test_any_sent_message_is_parsed_or_rejected(sent: dict[str, Any]) -> None:
    try:
        parsed = parse_message(sent)
    except InvalidError:
        return
    if parsed.original is not None:
        run_all_readers(msgspec.json.decode(parsed.original), parsed.text)


@pytest.mark.parametrize("sent", VALID_MESSAGES)
def test_sanitize_leaves_valid_messages_unchanged(sent: dict[str, Any]) -> None:
    assert sanitize_message(sent) == sent
