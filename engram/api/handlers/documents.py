"""Documents: JSON values under keys, which change in place."""

import asyncio
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Annotated, Any, Final

import msgspec
from msgspec import UNSET, Meta, Raw

from engram.api.handlers import document_history
from engram.api.handlers.document_filters import parse_filter
from engram.api.http.cursors import read_cursor, write_cursor
from engram.api.http.parameters import Identifier
from engram.api.http.responses import DELETED, Reply, deletion_headers, json_reply
from engram.api.http.times import format_time
from engram.api.http.validation_errors import shown
from engram.api.memory.documents import Documents, Labels, NamespaceFilter, Put, WriteResult, compact
from engram.api.owner_check import OwnerQuery
from engram.api.query_params import PageQuery, PastQuery
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import ADD_PROBLEMS, READ_PROBLEMS, WRITE_PROBLEMS, Route
from engram.api.schemas.documents import (
    DocumentHitView,
    DocumentName,
    DocumentOp,
    DocumentOps,
    DocumentResults,
    DocumentsDone,
    DocumentsQuery,
    DocumentView,
    NamespaceList,
    NamespacesQuery,
    NewDocument,
    OpProblem,
    OpResult,
    PutOp,
    TouchOp,
)
from engram.api.schemas.resources import SessionIfNew
from engram.commands import RecordDraft
from engram.errors import ForbiddenError, InvalidError, NotFoundError, RequestError
from engram.events import Right
from engram.limits import check_id, check_namespace, check_text
from engram.projections.primary.rows import RecordRow
from engram.recall.documents.json_paths import check_index_paths
from engram.recall.documents.read_budget import ReadBudget
from engram.recall.documents.search import DocumentHit, DocumentSearchRequest, count_in_answer
from engram.session_ids import labels_of, namespace_id

IF_MATCH, IF_NONE_MATCH, ETAG = "If-Match", "If-None-Match", "ETag"

_new_document = msgspec.json.Decoder(NewDocument)
_documents_query = msgspec.json.Decoder(DocumentsQuery)
_document_ops = msgspec.json.Decoder(DocumentOps)
_version = re.compile(r'\s*(?:W/)?"?([0-9]{1,19})"?\s*', re.ASCII)


async def put_document(call: RequestContext) -> Reply:
    """Create or replace a document; `If-Match` or `If-None-Match: *` make the write conditional on its version."""
    labels, key = _name(call)
    wanted = await call.body(_new_document)
    put = _put(wanted, key, _expected(call))
    index = (await call.memory.documents.write(labels, [put], {}, call.see_acknowledged)).indexes[key]
    if call.wants_representation():
        return json_reply(_view(labels, await _found(call, labels, key)), log_index=index, headers=_etag(index))
    return Reply(log_index=index, headers=_etag(index))


async def get_document(call: QueryContext[PastQuery]) -> Reply:
    """Return a document."""
    labels, key = _name(call)
    row = await _found(call, labels, key)
    return json_reply(_view(labels, row), headers=_etag(row.version))


async def delete_document(call: RequestContext) -> Reply:
    """Forget a document with all its versions; `If-Match` makes it conditional on the version. A missing document is not an error."""
    labels, key = _name(call)
    written = await call.memory.documents.write(labels, [], {key: _expected(call)}, call.see_acknowledged)
    await _wait_erased(call, written.erasing)
    index = written.indexes[key]
    return Reply(log_index=index or None, headers=deletion_headers(was_deleted=index > 0))


async def search_documents(call: QueryContext[PastQuery]) -> Reply:
    """Search the documents of all namespaces with a prefix; without a query, return those that changed last."""
    wanted = await call.body(_documents_query)
    return json_reply(await _searched(call.memory.documents, wanted, ReadBudget()))


class NamespacesPage(PageQuery, frozen=True, kw_only=True):
    """Which namespaces to list."""

    prefix: Annotated[str, Meta(description="Their first labels, joined by dots; `*` stands for any.")] | None = None
    suffix: Annotated[str, Meta(description="Their last labels.")] | None = None
    max_depth: Annotated[int, Meta(ge=1, le=16, description="Cut to so many labels, each once.")] | None = None
    user_id: Annotated[Identifier, Meta(description="Leave out those of other users.")] | None = None
    agent_id: Annotated[Identifier, Meta(description="Leave out those of other agents.")] | None = None


async def list_namespaces(call: QueryContext[NamespacesPage]) -> Reply:
    """List the namespaces that have documents."""
    query = call.query
    of: tuple[object, ...] = ("namespaces", call.memory.tenant, query.prefix, query.suffix, query.max_depth)
    if query.user_id or query.agent_id:
        of += (query.user_id, query.agent_id)
    start = 0 if query.cursor is None else read_cursor(query.cursor, of)
    asked = NamespaceFilter(_labels(query.prefix), _labels(query.suffix), query.max_depth, _owner(query))
    found = await call.memory.documents.namespaces(asked)
    end = start + query.limit
    more = write_cursor(end, of) if len(found) > end else None
    return json_reply(NamespaceList(namespaces=list(found[start:end]), next_cursor=more))


async def change_documents(call: RequestContext) -> Reply:
    """Run several operations in one request: reads see the state before its writes, and each namespace is written atomically."""
    ops = (await call.body(_document_ops)).ops
    writes = [_write_in(op) for op in ops]
    _check_rights(call, ops)
    if any(op.put is None and op.delete is None for op in ops):
        await call.see_acknowledged()
    results = [OpResult()] * len(ops)
    budget = ReadBudget()
    namespaces: dict[tuple[str, ...], dict[int, str]] = {}
    for place, write in enumerate(writes):
        if write is None:
            results[place] = await _answered(call, ops[place], budget)
        else:
            namespaces.setdefault(tuple(check_namespace(write.namespace)), {})[place] = check_id("key", write.key)
    erasing: list[int] = []
    log_index = call.read_index
    for labels, keys in namespaces.items():
        done = await _written(call, labels, [ops[place] for place in keys])
        if isinstance(done, WriteResult):
            erasing += done.erasing
            log_index = max(log_index, done.log_index)
        for place, key in keys.items():
            results[place] = OpResult(index=done.indexes.get(key, 0)) if isinstance(done, WriteResult) else done
    await _wait_erased(call, erasing)
    return json_reply(DocumentsDone(results=results), log_index=log_index)


def _check_rights(call: RequestContext, ops: Sequence[DocumentOp]) -> None:
    """Refuse the whole batch, before any of it is done, if the key lacks a right that an operation needs."""
    needed: Mapping[Right, bool] = {
        "read": any(_write_in(op) is None for op in ops),
        "forget": any(op.delete is not None for op in ops),
    }
    for right, is_needed in needed.items():
        if is_needed and not call.access.may(right):
            raise ForbiddenError(f"the request takes a key with the right {right!r}, too")


async def _wait_erased(call: RequestContext, log_indexes: Iterable[int]) -> None:
    for log_index in log_indexes:
        await call.wait_erased(log_index)


def _write_in(op: DocumentOp) -> PutOp | DocumentName | None:
    """Return the write of an operation; None if it is a read."""
    named = [name for name in op.__struct_fields__ if getattr(op, name) is not None]
    if len(named) != 1:
        names = ", ".join(op.__struct_fields__)
        raise InvalidError(f"an operation has {' and '.join(named) or 'nothing'} in it; it takes one of {names}")
    return op.put or op.delete or op.touch


async def _answered(call: RequestContext, op: DocumentOp, budget: ReadBudget) -> OpResult:
    documents = call.memory.documents
    budget.spend_steps(1)
    await asyncio.sleep(0)  # small reads do not leave the event loop
    if op.get is not None:
        labels = check_namespace(op.get.namespace)
        await documents.expect_owner(labels, _owner(op.get))
        row = await documents.find(labels, check_id("key", op.get.key))
        if row is None:
            return OpResult(document=None)
        count_in_answer(budget, namespace_id(labels), row)
        return OpResult(document=_view(labels, row))
    if op.search is not None:
        return OpResult(results=(await _searched(documents, op.search, budget)).results)
    query = op.namespaces or NamespacesQuery()
    selection = NamespaceFilter(query.prefix, query.suffix, query.max_depth, _owner(query))
    page = list((await documents.namespaces(selection, budget))[query.offset : query.offset + query.limit])
    budget.answer.add(compact.encode(page).decode())
    return OpResult(namespaces=page)


def _owner(request: DocumentName | DocumentsQuery | NamespacesQuery | NamespacesPage) -> OwnerQuery:
    return OwnerQuery(user_id=request.user_id, agent_id=request.agent_id)


async def _written(call: RequestContext, labels: Labels, ops: Sequence[DocumentOp]) -> WriteResult | OpResult:
    """Apply the writes to one namespace, all or none; of two writes to a key the last one wins. Return the problem, if there is one."""
    documents = call.memory.documents
    last: dict[str, Put | None] = {}
    expected = {op.delete.key: op.delete.if_index for op in ops if op.delete is not None}
    try:
        for op in ops:
            if (target := op.delete or op.touch) is not None:
                await documents.expect_owner(labels, _owner(target))
            if op.put is not None:
                last[op.put.key] = _put(op.put, op.put.key, op.put.if_index)
            elif op.delete is not None:
                last[op.delete.key] = None
            elif op.touch is not None:
                last |= await _prolonged(documents, op.touch, last)
        deleted = {key: expected[key] for key, put in last.items() if put is None}
        return await documents.write(labels, [put for put in last.values() if put], deleted, call.see_acknowledged)
    except RequestError as error:
        return OpResult(problem=OpProblem(code=error.code, detail=str(error)))


async def _prolonged(documents: Documents, touch: TouchOp, before: Mapping[str, Put | None]) -> Mapping[str, Put]:
    """Return, by key, the write that renews a document's expiry after `earlier_writes`; empty if the document does not expire."""
    lasts_ms = int(1000 * touch.expires_in_s)
    if touch.key in before:
        put = before[touch.key]
        if put is None or put.draft.expires_in_ms is None:
            return {}
        return {touch.key: put._replace(draft=put.draft._replace(expires_in_ms=lasts_ms))}
    row = await documents.find(touch.namespace, touch.key)
    if row is None or row.expires_at_ms is None:
        return {}
    draft = RecordDraft(
        row.key,
        row.value,
        paths=row.paths,
        expires_in_ms=lasts_ms,
        expected_index=row.version,
        changed_at_ms=row.changed_at_ms,
    )
    return {touch.key: Put(draft)}


async def _searched(documents: Documents, wanted: DocumentsQuery, budget: ReadBudget) -> DocumentResults:
    if wanted.prefix:
        check_namespace(wanted.prefix)
    if wanted.query is not None:
        check_text("query", wanted.query)
    asked = DocumentSearchRequest(
        wanted.query, await documents.now_ms(), wanted.limit, wanted.offset, parse_filter(wanted.filter), budget
    )
    found = await documents.search_in(wanted.prefix, asked, _owner(wanted))
    return DocumentResults(results=list(map(_hit, found.hits)), namespaces_left_out=found.namespaces_left_out)


def _put(wanted: NewDocument, key: str, expected_index: int | None) -> Put:
    owner = None
    if wanted.user_id is not None or wanted.agent_id is not None:
        owner = SessionIfNew(user_id=wanted.user_id, agent_id=wanted.agent_id)
    paths = () if wanted.index is False else None if wanted.index is None else tuple(wanted.index)
    check_index_paths(wanted.value, paths or ())
    return Put(
        RecordDraft(
            key,
            compact.encode(wanted.value).decode(),
            paths=paths,
            expires_in_ms=None if wanted.expires_in_s is None else int(1000 * wanted.expires_in_s),
            expected_index=expected_index,
        ),
        owner,
    )


def _expected(call: RequestContext) -> int | None:
    """Return the version that the request's headers require; 0: the document must not exist; None: there is no condition."""
    headers = call.request.headers
    if IF_NONE_MATCH in headers:
        if headers[IF_NONE_MATCH].strip() != "*":
            raise InvalidError(f"{IF_NONE_MATCH} is {shown(headers[IF_NONE_MATCH])}; it takes '*'")
        return 0
    if IF_MATCH not in headers:
        return None
    match = _version.fullmatch(headers[IF_MATCH])
    if match is None:
        raise InvalidError(
            f"{IF_MATCH} is {shown(headers[IF_MATCH])}; it takes the version of a document, such as '42'"
        )
    return int(match[1])


def _name(call: RequestContext) -> tuple[Labels, str]:
    namespace, key = call.segments
    return check_namespace(_labels(namespace)), key


def _labels(text: str | None) -> Labels:
    return text.split(".") if text else ()


async def _found(call: RequestContext, labels: Labels, key: str) -> RecordRow:
    row = await call.memory.documents.find(labels, key)
    if row is None or not row.value:
        raise NotFoundError("document", key)
    return row


def _etag(index: int) -> Mapping[str, str]:
    return {ETAG: f'"{index}"'}


def _view(labels: Labels, row: RecordRow) -> DocumentView:
    return DocumentView(**_fields(labels, row))


def _hit(hit: DocumentHit) -> DocumentHitView:
    labels = labels_of(hit.session.session_id) or ()
    return DocumentHitView(**_fields(labels, hit.row), score=UNSET if hit.score is None else hit.score)


def _fields(labels: Labels, row: RecordRow) -> dict[str, Any]:
    return {
        "namespace": labels,
        "key": row.key,
        "value": Raw(row.value),
        "index": row.version,
        "created_at": format_time(row.created_at_ms),
        "updated_at": format_time(row.changed_at_ms),
        "expires_at": UNSET if row.expires_at_ms is None else format_time(row.expires_at_ms),
        "ttl_s": UNSET if row.expires_at_ms is None else (row.expires_at_ms - row.at_ms) / 1000,
    }


_DOCUMENT: Final = "/documents/{namespace}/{key}"
_EXAMPLE: Final = {"value": {"city": "Porto", "likes": ["tea"]}}

ROUTES: Sequence[Route] = (
    *document_history.ROUTES,
    Route(
        "PUT", _DOCUMENT, put_document, needs="write", tag="documents", request=[NewDocument], representation=DocumentView,
        request_headers=["Prefer", IF_MATCH, IF_NONE_MATCH], answer_headers=[ETAG], example=_EXAMPLE,
        problems=["document_changed", "session_conflict", "nodes_too_old", *ADD_PROBLEMS],
    ),
    Route(
        "GET", _DOCUMENT, get_document, needs="read", tag="documents", answer=DocumentView, answer_headers=[ETAG],
        problems=["document_not_found", *READ_PROBLEMS],
    ),
    Route(
        "DELETE", _DOCUMENT, delete_document, needs="forget", tag="documents", request_headers=[IF_MATCH, IF_NONE_MATCH],
        answer_headers=[DELETED], problems=["document_changed", "invalid_value", *WRITE_PROBLEMS],
    ),
    Route(
        "POST", "/documents/search", search_documents, needs="read", tag="documents", request=[DocumentsQuery], answer=DocumentResults,
        anywhere=True, problems=["answer_too_large", "session_conflict", *READ_PROBLEMS],
        example={"prefix": ["users"], "query": "who lives in Porto?"},
    ),
    Route("GET", "/documents/namespaces", list_namespaces, needs="read", tag="documents", answer=NamespaceList, problems=READ_PROBLEMS),
    Route(
        "POST", "/documents/batch", change_documents, needs="write", tag="documents", request=[DocumentOps], answer=DocumentsDone,
        reads_too=True, problems=["answer_too_large", "session_conflict", "nodes_too_old", *ADD_PROBLEMS],
        example={"ops": [{"put": {"namespace": ["users", "ann"], "key": "home", "value": {"city": "Porto"}}}]},
    ),
)  # fmt: skip
