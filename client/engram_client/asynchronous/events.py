"""The stream of events in the log: after a broken connection it resumes where it ended, on any node."""

import logging
from collections.abc import AsyncGenerator, AsyncIterator, Mapping
from typing import Final, Self

import httpx2
import msgspec

from engram_client.asynchronous.transport import AsyncTransport
from engram_client.concurrency import async_sleep
from engram_client.http import routes
from engram_client.http.call import ApiCall, QueryValue, raw_response
from engram_client.http.responses import describe_network_error, foreign_response_error
from engram_client.http.retry import BACKOFF_S
from engram_client.http.sse_parser import SseParser
from engram_client.wire import EventView

SSE_CONTENT_TYPE: Final = "text/event-stream"

READ_TIMEOUT_S: Final = 45.0
"""Read timeout: a node sends a heartbeat every 15 seconds."""

_log = logging.getLogger("engram_client")


class AsyncEvents(AsyncIterator[EventView]):
    """All events after a position in the log, then new ones as they happen, each event once; it never ends by itself.

    One exception: if the stream resumes within a log entry of which something was erased meanwhile, the whole entry may be repeated.
    """

    def __init__(self, transport: AsyncTransport, query: Mapping[str, QueryValue], last_id: str) -> None:
        self.last_id = last_id
        """The id of the last event that was returned: another stream with `after=last_id` resumes there."""
        self._transport = transport
        self._query = query
        self._events = self._stream_events()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> EventView:
        return await anext(self._events)

    async def aclose(self) -> None:
        """Close the stream; without this it is closed when the last reference to it is gone."""
        await self._events.aclose()

    async def _stream_events(self) -> AsyncGenerator[EventView]:
        while True:
            response = await self._transport.request(self._build_call())
            parser = SseParser()
            try:
                content_type = response.headers.get("Content-Type", "")
                if not content_type.startswith(SSE_CONTENT_TYPE):
                    raise foreign_response_error(response, content_type)
                async for chunk in response.aiter_bytes():
                    for block in parser.feed(chunk):
                        self.last_id = block.event_id
                        if block.event is not None:
                            yield block.event
            except httpx2.RequestError as error:
                _log.info("the event stream was interrupted: %s", describe_network_error(error))
            except msgspec.MsgspecError as error:
                raise foreign_response_error(response, str(error)) from error
            finally:
                await response.aclose()
            await async_sleep(BACKOFF_S)

    def _build_call(self) -> ApiCall[httpx2.Response]:
        return ApiCall(
            route=routes.LIST_EVENTS,
            read_response=raw_response,
            query=self._query,
            headers={"Accept": SSE_CONTENT_TYPE, "Last-Event-ID": self.last_id},
            is_stream=True,
            read_timeout_s=READ_TIMEOUT_S,
        )
