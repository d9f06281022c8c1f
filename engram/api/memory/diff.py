"""The memory of one tenant at two moments."""

from collections.abc import Callable
from typing import NamedTuple

from engram.events import SessionRestriction
from engram.projections.primary.rows import SessionRow
from engram.recall.as_of import AsOfReader, AsOfServices
from engram.recall.context.reader import ALL_SESSIONS, ContextRequest
from engram.recall.context.response import Context
from engram.recall.diff import DocumentsDiff, SessionDiff, diff_documents, diff_session


class MemoryComparison(NamedTuple):
    """Two moments; `before` is not later than `after`."""

    as_of_reader: AsOfReader
    tenant: str
    before: AsOfServices
    after: AsOfServices
    is_visible: Callable[[SessionRow], bool] | None = None
    """Which sessions contexts may be made of; None: all."""
    reach: SessionRestriction = ALL_SESSIONS
    """The same sessions, in a form by which they can be looked up."""

    @classmethod
    def between(cls, as_of_reader: AsOfReader, tenant: str, from_index: int, to_index: int) -> "MemoryComparison":
        """Return a tenant's memory at two log indexes, both applied."""
        return cls(as_of_reader, tenant, as_of_reader.services_at(from_index), as_of_reader.services_at(to_index))

    async def diff_session(self, session_id: str) -> SessionDiff:
        """Return what changed in a session.

        Raises:
            InvalidError: Too much changed.
            NotFoundError: The session did not exist at the later moment, or is forgotten.
        """
        return await diff_session(
            self.as_of_reader.current_reads, self.as_of_reader.log, self.before.reads, self.after.reads,
            session_id=session_id, tenant=self.tenant,
        )  # fmt: skip

    async def diff_documents(self, session: SessionRow) -> DocumentsDiff:
        """Return what changed in a namespace of documents.

        Raises:
            InvalidError: Too much changed.
        """
        return await diff_documents(
            self.as_of_reader.current_reads, self.as_of_reader.log, self.before.reads, self.after.reads, session
        )

    async def build_context(self, past: AsOfServices, request: ContextRequest) -> Context:
        """Return the context of a session at one of the two moments.

        Raises:
            NotFoundError: The session did not exist.
        """
        return await past.context_reader.read(
            request._replace(now_ms=await past.at_ms(), reach=self.reach),
            self.tenant,
            is_visible=self.is_visible,
        )
