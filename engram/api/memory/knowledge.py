"""Statements of one tenant: recorded, forgotten and read."""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from itertools import islice
from typing import Final, Literal, NamedTuple

import msgspec

from engram.api.memory.records import Records
from engram.api.schemas.resources import SessionIfNew
from engram.api.schemas.views import QUOTE_CHARACTERS
from engram.commands import RecordDraft
from engram.errors import ConflictError, NotFoundError
from engram.events import record_name
from engram.knowledge.conflicts import named_by
from engram.knowledge.extraction import found_in
from engram.knowledge.normalization import name_key
from engram.knowledge.statements import (
    COLLECTION,
    SourcedStatement,
    Statement,
    by_topic,
    history,
    statement_from_row,
    topic_of,
)
from engram.projections.primary.queries import EVERY
from engram.projections.primary.rows import MessageRow, RecordRow, SessionRow
from engram.projections.state_machine.state import ENTRY_BITS, Outcome
from engram.recorder import Receipt

STATEMENTS_MAX: Final = 10_000
"""Statements of one session or user: all of them are read to determine which are valid."""

TOLD_MAX: Final = 20
"""Objects that a response lists as ended, and as also current: a user may like thousands of things."""

INLINE_MAX: Final = 1_000
"""More statements are compared in a thread, so that other requests go on."""

MESSAGES_MAX: Final = 200_000
"""Messages and statements of all shared sessions that are read for one response, as many as a search ranks."""


class Shared(NamedTuple):
    """Knowledge that several sessions share."""

    said: Sequence[SourcedStatement]
    speakers: Mapping[str, str]
    """The speaker, by session id: a user, or the session itself where it has none."""
    sessions_left_out: int


class StatementDraft(NamedTuple):
    """A statement to record. It is deleted with its source message, if that is in the same session."""

    statement_id: str
    statement: Statement
    message_id: str | None = None


class Stated(NamedTuple):
    """The result of recording a statement."""

    statement_id: str
    log_index: int
    status: Literal["created", "changed", "duplicate"]
    ended: Sequence[str]
    """Objects that were current, and no longer are."""
    beside: Sequence[str]
    """Other current objects of its subject and relation."""


class Knowledge(Records):
    """Reads and writes statements."""

    async def said(self, session: SessionRow) -> Sequence[SourcedStatement]:
        """Return the statements of a session or a user: those that clients recorded, and those extracted from its messages."""
        found = await self._services.reads.found_in(session, found_in) if self._services.finds_knowledge else ()
        return [
            *(statement_from_row(row, session.session_id) for row in await self._rows(session)),
            *(said._replace(session_id=session.session_id) for said in found),
        ]

    async def shared(self) -> Shared:
        """Return the statements of the tenant's shared sessions; of the latest sessions only, if there are too many."""
        left = MESSAGES_MAX
        said: list[SourcedStatement] = []
        speakers: dict[str, str] = {}
        left_out = 0
        for session in filter(self._sees, await self._services.reads.shared_sessions(self.tenant)):
            left -= session.message_count + session.record_count
            if left < 0 and speakers:
                left_out += 1
                continue
            speakers[session.session_id] = session.user_id or session.session_id
            said += named_by(await self.said(session), session.user_id)
        return Shared(said, speakers, left_out)

    async def state(
        self, session_id: str, owner: SessionIfNew | None, drafts: Sequence[StatementDraft]
    ) -> Sequence[Stated]:
        """Record statements in one entry, except those that exist already.

        Raises:
            NotFoundError: A source message is unknown.
            ConflictError: `statement_conflict`, `too_many_statements`, and what `TenantRecords.put` raises.
        """
        session = await self.session(session_id)
        rows = {} if session is None else {row.key: row for row in await self._rows(session)}
        wanted = [await self._sourced(session, draft) for draft in drafts]
        new = {draft.key: draft for draft in wanted if not _is_there(rows.get(draft.key), draft)}
        _check_count(len(rows.keys() | new.keys()))
        log_index, at_ms = 0, await self.now_ms()
        if new:
            receipt = await self.put(session_id, owner, list(new.values()))
            _check_written(list(new.values()), receipt)
            log_index = receipt.log_index
        elif session is not None:
            self._check_repeated(session, owner)
        written = [
            _stated(draft, rows.get(key), log_index, place, at_ms) for place, (key, draft) in enumerate(new.items())
        ]
        effects = partial(_effects, drafts, rows.values(), written, at_ms)
        told = effects() if len(rows) <= INLINE_MAX else await asyncio.to_thread(effects)
        return [
            Stated(
                draft.key,
                log_index if draft.key in new else rows[draft.key].log_index,
                "duplicate" if draft.key not in new else "changed" if draft.key in rows else "created",
                *effect,
            )
            for draft, effect in zip(wanted, told, strict=True)
        ]

    async def forget(self, session_id: str, statement_id: str) -> Receipt:
        """Forget a statement, with all its versions."""
        return await self.delete(session_id, {record_name(COLLECTION, statement_id): None})

    async def messages_of(self, said: Iterable[SourcedStatement]) -> Mapping[tuple[str, str], MessageRow]:
        """Return excerpts of the source messages of these statements, by session id and message id. Deleted ones are omitted."""
        places = {(each.session_id, each.message_id) for each in said if each.message_id is not None}
        sessions = {session_id: await self.session(session_id) for session_id in {place[0] for place in places}}
        found: dict[tuple[str, str], MessageRow] = {}
        for session_id, message_id in places:
            session = sessions[session_id]
            message = None if session is None else await self.message(session, message_id)
            if message is not None:
                found[session_id, message_id] = message.excerpt(QUOTE_CHARACTERS)
        return found

    async def _rows(self, session: SessionRow) -> Sequence[RecordRow]:
        if not session.record_count:
            return ()
        rows = await self.list(session, limit=EVERY)
        return [row for row in rows if row.collection == COLLECTION and row.value]

    async def _sourced(self, session: SessionRow | None, draft: StatementDraft) -> RecordDraft:
        """Return the record of a statement. Without `valid_from` it is valid from the time of its source message."""
        statement, source_index = draft.statement, 0
        message_id = draft.message_id or statement.message_id
        if message_id is not None:
            place = session if statement.session_id is None else await self.session(statement.session_id)
            message = None if place is None else await self.message(place, message_id)
            if message is None:
                raise NotFoundError("message", message_id)
            if statement.valid_from_ms is None:
                statement = msgspec.structs.replace(statement, valid_from_ms=message.when_ms)
            source_index = message.log_index if draft.message_id else 0
        value = msgspec.json.encode(statement).decode()
        return RecordDraft(
            draft.statement_id, value, COLLECTION, paths=(), message_id=draft.message_id, source_index=source_index
        )


def _stated(draft: RecordDraft, there: RecordRow | None, log_index: int, place: int, at_ms: int) -> SourcedStatement:
    """Return the statement of a record that was just written, in place of `existing` if there was one."""
    slot = (log_index << ENTRY_BITS) + place
    created_at_ms = at_ms if there is None else there.created_at_ms
    row = RecordRow(
        0, slot, "", COLLECTION, draft.key, draft.value, None, draft.message_id, None, at_ms, log_index, created_at_ms,
        slot, at_ms,
    )  # fmt: skip
    return statement_from_row(row)


def _is_there(row: RecordRow | None, draft: RecordDraft) -> bool:
    """Return whether a record has this value already.

    Raises:
        ConflictError: It comes from another message, and would be forgotten with that one.
    """
    if row is not None and row.message_id != draft.message_id:
        said = "no message" if row.message_id is None else f"message {row.message_id!r}"
        raise ConflictError(
            f"statement {row.key!r} comes from {said}: state this under another id", code="statement_conflict"
        )
    return row is not None and row.value == draft.value


def _check_count(count: int) -> None:
    if count > STATEMENTS_MAX:
        raise ConflictError(
            f"there would be {count} statements; one session or user has {STATEMENTS_MAX} at most: forget some",
            code="too_many_statements",
        )


def _check_written(drafts: Sequence[RecordDraft], receipt: Receipt) -> None:
    """Refuse a statement whose message was deleted while it was recorded."""
    for draft, verdict in zip(drafts, receipt.verdicts, strict=True):
        if verdict.outcome is Outcome.UNKNOWN:
            raise NotFoundError("message", draft.message_id or "")
        if verdict.outcome is not Outcome.ACCEPTED:
            raise ConflictError(f"statement {draft.key!r} was changed by others meanwhile", code="statement_conflict")


def _effects(
    drafts: Sequence[StatementDraft], rows: Iterable[RecordRow], written: Sequence[SourcedStatement], at_ms: int
) -> list[tuple[Sequence[str], Sequence[str]]]:
    """Return for each statement the objects that `written` ended, and the other objects that are current."""
    before, added = by_topic(map(statement_from_row, rows)), by_topic(written)
    corrected = {said.statement_id for said in written}
    topics = [topic_of(draft.statement) for draft in drafts]
    then, now = {}, {}
    for topic in set(topics):
        earlier = before.get(topic, ())
        kept = [said for said in earlier if said.statement_id not in corrected]
        then[topic], now[topic] = _current(earlier, at_ms), _current([*kept, *added.get(topic, ())], at_ms)
    return [
        _effect(then[topic], now[topic], name_key(draft.statement.object))
        for draft, topic in zip(drafts, topics, strict=True)
    ]


def _effect(then: Mapping[str, str], now: Mapping[str, str], own: str) -> tuple[Sequence[str], Sequence[str]]:
    """Return the latest of the objects that ended, and of the current ones other than `own_key`, in log order."""
    ended = (thing for key, thing in then.items() if key not in now)
    beside = (thing for key, thing in now.items() if key != own)
    return list(islice(ended, TOLD_MAX))[::-1], list(islice(beside, TOLD_MAX))[::-1]


def _current(said: Iterable[SourcedStatement], at_ms: int) -> Mapping[str, str]:
    """Return the current objects of one topic by their normalized name, newest first."""
    return {name_key(held.object): held.object for held in reversed(history(said)) if held.holds_at(at_ms)}
