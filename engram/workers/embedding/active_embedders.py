"""Passes the embedders in use to the parts of a node."""

from collections.abc import Callable, Sequence

from engram.import_export.import_online import OnlineImporter
from engram.ingest import Ingest
from engram.projections.lance.feed import LongTerm
from engram.projections.primary.rows import Space
from engram.recall.as_of import AsOfReader
from engram.recall.ranking.query_vectors import Embedder, is_local, space_of
from engram.recall.search import Searcher


class EmbeddingUse:
    """Sets the embedders of search, ingest, import and the long-term store."""

    def __init__(
        self, target: Embedder, searcher: Searcher, long_term: LongTerm, ingest: Ingest, *, is_settled: bool
    ) -> None:
        self._target = target
        self._searcher = searcher
        self._long_term = long_term
        self._ingest = ingest
        self._intake: OnlineImporter | None = None
        self._lookback: AsOfReader | None = None
        self._others: Sequence[Embedder] = ()
        self.lacks = False
        """Whether there are vectors of a model without an embedder here."""
        self.on_changed: Callable[[], None] = lambda: None
        """Called when `is_inline`, `embedders` or `lacks` may have changed."""
        self.is_settled = is_settled
        """Whether the embedder in use is known; until then a worker embeds new messages later."""
        self.settle(is_settled=is_settled)

    def tell(self, intake: OnlineImporter | None, lookback: AsOfReader | None) -> None:
        """Keep the embedders of the importer and the as-of reader up to date, too."""
        self._intake, self._lookback = intake, lookback

    def settle(self, *, is_settled: bool) -> None:
        """Set whether the embedder in use is known."""
        self.is_settled = is_settled
        target = self._target
        self._ingest.use(target if self.is_inline and is_local(target) else None)
        self.on_changed()

    @property
    def is_inline(self) -> bool:
        """Whether new messages get their vectors as they are written."""
        return self.is_settled and is_local(self._target)

    @property
    def embedders(self) -> Sequence[Embedder]:
        """All embedders of queries."""
        return [self._target, *self._others]

    def use(self, target: Embedder, others: Sequence[Embedder], *, lacks: bool = False) -> None:
        """Embed new messages by `target`, queries by all; `lacks`: there are vectors of a model without an embedder here."""
        self._target, self._others, self.lacks = target, others, lacks
        self._searcher.use([target, *others], lacks=lacks)
        if self._intake is not None:
            self._intake.use(space_of(target))
        if self._lookback is not None:
            self._lookback.use({space_of(embedder).model for embedder in (target, *others)})
        self.settle(is_settled=self.is_settled)

    def moved(self, space: Space) -> None:
        """Switch the long-term store to vectors of `space`."""
        self._long_term.become(space)
