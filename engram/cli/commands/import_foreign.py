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

from engram.cli.archives import ByteLimit, InputFile, estimate_total_bytes, iter_input_files
from engram.cli.commands import import_
from engram.cli.files import CHUNK_BYTES, STDIO_NAME, standard_input
from engram.cli.import_target import open_target_node
from engram.cli.node_client import RemoteError
from engram.cli.offline import check_data_dir_empty
from engram.cli.progress import ProgressReporter
from engram.errors import ConfigError, CorruptionError, InvalidError, StorageError
from engram.import_export.importers.conversion import ConversionOptions, ExportConverter
from engram.import_export.importers.formats import FORMATS, detect_format
from engram.import_export.importers.json_stream import Record, iter_records, looks_like_json, looks_like_json_array
from engram.import_export.importers.session_resolver import TargetNode
from engram.import_export.line_reader import describe_file_type
from engram.inference.tokens import TokenCounter
from engram.limits import check_id
from engram.settings.config import Config
from engram.util.clock import SystemClock

DETECTION_RECORDS_MAX: Final = 20
"""How many records are tried to detect the format of a file: the first ones may be damaged or empty."""

REASONS_MAX: Final = 20
"""Reasons that are printed one by one; the others are counted together."""

_FORMAT_BYTES: Final = 64
"""An export of engram names its format this early."""

_PLAIN_MESSAGES_HINT: Final = (
    'your own messages can be imported as {"role": "user", "content": "..."}, in a list or one per line'
)


class ForeignImportOptions(import_.ImportOptions, frozen=True, kw_only=True):
    """Options of `engram import`, including those for exports of other programs."""

    kind: str | None
    """The program that wrote it; None: detected from the content."""
    user_id: str | None
    is_dry_run: bool
    renamed_users: Sequence[tuple[str, str]] = ()
    """Pairs of a user's id in the files, and the id here."""


class _ConvertedChunk(NamedTuple):
    data: bytes
    """Lines of the export that is made."""
    read_bytes: int


async def run(config: Config, options: ForeignImportOptions, progress: ProgressReporter) -> int:
    """Import exports of engram, or of another program.

    Raises:
        ConfigError: A file is no export, or an option does not fit; and as `import_.run`.
        CorruptionError: A file is damaged; nothing of it is imported.
        StorageError, RemoteError: As `import_.run`.
    """
    if options.kind is None and not await asyncio.to_thread(_has_foreign_export, options.files):
        if options.user_id is not None or options.renamed_users or options.is_dry_run:
            raise ConfigError(
                f"--user, --rename-user and --dry-run are for exports of other programs, and {', '.join(options.files)} "
                f"is none of {', '.join(FORMATS)}; use --from to see why"
            )
        return await import_.run(config, options, progress)
    if options.user_id is not None:
        _check_user_id("--user", options.user_id)
    for _, user_id in options.renamed_users:
        _check_user_id("--rename-user", user_id)
    if options.url is None and not options.is_dry_run:
        await asyncio.to_thread(check_data_dir_empty, config, import_.RUNNING_NODE_HINT)
    async with (
        open_target_node(None if options.is_dry_run else options.url) as node,
        _convert_to_temp_export(options, node, progress) as file,
    ):
        if options.is_dry_run:
            progress.report("nothing was imported: this was a dry run")
            return 0
        name = f"the export made of {', '.join(options.files)}"
        try:
            return await import_.run(
                config, msgspec.structs.replace(options, files=[str(file)]), _FileRenamingProgress(str(file), name)
            )
        except (RemoteError, CorruptionError) as error:
            raise type(error)(str(error).replace(str(file), name)) from None


def _check_user_id(option: str, user_id: str) -> None:
    try:
        check_id(option, user_id)
    except InvalidError as error:
        raise ConfigError(str(error)) from None


class _FileRenamingProgress(ProgressReporter):
    """Shows the names of the user's files instead of that of the temporary export."""

    def __init__(self, file: str, name: str) -> None:
        super().__init__()
        self._file = file
        self._name = name

    def report(self, text: str) -> None:
        super().report(text.replace(self._file, self._name))


def _has_foreign_export(names: Sequence[str]) -> bool:
    """Return whether one of the files is an export of another program, or a JSON array, as most of them are.

    Files that cannot be read are left to the import of engram's own exports, which reports the error.
    """
    if any(_is_foreign_json(standard_input().peek()) if name == STDIO_NAME else Path(name).is_dir() for name in names):
        return True
    byte_limit = ByteLimit()
    try:
        files = iter_input_files([name for name in names if name != STDIO_NAME and Path(name).is_file()], byte_limit)
        return any(looks_like_json_array(file.first_bytes) or _is_foreign_export(file, byte_limit) for file in files)
    except (ConfigError, CorruptionError):
        return False


def _is_foreign_export(file: InputFile, byte_limit: ByteLimit) -> bool:
    try:
        return _detect_and_open(file, byte_limit, None) is not None
    except CorruptionError:  # the conversion reports it, unless the file is a damaged export of engram
        return _is_foreign_json(file.first_bytes)


def _is_foreign_json(first_bytes: bytes) -> bool:
    """Return whether a file with this beginning is JSON, and certainly no export of engram."""
    text = first_bytes.replace(b"\0", b"")[:_FORMAT_BYTES]
    is_enough = len(text) == _FORMAT_BYTES or b"}" in text  # a pipe may have delivered only a few bytes yet
    return looks_like_json_array(first_bytes) or (
        looks_like_json(first_bytes) and is_enough and b'"format"' not in text and b'"index"' not in text
    )


@asynccontextmanager
async def _convert_to_temp_export(
    options: ForeignImportOptions, node: TargetNode | None, progress: ProgressReporter
) -> AsyncIterator[Path]:
    """Convert the input files to an engram export in a temporary file, and yield its path. The file is deleted on exit."""
    counter = None if options.url or options.is_dry_run else await asyncio.to_thread(TokenCounter)
    count = (lambda _: 0) if counter is None else counter.count  # a running node counts tokens itself
    conversion_options = ConversionOptions(
        SystemClock().now_ms(),
        options.user_id,
        count,
        node,
        options.on_conflict == "skip",
        dict(options.renamed_users),
    )
    conversion = ExportConverter(conversion_options)
    folder = await asyncio.to_thread(TemporaryDirectory, prefix="engram-import-")
    try:
        file = Path(folder.name) / "export.jsonl"
        chunks = _convert_in_chunks(options, conversion, progress)
        with progress.step("reading (bytes)", await asyncio.to_thread(estimate_total_bytes, options.files)) as advance:
            while (chunk := await asyncio.to_thread(_write_next_chunk, chunks, file)) is not None:
                advance(chunk.read_bytes)
        for line in _format_summary(conversion):
            progress.report(line)
        yield file
    finally:
        await asyncio.to_thread(folder.cleanup)


def _write_next_chunk(chunks: Iterator[_ConvertedChunk], file: Path) -> _ConvertedChunk | None:
    chunk = next(chunks, None)
    if chunk is not None:
        try:
            with file.open("ab") as stream:
                stream.write(chunk.data)
        except OSError as error:
            raise StorageError(f"{file}: {error.strerror}; set TMPDIR to a folder with more free space") from error
    return chunk


def _convert_in_chunks(
    options: ForeignImportOptions, conversion: ExportConverter, progress: ProgressReporter
) -> Iterator[_ConvertedChunk]:
    """Yield the export in parts of a MiB or so."""
    byte_limit = ByteLimit()
    buffer, read_bytes = bytearray(conversion.encode_header()), 0
    for lines in _convert_files(options, conversion, byte_limit, progress):
        buffer += lines
        if len(buffer) >= CHUNK_BYTES or byte_limit.read_bytes - read_bytes >= CHUNK_BYTES:
            yield _ConvertedChunk(bytes(buffer), byte_limit.read_bytes - read_bytes)
            buffer.clear()
            read_bytes = byte_limit.read_bytes
    yield _ConvertedChunk(bytes(buffer) + conversion.finish(), byte_limit.read_bytes - read_bytes)


def _convert_files(
    options: ForeignImportOptions, conversion: ExportConverter, byte_limit: ByteLimit, progress: ProgressReporter
) -> Iterator[bytes]:
    skipped_names: list[str] = []
    has_any = False
    for file in iter_input_files(options.files, byte_limit):
        try:
            opened = _detect_and_open(file, byte_limit, options.kind)
            if opened is None:
                if file.is_named:
                    raise _unknown_format_error(file, options.kind)
                skipped_names.append(file.name)
                continue
            kind, content = opened
            progress.report(f"{file.name} is an export of {kind}")
            has_any = True
            yield from conversion.convert_records(kind, content, file.modified_ms, file.name)
        except CorruptionError as error:
            raise CorruptionError(f"{file.name}: {str(error).removeprefix(f'{file.name}: ')}") from None
    if not has_any:
        raise ConfigError(
            f"{', '.join(options.files)}: no file in it is an export of {_format_expected_formats(options.kind)}"
        )
    if skipped_names:
        progress.report(
            f"left out: {_pluralize(len(skipped_names), 'other file')}, as {', '.join(name.split(': ')[-1] for name in skipped_names[:3])}"
        )


def _detect_and_open(
    file: InputFile, byte_limit: ByteLimit, expected_format: str | None
) -> tuple[str, Iterator[Record]] | None:
    """Return the format of a file and its records; None if it is not an export, or not of the expected format."""
    if not looks_like_json(file.first_bytes):
        return None
    content = iter_records(byte_limit.read_chunks(file))
    tried: list[Record] = []
    for record in islice(content, DETECTION_RECORDS_MAX):
        tried.append(record)
        kind = detect_format(record)
        if kind is not None:
            return (kind, chain(tried, content)) if expected_format in {None, kind} else None
    return None


def _unknown_format_error(file: InputFile, expected_format: str | None) -> CorruptionError:
    hint = f"; {_PLAIN_MESSAGES_HINT}" if looks_like_json(file.first_bytes) else ""
    return CorruptionError(
        f"this is not an export of {_format_expected_formats(expected_format)}: {describe_file_type(file.first_bytes)}{hint}"
    )


def _format_expected_formats(expected_format: str | None) -> str:
    return expected_format or f"engram, {', '.join(FORMATS)}"


def _pluralize(number: int, noun: str) -> str:
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"


def _format_summary(conversion: ExportConverter) -> Iterator[str]:
    facts = f" and {_pluralize(conversion.facts, 'fact')}" if conversion.facts else ""
    conversations = _pluralize(len(conversion.conversations), "conversation")
    yield f"{conversations} with {_pluralize(conversion.messages, 'message')}{facts}"
    reasons = (+conversion.left_out).most_common()
    for reason, count in reasons[:REASONS_MAX]:
        yield f"left out: {count} {reason}"
    if len(reasons) > REASONS_MAX:
        yield f"left out: {sum(count for _, count in reasons[REASONS_MAX:])} for other reasons"
    yield from islice(conversion.hints, REASONS_MAX)
