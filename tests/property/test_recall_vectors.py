"""The recall model's vectors: they fold alike in any batches, outlast retention, and leave the log and the file with their text."""

import asyncio
from pathlib import Path

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from engram.events import MessageAppended, RecallVectorsAdded, RecordPut, decode
from engram.projections.eraser import Eraser
from tests.projections.histories import MemoryLog, appended, apply, deleted, open_store, scratch_folder
from tests.property.comparing import assert_same_state
from tests.property.test_projections import as_log, fold_and_erase, fold_to_state
from tests.property.test_records import CURRENT_INDEX, FORGOTTEN, close, put, record_changes, with_current_indexes
from tests.property.test_retention import reduce

pytestmark = pytest.mark.slow

MARK = b"a vector of a text"


def add_vectors(history, choices):
    """Insert entries with vectors of any text that was written before them: in time, too late, or twice."""
    entries, written = [], []
    for number, events in enumerate(history):
        entries.append(events)
        written += [(len(entries), each) for each in events if isinstance(each, MessageAppended | RecordPut)]
        for choice in choices[number % len(choices)] if written else ():
            index, event = written[-1 - choice % len(written)]
            source = {"record": event.name} if isinstance(event, RecordPut) else {"message_id": event.message_id}
            source["model"] = "multilingual" if len(entries) % 3 else "minilm"
            source["shares_previous"] = "message_id" in source and choice == 1
            vectors = RecallVectorsAdded(
                session_id=event.session_id, at_ms=1, source_index=index, vectors=MARK + b"%d" % len(entries), **source
            )
            entries.append([vectors])
    return entries


HISTORIES = st.builds(
    add_vectors,
    close() | st.lists(record_changes(), min_size=1, max_size=12),
    st.lists(st.lists(st.sampled_from([0, 0, 1, 3]), max_size=2), min_size=1, max_size=4),
)
NOTE = put("k1", session_id="s1", message_id="m1", source_index=CURRENT_INDEX, other_message_ids=("m2",))
NOTE_OF_TWO_MESSAGES = add_vectors(
    [[appended("m1", session_id="s1"), appended("m2", session_id="s1")], [NOTE]], [[], [0]]
)


@given(HISTORIES, st.integers(1, 8))
def test_batches_erasure_and_retention_change_nothing_that_readers_see(history, every) -> None:
    async def check():
        entries = as_log(with_current_indexes(history))
        expected = await fold_to_state(entries)
        log, state = await fold_and_erase(entries, every)
        assert_same_state(expected, state, "erasing changes nothing that readers see")
        assert_same_state(expected, await fold_to_state(log.committed), "the erased log folds to the same state")
        with scratch_folder() as folder:
            store = await open_store(Path(folder))
            await apply(store, log.committed)
            await reduce(store, log, len(entries))
            await store.close()
        reduced = await fold_to_state(log.committed)
        assert_same_state(
            expected.only("recall_vectors"), reduced.only("recall_vectors"), "the reduced log keeps the vectors"
        )

    asyncio.run(check())


@given(HISTORIES, st.sampled_from([FORGOTTEN, FORGOTTEN[::-1]]))
@example(NOTE_OF_TWO_MESSAGES, [[deleted("m2", session_id="s1")]])
def test_no_vector_is_left_once_the_texts_are_forgotten(history, deletions) -> None:
    async def check():
        log = MemoryLog(as_log(with_current_indexes([*history, *deletions])))
        with scratch_folder() as folder:
            store = await open_store(Path(folder))
            await apply(store, log.committed, batch=3)
            while await Eraser.offline(log, store).erase_log_batch():
                pass
            files = [path.read_bytes() for path in Path(folder).iterdir()]  # noqa: ASYNC240
            await store.close()
        return [event for entry in log.committed if entry.data for event in decode(entry.data)], files

    events, files = asyncio.run(check())

    assert not [event for event in events if isinstance(event, RecallVectorsAdded)]
    assert not any(MARK in data for data in files)
