"""The log as a stream of server-sent events: past events, then new ones until the client disconnects.

A stream holds one batch of the log at a time and reads the next when the client has taken it, so a slow client delays no
other. `Last-Event-ID` resumes without gaps or repeats.
"""

import re
from collections.abc import AsyncGenerator, Sequence
from typing import NamedTuple

from engram.api.auth.login import extract_cookie_tokens
from engram.api.handler_services import HandlerServices
from engram.api.handlers.event_history import EventsQuery, build_event_filter, events_page_reply, latest_events_reply
from engram.api.http.open_streams import ENDLESS_STREAM_KEY, OpenStream
from engram.api.http.responses import HandlerResult, StreamReply
from engram.api.http.validation_errors import quote_text
from engram.api.memory.events import EventFilter
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import READ_PROBLEMS, Route
from engram.api.schemas.events import EventPage, LoggedEvent, format_sse_event
from engram.errors import InvalidError, NotReadyError

MEDIA_TYPE = "text/event-stream"
LAST_EVENT_ID = "Last-Event-ID"

BATCHES_PER_HEARTBEAT = 64
"""Batches without a matching event after which the client gets the position of the stream."""

_HEADERS = {"Cache-Control": "no-store", "X-Accel-Buffering": "no"}
_RETRY_PREAMBLE = b"retry: 1000\n\n"
"""A browser reconnects after a second."""

_EVENT_ID_PATTERN = re.compile(r"([0-9]{1,18})(?:\.([0-9]{1,7})/([0-9]{1,7}))?", re.ASCII)


class StreamPosition(NamedTuple):
    """How far a client has read: all of the log `up_to`, and `events` of the `total` of the next entry."""

    up_to: int
    events: int = 0
    total: int = 0

    def includes(self, logged: LoggedEvent) -> bool:
        """Return whether the client has seen an event after `up_to`.

        An entry that has lost events since, by an erasure, is sent again as a whole.
        """
        position = logged.location
        return position.log_index == self.up_to + 1 and position.total == self.total and position.position < self.events


async def list_events(context: QueryContext[EventsQuery]) -> HandlerResult:
    """List the events of the log, a page at a time; with `Accept: text/event-stream`, stream them and all new ones.

    A page covers about 8 000 log entries at most, so it may be short or empty while `next_cursor` is not null.

    The stream consists of server-sent events, and continues after `Last-Event-ID`, or else after `after`. With 64
    streams open, another gets 503 `overloaded`.
    """
    event_filter = build_event_filter(context, context.query.session_id)
    if MEDIA_TYPE in context.request.headers.get("Accept", ""):
        return stream_events(context, event_filter)
    return await (latest_events_reply if context.query.order == "desc" else events_page_reply)(context, event_filter)


def stream_events(context: QueryContext[EventsQuery], event_filter: EventFilter) -> StreamReply:
    """Return the event stream for a request.

    Raises:
        InvalidError: `Last-Event-ID` is not the id of a streamed event, or the query has parameters that are for pages only.
    """
    if context.query.cursor is not None:
        raise InvalidError(f"cursor is for pages; a stream resumes by after or {LAST_EVENT_ID}")
    if context.query.order == "desc":
        raise InvalidError("order is 'desc', which is for pages; a stream takes 'asc'")
    last_event_id = context.request.headers.get(LAST_EVENT_ID)
    resume_position = StreamPosition(context.query.after) if last_event_id is None else parse_event_id(last_event_id)
    return StreamReply(_generate_stream(context, event_filter, resume_position), MEDIA_TYPE, _HEADERS)


def parse_event_id(text: str) -> StreamPosition:
    """Return the stream position after the event with this id.

    Raises:
        InvalidError: The id is malformed.
    """
    match = _EVENT_ID_PATTERN.fullmatch(text)
    if match is None:
        raise InvalidError(
            f"{LAST_EVENT_ID} is {quote_text(text)}; it takes the id of an event of a stream, such as '42' or '42.2/5'"
        )
    index, events, total = (int(part or 0) for part in match.groups())
    return StreamPosition(index) if not total else StreamPosition(index - 1, events, total)


async def _generate_stream(
    context: RequestContext, event_filter: EventFilter, resume_position: StreamPosition
) -> AsyncGenerator[bytes]:
    node = context.node
    with node.streams.track_stream(extract_cookie_tokens(context.request.headers, context.request.method)) as stream:
        context.request[ENDLESS_STREAM_KEY] = True
        yield _RETRY_PREAMBLE
        idle_polls, reached = 0, resume_position.up_to
        while not _should_end_stream(context, stream):
            if context.applied_index <= reached:
                idle_polls += await _wait_for_next_entry(node, reached)
                if idle_polls >= node.streams.polls_per_heartbeat:
                    idle_polls = 0
                    yield _format_heartbeat(reached)
                continue
            part, reached = await _read_next_events(context, event_filter, reached, resume_position)
            idle_polls = 0
            if not _should_end_stream(context, stream):  # the right may have ended during the read
                yield part


async def _read_next_events(
    context: RequestContext, event_filter: EventFilter, reached: int, resume_position: StreamPosition
) -> tuple[bytes, int]:
    """Return the next matching events after the index `reached`, and the index up to which the log was read."""
    up_to = context.applied_index
    await context.memory.events.wait_for_erasures()
    for _ in range(BATCHES_PER_HEARTBEAT):
        batch = await context.memory.events.read(event_filter, reached, up_to)
        reached = batch.last_index
        part = b"".join(
            format_sse_event(event, with_vectors=event_filter.with_vectors)
            for event in batch.events
            if not resume_position.includes(event)
        )
        if part:
            return part, reached
        if reached >= up_to:
            return b"", reached
    return _format_heartbeat(reached), reached


def _format_heartbeat(reached: int) -> bytes:
    """Return a heartbeat. Its id lets a client that resumes skip entries without matching events."""
    return b"id: %d\n: nothing else up to here\n\n" % reached


async def _wait_for_next_entry(node: HandlerServices, reached: int) -> int:
    """Wait up to `poll_interval_s` for an entry after the index `reached`; return 1 when there was none."""
    try:
        await node.applied.wait_applied(reached + 1, node.streams.poll_interval_s)
    except NotReadyError:
        return 1
    return 0


def _should_end_stream(context: RequestContext, stream: OpenStream) -> bool:
    transport = context.request.transport
    is_disconnected = transport is None or transport.is_closing()
    return is_disconnected or context.node.streams.is_ending or stream.is_logged_out or not context.is_still_authorized


ROUTES: Sequence[Route] = (
    Route(
        "GET", "/events", list_events, needs="read", tag="events", response=EventPage, stream_type=MEDIA_TYPE,
        request_headers=[LAST_EVENT_ID],
        problems=["invalid_cursor", "overloaded", *READ_PROBLEMS],
    ),
)  # fmt: skip
