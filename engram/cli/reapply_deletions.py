"""Deletions and revocations that are later than a backup: they are read from exports, and appended to the backup's entries in the log."""

import asyncio
import re
from collections.abc import AsyncGenerator, AsyncIterable, Iterator, Sequence
from contextlib import aclosing, contextmanager
from pathlib import Path
from typing import NamedTuple

from engram.api.http.times import format_time
from engram.cli.backup_folder import find_deletion_lists
from engram.cli.pipe_input import InputFile
from engram.cli.progress import ProgressReporter
from engram.errors import ConfigError, CorruptionError
from engram.events import ERASING_EVENTS, Event, MessageEdited, encode
from engram.import_export.backup_format import BackupHeader, BackupTrailer
from engram.import_export.export_format import (
    REVOCATION_EVENTS,
    ExportEntry,
    ExportHeader,
    ExportReader,
    filter_deletions_and_revocations,
)
from engram.import_export.later_merges import LaterMerges
from engram.log.consensus.types import Entry
from engram.util.wording import format_count


class PostBackupDeletions(NamedTuple):
    """The deletions in `files` that are later than the backup with this head and tail."""

    files: Sequence[InputFile]
    private_key: Path | None
    head: BackupHeader
    tail: BackupTrailer
    merges: LaterMerges

    async def check_files(self, progress: ProgressReporter) -> bool:
        """Check all files, and print their dates and how many deletions they have; return whether there is any.

        Raises:
            ConfigError: A file does not exist, or lacks the first deletions after the backup.
            CorruptionError: It is damaged, or no export.
        """
        has_deletions, edited = False, set[tuple[str, str, str]]()
        for file in self.files:
            deletion_count, revocation_count, reader = 0, 0, ExportReader()
            with _name_file_in_error(file):
                async with aclosing(self._read_deletions(file, reader)) as deletions:
                    async for events in deletions:
                        revocation_count += sum(isinstance(event, REVOCATION_EVENTS) for event in events)
                        deletion_count += sum(isinstance(event, ERASING_EVENTS) for event in events)
                        edited.update(_list_edited_messages(events))
                        for event in events:
                            self.merges.add(event)
            assert reader.head is not None
            progress.report(
                f"{file.name} has {format_count(deletion_count, 'deletion')} later than the backup, and "
                f"{format_count(revocation_count, 'revocation')} of keys or tenants, to be reapplied. It covers "
                f"{'all tenants' if reader.head.all_tenants else 'one tenant'} up to {format_time(reader.head.created_at_ms)}, and nothing later"
            )
            if doubt := self._find_doubt(reader.head):
                progress.report(f"warning: {file.name} {doubt}")
            has_deletions |= deletion_count > 0
        if edited:
            progress.report(
                f"the words of {format_count(len(edited), 'edited message')} are erased, and the backup lacks the new ones"
            )
        if self.merges.left_out:
            count = format_count(len(self.merges.left_out), "merge")
            progress.report(f"left out {count} of users, to keep the former users' facts and files: merge them again")
        return has_deletions

    async def append_to_entries(self, entries: AsyncIterable[Sequence[Entry]]) -> AsyncGenerator[Sequence[Entry]]:
        """Yield the entries of the backup, and then one for each deletion."""
        async for batch in entries:
            yield batch
        index = self.tail.index
        for file in self.files:
            async with aclosing(self._read_deletions(file, ExportReader())) as deletions:
                async for events in deletions:
                    index += 1
                    yield [Entry(term=self.tail.term, index=index, data=encode(list(map(self.merges.adapt, events))))]

    async def _read_deletions(self, file: InputFile, reader: ExportReader) -> AsyncGenerator[Sequence[Event]]:
        """Yield the deletions of each entry of a file."""
        async with aclosing(file.read_chunks(self.private_key)) as parts:
            async for data in parts:
                for entry in reader.feed(data):
                    assert reader.head is not None
                    events = filter_deletions_and_revocations(entry.events)
                    if events and self._is_after_backup(reader.head, entry):
                        yield events
        reader.finish()
        assert reader.head is not None
        if _is_from_same_log(reader.head, self.head) and reader.head.after > self.tail.index:
            raise ConfigError(
                f"{file.name} begins after log entry {reader.head.after}, and the backup ends with entry {self.tail.index}: what was "
                "deleted between them is missing. Export the deletions again, without --after"
            )

    def _find_doubt(self, export: ExportHeader) -> str:
        """Return why a list may be the wrong one. That is no error: after a disaster there may be no better one."""
        if export.created_at_ms < self.head.created_at_ms:
            return "is older than the backup, so whatever was deleted after the backup comes back"
        if export.user_id is not None or export.session_id is not None:
            return "covers only one user or session, so what others deleted comes back"
        if not _is_from_same_log(export, self.head):
            return "is of another store than the backup, which is right only if that store was restored from this one"
        if re.match(r"0\.[0-8]\.", export.engram):
            return f"is of engram {export.engram}, which listed no keys, so those that were revoked after the backup are valid again"
        return ""

    def _is_after_backup(self, export: ExportHeader, entry: ExportEntry) -> bool:
        """Return whether an entry is not in the backup.

        Deletions in the backup are not repeated: something new may have got the same id since. Indexes of different logs cannot be
        compared, so entries of another log are compared by time.
        """
        if _is_from_same_log(export, self.head):
            return entry.index > self.tail.index
        return entry.events[0].at_ms >= self.head.created_at_ms


def _list_edited_messages(events: Sequence[Event]) -> Iterator[tuple[str, str, str]]:
    for event in events:
        if isinstance(event, MessageEdited) and not event.keeps_content:
            yield event.tenant, event.session_id, event.message_id


async def choose_lists(
    backup: InputFile,
    head: BackupHeader,
    named: Sequence[InputFile],
    private_key: Path | None,
    progress: ProgressReporter,
) -> Sequence[InputFile]:
    """Return the lists to apply: the newest one of the backup's store that lies beside it, and the `named` ones.

    A newer list of another store is right if that store was restored from this one, and else would erase memory that nobody
    deleted here. Nothing in the files tells which, so the user must.

    Raises:
        ConfigError: There is such a list and none is named, or a list needs another private key.
        CorruptionError: A list is damaged.
    """
    paths: Sequence[Path] = ()
    if backup.copy is None:
        paths = await asyncio.to_thread(find_deletion_lists, Path(backup.name), head.created_at_ms)
    named_paths = await asyncio.to_thread(lambda: {Path(file.name).resolve() for file in named})
    lists, foreign = list(named), []
    for path in paths:
        file = InputFile(str(path))
        is_named = await asyncio.to_thread(path.resolve) in named_paths
        if _is_from_same_log(await _read_header(file, private_key), head):
            # First, so that no entry of another list changes a session that this one lets expire.
            lists = lists if is_named else [file, *lists]
            break
        foreign.append(None if is_named else path)
    if foreign and foreign[0] is not None:
        doubt = f"{foreign[0]} is the newest list of deletions beside the backup, but of another store"
        if not named:
            raise ConfigError(
                f"{doubt}. If that store was restored from this one, add `--forgotten {foreign[0]}`. If not, move the "
                "backup and the lists of its own store to a folder of their own"
            )
        progress.report(f"warning: {doubt}, and is not applied")
    if not lists:
        place = "beside the backup that is as new as it" if backup.copy is None else "for a backup from a pipe"
        progress.report(
            f"warning: there is no list of deletions {place}, so whatever was deleted after {format_time(head.created_at_ms)} "
            "comes back, and keys that were revoked since are valid again. --forgotten names a list"
        )
    return lists


async def _read_header(file: InputFile, private_key: Path | None) -> ExportHeader:
    reader = ExportReader()
    try:
        async with aclosing(file.read_chunks(private_key)) as parts:
            async for data in parts:
                next(reader.feed(data), None)
                if reader.head is not None:
                    return reader.head
        reader.finish()
    except (ConfigError, CorruptionError) as error:
        raise type(error)(f"{error}. To restore without the list {file.name}, move it away") from None
    assert reader.head is not None
    return reader.head


@contextmanager
def _name_file_in_error(file: InputFile) -> Iterator[None]:
    try:
        yield
    except CorruptionError as error:
        raise CorruptionError(f"the list of deletions {file.name} cannot be used: {error}") from None


def _is_from_same_log(export: ExportHeader, backup: BackupHeader) -> bool:
    return export.store_id == backup.store_id or export.cluster_id == backup.cluster_id != ""
