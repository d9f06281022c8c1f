# Made from asynchronous/events.py by tools/client_twin.py: change it there.
"""The stream of events in the log: after a broken connection it resumes where it ended, on any node."""

import logging
from collections.abc import Generator, Iterator, Mapping
from typing import Final, Self

import httpx2
import msgspec

from engram_client import routes
from engram_client.call import Call, Value, as_it_is
from engram_client.concurrency import pause
from engram_client.responses import reason_of, stranger
from engram_client.retry import WAIT_S
from engram_client.sse_parser import EventReader
from engram_client.synchronous.transport import Exchange
from engram_client.wire import EventView

STREAM: Final = "text/event-stream"

SILENCE_S: Final = 45.0
"""Read timeout: a node sends a heartbeat every 15 seconds."""

_log = logging.getLogger("engram_client")


class Events(Iterator[EventView]):
    """All events after a position in the log, then new ones as they happen, each event once; it never ends by itself.

    One exception: if the stream resumes within a log entry of which something was erased meanwhile, the whole entry may be repeated.
    """

    def __init__(self, exchange: Exchange, query: Mapping[str, Value], last_id: str) -> None:
        self.last_id = last_id
        """The id of the last event that was returned: another stream with `after=last_id` resumes there."""
        self._exchange = exchange
        self._query = query
        self._events = self._follow()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> EventView:
        return next(self._events)

    def close(self) -> None:
        """Close the stream; without this it is closed when the last reference to it is gone."""
        self._events.close()

    def _follow(self) -> Generator[EventView]:
        while True:
            response = self._exchange.ask(self._call())
            reader = EventReader()
            try:
                kind = response.headers.get("Content-Type", "")
                if not kind.startswith(STREAM):
                    raise stranger(response, kind)
                for data in response.iter_bytes():
                    for sent in reader.feed(data):
                        self.last_id = sent.event_id
                        if sent.event is not None:
                            yield sent.event
            except httpx2.RequestError as error:
                _log.info("the event stream was interrupted: %s", reason_of(error))
            except msgspec.MsgspecError as error:
                raise stranger(response, str(error)) from error
            finally:
                response.close()
            pause(WAIT_S)

    def _call(self) -> Call[httpx2.Response]:
        return Call(
            route=routes.LIST_EVENTS,
            read=as_it_is,
            query=self._query,
            headers={"Accept": STREAM, "Last-Event-ID": self.last_id},
            is_stream=True,
            silence_s=SILENCE_S,
        )
