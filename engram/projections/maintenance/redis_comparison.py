"""Compare Redis with the primary store: every session, message and fact that it has; nothing is changed.

Any key may have expired or been evicted, so an absent one is no difference. Those that are left must be right.
"""

from collections.abc import AsyncIterator, Callable, Container, Iterator, Sequence
from functools import partial
from typing import Final, NamedTuple

from engram.projections.maintenance import comparison
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import FactRow, MessageRow, SessionName, SessionRow
from engram.projections.redis.client import RedisStore
from engram.projections.redis.layout import (
    FORMAT,
    RawSession,
    SessionWindow,
    UnreadableValueError,
    decode_facts,
    decode_header,
    decode_messages,
    decode_state,
)
from engram.projections.redis.queries import (
    find_missing_sessions,
    read_session_versions,
    read_session_window,
    read_session_windows,
)

PAGE_SESSIONS: Final = 32
"""Sessions compared at the same time, if their messages are short."""

TRIES: Final = 3
"""How often a session that differs is compared again: a running node writes meanwhile."""


class SessionDifference(NamedTuple):
    """Something that is not in Redis as the primary store has it."""

    name: SessionName
    subject: str
    """`session`, `message m1`, or `fact f1`."""
    log_index: int
    """The entry of the log that made it so in the primary store; 0 when nothing did."""
    what: str
    is_behind: bool = False
    """Redis has an earlier state of the session, which the node's next start or next write brings up to date."""

    def to_store_difference(self) -> comparison.StoreDifference:
        """Return it as a finding of a job."""
        model, _, key = self.subject.partition(" ")
        return comparison.StoreDifference("redis", model, self.name.session_id, key, self.log_index, self.what)


async def find_differences(
    redis: RedisStore,
    source: PrimaryReads,
    *,
    log_store: str,
    waiting: Callable[[], Container[SessionName]] = tuple,
    progress: Callable[[int, int], None] = lambda _sessions, _absent: None,
) -> AsyncIterator[SessionDifference]:
    """Yield what differs: the first difference of every session, in the order of their creation, then surplus keys.

    `log_store` is the store id of the log. `progress` gets the number of sessions in each page, and how many of them
    have no key in Redis. On a running node `waiting` is `RedisFeed.pending_sessions`: sessions that are about to be
    written are left out.

    Raises:
        RedisFailedError: Redis failed.
    """
    after = 0
    while page := await source.run_query(partial(read_session_versions, after=after, limit=PAGE_SESSIONS)):
        probes = await redis.probe_sessions([stamp.name for stamp in page])
        present = [stamp.name for stamp, probe in zip(page, probes, strict=True) if probe.has_keys]
        for name in await _find_differing_sessions(redis, source, present, log_store):
            if (difference := await _compare_with_retries(redis, source, name, log_store, waiting)) is not None:
                yield difference
        after = page[-1].session_key
        progress(len(page), len(page) - len(present))
    async for difference in _find_surplus_keys(redis, source):
        yield difference


async def _find_differing_sessions(
    redis: RedisStore, source: PrimaryReads, names: Sequence[SessionName], log_store: str
) -> list[SessionName]:
    """Return the sessions that differ at a first look, which takes as many at a time as fill a batch."""
    differing: list[SessionName] = []
    while names:
        windows = await source.run_query(partial(read_session_windows, names=names, window=redis.window))
        for expected, stored in zip(windows, await redis.read(names[: len(windows)], redis.window), strict=True):
            if expected is not None and any(_compare_session(expected, stored, log_store)):
                differing.append(expected.name)
        names = names[len(windows) :]
    return differing


async def _compare_with_retries(
    redis: RedisStore,
    source: PrimaryReads,
    name: SessionName,
    log_store: str,
    waiting: Callable[[], Container[SessionName]],
) -> SessionDifference | None:
    """Return what differs in a session, if it still does after several reads: it may be written meanwhile."""
    difference: SessionDifference | None = None
    for _ in range(TRIES):
        if name in waiting():
            return None
        expected = await source.run_query(partial(read_session_window, name=name, window=redis.window))
        if expected is None:
            return None  # deleted meanwhile
        [stored] = await redis.read([name], redis.window)
        difference = next(_compare_session(expected, stored, log_store), None)
        if difference is None:
            return None
    return difference


async def _find_surplus_keys(redis: RedisStore, source: PrimaryReads) -> AsyncIterator[SessionDifference]:
    cursor = 0
    while True:
        scanned = await redis.scan(cursor)
        for name in await source.run_query(partial(find_missing_sessions, names=sorted(scanned.names))):
            yield SessionDifference(name, "session", 0, "it is in Redis, but not in the primary store")
        for key in scanned.stray_keys:
            yield SessionDifference(SessionName("", ""), f"key {key.decode(errors='replace')}", 0, "it means nothing")
        cursor = scanned.cursor
        if cursor == 0:
            return


def _compare_session(expected: SessionWindow, stored: RawSession, log_store: str) -> Iterator[SessionDifference]:
    if stored.header is not None:
        yield from _compare_header(expected, stored.header, log_store)
        yield from _compare_contents(expected, stored)
        return
    # Without the header, only the state tells whether the other keys are merely behind.
    state = decode_state(stored.state)
    is_behind = state is None or not state.complete or state.applied < expected.session.updated_index
    for difference in _compare_contents(expected, stored):
        yield difference._replace(is_behind=is_behind)


def _compare_header(expected: SessionWindow, header: bytes, log_store: str) -> Iterator[SessionDifference]:
    session = expected.session
    decoded_header = decode_header(header)
    if decoded_header is None or decoded_header[0].format != FORMAT or decoded_header[0].store != log_store:
        what = "in Redis it is another store's or version's"
        yield SessionDifference(expected.name, "session", session.updated_index, what)
        return
    actual = decoded_header[1]
    if (actual.session_key, actual.updated_index) != (session.session_key, session.updated_index):
        what = f"in Redis it is as of entry {actual.updated_index}"
        is_behind = actual.updated_index < session.updated_index
        yield SessionDifference(expected.name, "session", session.updated_index, what, is_behind=is_behind)
        return
    yield from _compare_session_row(expected, actual)


def _compare_contents(expected: SessionWindow, stored: RawSession) -> Iterator[SessionDifference]:
    try:
        messages, facts = decode_messages(stored.messages), decode_facts(stored.facts)
    except UnreadableValueError as error:
        yield SessionDifference(
            expected.name, "session", expected.session.updated_index, f"what is stored cannot be read: {error}"
        )
        return
    if messages:
        yield from _compare_messages(expected, messages)
    if facts:
        yield from _compare_facts(expected, facts)


def _compare_session_row(expected: SessionWindow, actual: SessionRow) -> Iterator[SessionDifference]:
    fields = _format_differing_fields(actual._fields, actual, expected.session)
    if fields:
        yield SessionDifference(expected.name, "session", expected.session.updated_index, f"stored {fields} differs")


def _compare_messages(expected: SessionWindow, stored: Sequence[MessageRow]) -> Iterator[SessionDifference]:
    actual = {row.message_id: row for row in stored}
    for row in expected.recent:
        yield from _compare_row(expected, f"message {row.message_id!r}", actual.pop(row.message_id, None), row)
    oldest = expected.recent[0].ordinal if expected.recent else None
    for row in actual.values():
        if oldest is None or row.ordinal >= oldest:  # a list that was added to may reach further back
            yield SessionDifference(
                expected.name, f"message {row.message_id!r}", 0, "it is in Redis, but not in the primary store"
            )


def _compare_facts(expected: SessionWindow, stored: Sequence[FactRow]) -> Iterator[SessionDifference]:
    actual = {row.fact_id: row for row in stored}
    for row in expected.facts:
        yield from _compare_row(expected, f"fact {row.fact_id!r}", actual.pop(row.fact_id, None), row)
    for fact_id in actual:
        yield SessionDifference(expected.name, f"fact {fact_id!r}", 0, "it is in Redis, but not in the primary store")
    if [row.fact_id for row in stored] != [row.fact_id for row in expected.facts]:
        yield SessionDifference(
            expected.name, "session", expected.session.updated_index, "the facts are in another order"
        )


def _compare_row(
    expected: SessionWindow, subject: str, actual: MessageRow | FactRow | None, row: MessageRow | FactRow
) -> Iterator[SessionDifference]:
    if actual is None:
        yield SessionDifference(expected.name, subject, row.log_index, "it is not in Redis")
    elif actual != row:
        yield SessionDifference(
            expected.name,
            subject,
            row.log_index,
            f"stored {_format_differing_fields(row._fields, actual, row)} differs",
        )


def _format_differing_fields(fields: Sequence[str], one: Sequence[object], other: Sequence[object]) -> str:
    return ", ".join(field for field, a, b in zip(fields, one, other, strict=True) if a != b)
