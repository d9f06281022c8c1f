"""Builds exports from events."""

from collections.abc import Sequence

from engram.events import Event
from engram.import_export.export_format import ExportHeader, ExportWriter


def build_export(entries: Sequence[Sequence[Event]], store_id: str = "elsewhere") -> list[bytes]:
    """Return the lines of an export."""
    writer = ExportWriter()
    head = ExportHeader(engram="0", created_at_ms=0, store_id=store_id, cluster_id="", after=0, session_id=None)
    return [
        writer.encode_header(head),
        *(writer.encode_entry(index, events) for index, events in enumerate(entries, start=1)),
        writer.encode_trailer(len(entries)),
    ]
