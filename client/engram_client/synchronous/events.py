# Made from asynchronous/events.py by tools/generate_sync_client.py: change it there.
"""The stream of events in the log: after a broken connection it resumes where it ended, on any node."""

import logging
from collections.abc import Generator, Iterator, Mapping
from typing import Final, Self

import httpx2
import msgspec

from engram_client.concurrency import sleep
from engram_client.http import routes
from engram_client.http.call import ApiCall, QueryValue, raw_response
from engram_client.http.responses import describe_network_error, foreign_response_error
from engram_client.http.retry import BACKOFF_S
from engram_client.http.sse_parser import SseParser
from engram_client.synchronous.transport import Transport
from engram_client.wire import EventView

SSE_CONTENT_TYPE: Final = "text/event-stream"

READ_TIMEOUT_S: Final = 45.0
"""Read timeout: a node sends a heartbeat every 15 seconds."""

_log = logging.getLogger("engram_client")


class Events(Iterator[EventView]):
    """All events after a position in the log, then new ones as they happen, each event once; it never ends by itself.

    One exception: if the stream resumes within a log entry of which something was erased meanwhile, the whole entry may be repeated.
    """

    def __init__(self, transport: Transport, query: Mapping[str, QueryValue], last_id: str) -> None:
        self.last_id = last_id
        """The id of the last event that was returned: another stream with `after=last_id` resumes there."""
        self._transport = transport
        self._query = query
        self._events = self._stream_events()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> EventView:
        return next(self._events)

    def close(self) -> None:
        """Close the stream; without this it is closed when the last reference to it is gone."""
        self._events.close()

    def _stream_events(self) -> Generator[EventView]:
        while True:
            response = self._transport.request(self._build_call())
            parser = SseParser()
            try:
                content_type = response.headers.get("Content-Type", "")
                if not content_type.startswith(SSE_CONTENT_TYPE):
                    raise foreign_response_error(response, content_type)
                for chunk in response.iter_bytes():
                    for block in parser.feed(chunk):
                        self.last_id = block.event_id
                        if block.event is not None:
                            yield block.event
            except httpx2.RequestError as error:
                _log.info("the event stream was interrupted: %s", describe_network_error(error))
            except msgspec.MsgspecError as error:
                raise foreign_response_error(response, str(error)) from error
            finally:
                response.close()
            sleep(BACKOFF_S)

    def _build_call(self) -> ApiCall[httpx2.Response]:
        return ApiCall(
            route=routes.LIST_EVENTS,
            read_response=raw_response,
            query=self._query,
            headers={"Accept": SSE_CONTENT_TYPE, "Last-Event-ID": self.last_id},
            is_stream=True,
            read_timeout_s=READ_TIMEOUT_S,
        )
