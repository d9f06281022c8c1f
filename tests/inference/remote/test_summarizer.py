"""Summaries over a real socket, from a server that fails in every way."""

from collections.abc import AsyncIterator

import pytest

from engram.inference.chat import ChatError
from engram.inference.remote.chat import PROBE_MESSAGES
from engram.inference.remote.summarizer import (
    MESSAGE_CHARACTERS_MAX,
    PROMPT,
    PROMPT_VERSION,
    SUMMARY_BYTES_MAX,
    OpenAISummarizer,
)
from engram.inference.summarizer import MockSummarizer, TranscriptLine
from tests.fake_openai import FakeOpenAI, Fault, drips, hangs, is_malformed, refuses, resets, sends_html_page
from tests.workers.memory import AT_MS, Clock

SECRET = "my secret text"
MESSAGES = [TranscriptLine("user", "Ann", "I moved to Oslo.", AT_MS), TranscriptLine("assistant", None, "Nice!", AT_MS)]


@pytest.fixture
async def server() -> AsyncIterator[FakeOpenAI]:
    async with FakeOpenAI() as running:
        running.chat_reply = "Ann moved to Oslo."
        yield running


@pytest.fixture
async def summarizer(server: FakeOpenAI) -> AsyncIterator[OpenAISummarizer]:
    instance = connect(server)
    yield instance
    await instance.close()


def connect(server: FakeOpenAI, *, api_key: str | None = None, deadline_s: float = 10.0) -> OpenAISummarizer:
    return OpenAISummarizer(
        model="fake-model", base_url=server.url, api_key=api_key, clock=Clock(), deadline_s=deadline_s
    )


async def test_transcript_has_day_speaker_and_text(server: FakeOpenAI, summarizer: OpenAISummarizer) -> None:
    server.chat_reply = "\n Ann moved to Oslo. \n"

    assert await summarizer.summarize(MESSAGES) == "Ann moved to Oslo."

    (chat,) = server.chats
    assert chat.body["model"] == "fake-model"
    assert chat.body["messages"] == [
        {"role": "system", "content": PROMPT},
        {"role": "user", "content": "[2026-05-01] Ann: I moved to Oslo.\n\n[2026-05-01] assistant: Nice!"},
    ]
    assert "Authorization" not in chat.headers
    assert summarizer.prompt_version == PROMPT_VERSION == "summarize_v2"


async def test_long_message_is_truncated_with_a_note(server: FakeOpenAI, summarizer: OpenAISummarizer) -> None:
    server.chat_reply = "xxxxxxx"

    await summarizer.summarize([TranscriptLine("user", None, "x" * (MESSAGE_CHARACTERS_MAX + 7), AT_MS)])

    assert server.prompts[0].endswith("xx [7 more characters]")


@pytest.mark.slow
@pytest.mark.parametrize(
    "thoughts",
    [
        "<think>\nLet me see.\n</think>",
        "Let me see.\n</think>",  # the template of Qwen3-Thinking and DeepSeek R1 has the opening mark
        "<think>One.</think> Two.\n</think>",
        "<thought>Let me see.</thought>",
        "[THINK]Let me see.[/THINK]",
    ],
)
async def test_reasoning_is_stripped_from_the_summary(
    thoughts: str, server: FakeOpenAI, summarizer: OpenAISummarizer
) -> None:
    server.chat_reply = f"{thoughts}\n\nAnn moved."

    assert await summarizer.summarize(MESSAGES) == "Ann moved."


@pytest.mark.parametrize(
    ("fault", "permanent", "words"),
    [
        (refuses(400), True, "answered 400: it refuses the request"),
        (refuses(401), True, "answered 401: it refuses the key"),
        (refuses(429, "7"), False, "answered 429: too many requests"),
        (refuses(424), False, "answered 424: it failed"),
        (refuses(500), False, "answered 500: it failed"),
        (resets, False, "cannot be reached"),
        (sends_html_page, False, "bytes that are no answer"),
        (is_malformed, False, "bytes that are no answer"),
    ],
)
async def test_failures_have_our_own_error_messages(
    server: FakeOpenAI, summarizer: OpenAISummarizer, fault: Fault, permanent: object, words: str
) -> None:
    server.chat_faults.append(fault)

    with pytest.raises(ChatError, match=words) as caught:
        await summarizer.summarize([TranscriptLine("user", None, SECRET, AT_MS)])

    assert caught.value.permanent is permanent
    assert SECRET not in str(caught.value)
    assert len(server.chats) == 1


@pytest.mark.slow
@pytest.mark.parametrize("fault", [hangs, drips])
async def test_a_server_that_does_not_answer_in_time_has_failed(server: FakeOpenAI, fault: Fault) -> None:
    summarizer = connect(server, deadline_s=0.2)
    await summarizer.summarize(MESSAGES)
    server.chat_faults.append(fault)

    with pytest.raises(ChatError, match=r"did not answer within 0\.2 s"):
        await summarizer.summarize(MESSAGES)

    await summarizer.close()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("reply", "words"),
    [(" \n", "without a text"), ("x" * (SUMMARY_BYTES_MAX + 1), f"wrote {SUMMARY_BYTES_MAX + 1} bytes")],
)
async def test_empty_and_overlong_answers_are_rejected(
    server: FakeOpenAI, summarizer: OpenAISummarizer, reply: str, words: str
) -> None:
    server.chat_reply = reply

    with pytest.raises(ChatError, match=words):
        await summarizer.summarize(MESSAGES)


@pytest.mark.parametrize(
    "reply", ["<think>\nLet me see.\n</think>\n", "<think>\nLet me see: Ann moved", "<thought>Ann moved"]
)
async def test_answer_with_only_reasoning_is_rejected(
    server: FakeOpenAI, summarizer: OpenAISummarizer, reply: str
) -> None:
    server.chat_reply = reply

    with pytest.raises(ChatError, match="without a text"):
        await summarizer.summarize(MESSAGES)


@pytest.mark.parametrize("reason", ["length", "model_length", "error"])
async def test_unfinished_summary_is_rejected(server: FakeOpenAI, summarizer: OpenAISummarizer, reason: str) -> None:
    server.chat_reply, server.finish_reason = "Ann moved to", reason

    with pytest.raises(ChatError, match="did not finish") as caught:
        await summarizer.summarize(MESSAGES)

    assert not caught.value.permanent


async def test_missing_finish_reason_is_accepted(server: FakeOpenAI, summarizer: OpenAISummarizer) -> None:
    server.finish_reason = None

    assert await summarizer.summarize(MESSAGES) == "Ann moved to Oslo."


@pytest.mark.slow
@pytest.mark.parametrize("text", ["I moved to Oslo last week, and it rains. ", "我上周搬到了奥斯陆。", "17 of 4711 "])
async def test_summary_of_a_truncated_prompt_is_rejected(
    server: FakeOpenAI, summarizer: OpenAISummarizer, text: str
) -> None:
    messages = [TranscriptLine("user", None, text * (3500 // len(text)), AT_MS)] * 15
    server.chat_reply = text
    assert await summarizer.summarize(messages) == text.strip()

    server.context_tokens = 4096
    with pytest.raises(ChatError, match="read 4096 tokens") as caught:
        await summarizer.summarize(messages)

    assert caught.value.read_share is not None
    assert caught.value.read_share < 0.75


async def test_summarizer_can_be_used_after_close(server: FakeOpenAI) -> None:
    summarizer = connect(server, api_key="a-key")
    await summarizer.summarize(MESSAGES)
    await summarizer.close()

    assert await summarizer.summarize(MESSAGES) == "Ann moved to Oslo."

    assert server.chats[1].headers["Authorization"] == "Bearer a-key"
    await summarizer.close()


async def test_mock_summarizer_is_deterministic() -> None:
    messages = [TranscriptLine("user", "Ann", "a" * 100, AT_MS), TranscriptLine("assistant", None, "Nice!", AT_MS)]

    assert await MockSummarizer().summarize(messages) == f"Summary of 2 messages: user: {'a' * 80}; assistant: Nice!"


async def test_text_parts_of_a_multipart_answer_form_the_summary(
    server: FakeOpenAI, summarizer: OpenAISummarizer
) -> None:
    thoughts = {"type": "thinking", "thinking": [{"type": "text", "text": "Let me see."}]}
    server.chat_reply = [thoughts, {"type": "text", "text": "Ann moved "}, {"type": "text", "text": "to Oslo."}]

    assert await summarizer.summarize(MESSAGES) == "Ann moved to Oslo."


async def test_filtered_answer_is_reported_and_sets_no_token_limit(
    server: FakeOpenAI, summarizer: OpenAISummarizer
) -> None:
    server.finish_reason = "content_filter"
    with pytest.raises(ChatError, match="content filter"):
        await summarizer.summarize(MESSAGES)
    server.finish_reason = "stop"

    await summarizer.summarize(MESSAGES)

    assert sent_limits(server) == [{}, {}]


def sent_limits(server: FakeOpenAI) -> list[dict[str, int]]:
    chats = [chat for chat in server.chats if chat.body["messages"] != list(PROBE_MESSAGES)]
    return [{name: value for name, value in chat.body.items() if name.startswith("max_")} for chat in chats]


@pytest.fixture
async def timed_out(server: FakeOpenAI) -> AsyncIterator[OpenAISummarizer]:
    """A summarizer whose only request has timed out, so that it sends a token limit."""
    summarizer = connect(server, deadline_s=1.0)
    server.chat_faults.append(hangs)
    with pytest.raises(ChatError, match="did not answer"):
        await summarizer.summarize(MESSAGES)
    server.chats.clear()
    server.chat_faults.clear()
    yield summarizer
    await summarizer.close()


@pytest.mark.slow
async def test_token_limit_grows_for_a_reasoning_model(server: FakeOpenAI, timed_out: OpenAISummarizer) -> None:
    server.thinks_tokens, server.refused_fields = 3000, {"max_tokens"}

    assert [await timed_out.summarize(MESSAGES) for _ in range(2)] == ["Ann moved to Oslo."] * 2
    assert sent_limits(server) == [
        {"max_tokens": 1000},
        *({"max_completion_tokens": limit} for limit in (1000, 4000, 4000)),
    ]


@pytest.mark.slow
async def test_token_limit_is_dropped_if_none_is_enough(server: FakeOpenAI, timed_out: OpenAISummarizer) -> None:
    server.thinks_tokens = 20_000
    with pytest.raises(ChatError, match="did not finish"):
        await timed_out.summarize(MESSAGES)

    assert await timed_out.summarize(MESSAGES) == "Ann moved to Oslo."
    assert sent_limits(server) == [*({"max_tokens": limit} for limit in (1000, 4000, 16_000)), {}]


@pytest.mark.slow
async def test_token_limit_is_omitted_if_the_server_refuses_it(server: FakeOpenAI, timed_out: OpenAISummarizer) -> None:
    server.refused_fields = {"max_tokens", "max_completion_tokens"}

    assert [await timed_out.summarize(MESSAGES) for _ in range(2)] == ["Ann moved to Oslo."] * 2
    assert sent_limits(server) == [{"max_tokens": 1000}, {"max_completion_tokens": 1000}, {}, {}]
