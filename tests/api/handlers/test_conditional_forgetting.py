"""`DELETE /users/{id}?if_unchanged_since=`: no write is deleted, wherever it comes between the entries of the deletion."""

import dataclasses
from collections.abc import Sequence

import aiohttp
import pytest

from engram.api.app import build_application
from engram.api.server import HttpServer
from engram.api.services import EventRecorder
from engram.events import Event, MessageAppended, SessionCreated
from engram.writes.recorder import Receipt
from tests.api.handlers.test_users import add_message, send_request
from tests.api.node import NOW_MS, Node


class InterleavingRecorder:
    """Records a message of Ann just before the entry with the given number."""

    def __init__(self, recorder: EventRecorder, entry_number: int, session_id: str) -> None:
        self.next_timestamp_ms = recorder.next_timestamp_ms
        self._recorder = recorder
        self._entries_left = entry_number
        self._session_id = session_id

    async def record(self, events: Sequence[Event], began_ms: int | None = None) -> Receipt:
        self._entries_left -= 1
        if self._entries_left == 0:
            created = SessionCreated(session_id=self._session_id, at_ms=NOW_MS, user_id="ann")
            message = MessageAppended(
                session_id=self._session_id, at_ms=NOW_MS, message_id="late", role="user", text="late", tokens=1
            )
            await self._recorder.record([created, message])
        return await self._recorder.record(events, began_ms)


@pytest.mark.parametrize("session_id", ["old", "new"])
@pytest.mark.parametrize(("entry_number", "status"), [(1, 412), (2, 412), (3, 200)], ids=["session", "home", "user"])
async def test_a_write_before_any_entry_of_the_deletion_stays(
    node: Node, http: aiohttp.ClientSession, session_id: str, entry_number: int, status: int
) -> None:
    await add_message(http, "old", user_id="ann")
    services = node.services()
    services = dataclasses.replace(services, recorder=InterleavingRecorder(services.recorder, entry_number, session_id))
    server = HttpServer(build_application(services), host="127.0.0.1", port=0, stop_s=1)
    await server.start()

    async with (
        aiohttp.ClientSession(server.url) as client,
        client.delete("/users/ann?if_unchanged_since=1") as response,
    ):
        await response.read()
    await server.stop()

    assert response.status == status
    assert (await send_request(http, "GET", f"/sessions/{session_id}/messages/late"))["content"] == "late"


async def test_nothing_is_deleted_of_a_user_who_has_changed(http: aiohttp.ClientSession) -> None:
    for session_id in ("first", "second"):
        await add_message(http, session_id, user_id="ann")

    response = await http.delete("/users/ann?if_unchanged_since=1")

    assert (response.status, (await response.json())["code"]) == (412, "user_changed")
    assert (await send_request(http, "GET", "/users/ann"))["counts"]["sessions"] == 2
