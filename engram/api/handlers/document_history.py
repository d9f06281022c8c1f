"""What happened to documents: the events of a namespace, and what changed in it between two moments."""

from collections.abc import Sequence
from typing import Annotated, Any, Final

import msgspec
from msgspec import Meta, Struct

from engram.api.handlers.diff import MomentRangeQuery, resolve_moment_range
from engram.api.handlers.event_history import SessionHistoryQuery, history_page_reply, wait_for_erasures
from engram.api.http.responses import Reply, json_reply
from engram.api.http.times import format_time
from engram.api.memory.diff import MemoryComparison
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import READ_PROBLEMS, Route
from engram.api.schemas.events import EventHistory
from engram.api.schemas.resources import LogIndex
from engram.errors import InvalidError
from engram.limits import check_namespace
from engram.recall.past.diff import DocumentChange, DocumentsDiff
from engram.session_ids import namespace_session_id, parse_namespace_labels

DocumentValue = dict[str, Any]

_value_decoder = msgspec.json.Decoder(DocumentValue)


class ChangedDocument(Struct, kw_only=True):
    """A document that was added, or has another value."""

    key: Annotated[str, Meta(description="the document's key")]
    index: Annotated[LogIndex, Meta(description="the new version")]
    value: Annotated[DocumentValue, Meta(description="null: that version is not kept any more")] | None
    index_before: Annotated[LogIndex, Meta(description="the version before; null: it did not exist")] | None
    value_before: Annotated[DocumentValue, Meta(description="null: it did not exist, or is not kept any more")] | None


class DeletedDocument(Struct, kw_only=True):
    """A document that was deleted; what it was is forgotten."""

    record: Annotated[str, Meta(description="a hash of its key, as events have it")]
    index: Annotated[LogIndex, Meta(description="log index of the deletion")]


class DocumentsDifferenceView(Struct, kw_only=True):
    """What changed in a namespace after one log index, up to another."""

    namespace: Annotated[Sequence[str], Meta(description="the labels of the namespace")]
    from_index: Annotated[LogIndex, Meta(description="the log index after which changes are listed")]
    to_index: Annotated[LogIndex, Meta(description="the last log index that is included")]
    from_at: Annotated[str, Meta(description="the time of `from_index`; null: before the first entry")] | None
    to_at: Annotated[str, Meta(description="the time of `to_index`")] | None
    changed: Annotated[list[ChangedDocument], Meta(description="documents that were added or changed")]
    deleted: Annotated[list[DeletedDocument], Meta(description="documents that were deleted")]


async def get_documents_difference(context: QueryContext[MomentRangeQuery]) -> Reply:
    """Return which documents of a namespace changed between two log indexes or times, with both values."""
    from_index, to_index = await resolve_moment_range(context)
    session_id = _namespace_session_id(context)
    return json_reply(
        await compare_documents(await context.memory.compare_moments(session_id, from_index, to_index), session_id)
    )


async def get_documents_history(context: QueryContext[SessionHistoryQuery]) -> Reply:
    """List the events of a namespace that took effect, oldest first or newest first: each version of its documents is one.

    Each version is a `RecordPut`.
    """
    await wait_for_erasures(context)
    session = await context.memory.session(_namespace_session_id(context))
    if session is not None:
        return await history_page_reply(context, session)
    if context.query.cursor is not None:
        raise InvalidError("cursor is not valid: the namespace does not exist", code="invalid_cursor")
    return json_reply(EventHistory(events=[], next_cursor=None))


async def compare_documents(memory: MemoryComparison, session_id: str) -> DocumentsDifferenceView:
    """Return what changed in a namespace between the two moments; nothing, if it does not exist.

    Raises:
        InvalidError: Too much changed.
    """
    session = await memory.after.reads.session(session_id, memory.tenant)
    diff = _EMPTY_DIFFERENCE if session is None else await memory.diff_documents(session)
    from_ms, to_ms = await memory.before.at_ms(), await memory.after.at_ms()
    return DocumentsDifferenceView(
        namespace=parse_namespace_labels(session_id) or (),
        from_index=memory.before.reads.applied_index,
        to_index=memory.after.reads.applied_index,
        from_at=format_time(from_ms) if from_ms else None,
        to_at=format_time(to_ms) if to_ms else None,
        changed=list(map(_view_change, diff.changed)),
        deleted=[
            DeletedDocument(record=name, index=index)
            for name, index in sorted(diff.deleted.items(), key=lambda item: item[1])
        ],
    )


def _namespace_session_id(context: RequestContext) -> str:
    [namespace] = context.path_params
    return namespace_session_id(check_namespace(namespace.split(".")))


def _view_change(change: DocumentChange) -> ChangedDocument:
    before, after = change.before, change.after
    return ChangedDocument(
        key=after.key,
        index=after.version,
        value=_value_decoder.decode(after.value) if after.value else None,
        index_before=None if before is None else before.version,
        value_before=None if before is None or not before.value else _value_decoder.decode(before.value),
    )


_EMPTY_DIFFERENCE: Final = DocumentsDiff([], {})

ROUTES: Sequence[Route] = (
    Route(
        "GET", "/namespaces/{namespace}/diff", get_documents_difference, needs="read", tag="documents", response=DocumentsDifferenceView,
        problems=["answer_too_large", *READ_PROBLEMS],
    ),
    Route(
        "GET", "/namespaces/{namespace}/history", get_documents_history, needs="read", tag="documents", response=EventHistory,
        problems=["invalid_cursor", *READ_PROBLEMS],
    ),
)  # fmt: skip
