"""The worker that summarizes long conversations, on the real store, with a summarizer that can be foretold or fails."""

import asyncio
import itertools
import random
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from pathlib import Path

import pytest

from engram.commands import MessageDraft, abandon_work, append_messages, delete_message, delete_session
from engram.errors import ConflictError, NoLeaderError, OverloadedError
from engram.events import TENANT_DEFAULT, Event, MessagesSummarized, WorkAbandoned
from engram.inference.chat import TokenUsage
from engram.inference.remote.chat import ANSWER_TOKENS
from engram.inference.remote.summarizer import OpenAISummarizer
from engram.inference.summarizer import MockSummarizer, Summarizer, TranscriptLine
from engram.observability.metrics import Metrics
from engram.observability.usage import PERIODS, UsageHistory
from engram.projections.primary.rows import SessionRow, SummaryRow
from engram.projections.primary.store import PrimaryStore
from engram.workers.consolidation import (
    ATTEMPTS_MAX,
    BAD_ANSWERS_MAX,
    BATCH_CHARACTERS_MAX,
    BATCH_MESSAGES_MAX,
    DUTY_CYCLE,
    EMPTY_SUMMARY,
    OVERDUE_FACTOR,
    PAUSE_S_MAX,
    QUIET_PERIOD_MS,
    ConsolidationLimits,
    ConsolidationWorker,
    transcript_lines,
)
from engram.writes.recorder import Receipt
from tests.fake_openai import FakeOpenAI, delay_per_character, hangs, refuses
from tests.recall.rows import NOON_MS, TOKENS, message
from tests.recall.stored import AT_MS, ImmediateRecorder
from tests.workers.memory import Clock, Naps

THRESHOLD, WINDOW = 10, 4
LATER_S = 1_000.0


class Log(ImmediateRecorder):
    """Records at once, unless it is away."""

    def __init__(self, store: PrimaryStore) -> None:
        super().__init__(store, TOKENS)
        self.away = False
        self.entries: list[Sequence[Event]] = []

    async def record(self, events: Sequence[Event]) -> Receipt:
        if self.away:
            raise NoLeaderError("no leader is known")
        self.entries.append(events)
        return await super().record(events)


class LaterClock(Clock):
    """Stands a while after the messages were written; a test moves it."""

    def __init__(self) -> None:
        super().__init__()
        self.wall_ms = AT_MS + QUIET_PERIOD_MS

    def now_ms(self) -> int:
        return self.wall_ms


class Notes(Metrics):
    """Metrics that also keep each call."""

    def __init__(self) -> None:
        super().__init__(version="test")
        self.models: list[str] = []
        self.messages: list[int] = []
        self.abandoned_work: list[str] = []
        self.counted = asyncio.Event()

    def observe_summarization(self, model: str, seconds: float) -> None:
        self.models.append(model)

    def count_consolidation(self, messages: int) -> None:
        self.messages.append(messages)
        self.counted.set()

    def count_abandoned_work(self, work: str) -> None:
        self.abandoned_work.append(work)


class Slow(MockSummarizer):
    """Takes 20 ms of the clock for each summary."""

    def __init__(self, clock: Clock, takes_s: float = 0.02) -> None:
        self._clock = clock
        self.takes_s = takes_s
        self.then: Callable[[], Awaitable[object]] | None = None
        """What happens during the first one."""

    async def summarize(self, messages: Sequence[TranscriptLine], usage: TokenUsage | None = None) -> str:
        self._clock.now_s += self.takes_s
        if self.then is not None:
            then, self.then = self.then, None
            await then()
        return await super().summarize(messages)


class Rig:
    """A worker with all that it needs."""

    def __init__(self, store: PrimaryStore) -> None:
        self.store = store
        self.log = Log(store)
        self.clock = LaterClock()
        self.notes = Notes()
        self.naps = Naps()
        self.usage = UsageHistory(self.clock)
        self.worker = self.worker_of(MockSummarizer())

    def worker_of(self, summarizer: Summarizer, *, claim_max: int = 100) -> ConsolidationWorker:
        ids = itertools.count(1)
        return ConsolidationWorker(
            self.store,
            self.log,
            summarizer,
            ConsolidationLimits(threshold=THRESHOLD, window=WINDOW, concurrency_max=2, claim_max=claim_max),
            count_tokens=self._count,
            new_id=lambda: f"summary-{next(ids)}",
            clock=self.clock,
            usage=self.usage,
            rng=random.Random(1),
            metrics=self.notes,
            sleep=self.naps,
        )

    async def _count(self, text: str) -> int:
        return TOKENS.count(text)

    async def add_messages(self, count: int, *, session_id: str = "s1", text: str = "Hello") -> None:
        row = await self.store.session(session_id, TENANT_DEFAULT)
        first = 0 if row is None else row.next_ordinal
        drafts = [
            MessageDraft(f"m{number}", "user", f"{text} {number}", None, None, {}, 2)
            for number in range(first, first + count)
        ]
        await self.log.record(
            append_messages(
                tenant=TENANT_DEFAULT, session_id=session_id, drafts=drafts, vectors=[None] * count, at_ms=AT_MS
            )
        )

    async def session(self, session_id: str = "s1") -> SessionRow:
        row = await self.store.session(session_id, TENANT_DEFAULT)
        assert row is not None
        return row

    async def summaries(self, session_id: str = "s1") -> list[SummaryRow]:
        return await self.store.summaries((await self.session(session_id)).session_key, limit=100)

    async def sizes(self, session_id: str = "s1") -> list[int]:
        return [summary.message_count for summary in await self.summaries(session_id)]


@pytest.fixture
async def rig(tmp_path: Path) -> AsyncIterator[Rig]:
    store = await PrimaryStore.open(tmp_path / "projections.db")
    yield Rig(store)
    await store.close()


@pytest.fixture
async def server() -> AsyncIterator[FakeOpenAI]:
    async with FakeOpenAI() as running:
        running.chat_reply = "They said Hello 0, Hello 1 and Hello 2, and that the user moved to Oslo last week."
        yield running


@pytest.fixture
async def remote(server: FakeOpenAI) -> AsyncIterator[OpenAISummarizer]:
    summarizer = OpenAISummarizer(model="fake-model", base_url=server.url, api_key=None, clock=Clock())
    yield summarizer
    await summarizer.close()


@pytest.mark.slow
async def test_the_oldest_messages_of_a_long_conversation_are_summarized(rig: Rig) -> None:
    await rig.add_messages(THRESHOLD + 1)

    assert await rig.worker.consolidate()
    assert not await rig.worker.consolidate()

    (summary,) = await rig.summaries()
    assert summary.text.startswith("Summary of 7 messages: user: Hello 0; user: Hello 1;")
    assert (summary.message_count, summary.model, summary.prompt_version) == (7, "mock", "summarize_v1")
    assert summary.tokens == TOKENS.count(summary.text)
    assert (rig.notes.models, rig.notes.messages) == (["mock"], [7])


async def test_a_conversation_at_the_threshold_stays_as_it_is(rig: Rig) -> None:
    await rig.add_messages(THRESHOLD)

    assert not await rig.worker.consolidate()


async def test_active_conversation_is_skipped_until_it_is_far_over_the_threshold(rig: Rig) -> None:
    rig.clock.wall_ms = AT_MS + QUIET_PERIOD_MS - 1
    await rig.add_messages(OVERDUE_FACTOR * THRESHOLD)
    assert not await rig.worker.consolidate()
    assert rig.worker.waiting == 1

    await rig.add_messages(1)

    assert await rig.worker.consolidate()


async def test_clock_set_back_does_not_delay_summaries(rig: Rig) -> None:
    rig.clock.wall_ms = AT_MS - 1_000_000
    await rig.add_messages(THRESHOLD + 1)

    assert await rig.worker.consolidate()


async def test_long_history_is_summarized_in_equal_batches(rig: Rig) -> None:
    await rig.add_messages(WINDOW + 2 * BATCH_MESSAGES_MAX + 2)

    await rig.worker.consolidate()

    assert await rig.sizes() == [34, 34, 34]
    assert (await rig.session()).summarized_count == 102


async def test_long_messages_are_summarized_fewer_at_a_time(rig: Rig) -> None:
    await rig.add_messages(THRESHOLD + 1, text="x" * (BATCH_CHARACTERS_MAX // 3))

    await rig.worker.consolidate()

    assert await rig.sizes() == [2, 2, 2, 1]


async def test_local_summary_is_followed_by_a_much_longer_pause(rig: Rig) -> None:
    await rig.add_messages(WINDOW + 2 * BATCH_MESSAGES_MAX)

    await rig.worker_of(Slow(rig.clock)).consolidate()

    assert rig.naps.taken_s == pytest.approx([0.02 * (1 / DUTY_CYCLE - 1)] * 2)


async def test_last_batch_follows_without_a_pause(rig: Rig) -> None:
    await rig.add_messages(WINDOW + 3 * BATCH_MESSAGES_MAX)
    summaries_before_rests: list[int] = []
    rig.naps = Naps(lambda: summaries_before_rests.append(len(rig.notes.messages)))

    await rig.worker_of(Slow(rig.clock)).consolidate()

    assert summaries_before_rests == [1, 3, 3]


async def test_pause_is_capped_on_a_busy_machine(rig: Rig) -> None:
    await rig.add_messages(THRESHOLD + 1)

    await rig.worker_of(Slow(rig.clock, takes_s=1.0)).consolidate()

    assert rig.naps.taken_s == [PAUSE_S_MAX]


async def test_short_conversation_is_summarized_on_request(rig: Rig) -> None:
    rig.clock.wall_ms = AT_MS
    await rig.add_messages(WINDOW + 1)

    assert await rig.worker.request_summary(await rig.session()) == 1
    await rig.worker.consolidate()

    assert await rig.sizes() == [1]
    assert not await rig.worker.consolidate()


@pytest.mark.slow
async def test_resummarizing_replaces_existing_summaries(
    rig: Rig, server: FakeOpenAI, remote: OpenAISummarizer
) -> None:
    await rig.add_messages(THRESHOLD + 1)
    await rig.worker.consolidate()
    worker = rig.worker_of(remote)
    with pytest.raises(ConflictError):
        await worker.request_summary(await rig.session())

    assert await worker.request_summary(await rig.session(), resummarize=True) == 7
    await worker.consolidate()

    (summary,) = await rig.summaries()
    assert (summary.message_count, summary.model, summary.text) == (7, "fake-model", server.chat_reply)


@pytest.mark.slow
async def test_old_summary_stays_if_resummarizing_fails(rig: Rig, server: FakeOpenAI, remote: OpenAISummarizer) -> None:
    await rig.add_messages(THRESHOLD + 1)
    await rig.worker.consolidate()
    worker = rig.worker_of(remote)
    server.chat_reply = "..."

    await worker.request_summary(await rig.session(), resummarize=True)
    await worker.consolidate()

    assert [summary.model for summary in await rig.summaries()] == ["mock"]
    assert not await worker.consolidate()


@pytest.mark.slow
async def test_the_tokens_of_a_summary_count_for_the_tenant_also_if_it_is_useless(
    rig: Rig, server: FakeOpenAI, remote: OpenAISummarizer
) -> None:
    await rig.add_messages(THRESHOLD + 1)
    server.chat_reply = "..."

    await rig.worker_of(remote).consolidate()

    counts = rig.usage.report((await rig.session()).tenant, PERIODS["month"]).steps[-1].counts
    assert counts["input_tokens"] > 0
    assert counts["output_tokens"] > 0


async def test_requested_summary_does_not_wait_for_routine_work(rig: Rig) -> None:
    await rig.add_messages(10 * BATCH_MESSAGES_MAX, session_id="s0")
    await rig.add_messages(WINDOW + 1)
    short = await rig.session()
    summarizer = Slow(rig.clock)
    worker = rig.worker_of(summarizer)
    summarizer.then = lambda: worker.request_summary(short)

    await worker.consolidate()
    await worker.consolidate()

    summarized = [event.session_id for (event, *_) in rig.log.entries if isinstance(event, MessagesSummarized)]
    assert summarized[:3] == ["s0", "s1", "s0"]


async def test_request_during_a_summary_gets_another_one(rig: Rig) -> None:
    await rig.add_messages(WINDOW + 1)
    summarizer = Slow(rig.clock)
    worker = rig.worker_of(summarizer)

    async def say_more() -> None:
        await rig.add_messages(1)
        await worker.request_summary(await rig.session())

    summarizer.then = say_more

    await worker.request_summary(await rig.session())
    await worker.consolidate()
    await worker.consolidate()

    assert await rig.sizes() == [1, 1]


async def test_there_is_nothing_to_summarize_in_the_newest_messages(rig: Rig) -> None:
    await rig.add_messages(WINDOW)

    with pytest.raises(ConflictError, match=r"has 4 messages in no summary: the newest 4 stay"):
        await rig.worker.request_summary(await rig.session())


async def test_pending_summary_requests_are_limited(rig: Rig) -> None:
    worker = rig.worker_of(MockSummarizer(), claim_max=1)
    await rig.add_messages(WINDOW + 1)
    await rig.add_messages(WINDOW + 1, session_id="s2")
    await worker.request_summary(await rig.session())
    await worker.request_summary(await rig.session())

    with pytest.raises(OverloadedError, match="1 sessions wait"):
        await worker.request_summary(await rig.session("s2"))


async def test_request_for_a_forgotten_session_is_dropped(rig: Rig) -> None:
    await rig.add_messages(WINDOW + 1)
    await rig.worker.request_summary(await rig.session())
    await rig.log.record(delete_session(tenant=TENANT_DEFAULT, session_id="s1", at_ms=AT_MS))
    await rig.add_messages(WINDOW + 1)

    assert not await rig.worker.consolidate()

    assert await rig.sizes() == []


async def test_messages_whose_summary_was_forgotten_are_summarized_again(rig: Rig) -> None:
    await rig.add_messages(THRESHOLD + 1)
    await rig.worker.consolidate()
    await rig.add_messages(THRESHOLD)
    await rig.worker.consolidate()
    await rig.log.record(delete_message(tenant=TENANT_DEFAULT, session_id="s1", message_id="m3", at_ms=AT_MS))
    assert await rig.sizes() == [10]

    await rig.worker.consolidate()

    assert await rig.sizes() == [6, 10]
    assert "Hello 3;" not in (await rig.summaries())[0].text


@pytest.mark.slow
async def test_sessions_are_processed_page_by_page(rig: Rig) -> None:
    worker = rig.worker_of(MockSummarizer(), claim_max=2)
    rig.clock.wall_ms = AT_MS
    for number in range(3):
        await rig.add_messages(THRESHOLD + 1, session_id=f"s{number}")
    await worker.consolidate()
    assert worker.waiting == 2
    await worker.consolidate()
    assert worker.waiting == 3
    rig.clock.wall_ms += QUIET_PERIOD_MS

    for _ in range(3):
        await worker.consolidate()

    assert [await rig.sizes(f"s{number}") for number in range(3)] == [[7], [7], [7]]


@pytest.mark.slow
async def test_messages_that_a_model_refuses_are_tried_fewer_at_a_time_and_given_up_visibly(
    rig: Rig, server: FakeOpenAI, remote: OpenAISummarizer
) -> None:
    server.poison = "Hello 0"
    await rig.add_messages(30)
    worker = rig.worker_of(remote)

    for _ in range(ATTEMPTS_MAX):
        assert await worker.consolidate()
        rig.clock.now_s += LATER_S

    tried = [prompt.count("Hello") for prompt in server.prompts if "Hello" in prompt]
    assert tried == [26, 13, 6, 3, 1, 25]
    (event,) = next(entry for entry in rig.log.entries if isinstance(entry[0], WorkAbandoned))
    assert isinstance(event, WorkAbandoned)
    assert (event.work, event.message_id, event.attempts) == ("summary", "m0", ATTEMPTS_MAX)
    assert event.error == "the summarizer answered 400: it refuses the request"
    assert rig.notes.abandoned_work == ["summary"]
    refused, others = await rig.summaries()
    assert (refused.text, refused.model, refused.message_count) == ("user: Hello 0", "extractive", 1)
    assert (others.model, others.message_count) == ("fake-model", 25)
    assert not (await rig.session()).summary_given_up
    assert not await worker.consolidate()


@pytest.mark.slow
@pytest.mark.parametrize("reply", ["[2026-05-01]", "user:", "Hello, I am a new assistant.", "The team is new. " * 40])
async def test_extractive_fallback_is_used_if_the_model_gives_no_summary(
    reply: str, rig: Rig, server: FakeOpenAI, remote: OpenAISummarizer
) -> None:
    server.chat_reply = reply
    await rig.add_messages(THRESHOLD + 1)
    worker = rig.worker_of(remote)

    for _ in range(BAD_ANSWERS_MAX):
        await worker.consolidate()
        rig.clock.now_s += LATER_S

    assert [(summary.model, summary.message_count) for summary in await rig.summaries()] == [("extractive", 7)]
    assert len(server.prompts) == BAD_ANSWERS_MAX
    assert worker.error is None


@pytest.mark.slow
async def test_truncated_answers_are_no_outage_and_the_error_says_what_to_set(
    rig: Rig, server: FakeOpenAI, remote: OpenAISummarizer
) -> None:
    server.finish_reason = "length"
    await rig.add_messages(THRESHOLD + 1)
    worker = rig.worker_of(remote)

    await worker.consolidate()

    assert [chat.body.get("max_tokens") for chat in server.chats] == [None, ANSWER_TOKENS]
    assert "let its server write 1000 tokens" in str(worker.error)
    rig.clock.now_s += LATER_S
    await worker.consolidate()

    assert [summary.model for summary in await rig.summaries()] == ["extractive"]


@pytest.mark.slow
async def test_a_slow_server_gets_as_much_as_it_summarizes_in_time(rig: Rig, server: FakeOpenAI) -> None:
    server.chat_always = delay_per_character(0.00002)
    slow = OpenAISummarizer(model="fake-model", base_url=server.url, api_key=None, clock=Clock(), deadline_s=0.4)
    await rig.add_messages(50, text="I moved to Oslo last week, and it rains. " * 20)
    worker = rig.worker_of(slow)

    for _ in range(20):
        await worker.consolidate()

    assert sum(await rig.sizes()) == 50 - WINDOW
    assert all("Oslo" in prompt and len(prompt) > 1000 for prompt in server.prompts)
    assert {summary.model for summary in await rig.summaries()} == {"fake-model"}
    await slow.close()


@pytest.mark.slow
async def test_a_model_with_a_short_context_gets_no_more_than_it_reads(
    rig: Rig, server: FakeOpenAI, remote: OpenAISummarizer
) -> None:
    server.context_tokens = 4096
    await rig.add_messages(40, text="I moved to Oslo last week, and it rains. " * 30)
    worker = rig.worker_of(remote)

    for _ in range(3):
        await worker.consolidate()
        rig.clock.now_s += LATER_S

    assert sum(await rig.sizes()) == 40 - WINDOW
    assert rig.notes.abandoned_work == []
    assert len(server.prompts) <= 2 + len(await rig.sizes())


async def test_abandoned_summary_is_retried_on_request(rig: Rig) -> None:
    await rig.add_messages(THRESHOLD + 1)
    abandoned = abandon_work(
        tenant=TENANT_DEFAULT, session_id="s1", message_id="m6", work="summary", error="no", attempts=5, at_ms=AT_MS
    )
    await rig.log.record(abandoned)
    assert not await rig.worker.consolidate()

    assert await rig.worker.request_summary(await rig.session()) == 7
    await rig.worker.consolidate()

    assert await rig.sizes() == [7]
    assert not (await rig.session()).summary_given_up


@pytest.mark.slow
@pytest.mark.parametrize("statuses", [(500, 500), (503,)], ids=["the probe fails too", "it says later"])
async def test_server_outage_does_not_count_against_sessions(
    rig: Rig, server: FakeOpenAI, remote: OpenAISummarizer, statuses: tuple[int, ...]
) -> None:
    await rig.add_messages(THRESHOLD + 1)
    worker = rig.worker_of(remote)
    for _ in range(2 * ATTEMPTS_MAX):
        server.chat_faults.extend(map(refuses, statuses))
        await worker.consolidate()
    assert worker.error == f"the summarizer answered {statuses[0]}: it failed"

    await worker.consolidate()

    assert await rig.sizes() == [7]
    assert worker.error is None


async def test_unavailable_log_only_delays_summaries(rig: Rig) -> None:
    await rig.add_messages(THRESHOLD + 1)
    rig.log.away = True
    await rig.worker.consolidate()
    rig.log.away = False

    await rig.worker.consolidate()

    assert await rig.sizes() == [7]


@pytest.mark.slow
async def test_a_summary_that_came_too_late_does_not_count(
    rig: Rig, server: FakeOpenAI, remote: OpenAISummarizer
) -> None:
    await rig.add_messages(THRESHOLD + 1)
    server.chat_faults.append(hangs)
    worker = rig.worker_of(remote)

    async with asyncio.TaskGroup() as tasks:
        late = tasks.create_task(worker.consolidate())
        await server.reached.wait()
        await rig.worker.consolidate()
        server.released.set()
        await late

    assert [summary.model for summary in await rig.summaries()] == ["mock"]
    assert rig.notes.messages == [7]


async def test_worker_sleeps_until_the_log_grows_or_a_request_comes(rig: Rig) -> None:
    async with asyncio.TaskGroup() as tasks:
        running = tasks.create_task(rig.worker.run())
        await rig.add_messages(WINDOW + 1)
        await rig.worker.request_summary(await rig.session())
        await rig.notes.counted.wait()
        running.cancel()

    assert await rig.sizes() == [1]


def test_summarizer_gets_the_local_dates_of_the_user() -> None:
    rows = [
        message(1, "I swam", at_ms=NOON_MS + 11 * 3_600_000)._replace(utc_offset_min=120),
        message(2, "Nice", "assistant", at_ms=NOON_MS + 11 * 3_600_000),
    ]

    assert [each.day for each in transcript_lines(rows)] == ["2026-05-02", "2026-05-02"]


@pytest.mark.slow
def test_tool_results_are_not_attributed_to_the_user() -> None:
    original = '{"role":"user","content":[{"type":"tool_result","tool_use_id":"t1","content":"12 degrees"}]}'
    rows = [message(1, "How cold is it?"), message(2, "12 degrees")._replace(original=original)]

    assert [each.speaker for each in transcript_lines(rows)] == ["user", "tool"]


class Echo(MockSummarizer):
    """Its summary is all that it was sent."""

    async def summarize(self, messages: Sequence[TranscriptLine], usage: TokenUsage | None = None) -> str:
        return " ".join(message.text for message in messages)


async def add_turns(rig: Rig, *turns: str) -> None:
    """Add each `role:text` in an entry of its own, with the text as its id. The text `secret` is private."""
    for role, text in (turn.split(":") for turn in turns):
        draft = MessageDraft(text, role, text, None, None, {}, 1, private=text == "secret")
        await rig.log.record(
            append_messages(tenant=TENANT_DEFAULT, session_id="s1", drafts=[draft], vectors=[None], at_ms=AT_MS)
        )


async def summarize_now(rig: Rig, *, resummarize: bool = False) -> list[str]:
    worker = rig.worker_of(Echo())
    await worker.request_summary(await rig.session(), resummarize=resummarize)
    await worker.consolidate()
    return [summary.text for summary in await rig.summaries()]


async def test_a_private_exchange_is_left_out_also_where_it_spans_two_summaries(rig: Rig) -> None:
    await add_turns(rig, "user:secret", "tool:result", "assistant:echo", "user:next", "assistant:answer")
    await summarize_now(rig)
    await rig.add_messages(WINDOW)

    assert await summarize_now(rig) == [EMPTY_SUMMARY, "next answer"]
    assert await summarize_now(rig, resummarize=True) == [EMPTY_SUMMARY, "next answer"]


@pytest.mark.parametrize("question", ["secret", "Off the record, I will resign."])
async def test_a_reply_stays_out_of_the_next_summary_although_a_colleague_wrote_first(rig: Rig, question: str) -> None:
    await add_turns(rig, f"user:{question}", "user:lunch", "assistant:echo", "user:next", "user:more", "user:last")
    await summarize_now(rig)
    await rig.add_messages(WINDOW)

    assert await summarize_now(rig) == ["lunch", "next more last"]


async def test_the_reply_stays_out_of_the_summary_after_the_private_message_is_forgotten(rig: Rig) -> None:
    await add_turns(rig, "user:first", "assistant:answer", "user:secret", "system:rule", "assistant:echo")
    await rig.add_messages(WINDOW)
    before = await summarize_now(rig)

    for message_id in ("first", "secret"):
        await rig.log.record(delete_message(tenant=TENANT_DEFAULT, session_id="s1", message_id=message_id, at_ms=AT_MS))

    assert before == ["first answer rule"]
    assert await summarize_now(rig) == ["answer rule"]
