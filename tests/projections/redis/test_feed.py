"""Redis can be lost at any time, in any way: it is noticed, and filled again, and nobody is told anything wrong."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio

from engram.events import Event
from engram.projections.primary.rows import SessionName
from engram.projections.primary.store import PrimaryStore
from engram.projections.redis.client import RedisFailedError, RedisStore
from engram.projections.redis.layout import KeySpace, RedisState
from engram.projections.redis.status import RedisOptions
from tests.log.nodes import until
from tests.projections.histories import appended, created, deleted, embedded, pinned, session_deleted, unpinned
from tests.projections.redis_scene import QUICK, WINDOW, WITHIN_S, RedisHarness, needs_redis, primary_in
from tests.redis_server import RedisServer
from tests.server_process import find_free_port

pytestmark = needs_redis

STATE = "engram:1:state"


@pytest.fixture
def server(tmp_path: Path) -> Iterator[RedisServer]:
    with RedisServer(tmp_path / "redis", find_free_port()) as started:
        yield started


@pytest.fixture
def durable(tmp_path: Path) -> Iterator[RedisServer]:
    with RedisServer(tmp_path / "redis", find_free_port(), appendonly=True) as started:
        yield started


@pytest_asyncio.fixture
async def primary(tmp_path: Path) -> AsyncIterator[PrimaryStore]:
    async with primary_in(tmp_path / "primary") as store:
        yield store


def keys_of(server: RedisServer, session_id: str = "s") -> list[str]:
    return [key for key in server.contents() if f":{session_id}:" in key]


class TestErasureWait:
    async def test_a_frozen_server_is_behind_and_a_deletion_waits_for_it(
        self, server: RedisServer, primary: PrimaryStore
    ) -> None:
        harness = RedisHarness(primary, server.url)
        await harness.write(appended("m1"))

        async with harness.fed():
            server.pause()
            await harness.write(appended("m2"))
            without_deletion = harness.feed.status()
            await harness.write(deleted("m1"))
            await harness.until(lambda: harness.feed.status().erasure_wait_s > 0.1, "the deletion waits")
            frozen = harness.feed.status()
            server.resume()
            await harness.until(lambda: not harness.feed.status().erasure_wait_s, "the deletion is done")

            assert (without_deletion.erasure_wait_s, frozen.applied) == (0, 1)
            assert "m1" not in str(server.contents())

    async def test_a_deletion_of_an_earlier_run_waits_for_a_server_that_is_away(self, primary: PrimaryStore) -> None:
        earlier = RedisHarness(primary, f"redis://127.0.0.1:{find_free_port()}")
        await earlier.write(appended("m1"))
        await earlier.write(deleted("m1"))
        await primary.complete_erasures(await primary.pending_erasures(limit=9, log_is_clean=False), log_only=True)
        harness = RedisHarness(primary, f"redis://127.0.0.1:{find_free_port()}")

        async with harness.running():
            await harness.until(lambda: bool(harness.failures.operations), "it fails")

            assert harness.feed.status().erasure_wait_s > 0

    async def test_a_server_is_behind_when_more_has_changed_than_is_tracked(
        self, server: RedisServer, primary: PrimaryStore
    ) -> None:
        harness = RedisHarness(primary, server.url)

        async with harness.fed():
            server.kill()
            await harness.until(lambda: bool(harness.failures.operations), "it fails")
            harness.feed.pending_sessions().changes_max = 0
            await harness.write(appended("m1"))

            assert harness.feed.status().applied < primary.applied_index


class TestBackfill:
    async def test_existing_sessions_are_written_at_the_start(self, server: RedisServer, primary: PrimaryStore) -> None:
        harness = RedisHarness(primary, server.url)
        await harness.write(appended("m1"), embedded("m1"))
        await harness.write(pinned("f1"))
        await harness.write(created("empty"))

        async with harness.fed():
            conversation = await harness.read()

            assert [message.message_id for message in conversation.recent] == ["m1"]
            assert await harness.differences_or_gaps() == []
        assert list(server.contents()) == [
            "engram:1:default:empty:session",
            "engram:1:default:s:core",
            "engram:1:default:s:messages",
            "engram:1:default:s:session",
            STATE,
        ]

    @pytest.mark.node
    async def test_more_sessions_than_a_step_takes_are_all_written(
        self, server: RedisServer, primary: PrimaryStore
    ) -> None:
        harness = RedisHarness(primary, server.url)
        for number in range(450):
            await harness.write(appended("m1", session_id=f"s{number}"))

        async with harness.fed():
            assert await harness.differences_or_gaps() == []

    async def test_a_session_keeps_its_latest_messages_only(self, server: RedisServer, primary: PrimaryStore) -> None:
        harness = RedisHarness(primary, server.url)
        await harness.write(*(appended(f"m{number}") for number in range(2 * WINDOW)))

        async with harness.fed():
            assert len(server.contents()["engram:1:default:s:messages"]) == WINDOW
            assert len((await harness.read(limit=WINDOW)).recent) == WINDOW
            assert len((await harness.read(limit=WINDOW + 1)).recent) == WINDOW + 1

    @pytest.mark.slow
    async def test_messages_of_great_length_do_not_pile_up(self, server: RedisServer, primary: PrimaryStore) -> None:
        harness = RedisHarness(primary, server.url)
        for number in range(WINDOW):
            await harness.write(appended(f"m{number}", "x" * 250_000))

        async with harness.fed():
            await harness.write(appended("last", "x" * 250_000))
            await harness.settle()

            assert len(server.contents()["engram:1:default:s:messages"]) == 4
            await harness.read(limit=2)
            await harness.read(limit=WINDOW)

    @pytest.mark.node
    async def test_backfill_includes_concurrent_changes(self, server: RedisServer, primary: PrimaryStore) -> None:
        harness = RedisHarness(primary, server.url)
        for number in range(300):
            await harness.write(appended("m1", session_id=f"s{number}"))

        async with harness.running():
            for number in range(0, 300, 7):
                await harness.write(appended("m2", session_id=f"s{number}"))
                await harness.write(session_deleted(f"s{number + 1}"))
            await harness.settle()

            assert await harness.differences_or_gaps() == []

    @pytest.mark.node
    @pytest.mark.parametrize("is_written", [False, True])
    async def test_backfill_completes_after_its_last_write_failed(
        self, server: RedisServer, primary: PrimaryStore, monkeypatch: pytest.MonkeyPatch, *, is_written: bool
    ) -> None:
        harness = RedisHarness(primary, server.url)
        await harness.write(appended("m1"))
        write = harness.redis.write
        lost: list[RedisState] = []

        async def lose_one(before: RedisState, after: RedisState, *parts: Any) -> set[SessionName]:
            if not after.complete or lost:
                return await write(before, after, *parts)
            lost.append(after)
            if is_written:
                await write(before, after, *parts)
            raise RedisFailedError("the connection is gone")

        monkeypatch.setattr(harness.redis, "write", lose_one)

        async with harness.fed():
            await harness.read()

            assert lost
            await until(lambda: harness.feed.status().compared_sessions is None)
            assert await harness.differences_or_gaps() == []


class TestFeeding:
    @pytest.mark.slow
    async def test_each_kind_of_change_arrives(self, server: RedisServer, primary: PrimaryStore) -> None:
        harness = RedisHarness(primary, server.url)
        changes: list[list[Event]] = [
            [appended("m1"), embedded("m1")],
            [appended("m2"), embedded("m2")],
            [pinned("f1", "one")],
            [pinned("f2", "two")],
            [unpinned("f1")],
            [pinned("f1", "one again")],
            [appended("m3")],
            [embedded("m3", 7)],
            [deleted("m2")],
            [appended(f"n{number}") for number in range(WINDOW)],
            [session_deleted()],
            [appended("m1", "another life")],
        ]
        async with harness.fed():
            for events in changes:
                await harness.write(*events)
                await harness.settle()

                assert await harness.differences_or_gaps() == []
                if events != [session_deleted()]:
                    await harness.read()

    @pytest.mark.slow
    async def test_only_new_messages_are_sent(self, server: RedisServer, primary: PrimaryStore) -> None:
        harness = RedisHarness(primary, server.url, window=100)
        async with harness.fed():
            for number in range(10):
                await harness.write(appended(f"m{number}"), embedded(f"m{number}"))
                await harness.settle()
            with server.client() as client:
                pushed = client.info("commandstats")["cmdstat_rpushx"]["calls"]
                dropped = client.info("commandstats")["cmdstat_ltrim"]["calls"]

            assert (pushed, dropped) == (9, 9)
            assert await harness.differences_or_gaps() == []

    async def test_a_session_that_changed_is_not_read_from_redis_until_it_is_written(
        self, server: RedisServer, primary: PrimaryStore
    ) -> None:
        harness = RedisHarness(primary, server.url)
        await harness.write(appended("m1"))
        await harness.write(appended("m1", session_id="other"))
        async with harness.fed():
            server.pause()
            await harness.write(appended("m2"))

            assert not harness.is_trusted("s")
            assert harness.is_trusted("other")
            assert len((await harness.read("s")).recent) == 2
            server.resume()
            await harness.settle()
            assert harness.is_trusted("s")

    async def test_applied_index_is_stored_with_the_data(self, server: RedisServer, primary: PrimaryStore) -> None:
        harness = RedisHarness(primary, server.url)
        async with harness.fed():
            await harness.write(appended("m1"))
            index = await harness.write(appended("m2"))
            await harness.settle()

        assert f'"applied":{index}' in server.contents()[STATE]
        assert harness.feed.status().applied == index

    @pytest.mark.slow
    async def test_too_many_changes_are_compared_instead(self, server: RedisServer, primary: PrimaryStore) -> None:
        harness = RedisHarness(primary, server.url)
        harness.feed.pending_sessions().changes_max = 5
        async with harness.fed():
            server.kill()
            for number in range(20):
                await harness.write(appended("m1", session_id=f"s{number}"))
            server.start()
            await harness.settle()

            assert await harness.differences_or_gaps() == []

    async def test_pending_changes_are_written_at_shutdown(self, server: RedisServer, primary: PrimaryStore) -> None:
        harness = RedisHarness(primary, server.url)
        async with harness.fed():
            await harness.write(appended("m1"))

        assert len(server.contents()["engram:1:default:s:messages"]) == 1


class TestLoss:
    @pytest.mark.node
    async def test_a_flushed_server_is_noticed_by_a_reader_and_filled_again(
        self, server: RedisServer, primary: PrimaryStore
    ) -> None:
        harness = RedisHarness(primary, server.url, options=QUICK._replace(check_s=60))
        await harness.write(appended("m1"))
        async with harness.fed():
            server.flush()

            assert len((await harness.read()).recent) == 1
            assert not harness.feed.status().ready
            await harness.settle()
            assert await harness.differences_or_gaps() == []
            assert harness.failures.operations == ["read"]

    @pytest.mark.slow
    async def test_a_flushed_server_is_noticed_by_a_write(self, server: RedisServer, primary: PrimaryStore) -> None:
        harness = RedisHarness(primary, server.url, options=QUICK._replace(check_s=60))
        await harness.write(appended("m1"))
        async with harness.fed():
            server.flush()
            await harness.write(appended("m1", session_id="other"))
            await harness.settle()

            assert await harness.differences_or_gaps() == []

    @pytest.mark.slow
    async def test_a_flushed_server_is_noticed_when_nobody_reads_or_writes(
        self, server: RedisServer, primary: PrimaryStore
    ) -> None:
        harness = RedisHarness(primary, server.url)
        await harness.write(appended("m1"))
        async with harness.fed():
            server.flush()
            await harness.until(lambda: bool(keys_of(server)), "it is filled again")

    @pytest.mark.slow
    async def test_a_server_that_is_restored_to_an_older_state_is_brought_up_to_date(
        self, server: RedisServer, primary: PrimaryStore
    ) -> None:
        harness = RedisHarness(primary, server.url)
        await harness.write(appended("m1"))
        await harness.write(appended("m1", session_id="gone"))
        async with harness.fed():
            older = server.save_copy()
            await harness.write(appended("m2"))
            await harness.write(session_deleted("gone"))
            await harness.settle()
            server.restore(older)
            assert keys_of(server, "gone")

            assert len((await harness.read()).recent) == 2
            await harness.settle()
            assert await harness.differences_or_gaps() == []
            assert not keys_of(server, "gone")

    @pytest.mark.slow
    async def test_a_server_that_lost_its_last_second_is_brought_up_to_date(
        self, server: RedisServer, primary: PrimaryStore
    ) -> None:
        harness = RedisHarness(primary, server.url)
        async with harness.fed():
            await harness.write(appended("m1"))
            await harness.settle()
            server.kill()
            server.start()
            await harness.write(appended("m2"))
            await harness.settle()

            assert await harness.differences_or_gaps() == []

    @pytest.mark.node
    async def test_another_server_under_the_same_address_is_filled(
        self, server: RedisServer, primary: PrimaryStore, tmp_path: Path
    ) -> None:
        harness = RedisHarness(primary, server.url)
        await harness.write(appended("m1"))
        async with harness.fed():
            server.kill()
            with RedisServer(tmp_path / "other", server.port) as other:
                with other.client() as client:
                    client.set("engram:1:default:x:messages", "of somebody else")
                    client.set("engram:1:nonsense", "of somebody else")
                    client.set("engram:11:default:s:session", "another node's")
                await harness.until(lambda: "engram:1:nonsense" not in other.contents(), "it is noticed")
                await harness.settle()

                assert await harness.differences_or_gaps() == []
                assert "engram:11:default:s:session" in other.contents()

    @pytest.mark.slow
    async def test_a_killed_server_that_kept_everything_is_not_filled_again(
        self, durable: RedisServer, primary: PrimaryStore
    ) -> None:
        harness = RedisHarness(primary, durable.url)
        await harness.write(appended("m1"))
        async with harness.fed():
            state = durable.contents()[STATE]
            durable.kill()
            await harness.until(lambda: not harness.feed.status().ready, "it is noticed")
            durable.start()
            await harness.settle()

            assert epoch_of(durable.contents()[STATE]) == epoch_of(state)

    @pytest.mark.node
    async def test_sessions_that_ended_while_redis_was_away_are_gone_when_it_is_back(
        self, durable: RedisServer, primary: PrimaryStore
    ) -> None:
        harness = RedisHarness(primary, durable.url)
        await harness.write(appended("m1", "to be forgotten"))
        async with harness.fed():
            await harness.until(lambda: not harness.feed.status().unscrubbed, "the first files are written")
            durable.kill()
            await harness.write(session_deleted())
            durable.start()
            await harness.settle()
            await harness.until(lambda: not harness.feed.status().unscrubbed, "its files are written anew")

        assert keys_of(durable) == []
        assert list(durable.files_with("to be forgotten")) == []

    async def test_sessions_that_ended_while_nobody_fed_redis_are_gone_after_the_next_start(
        self, server: RedisServer, primary: PrimaryStore
    ) -> None:
        first = RedisHarness(primary, server.url)
        await first.write(appended("m1"))
        await first.write(appended("m1", session_id="stays"))
        async with first.fed():
            pass
        await first.write(session_deleted())

        async with RedisHarness(primary, server.url).fed() as second:
            assert keys_of(server) == []
            assert await second.differences_or_gaps() == []

    @pytest.mark.slow
    async def test_a_part_that_was_evicted_is_written_again(self, server: RedisServer, primary: PrimaryStore) -> None:
        harness = RedisHarness(primary, server.url, options=QUICK._replace(check_s=60))
        await harness.write(appended("m1"), embedded("m1"), pinned("f1"))
        async with harness.fed():
            await harness.write(appended("m2"), embedded("m2"))
            await harness.settle()
            for part in ("session", "messages", "core"):
                with server.client() as client:
                    client.delete(f"engram:1:default:s:{part}")
                await harness.read()
                await harness.settle()

                assert await harness.differences_or_gaps() == []

    async def test_key_overwritten_by_another_client_is_repaired(
        self, server: RedisServer, primary: PrimaryStore
    ) -> None:
        harness = RedisHarness(primary, server.url, options=QUICK._replace(check_s=60))
        await harness.write(appended("m1"))
        async with harness.fed():
            with server.client() as client:
                client.lset("engram:1:default:s:messages", 0, "no message")

            await harness.read()
            await harness.settle()
            assert await harness.differences_or_gaps() == []

    async def test_refill_rewrites_redis_on_a_running_node(self, server: RedisServer, primary: PrimaryStore) -> None:
        harness = RedisHarness(primary, server.url)
        await harness.write(appended("m1", "tea"))
        async with harness.fed():
            with server.client() as client:
                (message,) = client.lrange("engram:1:default:s:messages", 0, -1)
                client.lset("engram:1:default:s:messages", 0, message.replace(b"tea", b"gin"))
            assert await harness.differences() != []
            harness.feed.refill()
            await harness.read()

            await harness.settle()
            assert await harness.differences_or_gaps() == []


class TestOthersOnTheServer:
    async def test_two_nodes_share_a_server(self, server: RedisServer, primary: PrimaryStore, tmp_path: Path) -> None:
        one = RedisHarness(primary, server.url, node_id=1)
        async with primary_in(tmp_path / "second") as primary_two:
            two = RedisHarness(primary_two, server.url, node_id=2, log_store="another log")
            await one.write(appended("m1", "of the first"))
            await two.write(appended("m1", "of the second"))
            async with one.fed(), two.fed():
                await one.write(appended("m2"))
                await two.write(session_deleted())
                await one.settle()
                await two.settle()

                assert await one.differences_or_gaps() == []
                assert await two.differences_or_gaps() == []
                assert len((await one.read()).recent) == 2

    async def test_databases_are_apart(self, server: RedisServer, primary: PrimaryStore) -> None:
        harness = RedisHarness(primary, server.url_of(3))
        await harness.write(appended("m1"))
        async with harness.fed():
            assert server.contents(0) == {}
            assert "engram:1:default:s:messages" in server.contents(3)

    @pytest.mark.slow
    async def test_two_logs_in_one_key_space_never_give_wrong_reads(
        self, server: RedisServer, primary: PrimaryStore, tmp_path: Path
    ) -> None:
        one = RedisHarness(primary, server.url)
        async with primary_in(tmp_path / "second") as primary_two:
            two = RedisHarness(primary_two, server.url, log_store="another log")
            await one.write(appended("m1", "of the first"))
            await two.write(appended("m1", "of the second"))
            async with one.running(), two.running():
                for number in range(20):
                    await one.write(appended(f"n{number}"))
                    await one.read()
                    await two.read()
                    await asyncio.sleep(0)
                await one.until(lambda: "NODE_ID" in str(one.feed.status().last_error), "it says what is wrong")

    async def test_a_copy_of_the_log_that_went_another_way_is_not_mistaken_for_this_one(
        self, server: RedisServer, primary: PrimaryStore, tmp_path: Path
    ) -> None:
        one = RedisHarness(primary, server.url)
        await one.write(appended("m1", "of the first", at_ms=5))
        async with one.fed():
            pass
        async with primary_in(tmp_path / "second") as primary_two:
            two = RedisHarness(primary_two, server.url)
            await two.write(appended("m1", "of the second", at_ms=6))
            async with two.fed():
                assert (await two.read()).recent[0].text == "of the second"

    async def test_foreign_keys_are_left_alone(self, server: RedisServer, primary: PrimaryStore) -> None:
        with server.client() as client:
            client.set("engram:1", "not in the key space")
            client.set("session:1", "of another program")
        harness = RedisHarness(primary, server.url)
        await harness.write(appended("m1"))
        async with harness.fed():
            assert {"engram:1", "session:1"} < set(server.contents())


class TestUnreachable:
    async def test_a_server_that_is_not_there_yet_is_used_once_it_is(
        self, primary: PrimaryStore, tmp_path: Path
    ) -> None:
        server = RedisServer(tmp_path / "redis", find_free_port())
        harness = RedisHarness(primary, server.url)
        await harness.write(appended("m1"))
        async with harness.running():
            await harness.until(lambda: harness.feed.status().last_error is not None, "it is noticed")
            await harness.read()
            with server:
                await harness.settle()
                assert await harness.differences_or_gaps() == []

    async def test_wrong_password_is_reported_without_showing_it(self, primary: PrimaryStore, tmp_path: Path) -> None:
        with RedisServer(tmp_path / "redis", find_free_port(), password="right") as server:
            harness = RedisHarness(primary, f"redis://:hunter2@127.0.0.1:{server.port}/0")
            await harness.write(appended("m1"))
            async with harness.running():
                await harness.until(lambda: harness.feed.status().last_error is not None, "it is noticed")
                await harness.read()

                error = str(harness.feed.status().last_error)
                assert "password" in error
                assert "hunter2" not in error

    async def test_reads_succeed_when_the_server_is_full(self, primary: PrimaryStore, tmp_path: Path) -> None:
        full = ("--maxmemory", "1mb", "--maxmemory-policy", "noeviction")
        with RedisServer(tmp_path / "redis", find_free_port(), options=full) as server:
            harness = RedisHarness(primary, server.url)
            await harness.write(appended("m1"))
            async with harness.running():
                await harness.until(lambda: "OutOfMemory" in str(harness.feed.status().last_error), "it is said")
                await harness.read()

    @pytest.mark.node
    async def test_a_full_server_answers_and_forgets(self, primary: PrimaryStore, tmp_path: Path) -> None:
        with RedisServer(tmp_path / "full", find_free_port(), appendonly=True) as server:
            harness = RedisHarness(primary, server.url)
            await harness.write(appended("m1", "SECRET " * 100), appended("m2", "fine"))
            await harness.write(appended("m3", "SAFE", session_id="other"))
            async with harness.fed():
                await harness.until(lambda: not harness.feed.status().unscrubbed, "the first files are written")
                with server.client() as client:
                    client.config_set("maxmemory", 1)
                failures = harness.failures.operations.count("read")
                await harness.read()
                await harness.write(appended("m4", "more", session_id="new"))
                await harness.until(lambda: "OutOfMemory" in str(harness.feed.status().last_error), "it is said")
                await harness.read("other")
                assert harness.is_trusted("other")
                assert not harness.feed.status().ready

                index = await harness.write(deleted("m1"))
                await harness.feed.wait_until_written(index, WITHIN_S)

                assert "SECRET" not in str(server.contents())
                await harness.until(lambda: not list(server.files_with("SECRET")), "nor is it in its files")
                assert harness.failures.operations.count("read") == failures
                await harness.read()
                with server.client() as client:
                    client.config_set("maxmemory", 0)
                await harness.settle()
                assert await harness.differences_or_gaps() == []

    @pytest.mark.slow
    async def test_outage_and_recovery_are_each_logged_once(
        self, server: RedisServer, primary: PrimaryStore, caplog: pytest.LogCaptureFixture
    ) -> None:
        caplog.set_level("INFO", "engram")
        harness = RedisHarness(primary, server.url)
        async with harness.fed():
            caplog.clear()
            server.kill()
            await harness.until(lambda: len(harness.failures.operations) >= 5, "it is tried again and again")
            server.start()
            await harness.settle()
            await harness.until(lambda: "Redis is used again" in caplog.messages, "it is told")

        assert [record.getMessage() for record in caplog.records if record.levelname == "WARNING"] == [
            "Redis failed; the primary store answers for it"
        ]

    async def test_reads_succeed_when_the_server_is_read_only(self, primary: PrimaryStore, tmp_path: Path) -> None:
        replica = ("--replicaof", "127.0.0.1 1", "--replica-serve-stale-data", "yes")
        with RedisServer(tmp_path / "redis", find_free_port(), options=replica) as server:
            harness = RedisHarness(primary, server.url)
            await harness.write(appended("m1"))
            async with harness.running():
                await harness.until(lambda: "ReadOnly" in str(harness.feed.status().last_error), "it is said")
                await harness.read()


class TestForgetting:
    async def test_a_deletion_is_out_of_redis_when_it_is_waited_for(
        self, server: RedisServer, primary: PrimaryStore
    ) -> None:
        harness = RedisHarness(primary, server.url)
        await harness.write(appended("m1", "a secret"), pinned("f1", "another secret"))
        async with harness.fed():
            for event in (deleted("m1"), unpinned("f1"), session_deleted()):
                index = await harness.write(event)
                await harness.feed.wait_until_written(index, 10)

                assert not harness.feed.status().waiting_sessions
            assert "secret" not in str(server.contents())

    async def test_deletion_does_not_wait_for_an_unreachable_server(
        self, server: RedisServer, primary: PrimaryStore
    ) -> None:
        harness = RedisHarness(primary, server.url)
        await harness.write(appended("m1"))
        async with harness.fed():
            server.kill()
            await harness.until(lambda: harness.feed.status().last_error is not None, "it is noticed")
            index = await harness.write(session_deleted())

            await harness.feed.wait_until_written(index, 60)
            assert harness.feed.status().waiting_sessions == 1

    async def test_a_deletion_waits_no_longer_than_it_may(self, server: RedisServer, primary: PrimaryStore) -> None:
        harness = RedisHarness(primary, server.url)
        await harness.write(appended("m1"))
        async with harness.fed():
            server.pause()
            index = await harness.write(session_deleted())

            await harness.feed.wait_until_written(index, 0.01)
            server.resume()

    @pytest.mark.node
    @pytest.mark.parametrize(
        ("appendonly", "save"),
        [
            pytest.param(True, "", marks=pytest.mark.node),
            pytest.param(False, "3600 1", marks=pytest.mark.node),
            (True, "3600 1"),
        ],
        ids=["aof", "rdb", "both"],
    )
    async def test_deleted_data_is_removed_from_the_server_files(
        self, primary: PrimaryStore, tmp_path: Path, *, appendonly: bool, save: str
    ) -> None:
        with RedisServer(tmp_path / "redis", find_free_port(), appendonly=appendonly, save=save) as server:
            harness = RedisHarness(primary, server.url)
            for session_id in ("s", "t", "u"):
                await harness.write(
                    appended("m1", "SECRET", session_id=session_id), pinned("f1", "SECRET", session_id=session_id)
                )
            async with harness.fed():
                await harness.until(lambda: not harness.feed.status().unscrubbed, "the first files are written")
                server.save_copy()
                assert list(server.files_with("SECRET"))
                await harness.write(session_deleted("s"))
                await harness.write(deleted("m1", session_id="t"))
                await harness.write(unpinned("f1", session_id="t"))
                await harness.write(session_deleted("u"))
                await harness.settle()
                assert harness.feed.status().unscrubbed
                await harness.until(lambda: not harness.feed.status().unscrubbed, "they are written anew")

                await harness.until(lambda: not list(server.files_with("SECRET")), "the secret is gone")

    @pytest.mark.node
    async def test_file_rewrite_is_resumed_after_a_crash(self, durable: RedisServer, primary: PrimaryStore) -> None:
        first = RedisHarness(primary, durable.url)
        await first.write(appended("m1", "SECRET"))
        async with first.fed():
            await first.until(lambda: not first.feed.status().unscrubbed, "the first files are written")
            with durable.client() as client:
                client.execute_command("ACL", "SETUSER", "default", "-bgrewriteaof")
            await first.write(session_deleted())
            await first.settle()
        assert list(durable.files_with("SECRET"))
        with durable.client() as client:
            client.execute_command("ACL", "SETUSER", "default", "+bgrewriteaof")

        async with RedisHarness(primary, durable.url).fed() as second:
            await second.until(lambda: not second.feed.status().unscrubbed, "they are written anew")
        assert list(durable.files_with("SECRET")) == []

    @pytest.mark.node
    async def test_a_rewrite_that_ends_with_its_server_is_repeated(
        self, durable: RedisServer, primary: PrimaryStore
    ) -> None:
        harness = RedisHarness(primary, durable.url)
        await harness.write(appended("m1", "SECRET"))
        async with harness.fed():
            await harness.until(lambda: not harness.feed.status().unscrubbed, "the first files are written")
            with durable.client() as client:
                client.config_set("rdb-key-save-delay", 60_000_000)
                await harness.write(session_deleted())
                await harness.until(lambda: client.info("persistence")["aof_rewrite_in_progress"], "it has begun")
            durable.stop()
            durable.start()
            await harness.until(lambda: not harness.feed.status().unscrubbed, "they are written anew")

            await harness.until(lambda: not durable.files_with("SECRET"), "the secret is gone")

    async def test_server_that_refuses_file_rewrites_still_serves_reads(
        self, durable: RedisServer, primary: PrimaryStore
    ) -> None:
        with durable.client() as client:
            client.execute_command("ACL", "SETUSER", "default", "-bgrewriteaof", "-config")
        harness = RedisHarness(primary, durable.url)
        await harness.write(appended("m1"))
        async with harness.fed():
            await harness.until(lambda: "scrub" in harness.failures.operations, "it is counted")
            await harness.read()

            assert harness.feed.status().ready
            assert harness.feed.status().unscrubbed


def epoch_of(state: str) -> str:
    return state.partition('"epoch":"')[2].partition('"')[0]


def test_a_node_has_keys_of_its_own() -> None:
    one, eleven = KeySpace(1), KeySpace(11)

    assert one.parse_session_name(eleven.session_keys(SessionName("t", "s")).header) is None
    assert RedisOptions().check_s < 5, "a flushed server that nobody reads is filled soon"
    assert RedisStore("redis://localhost", one, window=1).window == 1
