"""Lines as rows of a recall index, so that one ranking scores them together with messages. Pure."""

from collections.abc import Sequence
from zlib import crc32

import numpy as np

from engram.projections.primary.rows import MessageRow
from engram.recall.hits.search_types import Line
from engram.recall.index.session import BY_USER, MENTIONS_TIME, STARTS_EPISODE, SessionIndex


def view_as_message(line: Line, session_key: int, ordinal: int) -> MessageRow:
    """Return a line as a message that nobody said."""
    return MessageRow(
        session_key=session_key,
        ordinal=ordinal,
        message_id=line.line_id,
        role="system",
        name=None,
        text=line.text,
        tokens=0,
        occurred_at_ms=None,
        at_ms=line.when_ms,
        log_index=line.log_index,
        metadata={},
        embedding="done",
    )


def seal_line_index(index: SessionIndex, lines: Sequence[Line], session_key: int = 0) -> SessionIndex:
    """Return a copy of an index with a row for each line, numbered from 0. They share their arrays until one of them is changed."""
    # A line is about the user, gets no score from its neighbours, and is never merged with a similar one as a repeat.
    names = (f"{session_key} {line.kind} {line.line_id}" for line in lines)
    rows = index.rows._replace(
        ordinals=np.arange(len(lines), dtype=np.uint32),
        flags=(index.rows.flags & MENTIONS_TIME | BY_USER | STARTS_EPISODE).astype(np.uint32),
        speakers=np.zeros(len(lines), np.uint16),
        shapes=np.array([crc32(name.encode()) for name in names], np.uint32),
    )
    return SessionIndex(rows, index.seal_postings(), index.chunks, ["user"])
