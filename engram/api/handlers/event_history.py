"""Events of the log in order, without erased ones.

A read waits until everything deleted up to its index is erased from the log. Events that the state machine refused are left out
unless asked for.
"""

from collections.abc import Sequence
from typing import Annotated, Final, Literal, get_args

from msgspec import Meta

from engram.api.handlers.sessions import require_session
from engram.api.http.cursors import PAGE_BYTES_MAX, decode_cursor, encode_cursor, page_reply
from engram.api.http.responses import Reply
from engram.api.http.validation_errors import quote_text
from engram.api.memory.events import BATCH_ENTRIES, FIRST_BATCH_ENTRIES, EventFilter
from engram.api.query_params import AfterIndexParam, PageQuery, SessionIdParam
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import READ_PROBLEMS, Route
from engram.api.schemas.events import (
    EventHistory,
    EventPage,
    EventPosition,
    EventType,
    EventView,
    LoggedEvent,
    view_event,
)
from engram.errors import InvalidError
from engram.projections.primary.rows import SessionRow
from engram.projections.state_machine.state import ENTRY_BITS, first_slot, slot_log_index

SCAN_ENTRIES_MAX = 8_192
"""Most entries that one page reads, however few events match: a second or two of work."""

INCLUDE_OPTIONS: Final = ("vectors", "refused")


def check_include(name: str, text: str) -> str:
    """Return `text` if it has nothing but words of INCLUDED, with commas between them."""
    if not set(text.split(",")) <= set(INCLUDE_OPTIONS):
        words = ", ".join(map(repr, INCLUDE_OPTIONS))
        raise InvalidError(f"{name} is {quote_text(text)}; it takes any of {words}, with commas between them")
    return text


def check_event_types(name: str, text: str) -> str:
    """Return `text` if it has nothing but names of events, with commas between them."""
    event_types = get_args(EventType)
    if not set(text.split(",")) <= set(event_types):
        raise InvalidError(
            f"{name} is {quote_text(text)}; it takes any of {', '.join(event_types)}, with commas between them"
        )
    return text


class HistoryQuery(PageQuery, frozen=True, kw_only=True):
    """Which events, and how much of them."""

    include: (
        Annotated[
            str,
            Meta(
                description="`vectors` adds the vectors in Base64; `refused` adds events that changed nothing. Separate both by a comma.",
                extra_json_schema={"pattern": "^({0})(,({0}))*$".format("|".join(INCLUDE_OPTIONS))},
                extra={"read": check_include},
            ),
        ]
        | None
    ) = None
    types: (
        Annotated[
            str,
            Meta(
                description="Only events of these types, as in `FactPinned,FactUnpinned`. A page can then be empty without being the last.",
                extra_json_schema={"pattern": "^({0})(,({0}))*$".format("|".join(get_args(EventType)))},
                extra={"read": check_event_types},
            ),
        ]
        | None
    ) = None


class SessionHistoryQuery(HistoryQuery, frozen=True, kw_only=True):
    """Which events of a session."""

    order: Annotated[Literal["asc", "desc"], Meta(description="Log order, or the latest first.")] = "asc"


class EventsQuery(HistoryQuery, frozen=True, kw_only=True):
    """Which events of the whole log."""

    after: AfterIndexParam = 0
    session_id: SessionIdParam | None = None
    order: Annotated[Literal["asc", "desc"], Meta(description="Log order, or the latest first: for pages alone.")] = (
        "asc"
    )


async def get_history(context: QueryContext[SessionHistoryQuery]) -> Reply:
    """List the events of a session that took effect, oldest first or newest first.

    It begins with the creation of the session.
    """
    await wait_for_erasures(context)
    return await history_page_reply(context, await require_session(context, context.path_params[0]))


async def history_page_reply(context: QueryContext[SessionHistoryQuery], session: SessionRow) -> Reply:
    """Return a page of the events of a session, or of a namespace, after `wait_for_erasures`.

    A cursor holds the position at which its page begins; a negative one stands for the page that ends before that position.
    """
    event_filter = build_event_filter(context, session.session_id)
    is_latest_first = context.query.order == "desc"
    list_key = _build_list_key(
        "history",
        context.memory.tenant,
        session.session_key,
        event_filter=event_filter,
        is_latest_first=is_latest_first,
    )
    first = first_slot(context.read_index + 1) - 1 if is_latest_first else first_slot(session.session_key)
    position = _start_position(context.query.cursor, list_key, first)
    is_before, start_slot = position < 0, abs(position)
    step = -1 if is_latest_first != is_before else 1
    events, next_slot = await _scan_session_events(
        context, session, event_filter, start_slot + step if is_before else start_slot, step
    )
    after, before = next_slot, None if context.query.cursor is None else -start_slot
    if is_before:
        events, after, before = events[::-1], start_slot, None if next_slot is None else step - next_slot
    views = _view_events(events, event_filter)

    def page(count: int) -> EventHistory:
        next_position = _encode_position(events[count].location) if count < len(events) else after
        return EventHistory(
            events=views[:count],
            next_cursor=_optional_cursor(next_position, list_key),
            previous_cursor=_optional_cursor(before, list_key),
        )

    return page_reply(views, page)


async def _scan_session_events(
    context: QueryContext[SessionHistoryQuery], session: SessionRow, event_filter: EventFilter, start: int, step: int
) -> tuple[Sequence[LoggedEvent], int | None]:
    """Return one page of events, ascending or descending from `start`, and where the next one begins, if there may be more."""
    events: list[LoggedEvent] = []
    scanned_entries, limit = 0, context.query.limit
    async for batch in context.memory.events.read_session(
        session, slot_log_index(start) - step, event_filter, descending=step < 0
    ):
        events += [event for event in batch.events if step * (_encode_position(event.location) - start) >= 0]
        scanned_entries += batch.entry_count
        if len(events) > limit:
            return events[:limit], _encode_position(events[limit].location)
        if _exceeds_page(events, limit):
            return events, _encode_position(events[-1].location) + step
        if scanned_entries >= SCAN_ENTRIES_MAX:
            return events, first_slot(batch.last_index) - 1 if step < 0 else first_slot(batch.last_index + 1)
    return events, None


async def events_page_reply(context: QueryContext[EventsQuery], event_filter: EventFilter) -> Reply:
    """Return a page of the whole log's events, in log order."""
    await wait_for_erasures(context)
    after, limit, up_to = context.query.after, context.query.limit, context.read_index
    list_key = _build_list_key(
        "events", context.memory.tenant, after, event_filter.session_id, event_filter=event_filter
    )
    position = _start_position(context.query.cursor, list_key, first_slot(after + 1))
    reached, entries = slot_log_index(position) - 1, FIRST_BATCH_ENTRIES
    events: list[LoggedEvent] = []
    stop = min(up_to, reached + SCAN_ENTRIES_MAX)
    while reached < stop and not _exceeds_page(events, limit):
        batch = await context.memory.events.read(event_filter, reached, up_to, min(entries, stop - reached))
        events += _events_from_position(batch.events, position)
        reached, entries = batch.last_index, min(2 * entries, BATCH_ENTRIES)
    views = _view_events(events[:limit], event_filter)

    def page(count: int) -> EventPage:
        next_cursor = _cursor_after_events(events, count, list_key)
        if next_cursor is None and reached < up_to:
            next_cursor = encode_cursor(first_slot(reached + 1), list_key)
        return EventPage(events=views[:count], next_cursor=next_cursor, index=max(after, up_to))

    return page_reply(views, page)


async def latest_events_reply(context: QueryContext[EventsQuery], event_filter: EventFilter) -> Reply:
    """Return a page of the whole log's events, the latest first. A cursor holds the position of the next one."""
    await wait_for_erasures(context)
    after, limit = context.query.after, context.query.limit
    list_key = _build_list_key(
        "events", context.memory.tenant, after, event_filter.session_id, event_filter=event_filter, is_latest_first=True
    )
    position = _start_position(context.query.cursor, list_key, first_slot(context.read_index + 1) - 1)
    last, entries = slot_log_index(position), FIRST_BATCH_ENTRIES
    page_events: list[LoggedEvent] = []
    stop = max(after, last - SCAN_ENTRIES_MAX)
    while last > stop and not _exceeds_page(page_events, limit):
        first = max(stop, last - entries)
        window_events: list[LoggedEvent] = []
        reached = first
        while reached < last:  # a read can return fewer entries than it is asked for
            batch = await context.memory.events.read(event_filter, reached, last, last - reached)
            window_events += batch.events
            reached = batch.last_index
        page_events += [event for event in reversed(window_events) if _encode_position(event.location) <= position]
        last, entries = first, min(2 * entries, BATCH_ENTRIES)
    views = _view_events(page_events[:limit], event_filter)

    def page(count: int) -> EventPage:
        next_cursor = _cursor_after_events(page_events, count, list_key)
        if next_cursor is None and last > after:
            next_cursor = encode_cursor(first_slot(last + 1) - 1, list_key)
        return EventPage(events=views[:count], next_cursor=next_cursor, index=max(after, context.read_index))

    return page_reply(views, page)


async def wait_for_erasures(context: RequestContext) -> None:
    """Set the index to read at, and wait until everything deleted up to it is erased from the log.

    Raises:
        NotReadyError: It was not, in time.
    """
    context.read_index = context.applied_index
    await context.memory.events.wait_for_erasures()


def build_event_filter(context: QueryContext[HistoryQuery], session_id: str | None) -> EventFilter:
    """Return the event filter for the query of a request."""
    include = (context.query.include or "").split(",")
    types = None if context.query.types is None else frozenset(context.query.types.split(","))
    return EventFilter(session_id, "refused" in include, "vectors" in include, types)


def _build_list_key(*list_key: object, event_filter: EventFilter, is_latest_first: bool = False) -> Sequence[object]:
    """Return the parameters that identify a list, so that it rejects the cursors of other lists."""
    types_key = () if event_filter.types is None else (sorted(event_filter.types),)
    order = ("desc",) if is_latest_first else ()
    return (*list_key, event_filter.with_refused, event_filter.with_vectors, *types_key, *order)


def _start_position(cursor: str | None, list_key: Sequence[object], default: int) -> int:
    return default if cursor is None else decode_cursor(cursor, list_key)


def _encode_position(position: EventPosition) -> int:
    return (position.log_index << ENTRY_BITS) + position.position


def _events_from_position(events: Sequence[LoggedEvent], position: int) -> list[LoggedEvent]:
    return [event for event in events if _encode_position(event.location) >= position]


def _exceeds_page(events: Sequence[LoggedEvent], limit: int) -> bool:
    """Return whether there is more than fits a page."""
    return len(events) > limit or sum(map(_event_text_length, events)) > PAGE_BYTES_MAX


def _event_text_length(logged: LoggedEvent) -> int:
    """Return the length of what may be long in an event: the parts of a message, or the value of a document."""
    return sum(len(getattr(logged.event, name, None) or "") for name in ("text", "data", "original", "value"))


def _view_events(events: Sequence[LoggedEvent], event_filter: EventFilter) -> list[EventView]:
    return [view_event(event, with_vectors=event_filter.with_vectors) for event in events]


def _optional_cursor(position: int | None, list_key: Sequence[object]) -> str | None:
    return None if position is None else encode_cursor(position, list_key)


def _cursor_after_events(events: Sequence[LoggedEvent], count: int, list_key: Sequence[object]) -> str | None:
    """Return the cursor of the page after the first `count` events; None when none of `events` is left."""
    return encode_cursor(_encode_position(events[count].location), list_key) if len(events) > count else None


ROUTES: Sequence[Route] = (
    Route(
        "GET", "/sessions/{session_id}/history", get_history, needs="read", tag="sessions", response=EventHistory,
        problems=["invalid_cursor", "session_not_found", *READ_PROBLEMS],
    ),
)  # fmt: skip
