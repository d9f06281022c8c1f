"""`engram log show`: the events in the log. Texts and metadata are private, so they are left out by default."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple, TextIO

import msgspec

from engram.cli.offline import open_log
from engram.errors import CorruptionError
from engram.events import Chunk, Event, RecordPut, decode
from engram.log.consensus.types import Entry, EntryKind
from engram.recall.context.layout.render import format_timestamp
from engram.session_ids import describe_session
from engram.settings.config import Config

EMPTY_LABEL = "(empty)"
"""An entry without events: the first one of a term, or one whose events were erased."""

MEMBERSHIP_LABEL = "(membership)"

PRIVATE_FIELDS = frozenset({"text", "metadata", "lists", "data", "original", "key", "value"})
"""Fields with user content: without `--text` only their size is shown."""

HIDDEN_DEFAULTS: Mapping[str, object] = {"clock_back": False, "lists": {}, "collection": ""}
"""Default values. A field is shown only if it differs from its default."""

COMMON_FIELDS = frozenset({"session_id", "at_ms", "tenant"})
"""Fields that have a column of their own in a table, or are not shown in it."""


class LogShowOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram log show`."""

    first: int
    last: int | None
    session: str | None
    type: str | None
    limit: int | None
    format: str
    with_text: bool

    def matches(self, line: EventLine) -> bool:
        """Return whether a line passes the session and type filters."""
        if self.session is not None and line.fields.get("session_id") != self.session:
            return False
        return self.type is None or line.type == self.type


class EventLine(NamedTuple):
    """One event, or an entry that has none."""

    log_index: int
    term: int
    type: str
    fields: Mapping[str, object]


async def run(config: Config, options: LogShowOptions, out: TextIO) -> int:
    """Print the selected events to `out`.

    Raises:
        ConfigError: There is no log.
        CorruptionError: An entry cannot be read; those before it are printed.
        StorageError: A node runs, or the disk failed.
    """
    printed = 0
    async with open_log(config, read_only=True) as log:
        if log.state.last_index == 0:  # a node writes an entry first, so something is wrong with the file
            for problem in await log.verify():
                raise CorruptionError(f"{config.log_path}: {problem}")
        async for batch in log.iter_history(options.first - 1):
            for entry in batch:
                if options.last is not None and entry.index > options.last:
                    return 0
                for line in filter(options.matches, _entry_to_lines(entry, with_text=options.with_text)):
                    if printed == options.limit:
                        return 0
                    out.write(_format_json_line(line) if options.format == "json" else _format_table_row(line))
                    printed += 1
    return 0


def _entry_to_lines(entry: Entry, *, with_text: bool) -> Iterator[EventLine]:
    if entry.kind != EntryKind.NORMAL:
        yield EventLine(entry.index, entry.term, MEMBERSHIP_LABEL, {})
    elif not entry.data:
        yield EventLine(entry.index, entry.term, EMPTY_LABEL, {})
    else:
        for event in decode(entry.data):
            yield EventLine(entry.index, entry.term, type(event).__name__, _visible_fields(event, with_text=with_text))


def _visible_fields(event: Event, *, with_text: bool) -> dict[str, object]:
    fields: dict[str, object] = {"name": event.name} if isinstance(event, RecordPut) else {}  # as its deletion has it
    for name in event.__struct_fields__:
        value = getattr(event, name)
        if value is None or (name in HIDDEN_DEFAULTS and value == HIDDEN_DEFAULTS[name]):
            continue
        if name == "chunks":
            fields[name] = [_chunk_span(chunk) for chunk in value]
        elif name == "vectors":
            fields["vector_bytes"] = len(value)
        elif name not in PRIVATE_FIELDS or with_text:
            fields[name] = value
        elif isinstance(value, str):
            fields[f"{name}_characters"] = len(value)
        elif value:
            fields[f"{name}_keys"] = len(value)
    return fields


def _chunk_span(chunk: Chunk) -> tuple[int, int]:
    return chunk.start, chunk.end


def _format_json_line(line: EventLine) -> str:
    head = {"index": line.log_index, "term": line.term, "type": line.type}
    return msgspec.json.encode({**head, **line.fields}).decode() + "\n"


def _format_table_row(line: EventLine) -> str:
    at_ms = line.fields.get("at_ms")
    time = format_timestamp(at_ms) if isinstance(at_ms, int) else ""
    rest = " ".join(f"{name}={_to_json(value)}" for name, value in line.fields.items() if name not in COMMON_FIELDS)
    session = describe_session(str(line.fields.get("session_id", "")))
    return f"{line.log_index:>8} {line.term:>10} {time:<24} {line.type:<17} {session:<24} {rest}".rstrip() + "\n"


def _to_json(value: object) -> str:
    return msgspec.json.encode(value).decode()
