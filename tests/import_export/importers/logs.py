"""One chat log as JSON lines or CSV, converted to events."""

import csv
import io
import json
from typing import Any, NamedTuple

import pytest

from engram.events import MessageAppended, SessionCreated
from engram.import_export.export_format import ExportReader
from engram.import_export.importers.attribution import OwnerOptions
from engram.import_export.importers.conversion import ConversionOptions, ExportConverter
from engram.import_export.importers.csv_messages import CsvOptions, read_chat_log
from engram.import_export.importers.json_stream import iter_records

in_both_forms = pytest.mark.parametrize("form", ["json", "csv"])


class Converted(NamedTuple):
    messages: list[MessageAppended]
    users: list[str | None]
    """The user of each session."""
    converter: ExportConverter


def parse_table(table: str) -> list[dict[str, Any]]:
    """Return the rows of a table such as `sender,text / Ann,Hi / Bob,Yes`, without their empty cells."""
    return [{key: cell for key, cell in row.items() if cell} for row in csv.DictReader(table.split(" / "))]


def write_log(rows: list[dict[str, Any]], form: str) -> bytes:
    if form == "json":
        return "\n".join(map(json.dumps, rows)).encode()
    target = io.StringIO()
    writer = csv.DictWriter(target, [*dict.fromkeys(key for row in rows for key in row)])
    writer.writeheader()
    writer.writerows(rows)
    return target.getvalue().encode()


def convert(*files: str | list[dict[str, Any]], form: str = "json", **options: Any) -> Converted:
    """Convert files, each a table or its rows, in one import with these `OwnerOptions`."""
    owners = OwnerOptions(**options)
    converter = ExportConverter(ConversionOptions(1_800_000_000_000, None, len, owners=owners))
    lines = [converter.encode_header()]
    for file in files:
        content = write_log(parse_table(file) if isinstance(file, str) else file, form)
        if form == "json":
            lines += converter.convert_records("messages", iter_records([content]), 1, "log")
        else:
            read = read_chat_log([content], "log", CsvOptions(roles=owners.roles, owners=owners), lambda _: None)
            lines += converter.convert_conversations("csv", read, 1, "log")
    events = [event for entry in ExportReader().feed(b"".join(lines)) for event in entry.events]
    return Converted(
        [event for event in events if isinstance(event, MessageAppended)],
        [event.user_id for event in events if isinstance(event, SessionCreated)],
        converter,
    )
