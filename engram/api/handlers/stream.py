"""The log as a stream of server-sent events: past events, then new ones until the client disconnects.

A stream holds one batch of the log at a time and reads the next when the client has taken it, so a slow client delays no
other. `Last-Event-ID` resumes without gaps or repeats.
"""

import re
from collections.abc import AsyncGenerator, Sequence
from typing import NamedTuple

from engram.api.handler_services import HandlerServices
from engram.api.handlers.history import EventsQuery, latest_events, page_of_events, wanted_of
from engram.api.http.open_streams import ENDLESS
from engram.api.http.responses import Answer, Stream
from engram.api.http.validation_errors import shown
from engram.api.memory.events import EventFilter
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import READ_PROBLEMS, Route
from engram.api.schemas.events import EventPage, LoggedEvent, write_event
from engram.errors import InvalidError, NotReadyError

MEDIA_TYPE = "text/event-stream"
LAST_EVENT_ID = "Last-Event-ID"

BATCHES_A_HEARTBEAT = 64
"""Batches without a matching event after which the client gets the position of the stream."""

_HEADERS = {"Cache-Control": "no-store", "X-Accel-Buffering": "no"}
_BEGINNING = b"retry: 1000\n\n"
"""A browser reconnects after a second."""

_event_id = re.compile(r"([0-9]{1,18})(?:\.([0-9]{1,7})/([0-9]{1,7}))?", re.ASCII)


class Seen(NamedTuple):
    """How far a client has read: all of the log `up_to`, and `events` of the `total` of the next entry."""

    up_to: int
    events: int = 0
    total: int = 0

    def includes(self, happened: LoggedEvent) -> bool:
        """Return whether the client has seen an event after `up_to`.

        An entry that has lost events since, by an erasure, is sent again as a whole.
        """
        place = happened.place
        return place.log_index == self.up_to + 1 and place.total == self.total and place.position < self.events


async def list_events(call: QueryContext[EventsQuery]) -> Answer:
    """List the events of the log, a page at a time; with `Accept: text/event-stream`, stream them and all new ones."""
    wanted = wanted_of(call, call.query.session_id)
    if MEDIA_TYPE in call.request.headers.get("Accept", ""):
        return stream_events(call, wanted)
    return await (latest_events if call.query.order == "desc" else page_of_events)(call, wanted)


def stream_events(call: QueryContext[EventsQuery], wanted: EventFilter) -> Stream:
    """Return the event stream for a request.

    Raises:
        InvalidError: `Last-Event-ID` is not the id of a streamed event, or the query has parameters that are for pages only.
    """
    if call.query.cursor is not None:
        raise InvalidError(f"cursor is for pages; a stream resumes by after or {LAST_EVENT_ID}")
    if call.query.order == "desc":
        raise InvalidError("order is 'desc', which is for pages; a stream takes 'asc'")
    said = call.request.headers.get(LAST_EVENT_ID)
    seen = Seen(call.query.after) if said is None else read_event_id(said)
    return Stream(_stream(call, wanted, seen), MEDIA_TYPE, _HEADERS)


def read_event_id(text: str) -> Seen:
    """Return the stream position after the event with this id.

    Raises:
        InvalidError: The id is malformed.
    """
    match = _event_id.fullmatch(text)
    if match is None:
        raise InvalidError(
            f"{LAST_EVENT_ID} is {shown(text)}; it takes the id of an event of a stream, such as '42' or '42.2/5'"
        )
    index, events, total = (int(part or 0) for part in match.groups())
    return Seen(index) if not total else Seen(index - 1, events, total)


async def _stream(call: RequestContext, wanted: EventFilter, seen: Seen) -> AsyncGenerator[bytes]:
    node = call.node
    with node.streams.admit():
        call.request[ENDLESS] = True
        yield _BEGINNING
        quiet, reached = 0, seen.up_to
        while not _is_over(call):
            if call.applied_index <= reached:
                quiet += await _wait_for_more(node, reached)
                if quiet >= node.streams.looks_a_heartbeat:
                    quiet = 0
                    yield _heartbeat(reached)
                continue
            part, reached = await _read(call, wanted, reached, seen)
            quiet = 0
            yield part


async def _read(call: RequestContext, wanted: EventFilter, reached: int, seen: Seen) -> tuple[bytes, int]:
    """Return the next matching events after the index `reached`, and the index up to which the log was read."""
    up_to = call.applied_index
    await call.memory.events.wait_clean()
    for _ in range(BATCHES_A_HEARTBEAT):
        batch = await call.memory.events.read(wanted, reached, up_to)
        reached = batch.reached
        part = b"".join(
            write_event(each, with_vectors=wanted.with_vectors) for each in batch.events if not seen.includes(each)
        )
        if part:
            return part, reached
        if reached >= up_to:
            return b"", reached
    return _heartbeat(reached), reached


def _heartbeat(reached: int) -> bytes:
    """Return a heartbeat. Its id lets a client that resumes skip entries without matching events."""
    return b"id: %d\n: nothing else up to here\n\n" % reached


async def _wait_for_more(node: HandlerServices, reached: int) -> int:
    """Wait up to `look_s` for an entry after the index `reached`; return 1 when there was none."""
    try:
        await node.applied.wait_applied(reached + 1, node.streams.look_s)
    except NotReadyError:
        return 1
    return 0


def _is_over(call: RequestContext) -> bool:
    transport = call.request.transport
    is_gone = transport is None or transport.is_closing()
    return is_gone or call.is_over


ROUTES: Sequence[Route] = (
    Route(
        "GET", "/events", list_events, needs="read", tag="events", answer=EventPage, stream_type=MEDIA_TYPE,
        request_headers=[LAST_EVENT_ID],
        problems=["invalid_cursor", "overloaded", *READ_PROBLEMS],
    ),
)  # fmt: skip
