"""Changes what is stored in place: the attributes of a session, and the content and marks of a message.

The caller holds the session's lock from reading a version until its change is recorded, so only a change of the owner or of the leader
can come in between.
"""

from collections.abc import Mapping, Sequence
from itertools import batched

from msgspec import UNSET, UnsetType
from msgspec.json import encode

from engram import commands
from engram.api.memory.writes import MemoryWriter
from engram.api.schemas.resources import SessionChange
from engram.commands import EditDraft
from engram.errors import NotFoundError, OverloadedError
from engram.events import Event, MetadataValue
from engram.limits import BATCH_MESSAGES_MAX
from engram.projections.primary.rows import MessageRow, SessionRow
from engram.projections.state_machine.state import Outcome
from engram.recall.text.pleas import is_off_the_record
from engram.writes.note_deletions import add_note_deletions


class TenantChanges(MemoryWriter):
    """Changes sessions and messages. Each method returns the version that results, and writes nothing if all would stay as it is."""

    async def change_session(self, session: SessionRow, change: SessionChange) -> int:
        """Replace the metadata, the project and `recall` of a session."""
        metadata = merge_metadata(session.metadata, change.metadata)
        project = session.project if change.project is UNSET else change.project
        recall = session.recall if change.recall is UNSET else change.recall
        if is_same_metadata(metadata, session.metadata) and (project, recall) == (session.project, session.recall):
            return session.version
        events = commands.change_session(
            tenant=self.tenant,
            session_id=session.session_id,
            metadata=metadata,
            project=project,
            recall=recall,
            version=session.version,
            at_ms=self._choose_time(session.changed_at_ms),
        )
        return await self._record_change(events, "session", session.session_id)

    async def edit_message(
        self, session: SessionRow, message: MessageRow, draft: EditDraft, *, sets_recall: bool
    ) -> int:
        """Edit a message. Its replies are edited in the same entry if they become hidden, and with `sets_recall` they get its `recall`."""
        has_same_marks = (draft.private, draft.recall) == (message.is_marked_private, message.recall)
        if draft.content is None and has_same_marks:
            return message.version
        hides_replies = not has_same_marks or (draft.content is not None and is_off_the_record(draft.content.text))
        replies = await self._read_replies(session, message) if hides_replies else ()
        drafts = [
            EditDraft(
                reply.message_id, reply.version, reply.is_marked_private, draft.recall if sets_recall else reply.recall
            )
            for reply in replies
        ]
        at_ms = self._choose_time(max(each.edited_at_ms or 0 for each in (message, *replies)))
        events = commands.edit_messages(
            tenant=self.tenant, session_id=session.session_id, drafts=[draft, *drafts], at_ms=at_ms
        )
        return await self._record_change(
            await add_note_deletions(self._services.reads, events), "message", message.message_id
        )

    async def stop_recalling_replies(self, session: SessionRow, message: MessageRow) -> None:
        """Give the replies to a person's message `recall: false`: they may repeat it."""
        replies = [each for each in await self._read_replies(session, message) if each.recall]
        for batch in batched(replies, BATCH_MESSAGES_MAX, strict=False):
            drafts = [EditDraft(each.message_id, each.version, each.is_marked_private, recall=False) for each in batch]
            at_ms = self._choose_time(max(each.edited_at_ms or 0 for each in batch))
            events = commands.edit_messages(
                tenant=self.tenant, session_id=session.session_id, drafts=drafts, at_ms=at_ms
            )
            await self._record(await add_note_deletions(self._services.reads, events))

    async def _read_replies(self, session: SessionRow, message: MessageRow) -> Sequence[MessageRow]:
        reply_ids = (await self.exchange(session, message)).reply_ids
        return [reply.excerpt(0) for each in reply_ids if (reply := await self.message(session, each))]

    def _choose_time(self, previous_ms: int | None) -> int:
        """An import orders the changes of one thing by their times, so no two may have the same."""
        at_ms = self._services.recorder.next_timestamp_ms()
        return at_ms + 1 if at_ms == previous_ms else at_ms

    async def _record_change(self, events: Sequence[Event], kind: str, identifier: str) -> int:
        receipt = await self._record(events)
        outcomes = [verdict.outcome for verdict in receipt.verdicts]
        if outcomes[0] is Outcome.DELETED:
            raise NotFoundError(kind, identifier)
        if Outcome.CONFLICT in outcomes or Outcome.DELETED in outcomes:
            raise OverloadedError(f"{kind} {identifier!r} was changed by others meanwhile, so nothing was written")
        return receipt.log_index


def merge_metadata(
    metadata: Mapping[str, MetadataValue], patch: Mapping[str, MetadataValue] | UnsetType | None
) -> Mapping[str, MetadataValue]:
    """Return metadata after a JSON merge patch (RFC 7396)."""
    if patch is UNSET:
        return metadata
    if patch is None:
        return {}
    return {key: value for key, value in {**metadata, **patch}.items() if value is not None or key not in patch}


def is_same_metadata(one: Mapping[str, MetadataValue], other: Mapping[str, MetadataValue]) -> bool:
    """Return whether both have the same JSON. In Python, `True` equals `1`."""
    return encode(one, order="sorted") == encode(other, order="sorted")
