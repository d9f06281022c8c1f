"""When the recall model has read enough to rank."""

from pathlib import Path

import pytest

from engram.events import RECALL_VECTOR_BYTES, RecallVectorsAdded
from engram.projections.as_of.reads import PastReads
from engram.recall.recall_model import RecallModel
from tests.projections.histories import MemoryLog, appended, deleted, open_store


@pytest.mark.parametrize("is_past", [False, True])
@pytest.mark.parametrize(
    ("read_count", "erased", "ranks"),
    [(8, range(2, 8), True), (3, range(4, 8), True), (2, range(4, 8), False), (6, range(5), False)],
)
async def test_erased_messages_count_neither_as_read_nor_as_unread(
    tmp_path: Path, read_count: int, erased: range, *, ranks: bool, is_past: bool
) -> None:
    log = MemoryLog()
    log.append(*(appended(f"m{number}") for number in range(8)))
    for number in range(read_count):
        vectors = b"\1" * RECALL_VECTOR_BYTES
        log.append(
            RecallVectorsAdded(session_id="s", at_ms=1, message_id=f"m{number}", source_index=1, vectors=vectors)
        )
    past_index = log.applied_index
    log.append(*(deleted(f"m{number}") for number in erased))
    if is_past:
        log.append(*(appended(f"later{number}") for number in range(8)))
    store = await open_store(tmp_path)
    await store.apply(log.committed)
    reads = PastReads(store, log, past_index) if is_past else store
    session = await reads.session("s", "default")

    sessions = await RecallModel(store, 1_000_000).read_vectors([[session]], reads.applied_index, conversation_count=0)
    await store.close()

    assert bool(sessions) == ranks
