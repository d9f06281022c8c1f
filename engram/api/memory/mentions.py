"""What mentions a subject in one tenant's memory: listed, and erased in the versions that were listed.

Neither the log nor the audit records the subject. An item that was changed after the listing stays, unless it is
replaced in the very moment of its deletion.
"""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from itertools import batched
from typing import Final, Literal, NamedTuple

from msgspec.structs import replace

from engram import commands
from engram.api.memory.notes import TenantNotes
from engram.api.memory.set_aside import SetAside
from engram.api.memory.writes import MemoryWriter
from engram.errors import ForbiddenError, NotFoundError
from engram.events import FILES_COLLECTION, NOTES_COLLECTION, Event
from engram.files.records import list_readable_owners, list_record_names
from engram.limits import BATCH_MESSAGES_MAX
from engram.projections.primary.queries import NO_LIMIT, messages_at
from engram.projections.primary.rows import FactRow, MessageRow, RecordRow, SessionRow, SummaryRow
from engram.recall.context.inputs import read_file_sessions
from engram.recall.mentions.items import KIND_BY_COLLECTION, ItemRef, build_ref
from engram.recall.mentions.reader import find_mentions, find_turns
from engram.recall.mentions.selection import Mention
from engram.recall.mentions.subject import Subject
from engram.writes.note_deletions import add_note_deletions

BATCH_ITEMS: Final = 64
"""Items whose versions are checked, and that are then deleted together."""

SESSIONS_IN_FLIGHT_MAX: Final = 8

Fate = Literal["erased", "already_gone", "changed", "kept"]
type _Row = MessageRow | FactRow | RecordRow | SummaryRow


class MentionScope(NamedTuple):
    """The user or the session whose memory is meant."""

    kind: Literal["user", "session"]
    owner_id: str


class TenantMentions(MemoryWriter):
    """Lists and erases mentions. Both raise NotFoundError if the key is restricted to another user, or does not see the session."""

    async def find(self, scope: MentionScope, subject: Subject) -> Sequence[Mention]:
        """Return what mentions a subject in the sessions that the key sees; for a user, also in the files of that user's agents."""
        reads = self._services.reads
        sessions = list(filter(self._is_visible, await self._read_sessions(scope)))
        if scope.kind == "user":
            agents = list_readable_owners(None, [session.agent_id for session in sessions], self._access.reach)
            sessions += await read_file_sessions(reads, self.tenant, agents)
        return await find_mentions(reads, self._services.log, sessions, subject, await self.now_ms())

    async def find_turns(
        self, scope: MentionScope, speaker: str, check_cancelled: Callable[[], None]
    ) -> Sequence[Mention]:
        """Return what a speaker has said in the sessions that the key sees, with the replies."""
        sessions = list(filter(self._is_visible, await self._read_sessions(scope)))
        return await find_turns(self._services.reads, sessions, speaker, check_cancelled)

    async def forget(self, scope: MentionScope, refs: Sequence[ItemRef]) -> Counter[Fate]:
        """Delete the items that still have these versions, and count what became of them.

        Raises:
            ForbiddenError: One is in a session that the key does not see. Nothing is deleted.
        """
        refs_by_session: defaultdict[int, list[ItemRef]] = defaultdict(list)
        for ref in refs:
            refs_by_session[ref.session_key].append(ref)
        sessions = [session for session in await self._read_sessions(scope) if session.session_key in refs_by_session]
        if not all(map(self._is_visible, sessions)):
            raise ForbiddenError("the key is restricted to fewer sessions than the list covers; nothing was erased")
        existing = [(each, list(await self._read_rows(each, refs_by_session[each.session_key]))) for each in sessions]
        gone_count = len(refs) - sum(len(each) for _, each in existing)
        earlier = await self._attempt.find_earlier()
        self._attempt.is_resumable, self._attempt.detail = True, earlier[0].detail if earlier else gone_count
        erased_count = max(0, gone_count - self._attempt.detail)  # by earlier attempts
        counts = Counter[Fate]({"erased": erased_count, "already_gone": gone_count - erased_count})
        for batch in batched(existing, SESSIONS_IN_FLIGHT_MAX, strict=False):
            for fates in await asyncio.gather(*(self._forget_in(*each) for each in batch)):
                counts.update(fates)
        return counts

    async def _read_sessions(self, scope: MentionScope) -> Sequence[SessionRow]:
        if scope.kind == "session":
            await self._check_session_visible(scope.owner_id)
            session = await self.session(scope.owner_id)
            branches = await SetAside(self._services, self._access).find(scope.owner_id)
            return [each for each in (session, branches) if each is not None]
        if self._access.reach.user_id not in {None, scope.owner_id}:
            raise NotFoundError("user", scope.owner_id)
        return await self._services.reads.owner_sessions(self.tenant, user_id=scope.owner_id)

    async def _forget_in(self, session: SessionRow, existing: Sequence[ItemRef]) -> list[Fate]:
        """Delete items of one session, and return their fates. Messages go first, since they take others along."""
        messages = [ref for ref in existing if ref.kind == "message"]
        others = [ref for ref in existing if ref.kind not in {"message", "summary"}]
        for group, size in ((messages, BATCH_MESSAGES_MAX), (others, BATCH_ITEMS)):
            for batch in batched(group, size, strict=False):
                rows = await self._read_rows(session, batch)
                await self._delete(session, [row for ref, row in rows.items() if build_ref(session, row) == ref])
        left = {ref: build_ref(session, row) for ref, row in (await self._read_rows(session, existing)).items()}
        # What is left of a summary's messages may have been summarized again by now.
        return [
            ("kept" if left.get(ref) == ref else "erased")
            if ref.kind == "summary"
            else ("changed" if ref in left else "erased")
            for ref in existing
        ]

    async def _read_rows(self, session: SessionRow, refs: Sequence[ItemRef]) -> Mapping[ItemRef, _Row]:
        """Return the current versions of those items that exist. A new summary is no version of an old one."""
        reads, key, kinds = self._services.reads, session.session_key, {ref.kind for ref in refs}
        rows: list[_Row] = []
        for ref in refs:
            row = await reads.record_row(key, ref.name) if ref.kind in KIND_BY_COLLECTION.values() else None
            if row is not None and row.collection in KIND_BY_COLLECTION:
                rows.append(row)
        if "message" in kinds:
            keys = [(key, int(ref.name)) for ref in refs if ref.kind == "message"]
            rows += await reads.run_query(partial(messages_at, keys=keys))
        if "summary" in kinds:
            listed = set(refs)
            rows += [row for row in await reads.summaries(key, limit=NO_LIMIT) if build_ref(session, row) in listed]
        if "fact" in kinds:
            rows += await reads.facts(key)
        by_name = {((current := build_ref(session, row)).kind, current.name): row for row in rows}
        return {ref: by_name[ref.kind, ref.name] for ref in refs if (ref.kind, ref.name) in by_name}

    async def _delete(self, session: SessionRow, rows: Sequence[_Row]) -> None:
        """Each record gets its own entry, because one that is changed meanwhile refuses the whole entry."""
        tenant, session_id = self.tenant, session.session_id
        events: list[Event] = []
        for row in rows:
            if isinstance(row, MessageRow):
                events += commands.delete_message(
                    tenant=tenant, session_id=session_id, message_id=row.message_id, at_ms=0
                )
            elif isinstance(row, FactRow):
                events += commands.unpin_fact(tenant=tenant, session_id=session_id, fact_id=row.fact_id, at_ms=0)
        if events:
            events_with_notes = await add_note_deletions(self._services.reads, events)
            await self._write(lambda at_ms: [replace(event, at_ms=at_ms) for event in events_with_notes])
        await asyncio.gather(*(self._delete_record(session, row) for row in rows if isinstance(row, RecordRow)))

    async def _delete_record(self, session: SessionRow, row: RecordRow) -> None:
        if row.collection == NOTES_COLLECTION:
            await TenantNotes(self._services, self._access, None, self._attempt).forget_version(session, row)
            return
        parts = list_record_names(row.key) if row.collection == FILES_COLLECTION else ()
        names = {**dict.fromkeys(parts), row.name: row.log_index}
        await self._write(
            lambda at_ms: commands.delete_records(
                tenant=self.tenant, session_id=session.session_id, names=names, at_ms=at_ms
            )
        )
