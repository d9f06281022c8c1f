"""What the released version stored opens whole: its files, its backup, its export."""

import asyncio
import json
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import datetime
from pathlib import Path
from typing import Any, Final

import aiohttp
import pytest

from tests.cli.conftest import Run
from tests.cli.data_folder import DataFolder
from tests.golden.released_digests import compute_released_digests
from tests.golden.releases import KEEP_VERSIONS, RELEASES, Stored, list_releases_since
from tests.golden.story import KEYED_ERASURES, SEARCHES, StoryClient, list_team_chat, write_team_files
from tests.server_process import ServerProcess, find_free_port

pytestmark = pytest.mark.node


@pytest.fixture(params=RELEASES)
def stored(request: pytest.FixtureRequest) -> Stored:
    return Stored(request.param)


READ_AT: Final = {"index": None, "to_index": None, "to_at": None}
"""Fields of an answer that say how long the log is: each start makes it longer."""


def opened(stored: Stored, folder: DataFolder, run: Run) -> None:
    stored.unpack("standalone.tar.xz", folder.path.parent)


def restored(stored: Stored, folder: DataFolder, run: Run) -> None:
    assert run("restore", str(stored.folder / "node.backup")).code == 0


def imported(stored: Stored, folder: DataFolder, run: Run) -> None:
    export = folder.path.with_name("export.jsonl")
    export.write_bytes(stored.read("export.jsonl.xz").encode())
    assert run("import", str(export)).code == 0


@pytest.mark.parametrize("take", [opened, restored, imported])
def test_released_data_verifies_and_has_the_same_digests(
    stored: Stored, folder: DataFolder, run: Run, take: Callable[..., None]
) -> None:
    take(stored, folder, run)

    checked = run("verify")
    exported = run("export", "-")

    index, digests = stored.responses["index"], stored.responses["digests"]
    assert asyncio.run(compute_released_digests(folder.log_path, index, digests)) == digests
    assert checked.code == 0, checked.err
    assert exported.out.splitlines()[1:-1] == stored.read("export.jsonl.xz").splitlines()[1:-1]


def context_texts(context: str) -> list[str]:
    """Return what a context has of facts and messages, without who said it and how it is set out."""
    return [
        line.partition(": ")[2] or line.removeprefix("- ") for line in context.splitlines() if not line.endswith(":")
    ]


def is_same_moment(old: str, new: str) -> bool:
    """Releases up to 0.8.0 listed messages without their offset from UTC."""
    return datetime.fromisoformat(old) == datetime.fromisoformat(new)


def differences(old: Any, new: Any, where: str) -> Iterator[str]:
    """Yield what of an answer is another now. There may be more fields."""
    if isinstance(old, dict) and isinstance(new, dict):
        for name, value in old.items():
            yield from differences(value, new.get(name), f"{where}.{name}")
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for position, (one, other) in enumerate(zip(old, new, strict=True)):
            yield from differences(one, other, f"{where}[{position}]")
    elif old != new and not (where.endswith(".timestamp") and is_same_moment(old, new)):
        yield f"{where} is {new!r}, was {old!r}"


async def test_node_on_released_files_gives_the_same_responses(stored: Stored, tmp_path: Path) -> None:
    stored.unpack("standalone.tar.xz", tmp_path)
    mismatches: list[str] = []
    with ServerProcess(tmp_path, find_free_port(), {"SUMMARIZER": "off", **KEEP_VERSIONS}) as server:
        async with aiohttp.ClientSession(server.url) as http:
            for path, expected in stored.responses["reads"].items():
                async with http.get(path) as response:
                    now = await response.json()
                if path.startswith("/events"):  # a node without a chat model records that learning has stopped
                    now["events"] = [event for event in now["events"] if event["index"] <= stored.responses["index"]]
                if path.endswith("/context"):
                    mismatches += [
                        f"{path} lacks {text!r}"
                        for text in context_texts(expected["context"])
                        if text not in now["context"]
                    ]
                elif "context" not in path:
                    mismatches += differences({**expected, **READ_AT}, {**now, **READ_AT}, path)
            for session_id, query in ((name, query) for name, queries in SEARCHES.items() for query in queries):
                async with http.post(f"/sessions/{session_id}/search", json={"query": query, "top_k": 1}) as response:
                    mismatches += differences(
                        [{"id": stored.responses["found"][query]}], (await response.json())["results"], query
                    )
            content = stored.read("export.jsonl.xz").encode()
            async with http.post("/import", data=content, headers={"Content-Type": "application/x-ndjson"}) as response:
                mismatches += differences({"recorded": 0, "refused": 0}, await response.json(), "import")

    assert mismatches == [], "\n".join(mismatches)


@pytest.mark.node
async def test_a_node_that_was_in_a_cluster_is_in_it_again(stored: Stored, tmp_path: Path) -> None:
    stored.unpack("cluster.tar.xz", tmp_path)
    member = {"NODE_ID": "1", "RAFT_ADDR": f"127.0.0.1:{find_free_port()}"}
    with ServerProcess(tmp_path, find_free_port(), member | KEEP_VERSIONS) as server:
        async with aiohttp.ClientSession(server.url) as http:
            for session_id, text in (("before", "Alone."), ("after", "A cluster.")):
                async with http.get(f"/sessions/{session_id}/messages") as response:
                    assert [each["content"] for each in (await response.json())["messages"]] == [text]
            body = {"role": "user", "content": "And on."}
            async with http.post("/sessions/after/messages", json=body) as response:
                assert response.status == 204


@pytest.mark.parametrize("commit", list_releases_since("8d94084"))
async def test_released_keys_keep_their_access(commit: str, tmp_path: Path) -> None:
    stored = Stored(commit)
    stored.unpack("keyed.tar.xz", tmp_path)
    keys = json.loads(stored.read("keys.json.xz"))
    visible: dict[str, object] = {}
    with ServerProcess(tmp_path, find_free_port(), {"SUMMARIZER": "off", **KEEP_VERSIONS}) as server:
        async with aiohttp.ClientSession(server.url) as http:
            for name, key in {**keys, "none": ""}.items():
                async with http.get("/sessions", headers={"X-API-Key": key} if key else {}) as response:
                    sessions = (await response.json()).get("sessions", ())
                    visible[name] = {each["session_id"] for each in sessions} if response.ok else response.status
            async with http.get("/tenants/acme", headers={"X-API-Key": keys["operator"]}) as response:
                tenant = await response.json()

    assert visible == {"operator": 403, "tenant": {"ana", "ben"}, "ana": {"ana"}, "revoked": 401, "none": 401}
    assert (tenant["messages"], tenant["limits"]["messages"]) == (2, 1000)


@pytest.mark.parametrize("commit", list_releases_since("061af672"))
async def test_a_retry_of_an_erasure_that_the_release_answered_erases_nothing(commit: str, tmp_path: Path) -> None:
    Stored(commit).unpack("standalone.tar.xz", tmp_path)
    with ServerProcess(tmp_path, find_free_port(), {"SUMMARIZER": "off", **KEEP_VERSIONS}) as server:
        async with aiohttp.ClientSession(server.url) as http:
            client = StoryClient(http)
            for idempotency_key, path in KEYED_ERASURES.items():
                await client.delete_once(path, idempotency_key)
            context = (await client("GET", "/sessions/retried/context"))["context"]

    assert "Pinned afterwards." in context
    assert "Said afterwards." in context


@pytest.mark.parametrize("commit", list_releases_since("0c7c1c51"))
async def test_what_the_release_kept_private_comes_back_only_when_asked_for(commit: str, tmp_path: Path) -> None:
    Stored(commit).unpack("standalone.tar.xz", tmp_path)
    with ServerProcess(tmp_path, find_free_port(), {"SUMMARIZER": "off", **KEEP_VERSIONS}) as server:
        async with aiohttp.ClientSession(server.url) as http:
            client = StoryClient(http)
            unrelated = await client("GET", "/context?user_id=finn&query=Which+plants+grow+well+in+a+flowerpot")
            asked = await client("GET", "/context?user_id=finn&query=Where+did+I+hide+the+spare+key")

    assert "basil" in unrelated["context"]
    assert "spare key" not in unrelated["context"]
    assert "savings" not in unrelated["context"]
    assert "blue flowerpot" in asked["context"]


@pytest.mark.parametrize("commit", list_releases_since("5c627735"))
async def test_the_released_chat_of_a_team_keeps_each_reply_to_as_it_was_sent(commit: str, tmp_path: Path) -> None:
    Stored(commit).unpack("team.tar.xz", tmp_path)
    with ServerProcess(tmp_path, find_free_port(), {"SUMMARIZER": "off", **KEEP_VERSIONS}) as server:
        async with aiohttp.ClientSession(server.url) as http:
            listed = await StoryClient(http)("GET", "/sessions/apollo-channel/messages")

    links = {each["id"]: each.get("original", {}).get("reply_to") for each in listed["messages"]}
    assert links == {each["id"]: each.get("reply_to") for each in list_team_chat(RELEASES.index(commit))}


async def test_the_next_release_can_record_the_chat_of_a_team(tmp_path: Path) -> None:
    await write_team_files(tmp_path / "node", tmp_path, len(RELEASES))

    assert (tmp_path / "team.tar.xz").is_file()


@pytest.mark.parametrize("commit", list_releases_since("5c627735"))
async def test_the_replies_to_private_messages_are_hidden_from_a_released_team(commit: str, tmp_path: Path) -> None:
    Stored(commit).unpack("team.tar.xz", tmp_path)
    question = {"role": "user", "content": "What is new with Ann and Cleo?", "session": {"user_id": "bob"}}
    with ServerProcess(tmp_path, find_free_port(), {"SUMMARIZER": "off", **KEEP_VERSIONS}) as server:
        async with aiohttp.ClientSession(server.url) as http:
            await http.post("/sessions/bob-1/messages", json=question)
            prompt = await http.post("/sessions/bob-1/prompt", json={"shared": ["apollo"], "explain": True})
            found = await http.post("/users/bob/look_up", json={"query": "pregnant resign", "shared": ["apollo"]})
            shown = await prompt.text() + str((await found.json())["items"])

    assert ("12 May" in shown, "Anyone for lunch?" in shown) == (True, True)
    assert ("pregnant" in shown, "resign" in shown) == (False, False)


def read_recall_vectors(data: Path) -> list[tuple[str, bytes]]:
    """Return the vectors of the recall model, each with the name of its record; a message has none."""
    with closing(sqlite3.connect(data / "projections.db")) as connection:
        return connection.execute("SELECT name, vectors FROM recall_vectors ORDER BY slot").fetchall()


def read_recall_models(data: Path) -> set[str]:
    with closing(sqlite3.connect(data / "projections.db")) as connection:
        return {model for (model,) in connection.execute("SELECT model FROM recall_vectors")}


@pytest.mark.parametrize("commit", list_releases_since("061af672"))
def test_the_vectors_of_the_recall_model_come_back_from_a_released_log(
    commit: str, folder: DataFolder, run: Run
) -> None:
    Stored(commit).unpack("recall_model.tar.xz", folder.path.parent)
    released = read_recall_vectors(folder.path)

    rebuilt = run("rebuild")

    assert rebuilt.code == 0, rebuilt.err
    assert {bool(name) for name, _ in released} == {False, True}
    assert read_recall_vectors(folder.path) == released
    has_multilingual = commit in list_releases_since("0c7c1c51")
    assert read_recall_models(folder.path) == ({"minilm", "multilingual"} if has_multilingual else {"minilm"})
