"""When a recall model has read enough to rank, and which one ranks."""

from functools import partial
from pathlib import Path

import pytest

from engram.events import RECALL_VECTOR_BYTES, RecallVectorsAdded
from engram.observability.metrics import Metrics
from engram.projections.as_of.reads import PastReads
from engram.projections.primary.recall_vectors import read_message_vectors
from engram.recall.models.recall_model import RecallModels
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

    sessions = await RecallModels(store, 1_000_000, Metrics(version="test")).read_vectors(
        ["minilm"], [[session]], reads.applied_index, conversation_count=0
    )
    await store.close()

    assert bool(sessions) == ranks


@pytest.mark.parametrize(
    ("english", "multilingual", "expected"),
    [
        pytest.param("11111100", "11111111", "minilm", id="mostly English"),
        pytest.param("11111000", "11111111", "multilingual", id="mixed"),
        pytest.param("11100000", "11------", "minilm", id="changing over"),
        pytest.param("11111---", "-----111", "minilm", id="two owners"),
        pytest.param("00000000", "--------", None, id="nothing is English"),
        pytest.param("111-----", "11111---", None, id="too little is read"),
    ],
)
async def test_an_english_query_gets_the_model_that_knows_its_scope(
    tmp_path: Path, english, multilingual, expected
) -> None:
    """Each sign is a session with one message, which has a vector, has zeros, or is unread."""
    log = MemoryLog()
    for number in range(8):
        index = log.append(appended("m", session_id=str(number))).index
        for model, sign in (("minilm", english[number]), ("multilingual", multilingual[number])):
            if sign != "-":
                place = {"session_id": str(number), "message_id": "m", "source_index": index}
                log.append(
                    RecallVectorsAdded(at_ms=1, model=model, vectors=bytes([int(sign)]) * RECALL_VECTOR_BYTES, **place)
                )
    store = await open_store(tmp_path)
    await store.apply(log.committed)
    sessions = [await store.session(str(number), "default") for number in range(8)]
    models = RecallModels(store, 1_000_000, Metrics(version="test"))

    vectors = await models.read_vectors(await models.list_in_use(), [sessions], store.applied_index, 0)
    await store.close()

    assert (vectors and vectors.model) == expected


async def test_an_answer_has_the_vector_of_its_request_by_the_same_model_until_that_is_deleted(tmp_path: Path) -> None:
    log = MemoryLog()
    log.append(appended("earlier"), appended("request"), appended("answer", role="assistant"))
    added = partial(RecallVectorsAdded, session_id="s", at_ms=1, source_index=1, model="multilingual")
    log.append(added(message_id="request", vectors=b"other", model="minilm"))
    log.append(added(message_id="earlier", vectors=b"earlier"))
    log.append(added(message_id="request", vectors=b"request"))
    index = log.append(added(message_id="answer", vectors=b"", shares_previous=True)).index
    store = await open_store(tmp_path)
    await store.apply(log.committed)
    query = partial(read_message_vectors, model="multilingual", firsts=[(1, 2, 0)])

    before = await store.run_query(query)
    await store.apply([log.append(deleted("request"))])
    after = await store.run_query(query)
    await store.close()

    assert (before, after) == ([(1, 2, index, b"request")], [(1, 2, index, b"")])
