"""Files and notes with the vectors of a node's embedder: what is sent, what ranks, and what is erased."""

import asyncio
import json
import sqlite3
from contextlib import asynccontextmanager, closing

import aiohttp
import numpy as np
import pytest

from engram.workers.embedding.records import BATCH_TEXTS, PASS_PASSAGES
from tests.api.handlers.test_files import LEASE, file_items, file_url, find, get_json, put, read_context
from tests.cli.commands.test_reembed_running import command, wait_for_exit
from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.waiting import wait_until
from tests.fake_note_taker import FakeNoteTaker
from tests.fake_openai import FakeOpenAI, error_response, vector
from tests.inference.pretrained.tiny import write_model
from tests.node.test_server import samples
from tests.recall.test_files import build_sections
from tests.server_process import ServerProcess

pytestmark = [pytest.mark.node, pytest.mark.long]

WIDTH = 64
STATUS = "/admin/reembed/records"
ALL_KINDS = {"ENGRAM_EMBEDDER_SENDS": "messages,files,notes"}
QUESTION = "scanner"
"""Only the fake model takes this for a word about cats."""
HOUSE = build_sections("The printer has tray {}.", PASS_PASSAGES) + LEASE


async def respond(server, _request, texts):
    if any("slow" in text for text in texts):
        await server.released.wait()
    if any("poison" in text for text in texts):
        return error_response(400, "no")
    return server.respond([QUESTION if "Cats" in text else text for text in texts])


@pytest.fixture
async def openai():
    async with FakeOpenAI(WIDTH) as running:
        running.always = respond
        yield running


@pytest.fixture
def environ(openai):
    return {
        "OPENAI_BASE_URL": openai.url, "OPENAI_API_KEY": "key", "EMBEDDING_MODEL": "m", "EMBEDDING_DIMENSION": str(WIDTH),
        "EMBEDDER": "openai", "SUMMARIZER": "off",
    }  # fmt: skip


@pytest.fixture
def start(tmp_path, free_port, environ):
    @asynccontextmanager
    async def start_node(base=environ, **more):
        server = ServerProcess(tmp_path, free_port, base | more)
        try:
            await asyncio.to_thread(server.start)
            async with aiohttp.ClientSession(server.url) as http:
                yield http
            assert await asyncio.to_thread(server.stop) == 0
        finally:
            server.end()

    return start_node


async def wait_for(http, path, condition):
    async def holds():
        return condition(await get_json(http, path))

    await wait_until(holds, f"{path} is as expected", within_s=30)
    return await get_json(http, path)


async def wait_embedded(http):
    return await wait_for(http, STATUS, lambda status: status["files"]["pending"] == status["notes"]["pending"] == 0)


async def shows_cats(http, **params):
    context = await read_context(http, QUESTION, **{"recall": "broad", "files": "always", **params})
    assert file_items(context)
    return "Cats" in context["context"]


def count_sent(openai, word):
    return sum(word in text for text in openai.texts)


def has_cats_vector(folder):
    values = vector(QUESTION, WIDTH)
    stored = (values / np.linalg.norm(values)).astype("<f2").tobytes()[:16]
    return any(stored in path.read_bytes() for path in (folder / "data").glob("projections.db*"))


@pytest.mark.parametrize("frontends", ["0", "1"])
async def test_the_vectors_rank_and_survive_a_restart_but_leave_a_strict_context_alone(start, openai, frontends):
    async with start(**ALL_KINDS) as http:
        await put(http, "house.md", HOUSE)
        await wait_embedded(http)
    async with start(**ALL_KINDS, ENGRAM_FRONTS=frontends) as http:
        assert await shows_cats(http)
        assert not await shows_cats(http, recall="strict")
        assert (await find(http, QUESTION))[0]["heading"] == "Pets"
        await wait_embedded(http)
        assert count_sent(openai, "Cats") == 1


async def test_a_server_gets_new_files_by_the_setting_and_older_ones_by_the_command(start, openai, tmp_path, free_port):
    arguments = ["--url", f"http://127.0.0.1:{free_port}", "--files-and-notes"]
    async with start() as http:
        await put(http, "house.md", HOUSE)
        assert (await http.post(STATUS)).status == 400
        assert (await wait_embedded(http))["files"] == {
            "allowed": False,
            "pending": 0,
            "withheld": 1,
            "withheld_bytes": len(HOUSE),
        }
    async with start(**ALL_KINDS) as http:
        await put(http, "zoo.md", "A zebra lives here.")
        _, report = await wait_for_exit(command(tmp_path, *arguments))
        await wait_embedded(http)
        assert f"files: 1 withheld, with about {len(HOUSE)} bytes" in report
        assert not await shows_cats(http)
        assert [count_sent(openai, word) for word in ("zebra", "printer")] == [1, 0]

        assert (await wait_for_exit(command(tmp_path, *arguments, "--send")))[0] == 0
        await wait_embedded(http)
        assert await shows_cats(http)
    async with start(**ALL_KINDS) as http:
        await wait_embedded(http)
        await http.post("/admin/rebuild", json={"what": "projections"})
        await wait_for(http, "/admin/rebuild", lambda job: job["state"] == "done")
        await wait_embedded(http)
        assert await shows_cats(http)


async def test_files_from_a_time_without_the_setting_are_withheld(start):
    async with start(**ALL_KINDS):
        pass
    async with start() as http:
        await put(http, "lease.md", LEASE)
    async with start(**ALL_KINDS) as http:
        assert (await wait_embedded(http))["files"]["withheld"] == 1


async def test_another_model_gets_the_older_files_only_on_request(start):
    async with start(**ALL_KINDS) as http:
        await put(http, "house.md", HOUSE)
        await wait_embedded(http)
        assert await shows_cats(http)

        await http.post("/admin/reembed", json={"embedder": "openai", "model": "other", "dimension": WIDTH})
        assert (await wait_embedded(http))["files"]["withheld"] == 1
        assert not await shows_cats(http)

        await http.post(STATUS)
        await wait_embedded(http)
        assert await shows_cats(http)


async def test_the_vectors_are_erased_with_their_text(start, tmp_path):
    async with start(**ALL_KINDS) as http:
        for url in (file_url("lease.md"), "/users/ann", None):
            await put(http, "lease.md", LEASE)
            await wait_embedded(http)
            assert has_cats_vector(tmp_path)

            await (put(http, "lease.md", "Nothing.") if url is None else http.delete(url))

            assert url is None or not has_cats_vector(tmp_path)
    assert not has_cats_vector(tmp_path)


async def test_a_file_that_is_deleted_while_it_is_embedded_leaves_nothing_and_is_sent_no_further(
    start, openai, tmp_path
):
    async with start(**ALL_KINDS) as http:
        await put(http, "slow.md", LEASE + HOUSE)
        await wait_for(http, STATUS, lambda _: count_sent(openai, "slow"))
        assert samples(await (await http.get("/metrics")).text())["engram_embedding_pending_records"] == 1

        await http.delete(file_url("slow.md"))
        openai.released.set()
        await put(http, "zoo.md", "A zebra lives here.")
        await wait_embedded(http)

    assert not has_cats_vector(tmp_path)
    assert count_sent(openai, "slow") <= BATCH_TEXTS


async def test_the_past_never_has_the_vectors_of_a_later_version(start):
    async with start(**ALL_KINDS) as http:
        first = await put(http, "house.md", HOUSE.replace("Cats", "Birds"))
        second = await put(http, "house.md", HOUSE)
        await put(http, "zoo.md", "A zebra lives here.")
        await wait_embedded(http)

        assert await shows_cats(http, as_of=second["index"])
        past = await read_context(http, QUESTION, recall="broad", files="always", as_of=first["index"])
        assert "printer" in past["context"]
        assert "Birds" not in past["context"]


async def test_a_refused_passage_is_counted_and_an_outage_falls_back_to_the_builtin_vectors(start, openai):
    async def refuse_all(*_):
        return error_response(401, "no")

    async with start(**ALL_KINDS) as http:
        await put(http, "house.md", HOUSE + "# Shed\nIt has poison.\n" + build_sections("Box {} is empty.", 50))
        assert (await wait_embedded(http))["refused"] == 1
        assert await shows_cats(http)
        assert (await find(http, "shed"))[0]["heading"] == "Shed"

        openai.always = refuse_all
        context = await read_context(http, "May I have a kitten?", recall="broad")
        assert ("Cats" in context["context"], context["degraded"]) == (True, True)
        assert (await find(http, "kitten"))[0]["heading"] == "Pets"
        await put(http, "zoo.md", "A zebra lives here.")
        assert (await wait_for(http, STATUS, lambda status: status["error"]))["files"]["pending"] == 1

        openai.always = respond
        assert (await wait_embedded(http))["refused"] == 1


async def test_a_model_in_the_node_embeds_older_files_unasked(start, tmp_path):
    async with start({}) as http:
        await put(http, "lease.md", LEASE)
    async with start({}, ENGRAM_EMBEDDER_MODEL=await asyncio.to_thread(write_model, tmp_path / "model")) as http:
        await wait_embedded(http)
        assert (await find(http, "cats allowed"))[0]["heading"] == "Pets"

    with closing(sqlite3.connect(tmp_path / "data" / "projections.db")) as connection:
        assert connection.execute("SELECT count(*) FROM record_vectors").fetchone() == (3,)


async def test_every_member_of_a_cluster_has_the_vectors(tmp_path, environ):
    async with Cluster.running(tmp_path, ClusterOptions(environ=environ | ALL_KINDS)) as cluster:
        async with aiohttp.ClientSession(f"http://127.0.0.1:{cluster.ports[await cluster.find_leader()]}") as http:
            await put(http, "house.md", HOUSE)

        for port in cluster.ports.values():
            async with aiohttp.ClientSession(f"http://127.0.0.1:{port}") as http:
                await wait_for(http, "/files?user_id=ann", lambda listed: listed["files"])
                await wait_embedded(http)
                assert await shows_cats(http)


@pytest.mark.parametrize("is_allowed", [False, True])
async def test_the_keys_of_notes_follow_the_same_rules(start, openai, tmp_path, is_allowed):
    said = "we have two tabbies at home"
    note = {"message": 1, "quote": said, "text": "The user has two tabbies.", "kind": "other", "cues": ["Cats"]}
    messages = [
        {"id": str(number), "role": "user", "content": text} for number, text in enumerate([said, "my pen leaked"])
    ]

    async def is_matched(recall):
        context = await read_context(http, QUESTION, recall=recall, explain="true")
        return any(item.get("similarity", 0) > 0.9 for section in context["sections"] for item in section["items"])

    with FakeNoteTaker() as model:
        model.override = lambda _: json.dumps({"notes": [note]})
        async with start(
            KNOWLEDGE_EXTRACTOR="openai", KNOWLEDGE_CHECK="off", KNOWLEDGE_BASE_URL=model.url, KNOWLEDGE_MODEL="m",
            ENGRAM_EMBEDDER_SENDS="messages,notes" if is_allowed else "messages,files",
        ) as http:  # fmt: skip
            await http.post("/sessions/s1/messages", json={"messages": messages, "session": {"user_id": "ann"}})
            await http.post("/sessions/s1/learn?wait=30")
            await wait_for(http, "/sessions/s1/messages/0", lambda message: message["embedding"] == "done")

            assert (await wait_embedded(http))["notes"]["withheld"] == (not is_allowed)
            assert (await is_matched("broad"), await is_matched("strict")) == (is_allowed, False)
            assert count_sent(openai, "Cats") == has_cats_vector(tmp_path) == is_allowed
            await http.delete("/sessions/s1/messages/0")
            assert not has_cats_vector(tmp_path)
