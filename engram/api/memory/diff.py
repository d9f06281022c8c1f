"""The memory of one tenant at two moments."""

from collections.abc import Callable
from typing import NamedTuple

from engram.projections.primary.rows import SessionRow
from engram.recall.as_of import AsOfReader, Past
from engram.recall.context.reader import ContextRequest
from engram.recall.context.response import Context
from engram.recall.diff import Difference, DocumentsDifference, difference, difference_of_documents


class MomentsCompared(NamedTuple):
    """Two moments; `before` is not later than `after`."""

    lookback: AsOfReader
    tenant: str
    before: Past
    after: Past
    sees: Callable[[SessionRow], bool] | None = None
    """Which sessions contexts may be made of; None: all."""

    @classmethod
    def of(cls, lookback: AsOfReader, tenant: str, from_index: int, to_index: int) -> "MomentsCompared":
        """Return a tenant's memory at two log indexes, both applied."""
        return cls(lookback, tenant, lookback.at(from_index), lookback.at(to_index))

    async def difference(self, session_id: str) -> Difference:
        """Return what changed in a session.

        Raises:
            InvalidError: Too much changed.
            NotFoundError: The session did not exist at the later moment, or is forgotten.
        """
        return await difference(
            self.lookback.present, self.lookback.log, self.before.reads, self.after.reads,
            session_id=session_id, tenant=self.tenant,
        )  # fmt: skip

    async def documents(self, session: SessionRow) -> DocumentsDifference:
        """Return what changed in a namespace of documents.

        Raises:
            InvalidError: Too much changed.
        """
        return await difference_of_documents(
            self.lookback.present, self.lookback.log, self.before.reads, self.after.reads, session
        )

    async def context(self, past: Past, wanted: ContextRequest) -> Context:
        """Return the context of a session at one of the two moments.

        Raises:
            NotFoundError: The session did not exist.
        """
        return await past.contexts.read(wanted._replace(now_ms=await past.at_ms()), self.tenant, sees=self.sees)
