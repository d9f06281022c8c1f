"""Deletions that are later than a backup: they are read from exports, and appended to the backup's entries in the log."""

from collections.abc import AsyncGenerator, AsyncIterable, Sequence
from contextlib import aclosing
from pathlib import Path
from typing import NamedTuple

from engram.cli.pipe_input import InputFile
from engram.cli.progress import ProgressReporter
from engram.errors import ConfigError
from engram.events import Event, encode
from engram.import_export.backup_format import BackupHeader, BackupTrailer
from engram.import_export.export_format import ExportEntry, ExportHeader, ExportReader
from engram.log.consensus.types import Entry
from engram.projections.redacted_log import filter_deletions
from engram.util.wording import format_count


class PostBackupDeletions(NamedTuple):
    """The deletions in `files` that are later than the backup with this head and tail."""

    files: Sequence[InputFile]
    private_key: Path | None
    head: BackupHeader
    tail: BackupTrailer

    async def check_files(self, progress: ProgressReporter) -> None:
        """Check all files, and print how many deletions they have.

        Raises:
            ConfigError: A file does not exist, or lacks the first deletions after the backup.
            CorruptionError: It is damaged, or no export.
        """
        for file in self.files:
            count, reader = 0, ExportReader()
            async with aclosing(self._read_deletions(file, reader)) as deletions:
                async for events in deletions:
                    count += len(events)
            progress.report(f"{file.name} has {format_count(count, 'deletion')} later than the backup, to be reapplied")
            assert reader.head is not None
            if doubt := self._find_doubt(reader.head):
                progress.report(f"warning: {file.name} {doubt}")

    async def append_to_entries(self, entries: AsyncIterable[Sequence[Entry]]) -> AsyncGenerator[Sequence[Entry]]:
        """Yield the entries of the backup, and then one for each deletion."""
        async for batch in entries:
            yield batch
        index = self.tail.index
        for file in self.files:
            async with aclosing(self._read_deletions(file, ExportReader())) as deletions:
                async for events in deletions:
                    index += 1
                    yield [Entry(term=self.tail.term, index=index, data=encode(events))]

    async def _read_deletions(self, file: InputFile, reader: ExportReader) -> AsyncGenerator[Sequence[Event]]:
        """Yield the deletions of each entry of a file."""
        async with aclosing(file.read_chunks(self.private_key)) as parts:
            async for data in parts:
                for entry in reader.feed(data):
                    assert reader.head is not None
                    if self._is_after_backup(reader.head, entry) and (events := filter_deletions(entry.events)):
                        yield events
        reader.finish()
        assert reader.head is not None
        if self._is_from_same_log(reader.head) and reader.head.after > self.tail.index:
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
        if not self._is_from_same_log(export):
            return "is of another store than the backup, which is right only if that store was restored from this one"
        return ""

    def _is_after_backup(self, export: ExportHeader, entry: ExportEntry) -> bool:
        """Return whether an entry is not in the backup.

        Deletions in the backup are not repeated: something new may have got the same id since. Indexes of different logs cannot be
        compared, so entries of another log are compared by time.
        """
        if self._is_from_same_log(export):
            return entry.index > self.tail.index
        return entry.events[0].at_ms >= self.head.created_at_ms

    def _is_from_same_log(self, export: ExportHeader) -> bool:
        return export.store_id == self.head.store_id or export.cluster_id == self.head.cluster_id != ""
