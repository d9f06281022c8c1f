"""Gives sessions another owner: one of them, or all of a user's.

The ids of homes and of the sessions with files are hashes of their owner, so these cannot move. A merge copies what they have, and then
one entry moves all other sessions and deletes these, unless they have changed meanwhile. An interrupted merge can be repeated: what is
copied already is recognized.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import batched, count
from pathlib import PurePosixPath
from typing import Final, NamedTuple

import msgspec

from engram import commands
from engram.api.memory.attempt import Attempt
from engram.api.memory.files import TenantFiles, UploadOptions
from engram.api.memory.records import TenantRecords
from engram.api.memory.users import TenantUsers
from engram.api.memory.writes import WRITE_ATTEMPTS_MAX
from engram.api.schemas.resources import SessionIfNew
from engram.api.schemas.users import RenamedFile
from engram.commands import RecordDraft
from engram.errors import ForbiddenError, InvalidError, NotFoundError, OverloadedError
from engram.events import STATEMENTS_COLLECTION, OwnerChanged, optional_user_digest, owner_hash, user_digest
from engram.files.records import FileContent, FileOwner, StoredFile
from engram.knowledge.statements import statement_from_row
from engram.limits import ID_CHARACTERS_MAX
from engram.projections.primary.queries import NO_LIMIT
from engram.projections.primary.rows import FactRow, RecordRow, SessionRow
from engram.projections.state_machine.state import Outcome, TombstoneSubject
from engram.projections.state_machine.users import hash_tombstone_subject
from engram.session_ids import (
    home_session_id,
    is_client_session,
    is_files_session,
    is_named_after_owner,
)
from engram.writes.recorder import refuse_old_members

STATEMENTS_PER_ENTRY: Final = 256

SUFFIX_CHARACTERS_MAX: Final = 16
"""What follows the last dot of a longer name is no extension."""


class MergedUser(NamedTuple):
    """What a user has taken over."""

    log_index: int
    session_count: int
    renamed_files: Sequence[RenamedFile] = ()
    key_ids: Sequence[str] = ()


class TenantMerges(TenantUsers):
    """Changes owners. That takes a key which reaches all users, and may both write and forget."""

    async def change_owner(self, session: SessionRow, user_id: str) -> int:
        """Give a session to a user, and return its version."""
        self._check_access()
        if session.user_id == user_id:
            return session.version
        event = msgspec.structs.replace(
            self._build_event(session.user_id, user_id, session.version),
            session_key=session.session_key,
            session_hash=_hash_name(session),
        )
        receipt = await self._record([event])
        if receipt.verdicts[0].outcome is not Outcome.ACCEPTED:
            raise OverloadedError(
                f"session {session.session_id!r} was changed by others meanwhile, so nothing was written"
            )
        return receipt.log_index

    async def merge(self, former_id: str, user_id: str) -> MergedUser:
        """Let a user take over all of another. An unknown one has nothing.

        Raises:
            TooLargeError, InvalidError: The files of both are over an owner's limit. The former user then still has everything.
        """
        self._check_access()
        if former_id == user_id:
            raise InvalidError(f"from is {former_id!r}, which is the user in the path; it takes another")
        if (cluster := self._services.cluster) is not None:  # before anything is copied
            refuse_old_members(cluster.find_members_below_level, [self._build_event(former_id, user_id, 0)])
        if earlier := await self._attempt.find_earlier():
            return MergedUser(earlier[0].log_index, earlier[0].detail)
        copier = _Copier(self._services, self._access, None, Attempt(self._services, self._attempt.began_ms))
        for _ in range(WRITE_ATTEMPTS_MAX):
            read_index = self._services.reads.applied_index
            sessions = await self.owner_sessions(user_id=former_id)
            named = [session for session in sessions if is_named_after_owner(session.session_id)]
            renamed = [file for session in named for file in await copier.copy(session, user_id)]
            self._attempt.detail = sum(is_client_session(session.session_id) for session in sessions)
            event = self._build_event(former_id, user_id, read_index)
            receipt = await self._record([msgspec.structs.replace(event, graves=list(map(_hash_name, named)))])
            if receipt.verdicts[0].outcome is not Outcome.CONFLICT:
                key_ids = await self._await_revocations(user_digest(self.tenant, former_id), receipt.log_index)
                return MergedUser(receipt.log_index, self._attempt.detail, renamed, key_ids)
        raise OverloadedError(
            f"the facts or files of user {former_id!r} were changed {WRITE_ATTEMPTS_MAX} times during the merge"
        )

    def _build_event(self, former_id: str | None, user_id: str, expected_index: int) -> OwnerChanged:
        return OwnerChanged(
            session_id="",
            tenant=self.tenant,
            at_ms=self._services.recorder.next_timestamp_ms(),
            user_hash=None if former_id is None else owner_hash(self.tenant, former_id),
            user_digest=optional_user_digest(self.tenant, former_id),
            new_user_id=user_id,
            new_user_hash=owner_hash(self.tenant, user_id),
            expected_index=expected_index,
        )

    def _check_access(self) -> None:
        if self._access.is_limited:
            raise ForbiddenError("the key is restricted to some sessions, so it cannot change an owner")
        if not self._access.has_right("forget"):
            raise ForbiddenError("the key lacks the right 'forget', which changing an owner needs besides 'write'")


class _Copier(TenantRecords):
    """Copies a home or files to another user. Where an id or a name is taken by something else, both are kept."""

    async def copy(self, source: SessionRow, user_id: str) -> Sequence[RenamedFile]:
        if is_files_session(source.session_id):
            return await self._copy_files(source, FileOwner("user", user_id, source.project))
        home_id = home_session_id(user_id, source.project)
        owner = SessionIfNew(user_id=user_id, project=source.project)
        for fact in await self.facts(source):
            await self._copy_fact(fact, home_id, owner)
        await self._copy_statements(source, home_id, owner)
        return ()

    async def _copy_fact(self, fact: FactRow, home_id: str, owner: SessionIfNew) -> None:
        for fact_id in _list_names(fact.fact_id):
            pin = partial(
                commands.pin_fact,
                tenant=self.tenant,
                session_id=home_id,
                fact_id=fact_id,
                text=fact.text,
                tokens=fact.tokens,
            )
            receipt, _ = await self._write_creating_session(home_id, owner, lambda at_ms, pin=pin: pin(at_ms=at_ms))  # type: ignore[misc]
            if receipt.verdicts[0].outcome is not Outcome.CONFLICT:
                return

    async def _copy_statements(self, source: SessionRow, home_id: str, owner: SessionIfNew) -> None:
        home = await self.session(home_id)
        values = {row.key: row.value for row in await self._read_statements(home)}
        drafts = []
        for row in await self._read_statements(source):
            value = _date_statement(row)
            key = next(key for key in _list_names(row.key) if values.get(key, value) == value)
            if key not in values:
                values[key] = value
                drafts.append(RecordDraft(key, value, STATEMENTS_COLLECTION, paths=(), expected_index=0))
        for batch in batched(drafts, STATEMENTS_PER_ENTRY, strict=False):
            receipt = await self.put(home_id, owner, batch)
            if any(verdict.outcome is Outcome.CONFLICT for verdict in receipt.verdicts):
                raise OverloadedError(f"the statements of user {owner.user_id!r} were changed during the merge")

    async def _read_statements(self, home: SessionRow | None) -> Sequence[RecordRow]:
        if home is None:
            return ()
        return await self._reads.record_rows(home.session_key, collection=STATEMENTS_COLLECTION, limit=NO_LIMIT)

    async def _copy_files(self, source: SessionRow, owner: FileOwner) -> Sequence[RenamedFile]:
        assert source.user_id is not None, "it was found by its user"
        files = TenantFiles(self._services, self._access, None, self._attempt)
        former = owner._replace(owner_id=source.user_id)
        renamed = []
        for listed in await files.list_all(former):
            with suppress(NotFoundError):  # it was forgotten meanwhile, so the merge begins again
                file, text = await files.read(former, listed.name)
                name = await _choose_file_name(files, owner, file)
                options = UploadOptions(file.head.origin, file.head.path_hash, replaces=False, old_name=None)
                await files.put(owner, name, _rebuild_content(file, text), options)
                if name != file.name:
                    renamed.append(RenamedFile(old_name=file.name, name=name, project=owner.project))
        return renamed


async def _choose_file_name(files: TenantFiles, owner: FileOwner, file: StoredFile) -> str:
    names = _list_names(file.name)
    while (other := await files.get(owner, name := next(names))) is not None and other.head.sha256 != file.head.sha256:
        pass
    return name


def _rebuild_content(file: StoredFile, text: str) -> FileContent:
    head = file.head
    return FileContent(
        text=text,
        format=head.format,
        size_bytes=head.size_bytes,
        sha256=head.sha256,
        reader_version=head.reader_version,
        unread=head.unread,
    )


def _date_statement(row: RecordRow) -> str:
    """Return a statement with the time from which it holds: without one, its copy would be newer than all of the other user's."""
    statement = statement_from_row(row).statement
    if statement.valid_from_ms is not None:
        return row.value
    return msgspec.json.encode(msgspec.structs.replace(statement, valid_from_ms=row.created_at_ms)).decode()


def _list_names(name: str) -> Iterator[str]:
    """Yield a name, and then others for the same thing: `lease (2).pdf` for `lease.pdf`."""
    yield name
    suffix = PurePosixPath(name).suffix
    suffix = suffix if len(suffix) <= SUFFIX_CHARACTERS_MAX else ""
    for number in count(2):
        ending = f" ({number}){suffix}"
        yield name.removesuffix(suffix)[: ID_CHARACTERS_MAX - len(ending)] + ending


def _hash_name(session: SessionRow) -> int:
    return hash_tombstone_subject(TombstoneSubject(session.tenant, session.session_id))
