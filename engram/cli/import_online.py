"""`engram import --url`: sends exports to a running node, in parts that are exports themselves.

A part is a few hundred lines. Each is acknowledged before the next is sent. So the command knows which line was reached, can
follow a new leader, and can send a part again after an error: lines that were imported already change nothing.
"""

import asyncio
import os
import re
from collections.abc import AsyncGenerator, Collection, Mapping, Sequence
from contextlib import aclosing
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from engram.api.handlers.imports import EXPORT_TYPE, Imported
from engram.cli.files import MAGIC_BYTES_MAX, STDIO_NAME, is_compressed, read_file_chunks
from engram.cli.node_client import NodeClient, RawBody, RefusedError, RemoteError, RetryPolicy, open_client
from engram.cli.progress import ProgressReporter
from engram.errors import ConfigError, CorruptionError
from engram.import_export.export_format import ExportReader
from engram.import_export.export_splitting import ExportPart, ExportSplitter
from engram.import_export.learning_plan import LearningState
from engram.util.clock import SystemClock
from engram.util.wording import format_count

RESPONSE_TIMEOUT_S: Final = 120.0
"""A part takes less than a second; an overloaded node may wait for 30 s."""

ATTEMPTS_MAX: Final = 20
"""For each request of an import: the waits between them are half a minute in all, or several elections."""

_STATE_NAMES: Final[Mapping[LearningState, str]] = {
    "learning_settings": "the settings of learning (this tenant has its own)",
    "learning_usage": "the tokens that the source's chat model has spent",
    "learning_check": "the result of the check of the source's chat model",
}


class ImportPolicy(msgspec.Struct, frozen=True, kw_only=True):
    """How conflicts and deletions are dealt with, and where to begin."""

    on_conflict: str
    deletions: str
    from_line: int


class _SizedPart(NamedTuple):
    lines: ExportPart
    size_bytes: int
    """Bytes of the file that were read for this part."""


async def import_into_node(url: str, files: Sequence[str], policy: ImportPolicy, progress: ProgressReporter) -> int:
    """Import `files`, one after the other, into the node at `url`; return 1 when lines were left out for conflicts.

    Raises:
        ConfigError: There is no such file.
        CorruptionError: An export is damaged; the lines before that were imported.
        RemoteError: The node refuses, or does not answer for too long. The message says which line was reached.
    """
    refused = 0
    # The error ends with the line to resume at, so it gives no advice on the address.
    async with open_client(url, RESPONSE_TIMEOUT_S, keep_alive=False, url_option=None, names_path=False) as node:
        sender = PartSender(node, policy, conflict_hint="; --on-conflict skip leaves such lines out")
        for number, file in enumerate(files):
            refused += await _import_file(sender, file, 2 if number else policy.from_line, progress)
    return 1 if refused else 0


async def _import_file(sender: PartSender, file: str, from_line: int, progress: ProgressReporter) -> int:
    size_bytes = 0 if file == STDIO_NAME else await asyncio.to_thread(_uncompressed_file_size, file)
    results: list[Imported] = []
    last_line = from_line - 1
    try:
        with progress.step(f"importing {file}", size_bytes, "byte") as advance:
            async with aclosing(_split_export(file, from_line)) as parts:
                async for part in parts:
                    imported = await sender.send(part.lines)
                    last_line = part.lines.last_line
                    results.append(_report_refusals(imported, progress))
                    advance(part.size_bytes)
    except (RemoteError, CorruptionError) as error:
        error_type = RemoteError if isinstance(error, RemoteError) else CorruptionError
        raise error_type(f"{file}: {error}; {_format_resume_hint(_last_imported_line(error, last_line))}") from None
    except asyncio.CancelledError:
        progress.report(f"{file}: {_format_resume_hint(last_line)}")
        raise
    progress.report(f"{file}: {_format_summary(results)}")
    return sum(each.refused for each in results)


def _report_refusals(imported: Imported, progress: ProgressReporter) -> Imported:
    """Print the refused lines, and return the result with only its counts."""
    for refusal in imported.refusals:
        progress.report(f"left out: {refusal.detail}")
    if imported.refused > len(imported.refusals):
        progress.report(f"left out: {format_count(imported.refused - len(imported.refusals), 'more line')}")
    imported.refusals = []
    return imported


def _last_imported_line(error: Exception, last_line: int) -> int:
    """Return the last imported line: if the error names a line, the one before it."""
    match = _REFUSED_LINE.match(str(error))
    return last_line if match is None else int(match[1]) - 1


def _format_resume_hint(line: int) -> str:
    if line <= 1:
        return "nothing of it is known to be imported"
    return f"everything up to line {line} is imported: run the command again, or resume with --from-line {line + 1}"


def _format_summary(results: Sequence[Imported]) -> str:
    recorded, existing = sum(each.recorded for each in results), sum(each.there for each in results)
    others = {
        "skipped as deleted here since": sum(each.forgotten for each in results),
        "not needed here (such as vectors of another embedder)": sum(each.left_out for each in results),
        "skipped by --deletions skip": sum(each.unwanted for each in results),
    }
    details = "".join(f", {count} {label}" for label, count in others.items() if count)
    refused = sum(each.refused for each in results)
    conflicts = f"; {format_count(refused, 'line')} left out for conflicts" if refused else ""
    not_taken_over = format_not_taken_over({state for each in results for state in each.not_taken_over})
    return f"{format_count(recorded, 'event')} imported, {existing} already here{details}{conflicts}{not_taken_over}"


def format_not_taken_over(states: Collection[LearningState]) -> str:
    """Return the end of an import's summary that names what was left out of the source's state of learning; empty if nothing was."""
    names = [name for state, name in _STATE_NAMES.items() if state in states]
    return f"; not taken over: {', '.join(names)}" if names else ""


async def _split_export(file: str, from_line: int) -> AsyncGenerator[_SizedPart]:
    """Yield the parts of an export, which is checked while it is read."""
    reader, read_bytes = ExportReader(), 0
    splitter = ExportSplitter(reader, SystemClock().now_ms(), from_line)
    async with aclosing(read_file_chunks(file)) as pieces:
        async for data in pieces:
            read_bytes += len(data)
            for part in splitter.feed(data):
                yield _SizedPart(part, read_bytes)
                read_bytes = 0
    reader.finish()
    yield _SizedPart(splitter.flush(), read_bytes)


_REFUSED_LINE: Final = re.compile(r"line (\d+): ")
"""The beginning of a problem with one line; the lines before it were imported."""


class PartSender:
    """Sends parts to the leader."""

    def __init__(self, node: NodeClient, policy: ImportPolicy, *, conflict_hint: str) -> None:
        """`conflict_hint` ends the error about a conflict."""
        self._conflict_hint = conflict_hint
        self._node = node
        self._policy = policy

    async def send(self, part: ExportPart) -> Imported:
        """Send a part, and return its results.

        Raises:
            RemoteError: It was refused, or not accepted in time.
        """
        query = {
            "on_conflict": self._policy.on_conflict,
            "deletions": self._policy.deletions,
            "first_line": str(part.first_line),
        }
        body, retry = RawBody(EXPORT_TYPE, part.data), RetryPolicy(attempts_max=ATTEMPTS_MAX)
        try:
            return await self._node.request_json("POST", "/import", Imported, body, query=query, retry=retry)
        except RefusedError as error:
            if error.problem_code.endswith(("_conflict", "_deleted")):
                raise RemoteError(f"{error}{self._conflict_hint}") from None
            raise


def _uncompressed_file_size(file: str) -> int:
    """Return the size in bytes; 0 for a compressed file, whose size is only known at its end."""
    try:
        with Path(file).open("rb") as stream:
            return 0 if is_compressed(stream.read(MAGIC_BYTES_MAX)) else os.fstat(stream.fileno()).st_size
    except OSError as error:
        raise ConfigError(f"{file} cannot be read: {error.strerror}") from error
