"""`engram import --url`: sends exports to a running node, in parts that are exports themselves.

A part is a few hundred lines. Each is acknowledged before the next is sent. So the command knows which line was reached, can
follow a new leader, and can send a part again after an error: lines that were imported already change nothing.
"""

import asyncio
import os
import re
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from pathlib import Path
from typing import Final, NamedTuple

import aiohttp
import msgspec

from engram.api.handlers.imports import EXPORT_TYPE, Imported
from engram.api.http.common_schemas import Problem
from engram.cli.files import BEGINNING_BYTES, STANDARD, chunks, is_packed
from engram.cli.node_client import CONNECT_S, RemoteError, decoded, open_client, reason, silence
from engram.cli.progress import ShownProgress
from engram.errors import ConfigError, CorruptionError
from engram.import_export.export_format import ExportReader
from engram.import_export.export_splitting import ExportPart, ExportSplitter
from engram.util.clock import SystemClock

ANSWER_S: Final = 120.0
"""A part takes less than a second; an overloaded node may wait for 30 s."""

RETRIES_MAX: Final = 20
RETRY_S: Final = 0.25
RETRY_MAX_S: Final = 2.0
"""Backoff between attempts to send a part, doubled up to the second value: half a minute in all, several elections."""

MOVED: Final = 307
BUSY: Final = frozenset({429, 502, 503, 504})
REDIRECTS_MAX: Final = 5


class ImportPolicy(msgspec.Struct, frozen=True, kw_only=True):
    """How conflicts and deletions are dealt with, and where to begin."""

    on_conflict: str
    deletions: str
    from_line: int


class _Part(NamedTuple):
    lines: ExportPart
    size_bytes: int
    """Bytes of the file that were read for this part."""


async def import_into(url: str, files: Sequence[str], manner: ImportPolicy, progress: ShownProgress) -> int:
    """Import `files`, one after the other, into the node at `url`; return 1 when lines were left out for conflicts.

    Raises:
        ConfigError: There is no such file.
        CorruptionError: An export is damaged; the lines before that were imported.
        RemoteError: The node refuses, or does not answer for too long. The message says which line was reached.
    """
    refused = 0
    timeout = aiohttp.ClientTimeout(total=None, connect=CONNECT_S, sock_read=ANSWER_S)
    async with open_client(url, timeout, is_kept=False) as client:  # else a balancer chooses the same node each time
        sender = _Sender(client, url, manner)
        for number, file in enumerate(files):
            refused += await _import_one(sender, file, 2 if number else manner.from_line, progress)
    return 1 if refused else 0


async def _import_one(sender: "_Sender", file: str, from_line: int, progress: ShownProgress) -> int:
    size_bytes = 0 if file == STANDARD else await asyncio.to_thread(_size, file)
    done: list[Imported] = []
    reached = from_line - 1
    try:
        with progress.step(f"importing {file} (bytes)", size_bytes) as advance:
            async with aclosing(_parts_of(file, from_line)) as parts:
                async for part in parts:
                    imported = await sender.send(part.lines)
                    reached = part.lines.last_line
                    done.append(_told(imported, progress))
                    advance(part.size_bytes)
    except (RemoteError, CorruptionError) as error:
        raise type(error)(f"{file}: {error}; {_how_far(_before(error, reached))}") from None
    except asyncio.CancelledError:
        progress.say(f"{file}: {_how_far(reached)}")
        raise
    progress.say(f"{file}: {_summary(done)}")
    return sum(each.refused for each in done)


def _told(imported: Imported, progress: ShownProgress) -> Imported:
    """Print the refused lines, and return the result with only its counts."""
    for refusal in imported.refusals:
        progress.say(f"left out: {refusal.detail}")
    if imported.refused > len(imported.refusals):
        progress.say(f"left out: {imported.refused - len(imported.refusals)} more lines")
    imported.refusals = []
    return imported


def _before(error: Exception, reached: int) -> int:
    """Return the last imported line: if the error names a line, the one before it."""
    named = _REFUSED_LINE.match(str(error))
    return reached if named is None else int(named[1]) - 1


def _how_far(line: int) -> str:
    if line <= 1:
        return "nothing of it is known to be imported"
    return f"everything up to line {line} is imported: run the command again, or resume with --from-line {line + 1}"


def _summary(done: Sequence[Imported]) -> str:
    recorded, there = sum(each.recorded for each in done), sum(each.there for each in done)
    others = {
        "of what was deleted here since": sum(each.forgotten for each in done),
        "of no use here": sum(each.left_out for each in done),
        "deletions left out": sum(each.unwanted for each in done),
    }
    told = "".join(f", {count} {what}" for what, count in others.items() if count)
    refused = sum(each.refused for each in done)
    conflicts = f"; {refused} lines left out for conflicts" if refused else ""
    return f"{recorded} events are new here, {there} were here already{told}{conflicts}"


async def _parts_of(file: str, from_line: int) -> AsyncGenerator[_Part]:
    """Yield the parts of an export, which is checked while it is read."""
    reader, taken = ExportReader(), 0
    splitter = ExportSplitter(reader, SystemClock().now_ms(), from_line)
    async with aclosing(chunks(file)) as pieces:
        async for data in pieces:
            taken += len(data)
            for part in splitter.feed(data):
                yield _Part(part, taken)
                taken = 0
    reader.finish()
    yield _Part(splitter.rest(), taken)


_REFUSED_LINE: Final = re.compile(r"line (\d+): ")
"""The beginning of a problem with one line; the lines before it were imported."""


class _Sender:
    """Sends parts to the leader."""

    def __init__(self, client: aiohttp.ClientSession, url: str, manner: ImportPolicy) -> None:
        self._client = client
        self._url = url
        self._leader = url
        self._manner = manner

    async def send(self, part: ExportPart) -> Imported:
        """Send a part, and return its results.

        Raises:
            RemoteError: It was refused, or not accepted in time.
        """
        wait_s, problem = RETRY_S, ""
        for _ in range(RETRIES_MAX):
            try:
                status, data = await self._post(part)
            except aiohttp.ClientConnectorCertificateError as error:  # waiting does not change that
                raise silence(self._leader, error) from None
            except (aiohttp.ClientError, OSError) as error:
                status, problem = 0, f"no node answers at {self._leader}: {reason(error)}"
            else:
                if status == 200:  # noqa: PLR2004 - the only status with a result
                    return decoded(self._leader, data, Imported)
                problem = _problem(data, self._leader, status)
            if status and status not in BUSY:
                raise RemoteError(problem)
            self._leader = self._url  # the node that was named may know the new leader
            await asyncio.sleep(wait_s)
            wait_s = min(RETRY_MAX_S, 2 * wait_s)
        raise RemoteError(problem)

    async def _post(self, part: ExportPart) -> tuple[int, bytes]:
        query = {
            "on_conflict": self._manner.on_conflict,
            "deletions": self._manner.deletions,
            "first_line": str(part.first_line),
        }
        data = b""
        for _ in range(REDIRECTS_MAX):
            async with self._client.post(
                f"{self._leader}/import",
                params=query,
                data=part.data,
                headers={"Content-Type": EXPORT_TYPE},
                allow_redirects=False,
            ) as answer:
                data = await answer.read()
                if answer.status != MOVED:
                    return answer.status, data
                self._leader = answer.headers.get("Location", "").partition("/import")[0]
        return 503, data  # nodes redirect to one another: an election is under way


def _problem(data: bytes, url: str, status: int) -> str:
    try:
        problem = msgspec.json.decode(data, type=Problem)
    except msgspec.MsgspecError:
        return f"the server at {url} is not an engram node (status {status})"
    hint = "; --on-conflict skip leaves such lines out" if problem.code.endswith(("_conflict", "_deleted")) else ""
    return f"{problem.detail} ({problem.code}){hint}"


def _size(file: str) -> int:
    """Return the size in bytes; 0 for a compressed file, whose size is only known at its end."""
    try:
        with Path(file).open("rb") as stream:
            return 0 if is_packed(stream.read(BEGINNING_BYTES)) else os.fstat(stream.fileno()).st_size
    except OSError as error:
        raise ConfigError(f"{file} cannot be read: {error.strerror}") from error
