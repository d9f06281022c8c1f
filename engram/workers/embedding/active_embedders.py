"""Passes the embedders in use to the parts of a node."""

from collections.abc import Callable, Sequence

from engram.import_export.import_online import OnlineImporter
from engram.projections.lance.feed import LongTermStore
from engram.projections.primary.rows import EmbeddingSpace
from engram.recall.as_of import AsOfReader
from engram.recall.ranking.query_vectors import Embedder, embedder_space, is_local
from engram.recall.search import Searcher
from engram.writes.ingest import TextPreparer


class ActiveEmbedders:
    """Sets the embedders of search, ingest, import and the long-term store."""

    def __init__(
        self, target: Embedder, searcher: Searcher, long_term: LongTermStore, ingest: TextPreparer, *, is_settled: bool
    ) -> None:
        self._target = target
        self._searcher = searcher
        self._long_term = long_term
        self._ingest = ingest
        self._importer: OnlineImporter | None = None
        self._as_of_reader: AsOfReader | None = None
        self._others: Sequence[Embedder] = ()
        self.lacks_embedder = False
        """Whether there are vectors of a model without an embedder here."""
        self.on_changed: Callable[[], None] = lambda: None
        """Called when `is_inline`, `embedders` or `lacks_embedder` may have changed."""
        self.on_target_set: Callable[[Embedder], None] = lambda _: None
        """Called with the embedder of new messages when it may have changed."""
        self.is_settled = is_settled
        """Whether the embedder in use is known; until then a worker embeds new messages later."""
        self.set_settled(is_settled=is_settled)

    def attach_consumers(self, importer: OnlineImporter | None, as_of_reader: AsOfReader | None) -> None:
        """Keep the embedders of the importer and the as-of reader up to date, too."""
        self._importer, self._as_of_reader = importer, as_of_reader

    def set_settled(self, *, is_settled: bool) -> None:
        """Set whether the embedder in use is known."""
        self.is_settled = is_settled
        target = self._target
        self._ingest.set_embedder(target if self.is_inline and is_local(target) else None)
        self.on_changed()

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
        self.on_target_set(target)
        if self._importer is not None:
            self._importer.set_embedding_space(embedder_space(target))
        if self._as_of_reader is not None:
            self._as_of_reader.set_query_models({embedder_space(embedder).model for embedder in (target, *others)})
        self.set_settled(is_settled=self.is_settled)

    def switch_long_term_space(self, space: EmbeddingSpace) -> None:
        """Switch the long-term store to vectors of `space`."""
        self._long_term.switch_space(space)
