"""Responses to deletes: sent once the data is erased from disk, with a header that says whether anything was deleted."""

from typing import Final

from engram.api.http.responses import Reply, deletion_headers
from engram.api.request_context import RequestContext
from engram.projections.state_machine.state import Outcome
from engram.writes.recorder import Receipt

LARGE_ERASURE_WAIT_FACTOR: Final = 10
"""How many times longer a request waits that can erase thousands of items. A follower waits a minute for the leader."""


async def reply_nothing_deleted(context: RequestContext) -> Reply:
    """Return the response to a delete that found nothing, when what an earlier attempt may have deleted is erased."""
    await context.wait_erased(context.applied_index)
    return Reply(headers=deletion_headers(was_deleted=False))


async def reply_when_erased(context: RequestContext, receipt: Receipt) -> Reply:
    """Return the response to the delete of one item, when it is erased from disk."""
    await context.wait_erased(receipt.log_index)
    was_deleted = receipt.verdicts[0].outcome is Outcome.ACCEPTED
    return Reply(log_index=receipt.log_index, headers=deletion_headers(was_deleted=was_deleted))


async def is_session_missing(context: RequestContext, session_id: str) -> bool:
    """Return whether there is no session to delete something from: an entry would only leave its id in the log.

    A restricted key gets its 404 from the delete itself.
    """
    if context.access.is_limited or await context.memory.session(session_id) is not None:
        return False
    await context.wait_for_acknowledged_writes()
    return await context.memory.session(session_id) is None
