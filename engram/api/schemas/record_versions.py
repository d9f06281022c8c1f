"""Notes, statements, documents and files in one form, for those who look at all of a user's past."""

from collections.abc import Sequence
from contextlib import suppress
from typing import Annotated, Literal, cast

import msgspec
from msgspec import Meta, Struct

from engram.api.http.times import format_time
from engram.api.schemas.resources import LogIndex
from engram.files.records import parse_file
from engram.knowledge.statements import Statement, statement_from_row
from engram.learning.notes import Note
from engram.projections.primary.rows import RecordRow, SessionRow
from engram.recall.mentions.items import KIND_BY_COLLECTION
from engram.session_ids import is_client_session, is_files_session, is_home_session, parse_namespace_labels

RecordKind = Literal["note", "statement", "document", "file"]


class RecordPlace(Struct, kw_only=True):
    """Where a note, statement, document or file is kept."""

    session_id: Annotated[str, Meta(description="empty: it belongs to the user, not to a session")]
    namespace: Annotated[Sequence[str], Meta(description="for a document: the labels of its namespace")] | None


class RecordVersion(RecordPlace, kw_only=True):
    """One version of a note, statement, document or file."""

    kind: Annotated[RecordKind, Meta(description="what it is")]
    id: Annotated[str, Meta(description="its id, the key of a document, or the name of a file")]
    index: Annotated[LogIndex, Meta(description="the log index at which this version was written")]
    timestamp: Annotated[str, Meta(description="when this version was written")]
    message_id: Annotated[str, Meta(description="the message of that session that it comes from")] | None
    text: (
        Annotated[
            str,
            Meta(
                description="its text, the JSON of a document, or the format and size of a file; null: this version is not "
                "kept any more"
            ),
        ]
        | None
    )


def view_record_place(session: SessionRow) -> RecordPlace:
    """Return the place of a session's records, without the id of a session that engram has created."""
    session_id = session.session_id
    return RecordPlace(
        session_id=session_id if is_client_session(session_id) else "", namespace=parse_namespace_labels(session_id)
    )


def list_record_kinds(session: SessionRow) -> Sequence[RecordKind]:
    """Return the kinds of records that a session can have."""
    if is_client_session(session.session_id):
        return "note", "statement"
    if is_home_session(session.session_id):
        return ("statement",)
    return ("file",) if is_files_session(session.session_id) else ("document",)


def view_record_version(session: SessionRow, row: RecordRow) -> RecordVersion:
    """Return a record of `session`, which must be of a collection in KIND_BY_COLLECTION."""
    kind = cast(RecordKind, KIND_BY_COLLECTION[row.collection])
    return RecordVersion(
        **msgspec.structs.asdict(view_record_place(session)),
        kind=kind,
        id=row.key,
        index=row.version,
        timestamp=format_time(row.changed_at_ms),
        message_id=row.message_id,
        text=_describe_record(kind, row) if row.value else None,
    )


def _describe_record(kind: RecordKind, row: RecordRow) -> str:
    """Return a record's text; its JSON if it is a document, or an import has brought a value of another form."""
    with suppress(msgspec.MsgspecError):
        if kind == "note":
            return msgspec.json.decode(row.value, type=Note).text
        if kind == "statement":
            return _describe_statement(statement_from_row(row).statement)
    if kind == "file" and (file := parse_file(row)) is not None:
        head = file.head
        return (
            "replaced under another spelling of its name"
            if head.is_superseded
            else f"{head.format}, {head.size_bytes} bytes"
        )
    return row.value


def _describe_statement(statement: Statement) -> str:
    bounds = (("from", statement.valid_from_ms), ("until", statement.valid_to_ms))
    period = "".join(f" {word} {format_time(at_ms)}" for word, at_ms in bounds if at_ms is not None)
    source = (
        f" (source: message {statement.message_id} of session {statement.session_id})" if statement.message_id else ""
    )
    return f"{statement.subject} {statement.relation} {statement.object}{period}{source}".lstrip()
