"""What a release's manual tells a program to do over HTTP still works, on today's node with that release's data."""

import hashlib
import json
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

import aiohttp
import pytest

from tests.cli.conftest import Run
from tests.cli.data_folder import DataFolder
from tests.golden.releases import KEEP_VERSIONS, Stored, list_releases_since
from tests.golden.story import StoryClient
from tests.server_process import ServerProcess, find_free_port

pytestmark = pytest.mark.node


def documented_since(commit: str) -> pytest.MarkDecorator:
    """Run a test for the first release whose manual has the recipe, and for all later ones."""
    return pytest.mark.parametrize("commit", list_releases_since(commit))


@pytest.fixture(scope="module")
def get_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[str], ServerProcess]]:
    """Yield a function that returns the node on a release's files. Each test writes only to sessions of its own."""
    servers: dict[str, ServerProcess] = {}
    with ExitStack() as stack:

        def get(commit: str) -> ServerProcess:
            if commit not in servers:
                folder = tmp_path_factory.mktemp(commit)
                Stored(commit).unpack("standalone.tar.xz", folder)
                servers[commit] = stack.enter_context(
                    ServerProcess(folder, find_free_port(), {"SUMMARIZER": "off", **KEEP_VERSIONS})
                )
            return servers[commit]

        yield get


@pytest.fixture
def server(commit: str, get_server: Callable[[str], ServerProcess]) -> ServerProcess:
    return get_server(commit)


@pytest.fixture
async def http(server: ServerProcess) -> AsyncIterator[aiohttp.ClientSession]:
    async with aiohttp.ClientSession(server.url) as session:
        yield session


@pytest.fixture
def send(http: aiohttp.ClientSession) -> StoryClient:
    return StoryClient(http)


async def say(send: StoryClient, session_id: str, text: str, **fields: object) -> int:
    """Add a user's message, and return its log index."""
    await send("POST", f"/sessions/{session_id}/messages", {"role": "user", "content": text, **fields})
    return send.index


async def list_texts(send: StoryClient, session_id: str, query: str = "") -> list[str]:
    return [each["content"] for each in (await send("GET", f"/sessions/{session_id}/messages?{query}"))["messages"]]


@documented_since("81004bc")
@pytest.mark.parametrize(
    "now", [None, "2024-05-03T09:00:00Z", "2024-05-03T09:00:00+00:00", "2024-05-03T01:00:00+09:00"]
)
@pytest.mark.parametrize("path", ["/sessions/trip/context?scope=user", "/context?user_id=ana"])
async def test_a_traced_context_is_asked_again_with_its_index_and_now(
    send: StoryClient, path: str, now: str | None
) -> None:
    path += "&query=Who+was+allergic+to+nuts+yesterday"
    first = await send("GET", path if now is None else f"{path}&now={quote(now)}")
    [trace] = (await send("GET", "/recalls?limit=1"))["recalls"]
    await send("POST", "/sessions", {"session_id": "later", "user_id": "ana"})
    # At this time Ana's date is not that of UTC, so the contexts of the next cases show in which time zone they are.
    await say(send, "later", f"Guest {send.index} is allergic to nuts, too.", timestamp="2024-05-01T23:00:00Z")

    again = await send("GET", f"{path}&as_of={trace['index']}&now={quote(trace['now'])}")

    assert "allergic to nuts" in first["context"]
    assert again == first


@documented_since("81004bc")
@pytest.mark.parametrize("now", [None, "2024-05-03T09:00:00Z", "2024-05-02T20:00:00-08:00"])
async def test_a_traced_search_is_asked_again_with_its_index_and_now(send: StoryClient, now: str | None) -> None:
    first = await send("POST", "/sessions/trip/search", {"query": "nuts yesterday", "top_k": 3, "now": now})
    [trace] = (await send("GET", "/recalls?session_id=trip&limit=1"))["recalls"]

    body = {**trace["parameters"], "query": trace["query"], "now": trace["now"]}
    again = await send("POST", f"/sessions/trip/search?as_of={trace['index']}", body)

    assert len(first["results"]) == 3
    assert again == first


@documented_since("8d94084")
async def test_the_index_of_an_answer_finds_the_trace_that_it_was_given_from(send: StoryClient) -> None:
    await say(send, "asked", "Where do I live?")
    await send("GET", "/sessions/asked/context")
    answer_index = await say(send, "asked", "In Porto.", role="assistant")
    await send("GET", "/sessions/asked/context?query=afterwards")

    traces = (await send("GET", f"/recalls?session_id=asked&before={answer_index}"))["recalls"]

    assert [trace["meant"] for trace in traces] == ["Where do I live?"]


@documented_since("95d9928")
@pytest.mark.parametrize(
    ("path", "field"),
    [
        ("/sessions?order=asc", "sessions"),
        ("/sessions/trip/messages?order=asc", "messages"),
        ("/sessions/trip/messages?order=desc", "messages"),
        ("/sessions/trip/history?order=asc", "events"),
        ("/events?session_id=trip", "events"),
    ],
)
async def test_a_list_is_read_in_pages_until_there_is_no_cursor(send: StoryClient, path: str, field: str) -> None:
    pages = [await send("GET", f"{path}&limit=2")]
    while (cursor := pages[-1]["next_cursor"]) is not None:
        pages.append(await send("GET", f"{path}&limit=2&cursor={quote(cursor)}"))

    assert len(pages) > 1
    assert [item for page in pages for item in page[field]] == (await send("GET", f"{path}&limit=200"))[field]


@documented_since("95d9928")
async def test_a_write_is_read_with_its_index_as_min_index(send: StoryClient) -> None:
    index = await say(send, "fresh", "The ferry leaves at noon.")

    hits = (await send("POST", f"/sessions/fresh/search?min_index={index}", {"query": "ferry", "top_k": 1}))["results"]

    assert [(hit["text"], hit["index"]) for hit in hits] == [("The ferry leaves at noon.", index)]
    assert await list_texts(send, "fresh", "consistency=linearizable") == ["The ferry leaves at noon."]


@documented_since("95d9928")
async def test_a_message_of_the_release_is_sent_again_and_counts_once(send: StoryClient) -> None:
    stored = await send("GET", "/sessions/again/messages/m1")

    index = await say(send, "again", stored["content"], id="m1")
    await send("POST", "/sessions/again/messages", {"id": "m1", "role": "user", "content": "Other."}, status=409)

    assert index == stored["index"]
    assert await list_texts(send, "again") == [stored["content"]]


@documented_since("81004bc")
async def test_a_longer_batch_with_the_same_idempotency_key_adds_only_its_end(http: aiohttp.ClientSession) -> None:
    messages = [{"role": "user", "content": text} for text in ("one", "two")]
    statuses = []

    for count in (1, 2):
        body, headers = {"messages": messages[:count]}, {"Idempotency-Key": "batch"}
        async with http.post("/sessions/keyed/messages", json=body, headers=headers) as response:
            statuses.append([each["status"] for each in (await response.json())["messages"]])

    assert statuses == [["created"], ["duplicate", "created"]]


@documented_since("95d9928")
async def test_as_of_gives_the_context_of_that_index_less_what_was_forgotten(send: StoryClient) -> None:
    await say(send, "past", "The code is 4711.", id="secret")
    await say(send, "past", "We fly on Monday.")
    then = await send("GET", "/sessions/past/context")
    await say(send, "past", "No, on Tuesday.")

    past = await send("GET", f"/sessions/past/context?as_of={then['index']}")
    await send("DELETE", "/sessions/past/messages/secret")

    assert past == then
    assert await list_texts(send, "past", f"as_of={then['index']}") == ["We fly on Monday."]


@documented_since("95d9928")
async def test_as_of_takes_the_time_of_a_message_of_the_release(send: StoryClient) -> None:
    first = (await send("GET", "/sessions/trip/messages"))["messages"][0]

    texts = await list_texts(send, "trip", urlencode({"as_of": first["created_at"]}))

    assert texts[0] == first["content"]
    assert len(texts) < len(await list_texts(send, "trip"))


@documented_since("95d9928")
async def test_the_log_is_followed_by_passing_index_as_after(send: StoryClient) -> None:
    page = await send("GET", "/events?limit=200")
    while page["next_cursor"] is not None:
        page = await send("GET", f"/events?limit=200&cursor={quote(page['next_cursor'])}")
    await say(send, "followed", "Something new.")

    events = (await send("GET", f"/events?after={page['index']}"))["events"]

    assert [event["text"] for event in events if event["type"] == "MessageAppended"] == ["Something new."]


async def read_stream(http: aiohttp.ClientSession, count: int, last_id: str | None = None) -> list[tuple[str, Any]]:
    """Return the ids and data of the next events of the stream."""
    headers = {"Accept": "text/event-stream", **({} if last_id is None else {"Last-Event-ID": last_id})}
    events: list[tuple[str, Any]] = []
    async with http.get("/events?session_id=trip", headers=headers) as response:
        while len(events) < count:
            block = (await response.content.readuntil(b"\n\n")).decode()
            fields = dict(line.partition(": ")[::2] for line in block.splitlines())
            if "data" in fields:
                events.append((fields["id"], json.loads(fields["data"])))
    return events


@documented_since("95d9928")
async def test_a_stream_continues_after_the_last_event_id(http: aiohttp.ClientSession) -> None:
    events = await read_stream(http, 5)

    continued = await read_stream(http, 3, last_id=events[1][0])

    assert continued == events[2:]


@documented_since("95d9928")
async def test_an_export_after_an_earlier_one_has_what_came_since(send: StoryClient) -> None:
    *lines, end = (await send.download("/export")).splitlines(keepends=True)
    await say(send, "exported", "Said since.")

    _, *entries, _ = (await send.download(f"/export?after={json.loads(end)['index']}")).splitlines()

    assert hashlib.sha256(b"".join(lines)).hexdigest() == json.loads(end)["sha256"]
    events = [event for entry in entries for event in json.loads(entry)["events"]]
    assert [event["text"] for event in events if event["type"] == "MessageAppended"] == ["Said since."]


@documented_since("95d9928")
def test_a_session_is_exported_from_a_running_node_and_imported_elsewhere(
    server: ServerProcess, folder: DataFolder, run: Run, tmp_path: Path
) -> None:
    file = tmp_path / "trip.jsonl"

    outputs = [run("export", "--url", server.url, "--session", "trip", str(file)), run("import", str(file))]

    assert [output.code for output in outputs] == [0, 0], outputs
    assert list_exported_texts(run("export", "-").out) == list_exported_texts(file.read_text(encoding="utf-8")) != []


@documented_since("95d9928")
def test_a_running_node_is_backed_up_and_restored_elsewhere(
    server: ServerProcess, folder: DataFolder, run: Run, tmp_path: Path
) -> None:
    file = str(tmp_path / "monday.backup")

    outputs = [run("backup", "--url", server.url, file), run("restore", file, "--data-dir", str(folder.path))]

    assert [output.code for output in outputs] == [0, 0], outputs
    restored, running = run("export", "-"), run("export", "--url", server.url, "-")
    assert list_exported_texts(restored.out) == list_exported_texts(running.out) != []


def list_exported_texts(export: str) -> list[str]:
    entries = map(json.loads, export.splitlines()[1:-1])
    return [event["text"] for entry in entries for event in entry["events"] if "text" in event]


@documented_since("81004bc")
async def test_a_chat_message_is_read_back_from_original(send: StoryClient) -> None:
    messages = (await send("GET", "/sessions/calls/messages"))["messages"]

    sent = [each.get("original", {"role": each["role"], "content": each["content"]}) for each in messages]

    assert sent[0] == {"role": "user", "content": "When does the train to Bergen leave?"}
    assert sent[1]["tool_calls"][0]["id"] == sent[2]["tool_call_id"] == "call_1"


@documented_since("81004bc")
async def test_only_the_first_delete_of_a_message_gets_it(http: aiohttp.ClientSession, send: StoryClient) -> None:
    await say(send, "queue", "A job.", id="job")
    responses = []

    for _ in range(2):
        async with http.delete("/sessions/queue/messages/job", headers={"Prefer": "return=representation"}) as response:
            responses.append((response.status, "A job." in await response.text()))

    assert responses == [(200, True), (204, False)]
