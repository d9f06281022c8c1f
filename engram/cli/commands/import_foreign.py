"""`engram import` for exports of other programs: they are converted to an export of engram, which is then imported.

So a damaged file is found before anything of it is recorded.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager
from datetime import UTC
from itertools import chain, islice
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple, get_args
from zoneinfo import ZoneInfo

import msgspec

from engram.cli.archives import ByteLimit, InputFile, estimate_total_bytes, iter_input_files
from engram.cli.commands import import_
from engram.cli.files import CHUNK_BYTES, STDIO_NAME, standard_input
from engram.cli.import_target import open_target_node
from engram.cli.node_client import RemoteError
from engram.cli.offline import check_data_dir_empty
from engram.cli.progress import ProgressReporter
from engram.errors import ConfigError, CorruptionError, InvalidError, StorageError
from engram.events import Role
from engram.import_export.import_choices import CSV_FORMAT, FORMAT_NAMES, ColumnUse, DateOrder
from engram.import_export.importers import chat_services, telegram
from engram.import_export.importers.attribution import OwnerOptions
from engram.import_export.importers.chat_services import ChatServiceError
from engram.import_export.importers.conversion import ConversionOptions, ExportConverter
from engram.import_export.importers.csv_messages import CsvOptions, looks_like_chat_log, read_chat_log
from engram.import_export.importers.formats import detect_format
from engram.import_export.importers.json_stream import Record, iter_records, looks_like_json, looks_like_json_array
from engram.import_export.importers.plain_messages import has_speaker, use_authors_as_senders
from engram.import_export.importers.session_resolver import TargetNode
from engram.import_export.importers.speakers import SKIP
from engram.import_export.line_reader import describe_file_type, describe_preamble
from engram.inference.tokens import TokenCounter
from engram.limits import check_id
from engram.settings.config import Config
from engram.util.clock import SystemClock
from engram.util.wording import format_count

DETECTION_RECORDS_MAX: Final = 20
"""How many records are tried to detect the format of a file: the first ones may be damaged or empty."""

REASONS_MAX: Final = 20
"""Reasons that are printed one by one; the others are counted together."""

NAMES_MAX: Final = 20
"""Senders that are printed by name, those with the most messages first; the others are counted together."""

_FORMAT_BYTES: Final = 64
"""An export of engram names its format this early."""

_CSV_SUFFIXES: Final = (".csv", ".tsv", ".csv.gz", ".tsv.gz")

_CSV_OPTIONS_HINT: Final = (
    "--fill-down, --date-order, --time-zone and --encoding apply only to CSV files, and --role also to plain messages"
)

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
    roles: Sequence[tuple[str, str]] = ()
    """Pairs of a speaker in a chat log, and a role."""
    columns: Sequence[tuple[str, str]] = ()
    """Pairs of a `ColumnUse`, and the name of a column or field."""
    are_replies_in_order: bool = False
    fills_down: bool = False
    date_order: DateOrder | None = None
    time_zone: str | None = None
    encoding: str | None = None

    @property
    def has_csv_options(self) -> bool:
        """Whether an option is given that only applies to CSV."""
        return any((self.fills_down, self.date_order, self.time_zone, self.encoding))

    @property
    def owners(self) -> OwnerOptions:
        """What the options say about owners."""
        names = dict(self.columns)
        columns = {use: names[use] for use in get_args(ColumnUse) if use in names}
        roles = {speaker.strip().casefold(): role for speaker, role in self.roles}
        return OwnerOptions(columns, self.are_replies_in_order, roles, dict(self.renamed_users))


class _ConvertedChunk(NamedTuple):
    data: bytes
    """Lines of the export that is made."""
    read_bytes: int


class _SkippedFile(NamedTuple):
    """A file in a folder or archive that is not imported."""

    name: str
    refusal: str = ""
    """What to do with it, if it is an export of a chat service."""


async def run(config: Config, options: ForeignImportOptions, progress: ProgressReporter) -> int:
    """Import exports of engram, or of another program.

    Raises:
        ConfigError: A file is no export, or an option does not fit; and as `import_.run`.
        CorruptionError: A file is damaged; nothing of it is imported.
        StorageError, RemoteError: As `import_.run`.
    """
    is_foreign = options.kind or options.has_csv_options or any(options.owners._replace(renamed_users={}))
    if not (is_foreign or await asyncio.to_thread(_has_foreign_export, options.files)):
        if options.user_id is not None or options.renamed_users or options.is_dry_run:
            raise ConfigError(
                f"--user, --rename-user and --dry-run are for exports of other programs, and {', '.join(options.files)} "
                f"is none of {', '.join(FORMAT_NAMES)}; use --from to see why"
            )
        return await import_.run(config, options, progress)
    _check_options(options)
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


def _check_options(options: ForeignImportOptions) -> None:
    if options.user_id is not None:
        _check_user_id("--user", options.user_id)
    for _, user_id in options.renamed_users:
        _check_user_id("--rename-user", user_id)
    for use, _ in options.columns:
        if use not in get_args(ColumnUse):
            raise ConfigError(
                f"--column begins with {use!r}; it takes {', '.join(get_args(ColumnUse))}, and then a name"
            )
    for speaker, role in options.roles:
        if role not in {*get_args(Role), SKIP}:
            raise ConfigError(f"--role {speaker!r} is {role!r}; it takes {', '.join(get_args(Role))} or {SKIP}")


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
    if any(_is_foreign_input(standard_input().peek()) if name == STDIO_NAME else Path(name).is_dir() for name in names):
        return True
    return _has_file(names, _is_foreign_file)


def _has_file(names: Sequence[str], matches: Callable[[InputFile, ByteLimit], bool]) -> bool:
    """Return whether a file matches, among those that can be read twice."""
    byte_limit = ByteLimit()
    paths = [name for name in names if name != STDIO_NAME and (Path(name).is_file() or Path(name).is_dir())]
    try:
        return any(matches(file, byte_limit) for file in iter_input_files(paths, byte_limit))
    except ConfigError, CorruptionError:
        return False


def _is_json(file: InputFile) -> bool:
    """Return whether a file is to be read as JSON. The title of a chat log may begin with a bracket, too."""
    return looks_like_json(file.first_bytes) and not (_has_csv_suffix(file) and looks_like_chat_log(file.first_bytes))


def _has_csv_suffix(file: InputFile) -> bool:
    return file.name.lower().endswith(_CSV_SUFFIXES)


def _is_foreign_input(first_bytes: bytes) -> bool:
    try:
        chat_services.check_first_lines(first_bytes)
    except ChatServiceError:
        return True
    if looks_like_json(first_bytes):
        return _is_foreign_json(first_bytes)
    return looks_like_chat_log(first_bytes) or describe_preamble(first_bytes) is not None


def _is_foreign_file(file: InputFile, byte_limit: ByteLimit) -> bool:
    try:
        _check_not_a_chat_service(file)
        if _is_json(file):
            return looks_like_json_array(file.first_bytes) or _is_foreign_json_file(file, byte_limit)
    except ChatServiceError:
        return True  # the conversion says what to do
    if file.is_named and describe_preamble(file.first_bytes):
        return True  # the conversion names the cause, whatever the options
    return _open_chat_log(file, byte_limit, None) is not None


def _check_not_a_chat_service(file: InputFile) -> None:
    """Raise ChatServiceError for a chat service's export as text or CSV. The title of a chat log may look like one."""
    if not looks_like_chat_log(file.first_bytes):
        chat_services.check_first_lines(file.first_bytes)


def _is_foreign_export(file: InputFile, byte_limit: ByteLimit) -> bool:
    """Return whether a file is an export in JSON that can be imported."""
    try:
        _check_not_a_chat_service(file)
        return _is_foreign_json_file(file, byte_limit)
    except ChatServiceError:
        return False


def _is_foreign_json_file(file: InputFile, byte_limit: ByteLimit) -> bool:
    try:
        return _detect_and_open(file, byte_limit, None) is not None
    except ChatServiceError:
        raise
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
        options.owners,
    )
    conversion = ExportConverter(conversion_options)
    folder = await asyncio.to_thread(TemporaryDirectory, prefix="engram-import-")
    try:
        file = Path(folder.name) / "export.jsonl"
        chunks = _convert_in_chunks(options, conversion, progress)
        with progress.step("reading", await asyncio.to_thread(estimate_total_bytes, options.files), "byte") as advance:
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
    skipped: list[_SkippedFile] = []
    has_any = False
    for name in options.files:
        # Beside an export in JSON, a CSV file is an attachment of a chat.
        reads_csv = options.kind == CSV_FORMAT or (options.kind is None and not _has_file([name], _is_foreign_export))
        for file in iter_input_files([name], byte_limit):
            try:
                lines = _convert_file(file, options, conversion, byte_limit, progress, reads_csv=reads_csv)
                if lines is None:
                    skipped.append(_SkippedFile(file.name))
                    continue
                yield from lines
                has_any = True
            except CorruptionError as error:
                message = f"{file.name}: {str(error).removeprefix(f'{file.name}: ')}"
                if file.is_named or not isinstance(error, ChatServiceError):
                    raise CorruptionError(message) from None
                skipped.append(_SkippedFile(file.name, message))  # it may be an attachment of another export
    if not has_any:
        raise _no_export_error(options, skipped)
    for line in _format_skipped_files(skipped):
        progress.report(line)


def _no_export_error(options: ForeignImportOptions, skipped: Sequence[_SkippedFile]) -> ConfigError:
    if refusal := _find_refusal(skipped):
        return ConfigError(refusal)
    return ConfigError(
        f"{', '.join(options.files)}: no file in it is an export of {_format_expected_formats(options.kind)}"
    )


def _format_skipped_files(skipped: Sequence[_SkippedFile]) -> Iterator[str]:
    if skipped:
        names = ", ".join(file.name.split(": ")[-1] for file in skipped[:3])
        yield f"left out: {format_count(len(skipped), 'other file')}, as {names}"
    if refusal := _find_refusal(skipped):
        yield f"left out: {refusal}"


def _find_refusal(skipped: Sequence[_SkippedFile]) -> str:
    return next((file.refusal for file in skipped if file.refusal), "")


def _convert_file(
    file: InputFile,
    options: ForeignImportOptions,
    conversion: ExportConverter,
    byte_limit: ByteLimit,
    progress: ProgressReporter,
    *,
    reads_csv: bool,
) -> Iterator[bytes] | None:
    """Return the lines of the export that a file becomes; None for another file in a folder or archive."""
    _check_not_a_chat_service(file)
    if reads_csv and (chunks := _open_chat_log(file, byte_limit, options.kind)) is not None:
        conversations = read_chat_log(chunks, file.name, _build_csv_options(options), progress.report)
        return conversion.convert_conversations(CSV_FORMAT, conversations, file.modified_ms, file.name)
    if (opened := _detect_and_open(file, byte_limit, options.kind)) is not None:
        kind, content = opened
        progress.report(f"{file.name} is an export of {kind}")
        if options.columns and kind != "messages":
            raise ConfigError(f"--column is for CSV and plain messages, and {file.name} is an export of {kind}")
        if options.has_csv_options or (options.roles and kind != "messages"):
            conversion.hints[_CSV_OPTIONS_HINT] = None
        return conversion.convert_records(kind, content, file.modified_ms, file.name)
    if file.is_named:
        raise _unknown_format_error(file, options.kind)
    return None


def _open_chat_log(file: InputFile, byte_limit: ByteLimit, expected_format: str | None) -> Iterator[bytes] | None:
    """Return the content of a file that has the header of a chat log, or that the user means to be one; else None."""
    is_forced = file.is_named and expected_format == CSV_FORMAT
    if not file.first_bytes or (_is_json(file) and not is_forced):
        return None
    chunks = byte_limit.read_chunks(file)
    first = next(chunks)
    is_meant = is_forced or (file.is_named and _has_csv_suffix(file))
    return chain([first], chunks) if is_meant or looks_like_chat_log(first) else None


def _build_csv_options(options: ForeignImportOptions) -> CsvOptions:
    zone = ZoneInfo(options.time_zone) if options.time_zone else UTC
    return CsvOptions(
        options.encoding,
        options.date_order,
        zone,
        dict(options.roles),
        options.owners,
        options.fills_down,
        options.user_id is not None,
    )


def _detect_and_open(
    file: InputFile, byte_limit: ByteLimit, expected_format: str | None
) -> tuple[str, Iterator[Record]] | None:
    """Return the format of a file and its records; None if it is not an export, or not of the expected format.

    Raises:
        ChatServiceError: It is an export of Slack or Discord.
        CorruptionError: It is damaged.
    """
    if not _is_json(file):
        return None
    content = iter_records(byte_limit.read_chunks(file))
    tried: list[Record] = []
    for record in islice(content, DETECTION_RECORDS_MAX):
        tried.append(record)
        kind = "messages" if telegram.is_part_of_account(record) else detect_format(record)
        if kind is not None:
            return (kind, chain(tried, content)) if expected_format in {None, kind} else None
    # In a folder or archive, a file without a known role may be any attachment. But Telegram exports a chat as a folder.
    may_be_log = expected_format in {None, "messages"} and (file.is_named or any(map(telegram.is_chat, tried)))
    if may_be_log and any(map(has_speaker, tried)):
        return "messages", chain(tried, content)
    chat_services.check_records(tried)
    if may_be_log and any(has_speaker(use_authors_as_senders(record)) for record in tried):
        return "messages", map(use_authors_as_senders, chain(tried, content))
    return None


def _unknown_format_error(file: InputFile, expected_format: str | None) -> CorruptionError:
    if preamble := describe_preamble(file.first_bytes):
        return CorruptionError(preamble)
    hint = f"; {_PLAIN_MESSAGES_HINT}" if looks_like_json(file.first_bytes) else ""
    return CorruptionError(
        f"this is not an export of {_format_expected_formats(expected_format)}: {describe_file_type(file.first_bytes)}{hint}"
    )


def _format_expected_formats(expected_format: str | None) -> str:
    return expected_format or f"engram, {', '.join(FORMAT_NAMES)}"


def _format_summary(conversion: ExportConverter) -> Iterator[str]:
    facts = f" and {format_count(conversion.facts, 'fact')}" if conversion.facts else ""
    conversations = format_count(len(conversion.conversations), "conversation")
    yield f"{conversations} with {format_count(conversion.messages, 'message')}{facts}"
    if conversion.named_senders:
        yield _format_named_senders(conversion)
    if conversion.replies.links:
        yield _format_links(conversion)
    for kind, count in (+conversion.marked).most_common():
        yield f"marked ({count}): {kind}"
    reasons = (+conversion.left_out).most_common()
    for reason, count in reasons[:REASONS_MAX]:
        yield f"left out ({count}): {reason}"
    if len(reasons) > REASONS_MAX:
        yield f"left out ({sum(count for _, count in reasons[REASONS_MAX:])}): for other reasons"
    if 0 < conversion.messages_without_user < conversion.messages:
        yield f"without a user: {format_count(conversion.messages_without_user, 'message')}; --user ID would give them one"
    yield from islice(conversion.hints, REASONS_MAX)
    if conversion.outdated_sessions:
        # All are named, since each may show a user what was not meant for them.
        yield (
            "an earlier import stored internal messages, messages without their marks, or wrong letters, which stay. To mend "
            "that, save what was added to these sessions since, delete them, and import again with --deletions undo: "
            f"{', '.join(map(repr, conversion.outdated_sessions))}"
        )


def _format_named_senders(conversion: ExportConverter) -> str:
    senders = conversion.named_senders.most_common()
    names = ", ".join(f"{name!r} as {role} ({count})" for (name, role), count in senders[:NAMES_MAX])
    others = f", and {len(senders) - NAMES_MAX} more" if len(senders) > NAMES_MAX else ""
    return f"senders that became names: {names}{others}; --role NAME assistant marks a bot or your staff"


def _format_links(conversion: ExportConverter) -> str:
    links, broken_links = conversion.replies.links, conversion.replies.broken_links
    broken = f"; kept, but leading to no earlier message of the same session: {broken_links}" if broken_links else ""
    return f"with reply_to: {format_count(links, 'message')}{broken}"
