"""Rewinding a conversation: one entry erases its end, and adds what replaces that. The fold takes an entry whole or not at all."""

import asyncio
from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from engram import commands
from engram.api.memory.writes import MemoryWriter, list_message_verdicts
from engram.api.schemas.resources import SessionIfNew
from engram.commands import MessageDraft, MessageVectors
from engram.errors import ConflictError, InvalidError, NotFoundError
from engram.events import Event, MessageDeleted
from engram.limits import check_id
from engram.projections.primary.rows import SessionRow
from engram.projections.state_machine.state import Outcome, Verdict
from engram.writes.note_deletions import add_note_deletions

ERASED_MESSAGES_MAX: Final = 2_000
"""No other entry is folded while they are deleted."""


class RewindResult(NamedTuple):
    """What a rewind did."""

    log_index: int
    erased_count: int = 0
    added: Sequence[tuple[str, Verdict]] = ()
    """The ids of the replacement, each with its verdict. If one is rejected, nothing was changed."""
    erasure_index: int = 0
    """The entry whose erasure the response waits for: for a repeated request, that of the first. 0: there is none."""


class MemoryRewinder(MemoryWriter):
    """Rewinds the conversations of one tenant."""

    async def rewind(
        self,
        session_id: str,
        message_id: str,
        replacement: Sequence[MessageDraft] | None,
        vectors: Sequence[MessageVectors | None],
    ) -> RewindResult:
        """Erase the messages after one. With a `replacement`, erase that one too, and add those.

        Raises:
            NotFoundError: The session or the message is unknown, and the request repeats no earlier one.
            InvalidError: Too many messages would be erased.
            ConflictError: The replacement has the id of a message that would be erased.
        """
        check_id("to", message_id)
        # Else two edits of one message could both find it, and the conversation would get both replacements.
        async with self._services.rewind_locks.setdefault((self.tenant, session_id), asyncio.Lock()):
            session = await self.session(session_id)
            if session is None:
                raise NotFoundError("session", session_id)
            erased_ids = await self._find_erased_ids(session, message_id, replacement)
            if not (erased_ids or replacement):
                return RewindResult(self._services.reads.applied_index)
            return await self._record_rewind(session, erased_ids, replacement or (), vectors)

    async def _find_erased_ids(
        self, session: SessionRow, message_id: str, replacement: Sequence[MessageDraft] | None
    ) -> Sequence[str]:
        message = await self.message(session, message_id)
        if message is None:
            if replacement is None or not all([await self.message(session, each.message_id) for each in replacement]):
                raise NotFoundError("message", message_id)
            return ()
        after = message.ordinal if replacement is None else message.ordinal - 1
        erased_ids = list((await self.message_ids(session, after=after, limit=ERASED_MESSAGES_MAX + 1)).values())
        if len(erased_ids) > ERASED_MESSAGES_MAX:
            raise InvalidError(
                f"a rewind to {message_id!r} would erase more than the limit of {ERASED_MESSAGES_MAX} messages; "
                "nothing was changed. Rewind to a later message first"
            )
        reused_ids = sorted({draft.message_id for draft in replacement or ()}.intersection(erased_ids))
        if reused_ids:
            raise ConflictError(
                f"the replacement has the id {reused_ids[0]!r} of a message that this rewind erases, and an erased id cannot be "
                "used again; nothing was changed. Give the replacement a new id, or none",
                code="message_conflict",
            )
        return erased_ids

    async def _record_rewind(
        self,
        session: SessionRow,
        erased_ids: Sequence[str],
        drafts: Sequence[MessageDraft],
        vectors: Sequence[MessageVectors | None],
    ) -> RewindResult:
        tenant, session_id = self.tenant, session.session_id
        deletions = await add_note_deletions(
            self._services.reads,
            commands.delete_messages(tenant=tenant, session_id=session_id, message_ids=erased_ids, at_ms=0),
        )

        def build_events(at_ms: int) -> Sequence[Event]:
            events = [replace(event, at_ms=at_ms) for event in deletions]
            if drafts:
                events += commands.append_messages(
                    tenant=tenant, session_id=session_id, drafts=drafts, vectors=vectors, at_ms=at_ms
                )
            return events

        if drafts:  # if the session is deleted meanwhile, they create it again, and must not do so without its owner
            owner = SessionIfNew(user_id=session.user_id, agent_id=session.agent_id)
            receipt, events = await self._write_creating_session(session_id, owner, build_events)
        else:
            events = build_events(self._services.recorder.next_timestamp_ms())
            receipt = await self._record(events)
        added = list_message_verdicts(events, receipt)
        erased_count = sum(
            isinstance(event, MessageDeleted) and verdict.outcome is Outcome.ACCEPTED
            for event, verdict in zip(events, receipt.verdicts, strict=True)
        )
        erasure_index = receipt.log_index if erased_ids else added[0][1].first_index
        return RewindResult(receipt.log_index, erased_count, added, erasure_index)
