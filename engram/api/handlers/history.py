"""Events of the log in order, without erased ones.

A read waits until everything deleted up to its index is erased from the log. Events that the state machine refused are left out
unless asked for.
"""

from collections.abc import Sequence
from typing import Annotated, Final, Literal, get_args

from msgspec import Meta

from engram.api.handlers.sessions import find_session
from engram.api.http.cursors import PAGE_BYTES_MAX, page_reply, read_cursor, write_cursor
from engram.api.http.responses import Reply
from engram.api.http.validation_errors import shown
from engram.api.memory.events import BATCH_ENTRIES, FIRST_ENTRIES, EventFilter
from engram.api.query_params import AfterIndex, OfSession, PageQuery
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import READ_PROBLEMS, Route
from engram.api.schemas.events import EventHistory, EventPage, EventType, EventView, LoggedEvent, Place, view_event
from engram.errors import InvalidError
from engram.projections.primary.rows import SessionRow
from engram.projections.state_machine.state import ENTRY_BITS, first_slot, log_index_of

SCAN_ENTRIES_MAX = 8_192
"""Most entries that one page reads, however few events match: a second or two of work."""

INCLUDED: Final = ("vectors", "refused")


def check_include(name: str, text: str) -> str:
    """Return `text` if it has nothing but words of INCLUDED, with commas between them."""
    if not set(text.split(",")) <= set(INCLUDED):
        words = ", ".join(map(repr, INCLUDED))
        raise InvalidError(f"{name} is {shown(text)}; it takes any of {words}, with commas between them")
    return text


def check_types(name: str, text: str) -> str:
    """Return `text` if it has nothing but names of events, with commas between them."""
    known = get_args(EventType)
    if not set(text.split(",")) <= set(known):
        raise InvalidError(f"{name} is {shown(text)}; it takes any of {', '.join(known)}, with commas between them")
    return text


class HistoryQuery(PageQuery, frozen=True, kw_only=True):
    """Which events, and how much of them."""

    include: (
        Annotated[
            str,
            Meta(
                description="`vectors`: the vectors themselves. `refused`: also what changed nothing, so marked.",
                extra_json_schema={"pattern": "^({0})(,({0}))*$".format("|".join(INCLUDED))},
                extra={"read": check_include},
            ),
        ]
        | None
    ) = None
    types: (
        Annotated[
            str,
            Meta(
                description="Only events of these types: `FactPinned,FactUnpinned`, say. A page can be empty and not the last.",
                extra_json_schema={"pattern": "^({0})(,({0}))*$".format("|".join(get_args(EventType)))},
                extra={"read": check_types},
            ),
        ]
        | None
    ) = None


class SessionHistoryQuery(HistoryQuery, frozen=True, kw_only=True):
    """Which events of a session."""

    order: Annotated[Literal["asc", "desc"], Meta(description="Log order, or the latest first.")] = "asc"


class EventsQuery(HistoryQuery, frozen=True, kw_only=True):
    """Which events of the whole log."""

    after: AfterIndex = 0
    session_id: OfSession | None = None
    order: Annotated[Literal["asc", "desc"], Meta(description="Log order, or the latest first: for pages alone.")] = (
        "asc"
    )


async def get_history(call: QueryContext[SessionHistoryQuery]) -> Reply:
    """List the events of a session that took effect, oldest first or newest first."""
    await settle(call)
    return await page_of_history(call, await find_session(call, call.segments[0]))


async def page_of_history(call: QueryContext[SessionHistoryQuery], session: SessionRow) -> Reply:
    """Return a page of the events of a session, or of a namespace, after `settle`.

    A cursor holds the position at which its page begins; a negative one stands for the page that ends before that position.
    """
    wanted = wanted_of(call, session.session_id)
    is_latest_first = call.query.order == "desc"
    of = _list("history", call.memory.tenant, session.session_key, wanted=wanted, is_latest_first=is_latest_first)
    first = first_slot(call.read_index + 1) - 1 if is_latest_first else first_slot(session.session_key)
    position = _position(call.query.cursor, of, first)
    is_before, place = position < 0, abs(position)
    step = -1 if is_latest_first != is_before else 1
    found, rest = await _walk(call, session, wanted, place + step if is_before else place, step)
    after, before = rest, None if call.query.cursor is None else -place
    if is_before:
        found, after, before = found[::-1], place, None if rest is None else step - rest
    views = _views(found, wanted)

    def page(count: int) -> EventHistory:
        following = _slot(found[count].place) if count < len(found) else after
        return EventHistory(
            events=views[:count], next_cursor=_cursor(following, of), previous_cursor=_cursor(before, of)
        )

    return page_reply(views, page)


async def _walk(
    call: QueryContext[SessionHistoryQuery], session: SessionRow, wanted: EventFilter, start: int, step: int
) -> tuple[Sequence[LoggedEvent], int | None]:
    """Return one page of events, ascending or descending from `start`, and where the next one begins, if there may be more."""
    found: list[LoggedEvent] = []
    looked, limit = 0, call.query.limit
    async for batch in call.memory.events.of_session(session, log_index_of(start) - step, wanted, descending=step < 0):
        found += [each for each in batch.events if step * (_slot(each.place) - start) >= 0]
        looked += batch.entries
        if len(found) > limit:
            return found[:limit], _slot(found[limit].place)
        if _is_full(found, limit):
            return found, _slot(found[-1].place) + step
        if looked >= SCAN_ENTRIES_MAX:
            return found, first_slot(batch.reached) - 1 if step < 0 else first_slot(batch.reached + 1)
    return found, None


async def page_of_events(call: QueryContext[EventsQuery], wanted: EventFilter) -> Reply:
    """Return a page of the whole log's events, in log order."""
    await settle(call)
    after, limit, up_to = call.query.after, call.query.limit, call.read_index
    of = _list("events", call.memory.tenant, after, wanted.session_id, wanted=wanted)
    position = _position(call.query.cursor, of, first_slot(after + 1))
    reached, entries = log_index_of(position) - 1, FIRST_ENTRIES
    found: list[LoggedEvent] = []
    stop = min(up_to, reached + SCAN_ENTRIES_MAX)
    while reached < stop and not _is_full(found, limit):
        batch = await call.memory.events.read(wanted, reached, up_to, min(entries, stop - reached))
        found += _from(batch.events, position)
        reached, entries = batch.reached, min(2 * entries, BATCH_ENTRIES)
    views = _views(found[:limit], wanted)

    def page(count: int) -> EventPage:
        more = _cursor_at(found, count, of)
        if more is None and reached < up_to:
            more = write_cursor(first_slot(reached + 1), of)
        return EventPage(events=views[:count], next_cursor=more, index=max(after, up_to))

    return page_reply(views, page)


async def latest_events(call: QueryContext[EventsQuery], wanted: EventFilter) -> Reply:
    """Return a page of the whole log's events, the latest first. A cursor holds the position of the next one."""
    await settle(call)
    after, limit = call.query.after, call.query.limit
    of = _list("events", call.memory.tenant, after, wanted.session_id, wanted=wanted, is_latest_first=True)
    position = _position(call.query.cursor, of, first_slot(call.read_index + 1) - 1)
    last, entries = log_index_of(position), FIRST_ENTRIES
    found: list[LoggedEvent] = []
    stop = max(after, last - SCAN_ENTRIES_MAX)
    while last > stop and not _is_full(found, limit):
        first = max(stop, last - entries)
        events: list[LoggedEvent] = []
        reached = first
        while reached < last:  # a read can return fewer entries than it is asked for
            batch = await call.memory.events.read(wanted, reached, last, last - reached)
            events += batch.events
            reached = batch.reached
        found += [each for each in reversed(events) if _slot(each.place) <= position]
        last, entries = first, min(2 * entries, BATCH_ENTRIES)
    views = _views(found[:limit], wanted)

    def page(count: int) -> EventPage:
        more = _cursor_at(found, count, of)
        if more is None and last > after:
            more = write_cursor(first_slot(last + 1) - 1, of)
        return EventPage(events=views[:count], next_cursor=more, index=max(after, call.read_index))

    return page_reply(views, page)


async def settle(call: RequestContext) -> None:
    """Set the index to read at, and wait until everything deleted up to it is erased from the log.

    Raises:
        NotReadyError: It was not, in time.
    """
    call.read_index = call.applied_index
    await call.memory.events.wait_clean()


def wanted_of(call: QueryContext[HistoryQuery], session_id: str | None) -> EventFilter:
    """Return the event filter for the query of a request."""
    include = (call.query.include or "").split(",")
    types = None if call.query.types is None else frozenset(call.query.types.split(","))
    return EventFilter(session_id, "refused" in include, "vectors" in include, types)


def _list(*of: object, wanted: EventFilter, is_latest_first: bool = False) -> Sequence[object]:
    """Return the parameters that identify a list, so that it rejects the cursors of other lists."""
    narrowed = () if wanted.types is None else (sorted(wanted.types),)
    order = ("desc",) if is_latest_first else ()
    return (*of, wanted.with_refused, wanted.with_vectors, *narrowed, *order)


def _position(cursor: str | None, of: Sequence[object], beginning: int) -> int:
    return beginning if cursor is None else read_cursor(cursor, of)


def _slot(place: Place) -> int:
    return (place.log_index << ENTRY_BITS) + place.position


def _from(events: Sequence[LoggedEvent], position: int) -> list[LoggedEvent]:
    return [each for each in events if _slot(each.place) >= position]


def _is_full(found: Sequence[LoggedEvent], limit: int) -> bool:
    """Return whether there is more than fits a page."""
    return len(found) > limit or sum(map(_characters, found)) > PAGE_BYTES_MAX


def _characters(happened: LoggedEvent) -> int:
    """Return the length of what may be long in an event: the parts of a message, or the value of a document."""
    return sum(len(getattr(happened.event, name, None) or "") for name in ("text", "data", "original", "value"))


def _views(found: Sequence[LoggedEvent], wanted: EventFilter) -> list[EventView]:
    return [view_event(each, with_vectors=wanted.with_vectors) for each in found]


def _cursor(position: int | None, of: Sequence[object]) -> str | None:
    return None if position is None else write_cursor(position, of)


def _cursor_at(found: Sequence[LoggedEvent], count: int, of: Sequence[object]) -> str | None:
    """Return the cursor of the page after the first `count` events; None when none of `found` is left."""
    return write_cursor(_slot(found[count].place), of) if len(found) > count else None


ROUTES: Sequence[Route] = (
    Route(
        "GET", "/sessions/{session_id}/history", get_history, needs="read", tag="sessions", answer=EventHistory,
        problems=["invalid_cursor", "session_not_found", *READ_PROBLEMS],
    ),
)  # fmt: skip
