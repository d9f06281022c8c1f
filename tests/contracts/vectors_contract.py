"""Contract tests for vector stores: the same events must give the same neighbours in every store."""

from collections.abc import Sequence
from typing import NamedTuple, Protocol

import numpy as np
import numpy.typing as npt
import pytest

from engram.events import Chunk, Event, MessageAppended, MessageEmbedded
from engram.projections.lance.rows import SearchScope
from tests.projections.embedded import DIMENSION, MODEL, as_query, vector
from tests.projections.histories import appended, created, deleted, session_deleted

ALL = SearchScope("default")


class Neighbour(NamedTuple):
    """A chunk returned by a nearest-neighbour search."""

    session_id: str
    message_id: str
    chunk: int
    log_index: int
    """The entry that gave it its vector."""
    similarity: float
    """The cosine similarity."""


class Vectors(Protocol):
    """A store together with the log that feeds it."""

    async def write(self, *events: Event) -> None:
        """Apply `events` as one entry and erase everything that it forgets. Reads see it when this returns."""

    async def nearest(self, query: npt.NDArray[np.float32], scope: SearchScope, k: int) -> Sequence[Neighbour]:
        """Return the `k` chunks of `scope` nearest to `query`, the nearest first."""


def embedded(
    message_id: str, *seeds: int, source_index: int = 0, session_id: str = "s", model: str = MODEL
) -> MessageEmbedded:
    """Give a message a vector for each of `seeds`."""
    chunks = [Chunk(start=position, end=position + 1, vector=vector(seed)) for position, seed in enumerate(seeds)]
    return MessageEmbedded(
        session_id=session_id,
        at_ms=2,
        message_id=message_id,
        source_index=source_index,
        model=model,
        dimension=DIMENSION,
        chunks=chunks,
    )


class VectorsContract:
    """Tests of `Vectors`. Subclasses provide the implementation as the fixture `vectors`."""

    async def ids(self, vectors: Vectors, scope: SearchScope = ALL) -> list[tuple[str, str]]:
        neighbours = await vectors.nearest(as_query(1), scope, 100)
        return sorted((each.session_id, each.message_id) for each in neighbours)

    async def test_empty_store_has_no_neighbours(self, vectors: Vectors) -> None:
        await vectors.write(appended("m1"))

        assert list(await vectors.nearest(as_query(1), ALL, 5)) == []

    async def test_the_nearest_comes_first_with_its_cosine(self, vectors: Vectors) -> None:
        for seed in range(1, 30):
            await vectors.write(appended(f"m{seed}"), embedded(f"m{seed}", seed))

        neighbours = await vectors.nearest(as_query(7), ALL, 5)

        cosines = {f"m{seed}": float(as_query(seed) @ as_query(7)) for seed in range(1, 30)}
        expected = sorted(cosines, key=lambda message_id: -cosines[message_id])[:5]
        assert [each.message_id for each in neighbours] == expected
        assert [each.similarity for each in neighbours] == pytest.approx([cosines[each] for each in expected], abs=2e-3)
        assert neighbours[0].log_index == 7

    async def test_every_chunk_of_a_message_is_found(self, vectors: Vectors) -> None:
        await vectors.write(appended("m1"), embedded("m1", 3, 9))

        for chunk, seed in enumerate((3, 9)):
            (nearest,) = await vectors.nearest(as_query(seed), ALL, 1)
            assert (nearest.message_id, nearest.chunk) == ("m1", chunk)
            assert nearest.similarity == pytest.approx(1, abs=2e-3)

    async def test_vectors_may_come_later_than_their_message(self, vectors: Vectors) -> None:
        await vectors.write(appended("m1"))
        await vectors.write(appended("m2"), embedded("m2", 2))
        await vectors.write(embedded("m1", 5, source_index=1))

        (nearest,) = await vectors.nearest(as_query(5), ALL, 1)

        assert (nearest.message_id, nearest.log_index) == ("m1", 3)

    async def test_new_vectors_replace_old_ones(self, vectors: Vectors) -> None:
        await vectors.write(appended("m1"), embedded("m1", 3, 4, 5))
        await vectors.write(embedded("m1", 9, source_index=1))

        (nearest,) = await vectors.nearest(as_query(3), ALL, 10)

        assert (nearest.chunk, nearest.log_index) == (0, 2)
        assert nearest.similarity == pytest.approx(float(as_query(9) @ as_query(3)), abs=2e-3)

    async def test_the_same_message_again_changes_nothing(self, vectors: Vectors) -> None:
        await vectors.write(appended("m1"), embedded("m1", 3))
        before = await vectors.nearest(as_query(3), ALL, 10)
        await vectors.write(appended("m1"), embedded("m1", 3))
        await vectors.write(appended("m1", "another text"), embedded("m1", 4))

        assert await vectors.nearest(as_query(3), ALL, 10) == before

    async def test_a_scope_sees_its_own_only(self, vectors: Vectors) -> None:
        await vectors.write(created("a", agent_id="x", user_id="u"))
        await vectors.write(created("o'clock", agent_id="x"))
        for session_id in ("a", "o'clock", "c"):
            await vectors.write(appended("m", session_id=session_id), embedded("m", 1, session_id=session_id))
        await vectors.write(
            MessageAppended(session_id="a", at_ms=1, tenant="other", message_id="m9", role="user", text="x", tokens=1)
        )

        assert await self.ids(vectors, SearchScope("default", session_ids=["o'clock"])) == [("o'clock", "m")]
        assert await self.ids(vectors, SearchScope("default", session_ids=[])) == []
        assert await self.ids(vectors, SearchScope("default", agent_id="x")) == [("a", "m"), ("o'clock", "m")]
        assert await self.ids(vectors, SearchScope("default", user_id="u")) == [("a", "m")]
        assert await self.ids(vectors, SearchScope("other")) == []
        assert len(await self.ids(vectors)) == 3

    async def test_vectors_of_another_model_are_not_compared(self, vectors: Vectors) -> None:
        await vectors.write(appended("m1"), embedded("m1", 3))
        await vectors.write(appended("m2"), embedded("m2", 3, model="another"))

        assert await self.ids(vectors) == [("s", "m1")]

    async def test_a_deleted_message_is_gone(self, vectors: Vectors) -> None:
        for number in range(3):
            await vectors.write(appended(f"m{number}"), embedded(f"m{number}", number, number + 10))
        await vectors.write(deleted("m1"))

        assert await self.ids(vectors) == [("s", "m0"), ("s", "m0"), ("s", "m2"), ("s", "m2")]

    async def test_vectors_of_what_was_deleted_do_not_come_back(self, vectors: Vectors) -> None:
        await vectors.write(appended("m1"))
        await vectors.write(appended("m2"), embedded("m2", 2))
        await vectors.write(deleted("m1"))
        await vectors.write(embedded("m1", 5, source_index=1))

        assert await self.ids(vectors) == [("s", "m2")]

    async def test_a_session_that_ended_leaves_the_others(self, vectors: Vectors) -> None:
        for session_id in ("s", "t"):
            await vectors.write(appended("m1", session_id=session_id), embedded("m1", 3, session_id=session_id))
        await vectors.write(session_deleted("s"))

        assert await self.ids(vectors) == [("t", "m1")]

    async def test_recreated_session_has_no_old_vectors(self, vectors: Vectors) -> None:
        await vectors.write(appended("m1"), embedded("m1", 3))
        await vectors.write(session_deleted("s"))
        await vectors.write(appended("m1"), embedded("m1", 4))
        await vectors.write(embedded("m1", 3, source_index=1))

        (nearest,) = await vectors.nearest(as_query(4), ALL, 10)

        assert nearest.log_index == 3
        assert nearest.similarity == pytest.approx(1, abs=2e-3)
