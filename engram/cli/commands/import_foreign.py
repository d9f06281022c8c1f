"""`engram import` for exports of other programs: they are converted to an export of engram, which is then imported.

So a damaged file is found before anything of it is recorded.
"""

import asyncio
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager
from itertools import chain, islice
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

import msgspec

from engram.cli.archives import ByteLimit, Found, files_in, size_of
from engram.cli.commands import import_
from engram.cli.files import CHUNK_BYTES, STANDARD, standard_input
from engram.cli.import_target import open_target
from engram.cli.node_client import RemoteError
from engram.cli.offline import check_empty
from engram.cli.progress import ShownProgress
from engram.errors import ConfigError, CorruptionError, InvalidError, StorageError
from engram.import_export.importers.conversion import Conversion, ConversionOptions
from engram.import_export.importers.formats import FORMATS, kind_of
from engram.import_export.importers.json_stream import Record, is_json, is_list, records
from engram.import_export.importers.sessions import TargetNode
from engram.import_export.line_reader import describe_file_type
from engram.inference.tokens import TokenCounter
from engram.limits import check_id
from engram.settings.config import Config
from engram.util.clock import SystemClock

RECORDS_TRIED: Final = 20
"""How many records are tried to detect the format of a file: the first ones may be damaged or empty."""

REASONS_MAX: Final = 20
"""Reasons that are printed one by one; the others are counted together."""

_FORMAT_BYTES: Final = 64
"""An export of engram names its format this early."""

_PLAIN: Final = 'your own messages can be imported as {"role": "user", "content": "..."}, in a list or one per line'


class ForeignImportOptions(import_.ImportOptions, frozen=True, kw_only=True):
    """Options of `engram import`, including those for exports of other programs."""

    kind: str | None
    """The program that wrote it; None: detected from the content."""
    user_id: str | None
    is_dry_run: bool
    renamed_users: Sequence[tuple[str, str]] = ()
    """Pairs of a user's id in the files, and the id here."""


class _Step(NamedTuple):
    data: bytes
    """Lines of the export that is made."""
    read_bytes: int


async def run(config: Config, wanted: ForeignImportOptions, progress: ShownProgress) -> int:
    """Import exports of engram, or of another program.

    Raises:
        ConfigError: A file is no export, or an option does not fit; and as `import_.run`.
        CorruptionError: A file is damaged; nothing of it is imported.
        StorageError, RemoteError: As `import_.run`.
    """
    if wanted.kind is None and not await asyncio.to_thread(_are_foreign, wanted.files):
        if wanted.user_id is not None or wanted.renamed_users or wanted.is_dry_run:
            raise ConfigError(
                f"--user, --rename-user and --dry-run are for exports of other programs, and {', '.join(wanted.files)} "
                f"is none of {', '.join(FORMATS)}; use --from to see why"
            )
        return await import_.run(config, wanted, progress)
    if wanted.user_id is not None:
        _check_user("--user", wanted.user_id)
    for _, user_id in wanted.renamed_users:
        _check_user("--rename-user", user_id)
    if wanted.url is None and not wanted.is_dry_run:
        await asyncio.to_thread(check_empty, config, import_.INTO_A_NODE)
    async with (
        open_target(None if wanted.is_dry_run else wanted.url) as node,
        _converted(wanted, node, progress) as file,
    ):
        if wanted.is_dry_run:
            progress.say("nothing was imported: this was a dry run")
            return 0
        name = f"the export made of {', '.join(wanted.files)}"
        try:
            return await import_.run(
                config, msgspec.structs.replace(wanted, files=[str(file)]), _Renaming(str(file), name)
            )
        except (RemoteError, CorruptionError) as error:
            raise type(error)(str(error).replace(str(file), name)) from None


def _check_user(option: str, user_id: str) -> None:
    try:
        check_id(option, user_id)
    except InvalidError as error:
        raise ConfigError(str(error)) from None


class _Renaming(ShownProgress):
    """Shows the names of the user's files instead of that of the temporary export."""

    def __init__(self, file: str, name: str) -> None:
        super().__init__()
        self._file = file
        self._name = name

    def say(self, text: str) -> None:
        super().say(text.replace(self._file, self._name))


def _are_foreign(names: Sequence[str]) -> bool:
    """Return whether one of the files is an export of another program, or a JSON array, as most of them are.

    Files that cannot be read are left to the import of engram's own exports, which reports the error.
    """
    if any(_is_other_json(standard_input().peek()) if name == STANDARD else Path(name).is_dir() for name in names):
        return True
    room = ByteLimit()
    try:
        files = files_in([name for name in names if name != STANDARD and Path(name).is_file()], room)
        return any(is_list(found.beginning) or _is_foreign(found, room) for found in files)
    except (ConfigError, CorruptionError):
        return False


def _is_foreign(found: Found, room: ByteLimit) -> bool:
    try:
        return _opened(found, room, None) is not None
    except CorruptionError:  # the conversion reports it, unless the file is a damaged export of engram
        return _is_other_json(found.beginning)


def _is_other_json(beginning: bytes) -> bool:
    """Return whether a file with this beginning is JSON, and certainly no export of engram."""
    text = beginning.replace(b"\0", b"")[:_FORMAT_BYTES]
    is_enough = len(text) == _FORMAT_BYTES or b"}" in text  # a pipe may have delivered only a few bytes yet
    return is_list(beginning) or (
        is_json(beginning) and is_enough and b'"format"' not in text and b'"index"' not in text
    )


@asynccontextmanager
async def _converted(
    wanted: ForeignImportOptions, node: TargetNode | None, progress: ShownProgress
) -> AsyncIterator[Path]:
    """Convert the input files to an engram export in a temporary file, and yield its path. The file is deleted on exit."""
    counter = None if wanted.url or wanted.is_dry_run else await asyncio.to_thread(TokenCounter)
    count = (lambda _: 0) if counter is None else counter.count  # a running node counts tokens itself
    made = ConversionOptions(
        SystemClock().now_ms(),
        wanted.user_id,
        count,
        node,
        wanted.on_conflict == "skip",
        dict(wanted.renamed_users),
    )
    conversion = Conversion(made)
    folder = await asyncio.to_thread(TemporaryDirectory, prefix="engram-import-")
    try:
        file = Path(folder.name) / "export.jsonl"
        steps = _steps(wanted, conversion, progress)
        with progress.step("reading (bytes)", await asyncio.to_thread(size_of, wanted.files)) as advance:
            while (step := await asyncio.to_thread(_write_next, steps, file)) is not None:
                advance(step.read_bytes)
        for line in _summary(conversion):
            progress.say(line)
        yield file
    finally:
        await asyncio.to_thread(folder.cleanup)


def _write_next(steps: Iterator[_Step], file: Path) -> _Step | None:
    step = next(steps, None)
    if step is not None:
        try:
            with file.open("ab") as stream:
                stream.write(step.data)
        except OSError as error:
            raise StorageError(f"{file}: {error.strerror}; set TMPDIR to a folder with more free space") from error
    return step


def _steps(wanted: ForeignImportOptions, conversion: Conversion, progress: ShownProgress) -> Iterator[_Step]:
    """Yield the export in parts of a MiB or so."""
    room = ByteLimit()
    held, read_bytes = bytearray(conversion.begin()), 0
    for lines in _lines(wanted, conversion, room, progress):
        held += lines
        if len(held) >= CHUNK_BYTES or room.read_bytes - read_bytes >= CHUNK_BYTES:
            yield _Step(bytes(held), room.read_bytes - read_bytes)
            held.clear()
            read_bytes = room.read_bytes
    yield _Step(bytes(held) + conversion.end(), room.read_bytes - read_bytes)


def _lines(
    wanted: ForeignImportOptions, conversion: Conversion, room: ByteLimit, progress: ShownProgress
) -> Iterator[bytes]:
    others: list[str] = []
    has_any = False
    for found in files_in(wanted.files, room):
        try:
            opened = _opened(found, room, wanted.kind)
            if opened is None:
                if found.is_named:
                    raise _stranger(found, wanted.kind)
                others.append(found.name)
                continue
            kind, content = opened
            progress.say(f"{found.name} is an export of {kind}")
            has_any = True
            yield from conversion.add(kind, content, found.modified_ms, found.name)
        except CorruptionError as error:
            raise CorruptionError(f"{found.name}: {str(error).removeprefix(f'{found.name}: ')}") from None
    if not has_any:
        raise ConfigError(f"{', '.join(wanted.files)}: no file in it is an export of {_kinds(wanted.kind)}")
    if others:
        progress.say(
            f"left out: {_counted(len(others), 'other file')}, as {', '.join(name.split(': ')[-1] for name in others[:3])}"
        )


def _opened(found: Found, room: ByteLimit, wanted: str | None) -> tuple[str, Iterator[Record]] | None:
    """Return the format of a file and its records; None if it is not an export, or not of the expected format."""
    if not is_json(found.beginning):
        return None
    content = records(room.pieces(found))
    tried: list[Record] = []
    for record in islice(content, RECORDS_TRIED):
        tried.append(record)
        kind = kind_of(record)
        if kind is not None:
            return (kind, chain(tried, content)) if wanted in {None, kind} else None
    return None


def _stranger(found: Found, wanted: str | None) -> CorruptionError:
    hint = f"; {_PLAIN}" if is_json(found.beginning) else ""
    return CorruptionError(f"this is not an export of {_kinds(wanted)}: {describe_file_type(found.beginning)}{hint}")


def _kinds(wanted: str | None) -> str:
    return wanted or f"engram, {', '.join(FORMATS)}"


def _counted(number: int, what: str) -> str:
    return f"{number} {what}" if number == 1 else f"{number} {what}s"


def _summary(conversion: Conversion) -> Iterator[str]:
    facts = f" and {_counted(conversion.facts, 'fact')}" if conversion.facts else ""
    conversations = _counted(len(conversion.conversations), "conversation")
    yield f"{conversations} with {_counted(conversion.messages, 'message')}{facts}"
    reasons = (+conversion.left_out).most_common()
    for reason, count in reasons[:REASONS_MAX]:
        yield f"left out: {count} {reason}"
    if len(reasons) > REASONS_MAX:
        yield f"left out: {sum(count for _, count in reasons[REASONS_MAX:])} for other reasons"
    yield from islice(conversion.hints, REASONS_MAX)
