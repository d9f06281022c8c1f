"""The files of one tenant's users and agents."""

import asyncio
from collections.abc import Sequence
from functools import partial
from itertools import islice
from typing import Final, NamedTuple

import msgspec

from engram import commands
from engram.api.memory.writes import WRITE_ATTEMPTS_MAX, MemoryWriter
from engram.api.schemas.files import FileStatus
from engram.api.schemas.resources import SessionIfNew
from engram.commands import RecordDraft
from engram.errors import ForbiddenError, InvalidError, NotFoundError, OverloadedError, TooLargeError
from engram.events import FILES_COLLECTION, FILES_LEVEL, record_name
from engram.files.passages import split_passages
from engram.files.records import (
    FileContent,
    FileHead,
    FileOwner,
    StoredFile,
    build_file_drafts,
    join_parts,
    list_record_names,
    parse_file,
    parse_files,
)
from engram.limits import OWNER_FILES_BYTES_MAX, OWNER_PASSAGES_MAX
from engram.projections.primary import record_queries
from engram.projections.primary.rows import SessionRow
from engram.projections.state_machine.state import Outcome
from engram.recall.files.cache import SEARCH_WAIT_S
from engram.recall.files.selection import FileScope
from engram.recorder import Receipt

INLINE_CHARACTERS_MAX: Final = 128 * 1024
"""A longer text is cut into records in a thread."""


class WrittenFile(NamedTuple):
    """A file after an upload."""

    file: StoredFile
    status: FileStatus


class TenantFiles(MemoryWriter):
    """Reads and writes files. Every method raises like `check_access`."""

    def check_access(self, owner: FileOwner, *, writes: bool) -> None:
        """Check that the key may read, or change, the files of an owner.

        Raises:
            NotFoundError: The key is restricted to another user.
            ForbiddenError: It is restricted in another way that excludes them.
        """
        reach = self._access.reach
        if owner.kind == "user" and reach.user_id not in {None, owner.owner_id}:
            raise NotFoundError("user", owner.owner_id)
        if not owner.is_readable_by(reach):
            raise ForbiddenError(
                "the key is restricted to an agent, or to a prefix of session ids: it has no access to the files of"
                f" {owner.kind} {owner.owner_id!r}"
            )
        if writes and not owner.is_writable_by(reach):
            raise ForbiddenError(
                "the key is restricted to a user: it can read the files of an agent, but not change them"
            )

    async def list_all(self, owner: FileOwner) -> Sequence[StoredFile]:
        """Return the files of an owner, sorted by name."""
        session = await self._read_session(owner)
        return () if session is None else await self._reads.derive_from_records(session, FILES_COLLECTION, parse_files)

    async def get(self, owner: FileOwner, name: str) -> StoredFile | None:
        """Return a file; None if there is none."""
        session, head_name = await self._read_session(owner), record_name(FILES_COLLECTION, name)
        head = None if session is None else await self._reads.record_row(session.session_key, head_name)
        return None if head is None else parse_file(head)

    async def read(self, owner: FileOwner, name: str) -> tuple[StoredFile, str]:
        """Return a file and its text.

        Raises:
            NotFoundError: There is none, or that version is not kept any more.
        """
        session, previous = await self._read_session(owner), None
        while session is not None and (file := await self.get(owner, name)) is not None and file != previous:
            rows = [await self._reads.record_row(session.session_key, part) for part in file.part_names]
            if (text := join_parts(file, {row.name: row for row in rows if row is not None})) is not None:
                return file, text
            previous = file  # it may have been replaced meanwhile
        raise NotFoundError("file", name)

    async def put(self, owner: FileOwner, name: str, content: FileContent) -> WrittenFile:
        """Store a file in place of its previous version, in one entry, and return when it can be found.

        Raises:
            TooLargeError, InvalidError: Its text, or that of all the owner's files, is over a limit.
            OverloadedError: Others keep changing the same file.
        """
        self.check_access(owner, writes=True)
        self._services.check_cluster_level(FILES_LEVEL, "store files")
        for _ in range(WRITE_ATTEMPTS_MAX):
            previous = await self.get(owner, name)
            if previous is not None and previous.head.sha256 == content.sha256:
                return WrittenFile(previous, "unchanged")
            build = partial(build_file_drafts, name, content, previous)
            drafts = build() if len(content.text) <= INLINE_CHARACTERS_MAX else await asyncio.to_thread(build)
            await self._check_total_size(owner, drafts)
            await self._check_passage_count(owner, name, content)
            if (file := await self._write_file(owner, drafts, previous)) is not None:
                await self._load_index(owner)
                return WrittenFile(file, "created" if previous is None else "replaced")
        raise OverloadedError(f"file {name!r} was changed by others {WRITE_ATTEMPTS_MAX} times meanwhile")

    async def forget(self, owner: FileOwner, name: str) -> Receipt | None:
        """Forget a file with all its versions. The first verdict is that on the file; None: the owner never had any."""
        self.check_access(owner, writes=True)
        if await self._read_session(owner) is None:
            return None
        names = dict.fromkeys(list_record_names(name))
        return await self._write(
            lambda at_ms: commands.delete_records(
                tenant=self.tenant, session_id=owner.session_id, names=names, at_ms=at_ms
            )
        )

    async def _read_session(self, owner: FileOwner) -> SessionRow | None:
        self.check_access(owner, writes=False)
        return await self._reads.session(owner.session_id, self.tenant)

    async def _write_file(
        self, owner: FileOwner, drafts: Sequence[RecordDraft], previous: StoredFile | None
    ) -> StoredFile | None:
        """Return the new version; None if `previous` is not the present one any more."""
        receipt, [event, *_] = await self._write_creating_session(
            owner.session_id,
            SessionIfNew(user_id=owner.user_id, agent_id=owner.agent_id),
            lambda at_ms: commands.put_records(
                tenant=self.tenant, session_id=owner.session_id, drafts=drafts, at_ms=at_ms
            ),
        )
        if receipt.verdicts[0].outcome is not Outcome.ACCEPTED:
            return None
        head = msgspec.json.decode(drafts[0].value, type=FileHead)
        created_at_ms = event.at_ms if previous is None else previous.created_at_ms
        return StoredFile(drafts[0].key, head, receipt.log_index, event.at_ms, created_at_ms)

    async def _check_total_size(self, owner: FileOwner, drafts: Sequence[RecordDraft]) -> None:
        """Refuse more than an owner may have. Like a quota, this does not count writes in flight, and lets a file shrink."""
        session = await self._read_session(owner)
        if session is None:
            return
        names = [record_name(draft.collection, draft.key) for draft in drafts]
        total_bytes, replaced_bytes = await self._reads.run_query(
            partial(record_queries.stored_bytes, session_key=session.session_key, names=names)
        )
        added_bytes = sum(len(draft.value.encode()) for draft in drafts) - replaced_bytes
        if added_bytes > 0 and total_bytes + added_bytes > OWNER_FILES_BYTES_MAX:
            raise TooLargeError(
                f"with this file, the text of all files of {owner.kind} {owner.owner_id!r}",
                size_bytes=total_bytes + added_bytes,
                limit_bytes=OWNER_FILES_BYTES_MAX,
            )

    async def _check_passage_count(self, owner: FileOwner, name: str, content: FileContent) -> None:
        others = (await self._load_index(owner)).count_passages(without_file=name)
        passages = islice(split_passages(content.text, content.format), OWNER_PASSAGES_MAX + 1)
        if others + await asyncio.to_thread(sum, (1 for _ in passages)) > OWNER_PASSAGES_MAX:
            raise InvalidError(
                f"with this file, the files of {owner.kind} {owner.owner_id!r} have more than {OWNER_PASSAGES_MAX} passages,"
                f" which is the limit; the others have {others}, and each page or section is at least one",
                code="too_large",
            )

    async def _load_index(self, owner: FileOwner) -> FileScope:
        session = await self._read_session(owner)
        return await self._services.searcher.files.load([] if session is None else [session], SEARCH_WAIT_S)
