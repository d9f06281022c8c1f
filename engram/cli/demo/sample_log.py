"""Turns the sample users into log entries that are dated in the past, which no request could write: time travel needs them."""

import tomllib
from collections.abc import Iterator, Mapping, Sequence
from hashlib import sha256
from itertools import cycle
from pathlib import Path
from typing import Any, Final

import msgspec

from engram import commands
from engram.events import NOTES_COLLECTION, TENANT_DEFAULT, Event, encode
from engram.files.records import READER_VERSION, FileContent, build_file_drafts
from engram.import_export.import_offline import TERM
from engram.knowledge.statements import COLLECTION, Statement
from engram.learning.notes import Note, NoteKind
from engram.log.consensus.types import Entry, EntryKind
from engram.session_ids import files_session_id, home_session_id, namespace_session_id
from engram.util.clock import DAY_MS
from engram.writes.ingest import TextPreparer

SAMPLES_FILE: Final = Path(__file__).with_name("sample_users.toml")

MINUTE_MS: Final = 60_000

SAMPLE_MARK: Final = "engram-demo"
"""The `model` of the sample notes, and the beginning of the ids of the sample requests. The console labels both as sample data."""


class SampleNote(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A note such as a chat model writes. It is derived from the message that has its quote."""

    id: str
    kind: NoteKind
    text: str
    quote: str


class SampleSession(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A session, and what an agent stored about its user after it."""

    user_id: str
    session_id: str
    days_ago: int
    messages: Sequence[str]
    facts: Sequence[str] = ()
    statements: Sequence[tuple[str, str]] = ()
    """Relation and object; each replaces earlier objects."""
    documents: Mapping[str, Mapping[str, Any]] = {}
    files: Mapping[str, str] = {}
    """Markdown by name."""
    notes: Sequence[SampleNote] = ()
    questions: Sequence[str] = ()
    searches: Sequence[str] = ()
    """Queries of the contexts and the searches that are requested for the user when the node has started."""


class _SampleFile(msgspec.Struct, frozen=True):
    sessions: Sequence[SampleSession]


def read_samples() -> list[SampleSession]:
    """Return the sample sessions, oldest first."""
    samples = msgspec.convert(tomllib.loads(SAMPLES_FILE.read_text("utf-8")), _SampleFile).sessions
    return sorted(samples, key=lambda sample: -sample.days_ago)


async def build_entries(samples: Sequence[SampleSession], preparer: TextPreparer, now_ms: int) -> list[Entry]:
    """Return a log with the samples, which must be in order of time."""
    batches: list[Sequence[Event]] = []
    created_ids: set[str] = set()
    for sample in samples:
        for events in await _build_batches(sample, preparer, now_ms - sample.days_ago * DAY_MS):
            session_id, at_ms = events[0].session_id, events[0].at_ms
            if session_id not in created_ids:
                created_ids.add(session_id)
                events[:0] = commands.create_session(
                    tenant=TENANT_DEFAULT,
                    session_id=session_id,
                    agent_id=None,
                    user_id=sample.user_id,
                    metadata={},
                    at_ms=at_ms,
                )
            batches.append(events)
    return [
        Entry(term=TERM, index=index, kind=EntryKind.NORMAL, data=encode(events))
        for index, events in enumerate(batches, start=1)
    ]


async def _build_batches(sample: SampleSession, preparer: TextPreparer, start_ms: int) -> list[list[Event]]:
    """Return the events of each write: a message every minute, with its notes, then facts, statements, documents and files."""
    prepared = await preparer.prepare(sample.messages, is_only_request=True)
    batches = [
        commands.append_messages(
            tenant=TENANT_DEFAULT,
            session_id=sample.session_id,
            drafts=[
                commands.MessageDraft(
                    message_id=f"m{position + 1}",
                    role=role,
                    text=text,
                    name=None,
                    occurred_at_ms=None,
                    metadata={},
                    tokens=prepared.tokens[position],
                )
            ],
            vectors=[prepared.vectors[position]],
            at_ms=start_ms + position * MINUTE_MS,
        )
        for position, (text, role) in enumerate(zip(sample.messages, cycle(("user", "assistant"))))
    ]
    for events, (position, text) in zip(batches, enumerate(sample.messages), strict=True):
        if drafts := [_draft_note(note, f"m{position + 1}") for note in sample.notes if note.quote in text]:
            events.extend(
                commands.put_records(
                    tenant=TENANT_DEFAULT, session_id=sample.session_id, drafts=drafts, at_ms=events[0].at_ms
                )
            )
    end_ms = start_ms + len(batches) * MINUTE_MS
    for position, fact in enumerate(sample.facts):
        pinned = commands.pin_fact(
            tenant=TENANT_DEFAULT,
            session_id=home_session_id(sample.user_id),
            fact_id=f"{sample.session_id}-{position}",
            text=fact,
            tokens=await preparer.count_tokens(fact),
            at_ms=end_ms,
        )
        batches.append(pinned)
    return batches + [
        commands.put_records(tenant=TENANT_DEFAULT, session_id=session_id, drafts=drafts, at_ms=end_ms)
        for session_id, drafts in _draft_records(sample)
    ]


def _draft_note(sample: SampleNote, message_id: str) -> commands.RecordDraft:
    note = Note(text=sample.text, kind=sample.kind, quote=sample.quote, model=SAMPLE_MARK)
    return commands.RecordDraft(
        sample.id, msgspec.json.encode(note).decode(), NOTES_COLLECTION, paths=(), message_id=message_id
    )


def _draft_records(sample: SampleSession) -> Iterator[tuple[str, list[commands.RecordDraft]]]:
    """Yield the records of each statement, document and file, with the session that holds them."""
    for relation, value in sample.statements:
        statement = msgspec.json.encode(Statement(relation=relation, object=value, replaces=True)).decode()
        draft = commands.RecordDraft(f"{sample.session_id}-{relation}", statement, COLLECTION)
        yield home_session_id(sample.user_id), [draft]
    for key, document in sample.documents.items():
        draft = commands.RecordDraft(key, msgspec.json.encode(document).decode())
        yield namespace_session_id(("users", sample.user_id)), [draft]
    for name, text in sample.files.items():
        data = text.encode()
        content = FileContent(
            text=text,
            format="markdown",
            size_bytes=len(data),
            sha256=sha256(data).hexdigest(),
            reader_version=READER_VERSION,
        )
        yield files_session_id("user", sample.user_id), build_file_drafts(name, content)
