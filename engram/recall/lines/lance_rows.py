"""The rows of facts, statements and notes in the long-term store: the texts and times that a search in memory sees, and built-in vectors."""

from collections.abc import Sequence
from typing import Final

import msgspec

from engram.inference import builtin_embedder
from engram.knowledge.statements import SourcedStatement, Statement, format_statement
from engram.learning.notes import Note
from engram.projections.lance.line_feed import LineEmbedder
from engram.projections.primary.rows import EmbeddedRow
from engram.recall.index.builtin_vectors import BUILTIN_SPACE


def _embed_lines(rows: Sequence[EmbeddedRow]) -> Sequence[EmbeddedRow]:
    lines = list(map(_decode_line, rows))
    vectors = builtin_embedder.get_builtin_embedder().embed([line.text for line in lines]).astype("<f2")
    return [
        line._replace(end=len(line.text), model=builtin_embedder.MODEL, vector=vector.tobytes())
        for line, vector in zip(lines, vectors, strict=True)
    ]


def _decode_line(row: EmbeddedRow) -> EmbeddedRow:
    try:
        match row.message_id.partition("/")[0]:
            case "notes":
                return row._replace(text=msgspec.json.decode(row.text, type=Note).text)
            case "statements":
                statement = msgspec.json.decode(row.text, type=Statement)
                from_ms = SourcedStatement(statement, "", 0, 0, row.when_ms, "").from_ms
                return row._replace(text=format_statement(statement), when_ms=from_ms)
            case _:
                return row
    except msgspec.DecodeError:  # an import can bring any JSON; it must not stop the feed
        return row


LINE_EMBEDDER: Final = LineEmbedder(BUILTIN_SPACE, _embed_lines)
