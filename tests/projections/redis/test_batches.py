"""Redis holds the sessions in use. Their keys may expire or be evicted one by one, and come back when they are needed."""

from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import msgspec
import pytest
import pytest_asyncio

from engram.events import TENANT_DEFAULT, Event
from engram.projections.primary.rows import SessionName
from engram.projections.redis.batches import MISSED_SESSIONS_MAX, BatchBuilder
from tests.projections.histories import appended, created, deleted, embedded, pinned, session_deleted, stamped
from tests.projections.redis_scene import LOG_STORE, TTL_S, WINDOW, RedisHarness, needs_redis, primary_in
from tests.redis_server import RedisServer
from tests.server_process import find_free_port

pytestmark = [needs_redis, pytest.mark.node]

TTL_MS = 1000 * TTL_S
NOW_MS = 100 * TTL_MS
"""Long after the events of `histories`."""

STATE = "engram:1:state"
FACTS, MESSAGES, HEADER = KEYS = [f"engram:1:default:s:{part}" for part in ("core", "messages", "session")]


@pytest.fixture
def server(tmp_path: Path) -> Iterator[RedisServer]:
    options = ("--enable-debug-command", "local")
    with RedisServer(tmp_path / "redis", find_free_port(), options=options) as started:
        yield started


@pytest_asyncio.fixture
async def harness(server: RedisServer, tmp_path: Path) -> AsyncIterator[RedisHarness]:
    async with primary_in(tmp_path / "primary") as primary:
        yield RedisHarness(primary, server.url)


def dated(message_id: str, occurred_at_ms: int, *, at_ms: int = NOW_MS) -> Event:
    return msgspec.structs.replace(appended(message_id, at_ms=at_ms), occurred_at_ms=occurred_at_ms)


def remaining_shares(server: RedisServer) -> list[float]:
    """Return how much of the full life each of the session's keys has left, to a tenth."""
    with server.client() as client:
        return [round(client.ttl(key) / TTL_S, 1) for key in KEYS]


async def wait_until_scrubbed(harness: RedisHarness) -> None:
    await harness.settle()
    await harness.until(lambda: not harness.feed.status().unscrubbed, "the files are rewritten")


@pytest.mark.parametrize("is_backfill", [False, True])
@pytest.mark.parametrize(
    ("events", "is_in_use"),
    [
        pytest.param([appended("m1")], False, id="an old chat"),
        pytest.param([dated("m1", 5)], False, id="an old chat, imported today"),
        pytest.param([dated("m1", 2 * NOW_MS, at_ms=1)], False, id="an old chat, dated in the future"),
        pytest.param([appended("m1"), *stamped([embedded("m1")], NOW_MS)], False, id="an old chat, embedded today"),
        pytest.param([appended("m1"), appended("m2", at_ms=NOW_MS)], True, id="an old chat, continued today"),
        pytest.param([appended("m1"), *stamped([pinned("f1")], NOW_MS)], True, id="an old chat with a new fact"),
        pytest.param(stamped([created()], NOW_MS), True, id="a new, empty chat"),
    ],
)
async def test_only_a_session_in_use_is_written(
    server: RedisServer, harness: RedisHarness, events: list[Event], *, is_in_use: bool, is_backfill: bool
) -> None:
    harness.clock.date_ms = NOW_MS
    if is_backfill:
        await harness.write(*events)
    async with harness.fed():
        if not is_backfill:
            await harness.write(*events)
        await harness.settle()

        assert (HEADER in server.contents()) == is_in_use
        assert await harness.differences() == []


async def test_all_keys_of_a_session_live_from_its_last_message(server: RedisServer, harness: RedisHarness) -> None:
    harness.clock.date_ms = TTL_MS // 2
    await harness.write(appended("m1"), embedded("m1"), pinned("f1"))
    async with harness.fed():
        before = remaining_shares(server)
        await harness.write(appended("m2", at_ms=NOW_MS), embedded("m2"))  # by a leader whose clock is ahead
        await harness.settle()

    assert before == [0.5] * 3
    assert remaining_shares(server) == [1.0] * 3


async def test_a_read_brings_an_old_chat_back_for_a_while(server: RedisServer, harness: RedisHarness) -> None:
    harness.clock.date_ms = NOW_MS
    await harness.write(appended("m1"), pinned("f1"))
    async with harness.fed():
        await harness.read()
        await harness.settle()
        await harness.write(dated("m2", 5))
        await harness.settle()
        await harness.read()

        assert harness.stores == ["primary", "primary", "redis", "redis"]
        assert remaining_shares(server) == [1.0] * 3

        harness.clock.date_ms += TTL_MS
        await harness.write(dated("m3", 6))
        await harness.settle()

    assert list(server.contents()) == [STATE]
    for outcome, count in {"missed": 1, "written": 2, "left_out": 1}.items():
        assert harness.failures.registry.get_sample_value("engram_redis_sessions_total", {"outcome": outcome}) == count


async def test_only_the_latest_misses_are_remembered(harness: RedisHarness) -> None:
    harness.clock.date_ms = NOW_MS
    batches = BatchBuilder(harness.primary, log_store=LOG_STORE, window=WINDOW, ttl_s=TTL_S, clock=harness.clock)
    names = [SessionName(TENANT_DEFAULT, f"s{number}") for number in range(MISSED_SESSIONS_MAX + 1)]
    await harness.write(appended("m1", session_id="s0"))
    await harness.write(appended("m1", session_id="s1"))
    for name in names:
        batches.note_miss(name)

    batch = await batches.build(names[:2], {})

    assert batch.removals == names[:1]
    assert [put.name for put in batch.puts] == names[1:2]


@pytest.mark.parametrize("evicted", [[HEADER], [MESSAGES], [FACTS], KEYS])
async def test_the_next_message_makes_a_partly_evicted_session_whole(
    server: RedisServer, harness: RedisHarness, evicted: list[str]
) -> None:
    await harness.write(appended("m1"), embedded("m1"), pinned("f1"))
    async with harness.fed():
        with server.client() as client:
            client.delete(*evicted)
        await harness.write(appended("m2"), embedded("m2"))
        await harness.settle()

        await harness.read()

    assert harness.stores == ["redis", "redis"]


async def test_a_start_removes_an_outdated_copy_of_an_old_chat(server: RedisServer, harness: RedisHarness) -> None:
    await harness.write(appended("m1"), appended("m2"))
    async with harness.fed():
        pass
    await harness.write(deleted("m2"))
    restarted = RedisHarness(harness.primary, server.url)
    restarted.clock.date_ms = NOW_MS

    async with restarted.fed():
        assert list(server.contents()) == [STATE]


@pytest.mark.parametrize("has_state", [True, False])
async def test_no_key_of_an_earlier_version_stays_for_ever(
    server: RedisServer, harness: RedisHarness, *, has_state: bool
) -> None:
    await harness.write(appended("m1", session_id="old"))
    await harness.write(appended("m1", at_ms=NOW_MS), pinned("f1"))
    async with harness.fed():
        pass
    with server.client() as client:
        for key in client.keys("*"):
            client.persist(key)
        state = msgspec.json.decode(client.getdel(STATE))
        del state["ttl_s"]
        if has_state:
            client.set(STATE, msgspec.json.encode(state))
    upgraded = RedisHarness(harness.primary, server.url)
    upgraded.clock.date_ms = NOW_MS

    async with upgraded.fed():
        assert list(server.contents()) == [*KEYS, STATE]
        assert remaining_shares(server) == [1.0] * 3


@pytest.mark.parametrize("is_fed", [True, False], ids=["running", "stopped"])
@pytest.mark.parametrize("deletion", [deleted("m1"), session_deleted()], ids=["message", "session"])
async def test_deleted_text_leaves_the_files_after_its_keys_have_expired(
    server: RedisServer, harness: RedisHarness, deletion: Event, *, is_fed: bool
) -> None:
    await harness.write(appended("m1", "SECRET"))
    async with harness.fed():
        await wait_until_scrubbed(harness)
        assert b"SECRET" in server.save_copy()
        with server.client() as client:
            client.execute_command("DEBUG", "SET-ACTIVE-EXPIRE", 0)  # a snapshot has expired keys until they are freed
            for key in KEYS:
                client.pexpire(key, 1)
        harness.clock.date_ms = NOW_MS
        if is_fed:
            await harness.write(deletion)
            await wait_until_scrubbed(harness)
    if not is_fed:
        await harness.write(deletion)
        restarted = RedisHarness(harness.primary, server.url)
        restarted.clock.date_ms = NOW_MS
        async with restarted.fed():
            await wait_until_scrubbed(restarted)

    assert server.files_with("SECRET") == []


async def test_an_import_of_old_chats_has_no_file_rewritten(server: RedisServer, harness: RedisHarness) -> None:
    harness.clock.date_ms = NOW_MS
    async with harness.fed():
        await wait_until_scrubbed(harness)
        server.save_copy()

        await harness.write(dated("m1", 5))
        await wait_until_scrubbed(harness)

    with server.client() as client:
        assert "cmdstat_bgsave" not in client.info("commandstats")
