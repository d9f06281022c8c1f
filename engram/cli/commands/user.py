"""`engram user move`: copies a user to another cluster, compares the two, and deletes the user in the first.

The command keeps no state: each run begins with what the two clusters have, so it can be repeated after a kill at any step. The source
deletes only what has not changed since it was compared; else the user is copied again.
"""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import aclosing
from pathlib import Path
from typing import Final

import msgspec

from engram.api.auth.authenticator import KEY_HEADER, TENANT_HEADER
from engram.cli.key_files import read_api_key
from engram.cli.move_client import MoveClient, UserSnapshot
from engram.cli.node_client import RemoteError
from engram.cli.progress import ProgressReporter
from engram.errors import ConfigError, InvalidError
from engram.events import RecordDeleted, SessionDeleted, UserForgotten, user_digest
from engram.import_export.export_format import ExportEntry, ExportHeader, ExportReader, ExportWriter
from engram.import_export.export_splitting import ExportPart, ExportSplitter
from engram.import_export.inventory import Inventory, ItemKey
from engram.limits import check_id
from engram.session_ids import describe_session
from engram.util.clock import SystemClock
from engram.util.wording import format_count

ROUNDS_MAX: Final = 5
"""How often a user is copied who keeps changing."""


class MoveOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram user move`."""

    user_id: str
    from_url: str
    to_url: str
    from_key_file: Path | None = None
    to_key_file: Path | None = None
    from_headers: Sequence[tuple[str, str]] = ()
    to_headers: Sequence[tuple[str, str]] = ()
    tenant: str | None = None
    keeps_source: bool = False
    """Whether to stop after the comparison."""


async def run(options: MoveOptions, progress: ProgressReporter) -> int:
    """Move a user.

    Raises:
        ConfigError: The id is malformed, a key cannot be read, or source and target are one cluster.
        RemoteError: Neither cluster has the user, one refuses or is unreachable, or the user keeps changing.
    """
    try:
        check_id("the user's id", options.user_id)
    except InvalidError as error:
        raise ConfigError(str(error)) from None
    from_headers = await _build_headers("--from-key-file", options.from_key_file, options.from_headers, options.tenant)
    to_headers = await _build_headers("--to-key-file", options.to_key_file, options.to_headers, options.tenant)
    source = MoveClient("source", options.from_url, from_headers)
    target = MoveClient("target", options.to_url, to_headers)
    await _UserMove(options.user_id, source, target, progress).run(keeps_source=options.keeps_source)
    return 0


async def _build_headers(
    key_option: str, key_file: Path | None, extra: Sequence[tuple[str, str]], tenant: str | None
) -> Mapping[str, str]:
    """Return the headers for one side; those in `extra` take precedence."""
    key = await asyncio.to_thread(read_api_key, key_option, key_file)
    headers = [(KEY_HEADER, key), (TENANT_HEADER, tenant), *extra]
    return {name.lower(): value for name, value in headers if value}


class _UserMove:
    """The steps of a move."""

    def __init__(self, user_id: str, source: MoveClient, target: MoveClient, progress: ProgressReporter) -> None:
        self._user_id = user_id
        self._source = source
        self._target = target
        self._progress = progress

    async def run(self, *, keeps_source: bool) -> None:
        """Copy, compare and delete, until the source has not changed in between."""
        self._progress.report(f"reading {self._user_id!r} in both clusters")
        original, copy = await self._read_both()
        if not original.inventory.sessions and not copy.inventory.sessions:
            raise RemoteError(f"user {self._user_id!r} is unknown in both clusters: check the id, and the tenant")
        was_moved = not original.inventory.sessions
        problem = ""
        for _ in range(ROUNDS_MAX):
            if problem:
                self._progress.report(f"{problem}: copying again")
                original, copy = await self._read_both()
            if problem or not was_moved:
                if await self._carry_over_session_deletions(original.inventory, copy.inventory):
                    copy = await self._target.read_user(self._user_id)
                await self._delete_rival_notes(original, copy.inventory)
                await self._copy(original.inventory, copy.inventory)
                copy = await self._target.read_user(self._user_id)
            problem = self._compare(original.inventory, copy.inventory)
            if not problem and keeps_source:
                self._progress.report(f"the target has all of {self._user_id!r}; nothing was deleted in the source")
                return
            problem = problem or await self._delete_in_source(original)
            if not problem:
                verb = "had been moved already" if was_moved else "is moved"
                self._progress.report(f"{self._user_id!r} {verb}: the target has {_describe(copy.inventory)}")
                return
        raise RemoteError(
            f"after {ROUNDS_MAX} copies {problem}. Nothing is lost: stop what writes for this user, and run the command again"
        )

    async def _read_both(self) -> tuple[UserSnapshot, UserSnapshot]:
        original, copy = await self._source.read_user(self._user_id), await self._target.read_user(self._user_id)
        if original.cluster_id == copy.cluster_id:
            raise ConfigError(
                f"--from {self._source.url} and --to {self._target.url} lead to the same cluster, {copy.cluster_id}; nothing was changed"
            )
        return original, copy

    async def _copy(self, original: Inventory, copy: Inventory) -> None:
        splitter = ExportSplitter(reader := ExportReader(), SystemClock().now_ms(), adapt=copy.adapt_to_sessions)
        with self._progress.step("copying", original.entry_count, "entry") as advance:
            async with aclosing(self._source.stream_export(user_id=self._user_id)) as chunks:
                async for data in chunks:
                    for part in splitter.feed(data):
                        await self._target.import_part(part)
                        advance(part.last_line - part.first_line + 1)
            reader.finish()
            await self._target.import_part(part := splitter.flush())
            advance(part.last_line - part.first_line + 1)

    async def _carry_over_session_deletions(self, original: Inventory, copy: Inventory) -> bool:
        """Delete the sessions in the target that were deleted in the source since an earlier copy; return whether there were any.

        A user's export omits these deletions, and the list of all takes a pass over the source's log.
        """
        created_ms = {
            name: session.at_ms
            for name, session in copy.sessions.items()
            if name not in original.sessions or original.sessions[name].at_ms > session.at_ms
        }
        if not created_ms:
            return False
        self._progress.report(f"the target has other sessions ({len(created_ms)}): reading the source's deletions")
        reader = ExportReader()
        deletions: list[ExportEntry] = []
        async with aclosing(self._source.read_entries(reader, only="deletions")) as entries:
            async for entry in entries:
                match entry.events[0]:
                    case UserForgotten() as event if event.user_digest == user_digest(event.tenant, self._user_id):
                        # These may be the only copy by now, and a later deletion is about another session with the same id.
                        created_ms = {name: at_ms for name, at_ms in created_ms.items() if at_ms > event.at_ms}
                    case SessionDeleted() as event if event.session_id in created_ms:
                        if event.user_digest == user_digest(event.tenant, self._user_id):
                            deletions.append(ExportEntry(index=entry.index, events=[event]))
        assert reader.head is not None
        for entry in deletions:
            await self._import_entry(reader.head, entry)
        return bool(deletions)

    async def _delete_rival_notes(self, original: UserSnapshot, copy: Inventory) -> None:
        """Delete the notes that the target took from an earlier copy of messages that the source has read, too."""
        rivals = original.inventory.find_rival_notes_in(copy)
        if rivals:
            self._progress.report(
                f"both clusters have read some messages: the source's notes replace {len(rivals)} of the target's"
            )
        for key in rivals:
            deletion = RecordDeleted(session_id=key.session_id, at_ms=copy.items[key].at_ms + 1, name=key.name)
            await self._import_entry(original.head, ExportEntry(index=1, events=[deletion]))

    async def _import_entry(self, head: ExportHeader, entry: ExportEntry) -> None:
        writer = ExportWriter()
        lines = writer.encode_header(head) + writer.encode_entry(entry.index, entry.events)
        await self._target.import_part(ExportPart(2, 2, lines + writer.encode_trailer(entry.index)))

    def _compare(self, original: Inventory, copy: Inventory) -> str:
        """Return what the target lacks; empty: nothing."""
        self._progress.report(f"comparing {_describe(original)}")
        missing = original.find_missing_in(copy)
        return (
            f"the target differs in {len(missing)} of the items, first in {_describe_key(missing[0])}"
            if missing
            else ""
        )

    async def _delete_in_source(self, compared: UserSnapshot) -> str:
        """Return why the user was not deleted; empty: the source has nothing of the user any more."""
        self._progress.report("deleting in the source")
        gone = await self._source.forget_user(self._user_id, if_unchanged_since=compared.log_index)
        if gone is not None and gone.keys:
            self._progress.report(
                f"keys do not move; these were for this user alone, and are revoked: {', '.join(gone.keys)}"
            )
        if gone is None or (await self._source.read_user(self._user_id)).inventory.sessions:
            return "the user was written to meanwhile"
        return ""


def _describe(inventory: Inventory) -> str:
    messages, facts = format_count(inventory.count("message"), "message"), format_count(inventory.count("fact"), "fact")
    return f"{messages}, {facts} and {format_count(inventory.count('record'), 'other item')} (documents, statements, notes)"


def _describe_key(key: ItemKey) -> str:
    session = repr(describe_session(key.session_id))
    return f"the {key.kind} {key.name!r} of {session}" if key.name else f"the {key.kind} {session}"
