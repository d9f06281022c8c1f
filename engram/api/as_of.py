"""Resolves a moment (a log index or a time), as given in `as_of`, `from` or `to`, to a log index.

At any moment, a session id that was used again means the new session.
"""

from engram.api.http.times import parse_time
from engram.api.http.validation_errors import quote_text
from engram.api.memory.tenant_memory import TimeToIndex
from engram.api.query_params import check_moment, is_log_index
from engram.api.request_context import RequestContext
from engram.errors import InvalidError


async def resolve_moment(context: RequestContext, name: str, moment: str) -> int:
    """Return the log index that a moment stands for.

    Raises:
        InvalidError: It is not applied here yet, or this node cannot look back.
    """
    index_at = context.memory.index_at
    if index_at is None:
        raise InvalidError(f"{name} is {quote_text(moment)}; this node answers as of one log index only")
    return await resolve_moment_up_to(index_at, context.applied_index, name, moment)


async def resolve_moment_up_to(index_at: TimeToIndex, applied_index: int, name: str, moment: str) -> int:
    """Return the log index, up to the applied one, that a moment stands for.

    Raises:
        InvalidError: It is malformed, or not applied yet.
    """
    check_moment(name, moment)
    if not is_log_index(moment):
        return await index_at(parse_time(name, moment))
    if int(moment) > applied_index:
        raise InvalidError(
            f"{name} is {moment}; this node has applied the log up to entry {applied_index}: "
            f"min_index={moment} waits for more"
        )
    return int(moment)
