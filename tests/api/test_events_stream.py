import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any, NamedTuple

import msgspec
import pytest
from aiohttp import ClientPayloadError, ClientResponse, ClientSession

from engram.api.handlers.event_stream import StreamPosition, parse_event_id
from engram.api.http.open_streams import OpenStreams
from engram.api.schemas.events import EventPosition, format_event_id
from engram.api.server import HttpServer
from engram.errors import InvalidError
from tests.api.node import Node
from tests.api.test_history import add_message
from tests.cluster.waiting import wait_until

STREAM = {"Accept": "text/event-stream"}


class SseEvent(NamedTuple):
    """A block of a stream."""

    id: str
    event: str
    data: Any


@asynccontextmanager
async def stream(
    http: ClientSession, last_event_id: str | None = None, **query: str | int
) -> AsyncIterator[AsyncIterator[SseEvent]]:
    headers = STREAM if last_event_id is None else STREAM | {"Last-Event-ID": last_event_id}
    async with http.get("/events", params=query, headers=headers) as response:
        assert response.status == 200
        yield blocks(response)


async def blocks(response: ClientResponse) -> AsyncIterator[SseEvent]:
    """Yield every block but the first, which says when to come back."""
    fields: dict[str, str] = {}
    async for raw in response.content:
        line = raw.decode().rstrip("\n")
        name, _, value = line.partition(": ")
        if line:
            fields[name] = value
        elif "retry" in fields:
            fields = {}
        else:
            data = msgspec.json.decode(fields["data"]) if "data" in fields else None
            yield SseEvent(fields.get("id", ""), fields.get("event", ""), data)
            fields = {}


async def read_events(sse_events: AsyncIterator[SseEvent], count: int) -> list[SseEvent]:
    async with asyncio.timeout(10):
        return [await anext(sse_events) for _ in range(count)]


async def write_batch(http: ClientSession, *message_ids: str) -> None:
    batch = [{"role": "user", "content": f"text of {name}", "id": name} for name in message_ids]
    assert (await http.post("/sessions/s1/messages", json={"messages": batch})).status == 200


@pytest.mark.slow
async def test_a_stream_sends_past_events_and_then_new_ones(http: ClientSession) -> None:
    await add_message(http, "before", "m1")
    async with stream(http) as sse_events:
        first = await read_events(sse_events, 2)
        await add_message(http, "meanwhile", "m2")
        second = await read_events(sse_events, 2)

    assert [(each.id, each.event) for each in (*first, *second)] == [
        ("1.1/2", "MessageAppended"),
        ("1", "MessageEmbedded"),
        ("2.1/2", "MessageAppended"),
        ("2", "MessageEmbedded"),
    ]
    assert second[0].data["text"] == "meanwhile"


async def test_a_stream_has_the_same_events_as_the_pages(http: ClientSession) -> None:
    await write_batch(http, "m1", "m2")
    await add_message(http, "text of m1", "m1")
    pages = await (await http.get("/events", params={"include": "refused,vectors"})).json()

    async with stream(http, include="refused,vectors") as sse_events:
        assert [each.data for each in await read_events(sse_events, 6)] == pages["events"]


@pytest.mark.slow
async def test_a_resumed_stream_sends_the_rest_without_duplicates(http: ClientSession) -> None:
    await write_batch(http, "m1", "m2", "m3")
    await add_message(http, "the end", "m4")
    async with stream(http) as sse_events:
        whole = await read_events(sse_events, 8)

    for number, seen in enumerate(whole[:-1], start=1):
        async with stream(http, seen.id) as sse_events:
            assert await read_events(sse_events, len(whole) - number) == whole[number:]


async def test_an_entry_that_lost_an_event_is_resent_as_a_whole(http: ClientSession) -> None:
    await http.post("/sessions", json={"session_id": "s1"})
    await write_batch(http, "m1", "m2")
    async with stream(http, after=1) as sse_events:
        [_, _, appended] = await read_events(sse_events, 3)
    await http.delete("/sessions/s1/messages/m1")

    async with stream(http, appended.id) as sse_events:
        resent = await read_events(sse_events, 3)

    assert appended.id == "2.3/4"
    assert [(each.id, each.event) for each in resent] == [
        ("2.1/3", "MessageDeleted"),
        ("2.2/3", "MessageAppended"),
        ("2", "MessageEmbedded"),
    ]


async def test_a_stream_can_begin_behind_an_index_and_be_of_one_session(http: ClientSession) -> None:
    for number, session_id in enumerate(["s1", "s2", "s1", "s2"], start=1):
        await add_message(http, "text", f"m{number}", session_id)

    async with stream(http, after=1, session_id="s2") as sse_events:
        assert [each.data["index"] for each in await read_events(sse_events, 4)] == [2, 2, 4, 4]


async def test_the_header_wins_over_the_query_as_browsers_need_it(http: ClientSession) -> None:
    for number in range(3):
        await add_message(http, "text", f"m{number}")

    async with stream(http, "2", after=0) as sse_events:
        assert (await read_events(sse_events, 1))[0].id == "3.1/2"


@pytest.mark.slow
async def test_an_idle_stream_sends_heartbeats_with_its_position(http: ClientSession, node: Node) -> None:
    node.streams = OpenStreams(poll_interval_s=0.01, heartbeat_s=0.02)
    server = HttpServer(node.application(), host="127.0.0.1", port=0, stop_s=1)
    await server.start()
    await add_message(http, "not wanted", "m1")

    async with ClientSession(server.url) as client, stream(client, session_id="s2") as sse_events:
        signs = await read_events(sse_events, 2)

    await server.stop()
    assert signs == [SseEvent("1", "", None)] * 2


@pytest.mark.slow
async def test_the_number_of_open_streams_is_limited(http: ClientSession, node: Node) -> None:
    node.streams = OpenStreams(limit=1, poll_interval_s=0.01)
    server = HttpServer(node.application(), host="127.0.0.1", port=0, stop_s=1)
    await server.start()
    async with ClientSession(server.url) as client:
        await add_message(http, "text", "m1")
        async with stream(client) as sse_events:
            await read_events(sse_events, 1)
            refused = await client.get("/events", headers=STREAM)
            assert (refused.status, (await refused.json())["code"]) == (503, "overloaded")
            assert refused.headers["Retry-After"] == "1"
            assert (await client.get("/events")).status == 200

        await wait_until_closed(node.streams)
        async with stream(client) as sse_events:
            assert len(await read_events(sse_events, 2)) == 2
    await server.stop()


async def wait_until_closed(streams: OpenStreams) -> None:
    """Wait until the server has noticed that its clients are gone."""

    async def none_is_open() -> bool:
        return streams.count == 0

    await wait_until(none_is_open, "the streams have ended", within_s=10)


@pytest.mark.slow
async def test_a_slow_client_holds_up_nobody_and_no_memory(http: ClientSession, node: Node, server: HttpServer) -> None:
    text = "long " * 40_000
    for number in range(40):
        await http.put("/sessions/s1/core-memory", json={"fact": f"{number} {text}", "id": f"f{number}"})
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port, limit=2**10)
    writer.write(b"GET /events HTTP/1.1\r\nHost: engram\r\nAccept: text/event-stream\r\n\r\n")
    await reader.readuntil(b"\r\n\r\n")

    async with stream(http) as sse_events:
        assert len(await read_events(sse_events, 40)) == 40

    assert node.streams.count >= 1  # the slow one is still there, and waits
    writer.transport.abort()
    await wait_until_closed(node.streams)


async def test_a_stream_ends_cleanly_when_the_node_stops(http: ClientSession, server: HttpServer) -> None:
    await add_message(http, "text", "m1")

    async with http.get("/events", headers=STREAM) as response, asyncio.timeout(10):
        await response.content.readuntil(b"id: 1\n")
        await server.stop()
        rest = await response.content.read()

    assert rest.endswith(b"\n\n")


@pytest.mark.slow
@pytest.mark.usefixtures("impatient")
async def test_a_stream_that_breaks_off_is_cut_and_not_ended(http: ClientSession, node: Node) -> None:
    await add_message(http, "text", "m1")
    async with http.get("/events", headers=STREAM) as response, asyncio.timeout(10):
        await response.content.readuntil(b"id: 1\n")
        node.may_erase.clear()
        node.eraser.erase_log_batch = nothing_done  # type: ignore[method-assign]  # as if the disk were slow
        await http.delete("/sessions/s1")

        with pytest.raises(ClientPayloadError):
            await response.content.read()


async def nothing_done() -> int:
    return 0


async def test_the_head_of_a_stream_ends_at_once(http: ClientSession) -> None:
    response = await http.head("/events", headers=STREAM)

    assert (response.status, response.headers["Content-Type"]) == (200, "text/event-stream")
    assert response.headers["Cache-Control"] == "no-store"
    assert (await http.get("/health")).status == 200


@pytest.mark.parametrize("event_id", ["", "x", "1.2", "1.2/", "-1", "1" * 30])
async def test_an_invalid_last_event_id_is_refused(http: ClientSession, event_id: str) -> None:
    with pytest.raises(InvalidError, match="Last-Event-ID"):
        parse_event_id(event_id)
    response = await http.get("/events", headers=STREAM | {"Last-Event-ID": event_id})
    assert (response.status, (await response.json())["code"]) == (400, "invalid_value")


@pytest.mark.parametrize(
    ("position", "seen"),
    [
        (EventPosition(7, 4, 5), StreamPosition(7)),
        (EventPosition(7, 1, 5), StreamPosition(6, 2, 5)),
        (EventPosition(7, 0, 1), StreamPosition(7)),
    ],
)
def test_an_id_says_how_far_a_client_has_read(position: EventPosition, seen: StreamPosition) -> None:
    assert parse_event_id(format_event_id(position)) == seen


async def test_a_stream_takes_no_cursor(http: ClientSession) -> None:
    response = await http.get("/events", params={"cursor": "abc"}, headers=STREAM)

    assert response.status == 400
    assert "cursor" in (await response.json())["detail"]
