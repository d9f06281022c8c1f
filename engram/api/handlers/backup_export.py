"""Backups, which copy the log as it is, and exports, which list its events."""

from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from typing import TYPE_CHECKING, Annotated, Literal

from msgspec import Meta, Struct

from engram.api.handlers.imports import EXPORT_TYPE
from engram.api.http.parameters import IdParam
from engram.api.http.responses import StreamReply
from engram.api.query_params import AfterIndexParam, SessionIdParam
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import READ_PROBLEMS, Route
from engram.errors import InvalidError, NoLeaderError, NotReadyError, UnauthenticatedError

if TYPE_CHECKING:  # a standalone node does not load gRPC
    from engram.log.cluster import Cluster

BACKUP_TYPE = "application/octet-stream"


class DumpQuery(Struct, frozen=True, kw_only=True):
    """Whether a copy may lack the newest writes."""

    stale: Annotated[
        bool, Meta(description="Copy the node as it is, without asking the leader: newer writes may be missing.")
    ] = False


class BackupQuery(DumpQuery, frozen=True, kw_only=True):
    """Whether to copy the log, or only its deletions."""

    only: (
        Annotated[
            Literal["deletions"],
            Meta(
                description="`deletions`: instead of a backup, what all tenants have deleted or revoked, as JSON lines."
            ),
        ]
        | None
    ) = None


class ExportQuery(DumpQuery, frozen=True, kw_only=True):
    """Which events to export."""

    after: AfterIndexParam = 0
    session_id: SessionIdParam | None = None
    user_id: (
        Annotated[IdParam, Meta(description="Only events of the sessions, facts and documents of this user.")] | None
    ) = None
    only: (
        Annotated[
            Literal["deletions"],
            Meta(description="`deletions`: what was deleted or revoked, by ids and times, without any text."),
        ]
        | None
    ) = None


async def get_backup(context: QueryContext[BackupQuery]) -> StreamReply:
    """Return an online backup of the log, consistent as of one log index.

    The stream has checksums, and writes go on meanwhile. `engram restore` refuses a truncated file.

    It has every write that was acknowledged before. While no leader is known the node cannot tell which write that was,
    and responds with 503 `no_leader` unless `stale` is set. At most two backups and exports run at a time; a third gets
    503 `overloaded`.
    """
    if context.query.only == "deletions":
        parts = _stream_while_authorized(context, context.stream_deletion_list())
    else:
        parts = _record_backup_time(_stream_while_authorized(context, context.stream_backup()), context)
    await _wait_unless_stale(context)
    return StreamReply(parts, BACKUP_TYPE)


async def _record_backup_time(parts: AsyncGenerator[bytes], context: RequestContext) -> AsyncGenerator[bytes]:
    """Yield `parts`, and record the time of the backup in the metrics once the last one was sent."""
    async with aclosing(parts):
        async for part in parts:
            yield part
    context.node.metrics.last_backup_timestamp_seconds.set(context.node.clock.now_ms() / 1000)


async def get_export(context: QueryContext[ExportQuery]) -> StreamReply:
    """Export the events of the caller's tenant, of a user, or of one session, as JSON lines.

    `engram import` refuses a truncated file. Consistency and the limit of two at a time are as for `GET /backup`.
    """
    query = context.query
    if query.user_id is not None and (query.session_id is not None or query.only is not None):
        raise InvalidError(
            "user_id cannot be combined with session_id or only: the deletion of a session names no user"
        )
    parts = context.memory.export(
        after=query.after, session_id=query.session_id, user_id=query.user_id, only_deletions=query.only == "deletions"
    )
    await _wait_unless_stale(context)
    return StreamReply(_stream_while_authorized(context, parts), EXPORT_TYPE)


async def _stream_while_authorized(context: RequestContext, parts: AsyncGenerator[bytes]) -> AsyncGenerator[bytes]:
    """Yield the parts of a backup or an export; abort when the request's right ends."""
    async with aclosing(parts):
        async for part in parts:
            if not context.is_still_authorized:
                raise UnauthenticatedError(
                    "the key expired or was revoked during the copy, or the node got its first one"
                )
            yield part


async def _wait_unless_stale(context: QueryContext[DumpQuery]) -> None:
    """Return once this node has seen all that was acknowledged anywhere before this request.

    With `stale` it may lack some of that, so that the last node alive can be copied, too.
    """
    node = context.node
    if node.cluster is not None and not context.query.stale:
        index = await _fetch_read_index(node.cluster, context.applied_index)
        await node.applied.wait_applied(index, node.wait_s)
        context.read_index = context.applied_index


async def _fetch_read_index(cluster: Cluster, applied_index: int) -> int:
    try:
        return await cluster.read_index()
    except (NoLeaderError, NotReadyError) as error:
        raise type(error)(
            f"{error}, so a copy may lack what was acknowledged elsewhere: with `--stale`, or ?stale=true, this node is copied as "
            f"it is, up to entry {applied_index} or beyond"
        ) from None


ROUTES: Sequence[Route] = (
    Route(
        "GET", "/backup", get_backup, needs="backup", tag="service", response_type=BACKUP_TYPE,
        problems=["overloaded", *READ_PROBLEMS],
    ),
    Route(
        "GET", "/export", get_export, needs="tenant", tag="service", response_type=EXPORT_TYPE,
        problems=["overloaded", *READ_PROBLEMS],
    ),
)  # fmt: skip
