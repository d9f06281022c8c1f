"""Prints the state of memory as of one log index: a table for people, one JSON document for programs."""

from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from typing import Final, NamedTuple, TextIO

import msgspec
from msgspec.structs import asdict

from engram.api.http.times import format_time
from engram.api.schemas.record_versions import RecordVersion, view_record_version
from engram.api.schemas.resources import SummaryView
from engram.api.schemas.views import view_fact, view_message, view_session, view_summary
from engram.chat_formats.links import read_link
from engram.cli.text_lines import NOT_KEPT, describe_name_and_link, describe_record, to_printable_line, truncate_line
from engram.errors import NotFoundError
from engram.events import FILES_COLLECTION
from engram.files.records import join_parts, parse_file
from engram.projections.primary.rows import FactRow, MessageRow, RecordRow, SessionRow, SummaryRow
from engram.projections.primary.store import PrimaryStore
from engram.recall.mentions.items import KIND_BY_COLLECTION
from engram.session_ids import describe_session, is_client_session, is_home_session
from engram.util.wording import format_count

PAGE_SIZE: Final = 200
"""Rows that are held at a time."""

FILE_CHARACTERS_MAX: Final = 300
"""How much of a file's text a line shows; --json shows all of it."""


class ReplayedState(NamedTuple):
    """A store with the log applied up to that index, and the tenant whose sessions to show."""

    store: PrimaryStore
    tenant: str


async def print_overview(replayed: ReplayedState, out: TextIO, *, is_json: bool) -> None:
    """Print every session with its counts, the totals, and the digest of each read model."""
    store = replayed.store
    counts, digests = await store.counts(), await store.digest()
    if is_json:
        head = {
            **_build_json_head(store),
            "counts": {
                "sessions": counts.sessions,
                "messages": counts.messages,
                "facts": counts.facts,
                "records": counts.records,
            },
            "digests": digests,
        }
        out.write(_to_json(head)[:-1] + ',"sessions":[')
        await _write_json_items((view_session(row) async for row in _iter_sessions(replayed)), out)
        out.write("]}\n")
        return
    out.write(_format_log_position(store))
    out.write(f"{'index':>8} {'messages':>8} {'facts':>6} {'tokens':>8} {'last change':<24} session\n")
    async for row in _iter_sessions(replayed):
        changed = format_time(row.updated_at_ms)
        numbers = f"{row.session_key:>8} {row.message_count:>8} {row.fact_count:>6} {row.token_count:>8}"
        records = f": {format_count(row.record_count, 'item')}" if row.record_count else ""
        out.write(f"{numbers} {changed:<24} {describe_session(row.session_id)}{records}\n")
    records = f", {format_count(counts.records, 'other item')}" if counts.records else ""
    totals = f"{format_count(counts.sessions, 'session')}, {format_count(counts.messages, 'message')}"
    out.write(f"{totals}, {format_count(counts.facts, 'fact')}{records}\n")
    out.writelines(f"digest of {name:<10} {digest}\n" for name, digest in digests.items())


async def print_session(replayed: ReplayedState, session_id: str, out: TextIO, *, is_json: bool) -> None:
    """Print a session, its facts, summaries, messages and documents, each with the entry that it comes from.

    Raises:
        NotFoundError: It did not exist then, or was deleted since.
    """
    store = replayed.store
    row = await store.session(session_id, replayed.tenant)
    if row is None:
        raise NotFoundError("session", session_id, as_of=store.applied_index)
    if is_json:
        await _write_session_json(store, row, _build_json_head(store), out)
        out.write("\n")
        return
    out.write(_format_log_position(store))
    await _write_session_lines(store, row, out)


async def print_user(replayed: ReplayedState, user_id: str, out: TextIO, *, is_json: bool) -> None:
    """Print a user's own facts, all notes, statements, documents and files, and every session.

    Raises:
        NotFoundError: The user did not exist then, or was forgotten since.
    """
    store = replayed.store
    rows = await store.owner_sessions(replayed.tenant, user_id=user_id)
    if not rows:
        raise NotFoundError("user", user_id, as_of=store.applied_index)
    facts = [fact for row in rows if is_home_session(row.session_id) for fact in await store.facts(row.session_key)]
    sessions = [row for row in rows if is_client_session(row.session_id)]
    if is_json:
        head = {**_build_json_head(store), "user_id": user_id, "facts": list(map(view_fact, facts))}
        out.write(_to_json(head)[:-1] + ',"records":[')
        views = ({**asdict(record), "file_text": text} async for record, text in _iter_user_records(store, rows))
        await _write_json_items(views, out)
        out.write('],"sessions":[')
        for number, row in enumerate(sessions):
            out.write("," if number else "")
            await _write_session_json(store, row, {}, out)
        out.write("]}\n")
        return
    out.write(
        f"{_format_log_position(store)}user {to_printable_line(user_id)}: {format_count(len(sessions), 'session')}\n"
    )
    out.writelines(map(_format_fact, facts))
    async for record, file_text in _iter_user_records(store, rows):
        out.write(_format_record(record, file_text))
    for row in sessions:
        out.write("\n")
        await _write_session_lines(store, row, out)


def _build_json_head(store: PrimaryStore) -> dict[str, object]:
    return {"index": store.applied_index, "at": _format_optional_time(store.now_ms)}


async def _write_session_json(store: PrimaryStore, row: SessionRow, head: Mapping[str, object], out: TextIO) -> None:
    facts = [view_fact(fact) for fact in await store.facts(row.session_key)]
    lists = {
        "summaries": _iter_summary_views(store, row),
        "messages": (view_message(message) async for message in _iter_messages(store, row)),
        "documents": (_document_to_json(document) async for document in _iter_records(store, row, ("",))),
    }
    out.write(_to_json({**head, "session": view_session(row), "facts": facts})[:-1])
    for name, views in lists.items():
        out.write(f',"{name}":[')
        await _write_json_items(views, out)
        out.write("]")
    out.write("}")


async def _write_session_lines(store: PrimaryStore, row: SessionRow, out: TextIO) -> None:
    out.writelines(_format_session_header(row))
    out.writelines(map(_format_fact, await store.facts(row.session_key)))
    async for summaries in _iter_summary_pages(store, row):
        out.writelines(map(_format_summary, summaries))
    async for message in _iter_messages(store, row):
        out.write(_format_message(message))
    async for document in _iter_records(store, row, ("",)):
        about = f"{document.log_index:>8} {format_time(document.at_ms)}"
        out.write(f"{about} document {document.key}: {to_printable_line(document.value)}\n")


async def _write_json_items(views: AsyncIterator[object], out: TextIO) -> None:
    separator = ""
    async for view in views:
        out.write(separator + _to_json(view))
        separator = ","


async def _iter_summary_views(store: PrimaryStore, row: SessionRow) -> AsyncIterator[SummaryView]:
    async for summaries in _iter_summary_pages(store, row):
        ids = await store.summarized_ids(row.session_key, summaries)
        for summary, message_ids in zip(summaries, ids, strict=True):
            yield view_summary(summary, message_ids)


async def _iter_sessions(replayed: ReplayedState) -> AsyncIterator[SessionRow]:
    after: int | None = None
    while page := await replayed.store.sessions(tenant=replayed.tenant, after=after, limit=PAGE_SIZE):
        for row in page:
            yield row
        after = page[-1].session_key


async def _iter_messages(store: PrimaryStore, row: SessionRow) -> AsyncIterator[MessageRow]:
    after: int | None = None
    while page := await store.messages(row.session_key, after=after, limit=PAGE_SIZE):
        for message in page:
            yield message
        after = page[-1].ordinal


async def _iter_summary_pages(store: PrimaryStore, row: SessionRow) -> AsyncIterator[list[SummaryRow]]:
    after: int | None = None
    while page := await store.summaries(row.session_key, after=after, limit=PAGE_SIZE):
        yield page
        after = page[-1].first_ordinal


async def _iter_records(store: PrimaryStore, row: SessionRow, collections: Collection[str]) -> AsyncIterator[RecordRow]:
    after = 0
    while page := await store.record_rows(row.session_key, after=after, limit=PAGE_SIZE):
        for record in page:
            if record.collection in collections:
                yield record
        after = page[-1].slot


async def _iter_user_records(
    store: PrimaryStore, rows: Sequence[SessionRow]
) -> AsyncIterator[tuple[RecordVersion, str | None]]:
    """Yield the records of sessions, each file with its text."""
    for row in rows:
        async for record in _iter_records(store, row, KIND_BY_COLLECTION):
            file, file_text = parse_file(record) if record.collection == FILES_COLLECTION else None, None
            if file is not None:
                parts = [await store.record_row(row.session_key, name) for name in file.part_names]
                file_text = join_parts(file, {part.name: part for part in parts if part is not None})
            yield view_record_version(row, record), file_text


def _document_to_json(row: RecordRow) -> dict[str, object]:
    return {
        "key": row.key,
        "value": msgspec.Raw(row.value),
        "index": row.log_index,
        "created_at": format_time(row.created_at_ms),
        "updated_at": format_time(row.at_ms),
    }


def _format_log_position(store: PrimaryStore) -> str:
    at = _format_optional_time(store.now_ms)
    return f"entry {store.applied_index}" + ("\n" if at is None else f" ({at})\n")


def _format_optional_time(at_ms: int) -> str | None:
    return format_time(at_ms) if at_ms else None


def _format_session_header(row: SessionRow) -> Sequence[str]:
    owners = [
        f"{name} {value}"
        for name, value in (("agent", row.agent_id), ("user", row.user_id), ("project", row.project))
        if value
    ]
    # The default visibility, "private", would read like the mark of a private message.
    visibility = [] if row.visibility == "private" else [row.visibility]
    about = ", ".join(
        [*owners, *visibility, *([] if row.recall else ["not recalled"]), f"made {format_time(row.created_at_ms)}"]
    )
    numbers = ((row.message_count, "message"), (row.fact_count, "fact"), (row.token_count, "token"))
    counts = ", ".join(format_count(*each) for each in numbers)
    waiting = f", {row.pending_embeddings} without vectors" if row.pending_embeddings else ""
    records = f", {format_count(row.record_count, 'other item')}" if row.record_count else ""
    title = f"session {row.session_id}" if is_client_session(row.session_id) else describe_session(row.session_id)
    return [f"{title}: {about}\n", f"{counts}{records}{waiting}\n"]


def _format_fact(fact: FactRow) -> str:
    return f"{fact.log_index:>8} {format_time(fact.at_ms)} fact {fact.fact_id}: {to_printable_line(fact.text)}\n"


def _format_record(record: RecordVersion, file_text: str | None) -> str:
    line = f"{record.index:>8} {record.timestamp} {describe_record(record)}: {record.text or NOT_KEPT}"
    return to_printable_line(line) + (f": {truncate_line(file_text, FILE_CHARACTERS_MAX)}\n" if file_text else "\n")


def _format_summary(summary: SummaryRow) -> str:
    coverage = f"{format_count(summary.message_count, 'message')} from {format_time(summary.first_when_ms)}"
    return f"{summary.log_index:>8} {format_time(summary.at_ms)} summary of {coverage}: {to_printable_line(summary.text)}\n"


def _format_message(message: MessageRow) -> str:
    text = message.text or message.original or message.data or "(its words were erased by a later edit)"
    marks = {
        "private": message.is_marked_private,
        "not recalled": not message.recall,
        f"edited in entry {message.edited_index}": message.edited_index,
    }
    mark = "".join(f" ({name})" for name, is_set in marks.items() if is_set)
    details = describe_name_and_link(message.name, read_link(message.original))
    about = f"{message.log_index:>8} {format_time(message.when_ms)} {message.role} {message.message_id}"
    return f"{about}{mark}{details}: {to_printable_line(text)}\n"


def _to_json(value: object) -> str:
    return msgspec.json.encode(value).decode()
