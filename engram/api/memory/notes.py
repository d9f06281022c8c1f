"""The notes of one tenant: read, corrected and forgotten."""

from collections.abc import Mapping, Sequence
from typing import TypedDict

import msgspec

from engram import commands
from engram.api.memory.writes import MemoryWriter
from engram.commands import RecordDraft
from engram.errors import ConflictError, InvalidError, NotFoundError
from engram.events import LEARNED_COLLECTION, NOTES_COLLECTION, record_name
from engram.learning.linking import set_links
from engram.learning.notes import CORE_RELATIONS, NO_NOTES, Note, NoteKind, NoteSet, StoredNote, parse_note_rows
from engram.learning.state import ReadMarker, build_marker_draft, decode_marker
from engram.projections.primary.note_queries import NoteOwner
from engram.projections.primary.rows import MessageRow, RecordRow, SessionRow
from engram.projections.state_machine.state import Outcome
from engram.writes.recorder import Receipt


class NoteChanges(TypedDict, total=False):
    """The fields of a note that a client can correct."""

    text: str
    kind: NoteKind
    replaces: list[str]


class TenantNotes(MemoryWriter):
    """Reads and edits notes. A message with an edited note is never read again, so the model cannot undo the edit."""

    async def of_user(self, user_id: str) -> NoteSet:
        """Return the notes in those sessions of a user that the caller sees."""
        return await self._load(NoteOwner(self.tenant, user_id))

    async def around_session(self, session: SessionRow) -> NoteSet:
        """Return the notes of a session, with those of its user's other sessions, which can replace them."""
        return await self._load(NoteOwner.of_session(session))

    async def correct(self, notes: NoteSet, stored: StoredNote, changes: NoteChanges) -> Receipt:
        """Change one of `notes`. A corrected text counts as the client's word, whatever model wrote the note.

        The note is still erased with each of its messages: a correction is made from its words, and the log has the earlier versions.

        Raises:
            InvalidError: It is to replace a note that is not from an earlier message.
            ConflictError, NotFoundError: The note was changed or deleted meanwhile, or one to replace is unknown.
        """
        note = msgspec.structs.replace(stored.note, kind=changes.get("kind", stored.note.kind))
        if "text" in changes:
            note = msgspec.structs.replace(
                note, text=changes["text"], by="client", trusted=True, relation="", object="", cues=(), question="",
                ends=False, core=note.core or note.relation in CORE_RELATIONS,
            )  # fmt: skip
        if "replaces" in changes:
            for replaced_id in changes["replaces"]:
                _check_link(notes, stored, replaced_id)
            note = set_links(note, changes["replaces"], ())
            unnamed = TenantNotes(self._services, self._access)  # only the last entry completes the request
            for earlier in notes.notes:  # a message that was read later has the link on its side
                kept = [each for each in earlier.note.replaced_ids if notes.find_original(each) is not stored]
                if len(kept) < len(earlier.note.replaced_ids) and earlier.order < stored.order:
                    await unnamed._replace(
                        earlier, msgspec.structs.replace(earlier.note, replaces=None, also_replaces=tuple(kept))
                    )
        return await self._replace(stored, note)

    async def forget(self, stored: StoredNote) -> Receipt:
        """Forget a note, with all its versions and repeats; its message stays. The first verdict is that on the note."""
        self._attempt.is_resumable = True
        notes = await self.around_session(stored.session)
        original = notes.find_original(stored.note_id)
        for repeat in notes.with_repeats:
            if repeat.note_id != stored.note_id and notes.find_original(repeat.note_id) is original:
                await self._record_edit(repeat.session, repeat.message, [], {repeat.record.name: None})
        return await self._record_edit(stored.session, stored.message, [], {stored.record.name: None})

    async def forget_version(self, session: SessionRow, record: RecordRow) -> None:
        """Forget the note in a record, unless it has changed since. Its message and its repeats stay."""
        if (message := await self.message(session, record.message_id or "")) is not None:
            await self._record_edit(session, message, [], {record.name: record.log_index})

    async def _load(self, owner: NoteOwner) -> NoteSet:
        notes = await self._reads.derive_from_notes(owner, parse_note_rows) or NO_NOTES
        return notes.filter(lambda stored: self._is_visible(stored.session)) if self._access.is_limited else notes

    async def _replace(self, stored: StoredNote, note: Note) -> Receipt:
        draft = RecordDraft(
            stored.note_id, msgspec.json.encode(note).decode(), NOTES_COLLECTION, paths=(), message_id=stored.message.message_id,
            source_index=stored.message.version, expected_index=stored.record.log_index,
            other_message_ids=stored.record.other_message_ids,
        )  # fmt: skip
        receipt = await self._record_edit(stored.session, stored.message, [draft], {})
        if receipt.verdicts[0].outcome is Outcome.UNKNOWN:
            raise NotFoundError("note", stored.note_id)
        if receipt.verdicts[0].outcome is not Outcome.ACCEPTED:
            raise ConflictError(f"note {stored.note_id!r} was changed meanwhile: read it again", code="note_changed")
        return receipt

    async def _record_edit(
        self, session: SessionRow, message: MessageRow, drafts: Sequence[RecordDraft], deleted: Mapping[str, int | None]
    ) -> Receipt:
        tenant, session_id = self.tenant, session.session_id
        marker_name = record_name(LEARNED_COLLECTION, message.message_id)
        row = await self._reads.record_row(session.session_key, marker_name)
        previous = (None if row is None else decode_marker(row.value)) or ReadMarker()
        drafts = [*drafts, build_marker_draft(message, ReadMarker(edited=True, dropped=previous.dropped), None)]
        return await self._write(
            lambda at_ms: [
                *commands.delete_records(tenant=tenant, session_id=session_id, names=deleted, at_ms=at_ms),
                *commands.put_records(tenant=tenant, session_id=session_id, drafts=drafts, at_ms=at_ms),
            ]
        )


def _check_link(notes: NoteSet, stored: StoredNote, replaced_id: str) -> None:
    replaced = notes.by_id.get(replaced_id)
    if replaced is None:
        raise NotFoundError("note", replaced_id)
    if replaced.order >= stored.order:
        raise InvalidError(
            f"replaces is {replaced_id!r}; it takes a note from an earlier message than {stored.note_id!r}"
        )
