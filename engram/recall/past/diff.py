"""What changed in a session, in a namespace of documents, or in all of a user, between two log indexes.

The diff is computed from the read models at both indexes, and from the events of the session's timeline between them.

Deleted data, and a replaced fact, appear only as the index of their deletion.
"""

from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from functools import partial
from itertools import compress
from typing import Final, NamedTuple

from engram.errors import InvalidError, NotFoundError
from engram.events import (
    Event,
    FactUnpinned,
    MessageDeleted,
    MessageEdited,
    MessageEmbedded,
    MessagesSummarized,
    RecordDeleted,
    RecordPut,
    user_digest,
)
from engram.limits import ResponseSizeLimiter
from engram.projections.as_of.reads import PastReads
from engram.projections.entries import ReadableLog, decode_entry, read_entries_at
from engram.projections.primary import deleted_sessions
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import FactRow, MessageRow, RecordRow, SessionRow
from engram.projections.state_machine.fold import DecodedEntry
from engram.recall.mentions.items import KIND_BY_COLLECTION

CHANGES_MAX: Final = 10_000
"""Entries of the sessions' timelines that a diff may cover: about two seconds, and a response of some megabytes."""

PAGE_ENTRIES: Final = 512
PAGE_MESSAGES: Final = 32

DECODED_BYTES_MAX: Final = 4 * 1024 * 1024
"""Entries are decoded and compared in batches of about this size."""

_SIZE_LIMIT_ADVICE: Final = "choose from and to closer together"


class EmbeddingChange(NamedTuple):
    """Vectors that a message got, and the model that made them."""

    message_id: str
    log_index: int
    model: str


class SummaryChange(NamedTuple):
    """Messages that left the conversation, and the summary that replaces them."""

    summary_id: str
    log_index: int
    text: str
    message_ids: Sequence[str]


class SessionDiff(NamedTuple):
    """What changed in a session. Anything that has been deleted since appears only as its id, with its last deletion."""

    before: SessionRow | None
    """None: the session did not exist yet."""
    after: SessionRow
    added: list[MessageRow]
    edited: list[MessageRow]
    """Earlier messages, as they are now."""
    deleted: Mapping[str, int]
    """Message id -> log index of its deletion."""
    embedded: list[EmbeddingChange]
    pinned: list[FactRow]
    unpinned: Mapping[str, int]
    """Fact id -> log index at which it was unpinned."""
    summarized: list[SummaryChange]


class DocumentChange(NamedTuple):
    """A document that was written."""

    before: RecordRow | None
    """None: it did not exist."""
    after: RecordRow


class DocumentsDiff(NamedTuple):
    """What changed in a namespace. A document that has been deleted since appears only as the hash of its key, with its last deletion."""

    changed: Sequence[DocumentChange]
    """In order of their final versions."""
    deleted: Mapping[str, int]
    """Name of the record -> log index of its deletion."""


class UserDiff(NamedTuple):
    """What changed in the memory of a user."""

    sessions: Sequence[tuple[SessionDiff, DocumentsDiff]]
    """Each session that changed, with its records of all kinds; namespaces, the home and the files are among them."""
    session_deletions: Sequence[int]
    """The log indexes at which sessions were deleted."""


async def diff_user(
    reads: PrimaryReads, log: ReadableLog, before: PastReads, after: PastReads, *, user_id: str, tenant: str
) -> UserDiff:
    """Return what changed in all sessions of a user. The limits of one session apply to all of them together.

    Raises:
        AnswerTooLargeError: The texts that changed are too long together.
        InvalidError: There are more than `CHANGES_MAX` changes.
        NotFoundError: The user had no session at the later index, or is forgotten.
    """
    sessions = await after.owner_sessions(tenant, user_id=user_id)
    if not sessions:
        raise NotFoundError("user", user_id, as_of=after.applied_index)
    changed: list[SessionRow] = []
    change_count = 0
    for session in sessions:
        if log_indexes := await after.timeline(session.session_key, after=before.applied_index, limit=CHANGES_MAX + 1):
            change_count += len(log_indexes)
            _check_change_count(change_count, "user")
            changed.append(session)
        elif before.applied_index < session.version <= after.applied_index:  # a change of the owner is in no timeline
            changed.append(session)
    size = ResponseSizeLimiter(_SIZE_LIMIT_ADVICE)
    diffs = [
        (
            await _diff_session_row(reads, log, before, after, session, size),
            await _diff_records(reads, log, before, after, session, KIND_BY_COLLECTION, size),
        )
        for session in changed
    ]
    find_deletions = partial(
        deleted_sessions.list_deletion_indexes,
        user_digest=user_digest(tenant, user_id),
        after=before.applied_index,
        up_to=after.applied_index,
    )
    return UserDiff(diffs, await reads.run_query(find_deletions))


async def diff_session(
    reads: PrimaryReads, log: ReadableLog, before: PastReads, after: PastReads, *, session_id: str, tenant: str
) -> SessionDiff:
    """Return what changed in a session after the index of `before`, up to that of `after`.

    Raises:
        AnswerTooLargeError: The texts that changed are too long together.
        InvalidError: There are more than `CHANGES_MAX` changes.
        NotFoundError: The session was not there at the later index, or is forgotten.
    """
    session = await after.session(session_id, tenant)
    if session is None:
        raise NotFoundError("session", session_id, as_of=after.applied_index)
    return await _diff_session_row(reads, log, before, after, session, ResponseSizeLimiter(_SIZE_LIMIT_ADVICE))


async def _diff_session_row(
    reads: PrimaryReads,
    log: ReadableLog,
    before: PastReads,
    after: PastReads,
    session: SessionRow,
    size: ResponseSizeLimiter,
) -> SessionDiff:
    earlier_session = await before.session(session.session_id, session.tenant)
    embedded: list[EmbeddingChange] = []
    edited_ids: dict[str, None] = {}
    deleted: dict[str, int] = {}
    unpinned: dict[str, int] = {}
    summarized: list[SummaryChange] = []
    async for index, event in _iter_effective_events(
        reads, log, session.session_key, before.applied_index, after.applied_index
    ):
        match event:
            case MessageEmbedded() if index <= after.applied_index:
                embedded.append(EmbeddingChange(event.message_id, index, event.model))
            case MessagesSummarized() if index <= after.applied_index:
                summarized.append(SummaryChange(event.summary_id, index, event.text, event.message_ids))
            case MessageEdited() if index <= after.applied_index:
                edited_ids[event.message_id] = None
            case MessageDeleted():
                deleted[event.message_id] = index
            case FactUnpinned():
                unpinned[event.fact_id] = index
            case _:
                pass
    pinned = [fact for fact in await after.facts(session.session_key) if fact.log_index > before.applied_index]
    size.add(*(fact.text for fact in pinned), *(summary.text for summary in summarized))
    first_added = 0 if earlier_session is None else earlier_session.next_ordinal
    return SessionDiff(
        before=None if earlier_session is None else await before.session_with_past_counts(earlier_session),
        after=await after.session_with_past_counts(session),
        added=[row async for row in _iter_added_messages(after, session, first_added - 1, size)],
        edited=await _read_edited_messages(before, session, edited_ids, size),
        deleted=_deletions_up_to(after.applied_index, deleted),
        embedded=embedded,
        pinned=pinned,
        unpinned=_deletions_up_to(after.applied_index, unpinned),
        summarized=summarized,
    )


async def diff_documents(
    reads: PrimaryReads, log: ReadableLog, before: PastReads, after: PastReads, session: SessionRow
) -> DocumentsDiff:
    """Return which documents of the namespace `session` have another value at the index of `after` than at that of `before`.

    Raises:
        AnswerTooLargeError: The texts that changed are too long together.
        InvalidError: There are more than `CHANGES_MAX` changes.
    """
    return await _diff_records(reads, log, before, after, session, ("",), ResponseSizeLimiter(_SIZE_LIMIT_ADVICE))


async def _diff_records(
    reads: PrimaryReads,
    log: ReadableLog,
    before: PastReads,
    after: PastReads,
    session: SessionRow,
    collections: Collection[str],
    size: ResponseSizeLimiter,
) -> DocumentsDiff:
    written_names: dict[str, None] = {}
    deleted: dict[str, int] = {}
    async for index, event in _iter_effective_events(
        reads, log, session.session_key, before.applied_index, after.applied_index
    ):
        match event:
            case RecordPut(changed_at_ms=None) if index <= after.applied_index and event.collection in collections:
                written_names[event.name] = None
            case RecordDeleted():
                deleted[event.name] = index
            case _:
                pass
    changed: list[DocumentChange] = []
    for name in written_names:
        if (row := await after.record_row(session.session_key, name)) is not None:
            previous = await before.record_row(session.session_key, name)
            size.add(row.value, None if previous is None else previous.value)
            changed.append(DocumentChange(previous, row))
    changed_names = {change.after.name for change in changed}
    removed = {
        name: index
        for name, index in _deletions_up_to(after.applied_index, deleted).items()
        if name not in changed_names
    }
    return DocumentsDiff(sorted(changed, key=lambda change: change.after.changed_slot), removed)


def _check_change_count(change_count: int, subject: str) -> None:
    if change_count > CHANGES_MAX:
        raise InvalidError(
            f"from and to have more than {CHANGES_MAX} changes of the {subject} between them, which is the limit: "
            "choose them closer together"
        )


def _deletions_up_to(log_index: int, deletions: Mapping[str, int]) -> dict[str, int]:
    """Return the deletions up to a log index. `deletions` has the last event of each id: earlier ones are erased entries."""
    return {identifier: index for identifier, index in deletions.items() if index <= log_index}


async def _iter_effective_events(
    reads: PrimaryReads, log: ReadableLog, session_key: int, after: int, up_to: int
) -> AsyncIterator[tuple[int, Event]]:
    """Yield the events after `after` that had an effect, also those after `up_to`: the last deletion of an id may be there."""
    change_count = 0
    while log_indexes := await reads.timeline(session_key, after=after, limit=PAGE_ENTRIES):
        change_count += sum(log_index <= up_to for log_index in log_indexes)
        _check_change_count(change_count, "session")
        async for batch in _iter_decoded_batches(log, log_indexes):
            for entry, is_effective in zip(batch, await reads.effective_event_flags(batch), strict=True):
                for event in compress(entry.events, is_effective):
                    yield entry.log_index, event
        after = log_indexes[-1]


async def _iter_decoded_batches(log: ReadableLog, log_indexes: Sequence[int]) -> AsyncIterator[Sequence[DecodedEntry]]:
    batch: list[DecodedEntry] = []
    size_bytes = 0
    async for entry in read_entries_at(log, log_indexes):
        batch.append(decode_entry(entry))
        size_bytes += len(entry.data)
        if size_bytes > DECODED_BYTES_MAX:
            yield batch
            batch, size_bytes = [], 0
    yield batch


async def _read_edited_messages(
    before: PastReads, session: SessionRow, message_ids: Collection[str], size: ResponseSizeLimiter
) -> list[MessageRow]:
    messages = []
    for message_id in message_ids:
        if (message := await before.message(session.session_key, message_id)) is not None:
            size.add(message.text, message.data, message.original)
            messages.append(message)
    return messages


async def _iter_added_messages(
    reads: PastReads, row: SessionRow, after: int, size: ResponseSizeLimiter
) -> AsyncIterator[MessageRow]:
    while True:
        page = await reads.messages(row.session_key, after=after, limit=PAGE_MESSAGES)
        for message in page:
            size.add(message.text, message.data, message.original)
            yield message
        if len(page) < PAGE_MESSAGES:
            return
        after = page[-1].ordinal
