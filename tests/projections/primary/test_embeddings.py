"""Counting whose vectors the messages have, and finding those that have others."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from engram.events import Chunk, Event, MessageEmbedded, SessionDeleted
from engram.projections.primary.rows import EmbeddingSpace
from engram.projections.primary.store import PrimaryStore
from tests.projections.histories import appended, apply, deleted, embedded, to_entries

A, B = EmbeddingSpace("model-a", 4), EmbeddingSpace("model-b", 4)
WIDE = EmbeddingSpace("model-a", 6)


@pytest.fixture
async def store(tmp_path: Path) -> AsyncIterator[PrimaryStore]:
    opened = await PrimaryStore.open(tmp_path / "projections.db")
    yield opened
    await opened.close()


def wide(message_id: str, source_index: int = 0) -> MessageEmbedded:
    """Return vectors of the first model, but wider."""
    chunk = Chunk(start=0, end=5, vector=bytes([1, 0]) * WIDE.dimension)
    return MessageEmbedded(
        session_id="s", at_ms=2, message_id=message_id, source_index=source_index, model=WIDE.model,
        dimension=WIDE.dimension, chunks=[chunk],
    )  # fmt: skip


async def ids_in_other_spaces(store: PrimaryStore, space: EmbeddingSpace, *, limit: int = 100) -> list[str]:
    message_ids: list[str] = []
    after: int | None = 0
    while after is not None:
        stretch = await store.find_in_other_spaces(space, after=after, limit=limit)
        message_ids += [message.message_id for message in stretch.messages]
        after = stretch.end
    return message_ids


async def count_by_space(store: PrimaryStore, *, limit: int) -> dict[EmbeddingSpace, int]:
    total: dict[EmbeddingSpace, int] = {}
    after: int | None = 0
    while after is not None:
        counted = await store.count_by_space(after=after, limit=limit)
        total = {space: total.get(space, 0) + counted.messages.get(space, 0) for space in {*total, *counted.messages}}
        after = counted.end
    return total


def history() -> list[Event | list[Event]]:
    """Return an entry of two models' messages, one that waits, and a width that was replaced by another."""
    return [
        [appended("m1"), embedded("m1")],
        [appended("m2"), embedded("m2", model="model-b")],
        appended("m3"),
        [appended("m4"), appended("m5"), embedded("m4"), embedded("m5")],
        wide("m4", 4),
    ]


@pytest.mark.parametrize("limit", [1, 2, 3, 5, 100])
async def test_messages_are_counted_by_space_with_any_page_size(store: PrimaryStore, limit: int) -> None:
    await apply(store, to_entries(history()))

    assert await count_by_space(store, limit=limit) == {A: 2, B: 1, WIDE: 1}


@pytest.mark.parametrize("limit", [1, 2, 100])
async def test_messages_of_other_spaces_are_found_and_pending_ones_are_not(store: PrimaryStore, limit: int) -> None:
    await apply(store, to_entries(history()))

    assert await ids_in_other_spaces(store, A, limit=limit) == ["m2", "m4"]
    assert await ids_in_other_spaces(store, B, limit=limit) == ["m1", "m4", "m5"]
    assert await ids_in_other_spaces(store, WIDE, limit=limit) == ["m1", "m2", "m5"]


async def test_messages_of_other_spaces_come_with_text_and_log_index(store: PrimaryStore) -> None:
    await apply(store, to_entries([[appended("m1"), embedded("m1")]]))

    (message,) = (await store.find_in_other_spaces(B, after=0, limit=9)).messages

    assert (message.session_id, message.message_id, message.log_index, message.text) == ("s", "m1", 1, "hello")


async def test_deleted_messages_are_not_counted(store: PrimaryStore) -> None:
    await apply(store, to_entries([*history(), deleted("m1"), SessionDeleted(session_id="s", at_ms=9)]))

    assert await count_by_space(store, limit=100) == {}
    assert await ids_in_other_spaces(store, B) == []


async def test_a_message_whose_vectors_are_no_text_is_not_embedded_again_for_ever(store: PrimaryStore) -> None:
    await apply(store, to_entries([[appended("m1"), embedded("m1", chunks=[])]]))

    assert await ids_in_other_spaces(store, A) == []
    assert await ids_in_other_spaces(store, B) == ["m1"]
