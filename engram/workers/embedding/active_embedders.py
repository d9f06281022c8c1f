"""Passes the embedders in use to the parts of a node."""

from collections.abc import Callable, Sequence

from engram.import_export.import_online import OnlineImporter
from engram.projections.lance.feed import LongTermStore
from engram.projections.primary.rows import EmbeddingSpace
from engram.recall.past.as_of import AsOfReader
from engram.recall.ranking.query_vectors import Embedder, embedder_space, is_local
from engram.recall.search.searcher import Searcher
from engram.workers.embedding.records import RecordEmbeddingWorker
from engram.writes.ingest import TextPreparer


class ActiveEmbedders:
    """Sets the embedders of search, ingest, import, files and notes, and the long-term store."""

    def __init__(
        self,
        target: Embedder,
        searcher: Searcher,
        long_term: LongTermStore,
        ingest: TextPreparer,
        *,
        importer: OnlineImporter,
        as_of_reader: AsOfReader,
        record_embedding: RecordEmbeddingWorker,
        on_changed: Callable[[], None],
        is_settled: bool,
    ) -> None:
        """`on_changed` is called when `is_inline`, `embedders` or `lacks_embedder` may have changed."""
        self._target = target
        self._searcher = searcher
        self._long_term = long_term
        self._ingest = ingest
        self._importer = importer
        self._as_of_reader = as_of_reader
        self._record_embedding = record_embedding
        self._on_changed = on_changed
        self._others: Sequence[Embedder] = ()
        self.lacks_embedder = False
        """Whether there are vectors of a model without an embedder here."""
        self.is_settled = is_settled
        """Whether the embedder in use is known; until then a worker embeds new messages later."""
        self.set_settled(is_settled=is_settled)

    def set_settled(self, *, is_settled: bool) -> None:
        """Set whether the embedder in use is known."""
        self.is_settled = is_settled
        target = self._target
        self._ingest.set_embedder(target if self.is_inline and is_local(target) else None)
        self._on_changed()

    @property
    def is_inline(self) -> bool:
        """Whether new messages get their vectors as they are written."""
        return self.is_settled and is_local(self._target)

    @property
    def embedders(self) -> Sequence[Embedder]:
        """All embedders of queries."""
        return [self._target, *self._others]

    def set_embedders(self, target: Embedder, others: Sequence[Embedder], *, lacks_embedder: bool = False) -> None:
        """Embed new messages by `target`, queries by all; `lacks_embedder`: there are vectors of a model without an embedder here."""
        self._target, self._others, self.lacks_embedder = target, others, lacks_embedder
        self._searcher.set_embedders([target, *others], is_embedder_missing=lacks_embedder)
        self._record_embedding.set_embedder(target)
        self._importer.set_embedding_space(embedder_space(target))
        self._as_of_reader.set_query_models({embedder_space(embedder).model for embedder in (target, *others)})
        self.set_settled(is_settled=self.is_settled)

    def switch_long_term_space(self, space: EmbeddingSpace) -> None:
        """Switch the long-term store to vectors of `space`."""
        self._long_term.switch_space(space)
