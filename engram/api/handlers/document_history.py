"""What happened to documents: the events of a namespace, and what changed in it between two moments."""

from collections.abc import Sequence
from typing import Annotated, Any, Final

import msgspec
from msgspec import Meta, Struct

from engram.api.as_of import index_of
from engram.api.handlers.diff import SpanQuery, check_order
from engram.api.handlers.history import SessionHistoryQuery, page_of_history, settle
from engram.api.http.responses import Reply, json_reply
from engram.api.http.times import format_time
from engram.api.memory.diff import MomentsCompared
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import READ_PROBLEMS, Route
from engram.api.schemas.events import EventHistory
from engram.api.schemas.resources import Index
from engram.errors import InvalidError
from engram.limits import check_namespace
from engram.recall.diff import DocumentChange, DocumentsDifference
from engram.session_ids import labels_of, namespace_id

Value = dict[str, Any]

_value = msgspec.json.Decoder(Value)


class ChangedDocument(Struct, kw_only=True):
    """A document that was added, or has another value."""

    key: str
    index: Index
    value: Annotated[Value, Meta(description="null: that version is not kept any more")] | None
    index_before: Annotated[Index, Meta(description="the version before; null: it did not exist")] | None
    value_before: Annotated[Value, Meta(description="null: it did not exist, or is not kept any more")] | None


class DeletedDocument(Struct, kw_only=True):
    """A document that was deleted; what it was is forgotten."""

    record: Annotated[str, Meta(description="a hash of its key, as events have it")]
    index: Annotated[Index, Meta(description="log index of the deletion")]


class DocumentsDifferenceView(Struct, kw_only=True):
    """What changed in a namespace after one log index, up to another."""

    namespace: Sequence[str]
    from_index: Index
    to_index: Index
    from_at: Annotated[str, Meta(description="when it was; null: before the first entry")] | None
    to_at: str | None
    changed: list[ChangedDocument]
    deleted: list[DeletedDocument]


async def get_documents_difference(call: QueryContext[SpanQuery]) -> Reply:
    """Return which documents of a namespace changed between two log indexes or times, with both values."""
    first, last = call.query.since, call.query.to
    from_index = await index_of(call, "from", first)  # before `to`: both may mean now, and the log keeps growing
    to_index = call.applied_index if last is None else await index_of(call, "to", last)
    check_order(("from", from_index), ("to", to_index))
    call.read_index = to_index
    session_id = _session_id(call)
    return json_reply(await compare_documents(await call.memory.between(session_id, from_index, to_index), session_id))


async def get_documents_history(call: QueryContext[SessionHistoryQuery]) -> Reply:
    """List the events of a namespace that took effect, oldest first or newest first: each version of its documents is one."""
    await settle(call)
    session = await call.memory.session(_session_id(call))
    if session is not None:
        return await page_of_history(call, session)
    if call.query.cursor is not None:
        raise InvalidError("cursor is not valid: the namespace does not exist", code="invalid_cursor")
    return json_reply(EventHistory(events=[], next_cursor=None))


async def compare_documents(memory: MomentsCompared, session_id: str) -> DocumentsDifferenceView:
    """Return what changed in a namespace between the two moments; nothing, if it does not exist.

    Raises:
        InvalidError: Too much changed.
    """
    session = await memory.after.reads.session(session_id, memory.tenant)
    changed = _NOTHING if session is None else await memory.documents(session)
    from_ms, to_ms = await memory.before.at_ms(), await memory.after.at_ms()
    return DocumentsDifferenceView(
        namespace=labels_of(session_id) or (),
        from_index=memory.before.reads.applied_index,
        to_index=memory.after.reads.applied_index,
        from_at=format_time(from_ms) if from_ms else None,
        to_at=format_time(to_ms) if to_ms else None,
        changed=list(map(_changed, changed.changed)),
        deleted=[
            DeletedDocument(record=name, index=index)
            for name, index in sorted(changed.deleted.items(), key=lambda item: item[1])
        ],
    )


def _session_id(call: RequestContext) -> str:
    [namespace] = call.segments
    return namespace_id(check_namespace(namespace.split(".")))


def _changed(change: DocumentChange) -> ChangedDocument:
    before, after = change.before, change.after
    return ChangedDocument(
        key=after.key,
        index=after.version,
        value=_value.decode(after.value) if after.value else None,
        index_before=None if before is None else before.version,
        value_before=None if before is None or not before.value else _value.decode(before.value),
    )


_NOTHING: Final = DocumentsDifference([], {})

ROUTES: Sequence[Route] = (
    Route(
        "GET", "/namespaces/{namespace}/diff", get_documents_difference, needs="read", tag="documents", answer=DocumentsDifferenceView,
        problems=["answer_too_large", *READ_PROBLEMS],
    ),
    Route(
        "GET", "/namespaces/{namespace}/history", get_documents_history, needs="read", tag="documents", answer=EventHistory,
        problems=["invalid_cursor", *READ_PROBLEMS],
    ),
)  # fmt: skip
