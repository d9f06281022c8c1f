"""Follow a node's event stream, and check that events arrive in order and include every acknowledged message."""

import asyncio
from collections.abc import AsyncIterator, Iterable
from typing import Any

import aiohttp
import msgspec

from tests.cluster.waiting import pause
from tests.soak.tally import SoakCounters

LINE_BYTES_MAX = 16 * 1024 * 1024
LAG_S_MAX = 60.0
"""The longest allowed delay between a message's acknowledgement and its event, however busy the machine is."""
RECONNECT_S = 0.5
EVENTS_PER_CONNECTION = 2_000
"""After this many events a follower disconnects, and resumes from the last event id."""

_Key = tuple[str, str]


class StreamFollower:
    """Follows the event stream of one node, reconnecting repeatedly."""

    def __init__(self, port: int, tally: SoakCounters) -> None:
        self._port = port
        self._tally = tally
        self._early: set[_Key] = set()
        """Messages whose event arrived before their writer received the acknowledgement."""
        self._awaited: dict[_Key, float] = {}
        """Acknowledged messages whose event has not arrived yet, with the time of the acknowledgement."""
        self._last_id = ""
        self._position = (0, 0)

    async def run(self) -> None:
        """Follow until cancelled."""
        while True:
            try:
                await self._follow()
            except (aiohttp.ClientError, TimeoutError) as error:
                self._tally.refused[f"stream: {type(error).__name__}"] += 1
            await pause(RECONNECT_S)

    def expect(self, key: _Key) -> None:
        """Note that a message was acknowledged."""
        if key in self._early:
            self._early.remove(key)
        else:
            self._awaited[key] = asyncio.get_running_loop().time()

    def stop_expecting(self, key: _Key) -> None:
        """Note that a message is being deleted, so its event may never arrive."""
        self._awaited.pop(key, None)

    def check_overdue(self) -> None:
        """Record a violation for each event that is more than `LAG_S_MAX` late."""
        late_s = asyncio.get_running_loop().time() - LAG_S_MAX
        for key in [key for key, since_s in self._awaited.items() if since_s < late_s]:
            del self._awaited[key]
            self._tally.record_violation(f"event stream: {key} has not come {LAG_S_MAX:g} s after it was acknowledged")

    async def _follow(self) -> None:
        if "/" in self._last_id:  # an entry that has lost events since comes again as a whole
            self._position = (self._position[0], -1)
        count = 0
        async for event_id, event in self._events():
            self._handle_event(event_id, event)
            count += 1
            if count >= EVENTS_PER_CONNECTION:
                return

    def _handle_event(self, event_id: str, event: dict[str, Any]) -> None:
        position = (event["index"], event["position"])
        problem = None if position > self._position else f"{position} comes after {self._position}"
        self._tally.record_check("the event stream is in order", problem)
        self._position, self._last_id = position, event_id
        if event["type"] == "MessageAppended":
            key = (event["session_id"], event["message_id"])
            if self._awaited.pop(key, None) is None:
                self._early.add(key)
            self._tally.checked["every message comes in the event stream"] += 1

    async def _events(self) -> AsyncIterator[tuple[str, dict[str, Any]]]:
        headers = {"Accept": "text/event-stream"} | ({"Last-Event-ID": self._last_id} if self._last_id else {})
        timeout = aiohttp.ClientTimeout(total=None, sock_connect=10, sock_read=60)
        url = f"http://127.0.0.1:{self._port}/events"
        self._tally.requests["stream"] += 1
        async with (
            aiohttp.ClientSession(timeout=timeout, read_bufsize=LINE_BYTES_MAX) as http,
            http.get(url, headers=headers) as response,
        ):
            response.raise_for_status()
            event_id = ""
            async for raw in response.content:
                name, _, value = raw.partition(b": ")
                if name == b"id":
                    event_id = value.decode().strip()
                elif name == b"data":
                    yield event_id, msgspec.json.decode(value)


class WriteNotifier:
    """Notifies all stream followers of the clients' writes and deletions."""

    def __init__(self, followers: Iterable[StreamFollower]) -> None:
        self._followers = list(followers)

    def notify_written(self, session_id: str, message_ids: Iterable[str]) -> None:
        """Note that messages were acknowledged."""
        for message_id in message_ids:
            for follower in self._followers:
                follower.expect((session_id, message_id))

    def notify_forgotten(self, session_id: str, message_ids: Iterable[str]) -> None:
        """Note that messages are about to be deleted."""
        for message_id in message_ids:
            for follower in self._followers:
                follower.stop_expecting((session_id, message_id))
