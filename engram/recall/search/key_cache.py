"""Builds the indexes of search keys away from the event loop, and keeps the latest one of each owner."""

from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple
from weakref import ReferenceType, ref

import msgspec
import numpy as np

from engram.inference.embedder import l2_normalize
from engram.learning.notes import Note
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import RecordRow
from engram.recall.index.builtin_vectors import LazyBuiltinEmbedder
from engram.recall.index.index_thread import IndexThread
from engram.recall.index.recall_cache import RecallCache
from engram.recall.index.vectors import Floats
from engram.recall.models.record_vectors import VectorSource
from engram.recall.ranking.search_keys import KEY_BYTES, KeyIndex, MessageKeys
from engram.util.cache_sizes import CACHE_SIZES


class _Entry(NamedTuple):
    source: ReferenceType[MessageKeys]
    """Weak, so that no text outlives its deletion here."""
    builtin: KeyIndex
    with_model: KeyIndex
    """The same until another model has embedded all notes, ..."""
    log_index: int = 0
    """... and this entry has recorded the last vector."""


class KeyIndexCache(RecallCache[tuple[str, str], _Entry]):
    """By tenant and owner. An index never changes, so any thread may read that."""

    def __init__(
        self, reads: PrimaryReads, thread: IndexThread, embedder: LazyBuiltinEmbedder, cache_bytes_max: int
    ) -> None:
        self._reads = reads
        self._thread = thread
        self._embedder = embedder
        super().__init__(cache_bytes_max)

    async def load(self, tenant: str, keys: MessageKeys, source: VectorSource | None) -> KeyIndex:
        """Return the index of `keys`, with the stored vectors of `source` if all their notes have them.

        The built-in model embeds only the keys that the owner's previous index lacks.
        """
        key = tenant, keys.owner
        build = self._begin_build(key)
        entry = cached = self.get(key)
        if entry is None or entry.source() is not keys:
            index = await self._thread.run([], KeyIndex, keys, await self._embedder.load(), entry and entry.builtin)
            entry = _Entry(ref(keys), index, index)
        is_embedded = source and any(source.accepts(each, entry.log_index) for each in entry.with_model.model_vectors)
        if source and not is_embedded and (stored := await source.read(self._reads, keys.notes)):
            vectors = await self._thread.run([], _combine_vectors, keys, stored[0])
            with_model, is_embedded = entry.builtin.with_model_vectors(source.space, vectors), True
            entry = entry._replace(with_model=with_model, log_index=stored[1])
        if entry is not cached:
            model_bytes = sum(each.nbytes for each in entry.with_model.model_vectors.values())
            self._keep(key, build, entry, KEY_BYTES * len(keys.by_message) + model_bytes, tenant)
        return entry.with_model if is_embedded else entry.builtin

    def _compute_size_limit(self, cache_bytes_max: int) -> int:
        return CACHE_SIZES["keys"].compute_bytes(cache_bytes_max)

    def _find_keys(self, session_keys: Collection[int]) -> Iterable[tuple[str, str]]:
        cached = self._values.find_keys(lambda entry: entry.builtin.has_any_session(session_keys))
        return [*cached, *self._builds]  # it is not known which sessions a build has


def format_note_keys(record: RecordRow) -> str:
    """Return what the node's embedder gets of a note: its text and its cues. Empty if the record is no note."""
    try:
        note = msgspec.json.decode(record.value, type=Note)
    except msgspec.MsgspecError:
        return ""
    return " ".join((note.text, *note.cues))


def _combine_vectors(keys: MessageKeys, vectors: Sequence[Floats]) -> Floats:
    """Return the mean vector of each message's notes."""
    by_note = dict(zip(keys.notes, vectors, strict=True))
    notes = (dict.fromkeys(key.note for key in of_message) for of_message in keys.by_message.values())
    return np.array([l2_normalize(np.sum([by_note[note][0] for note in each], axis=0)) for each in notes])
