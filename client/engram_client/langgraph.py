"""A store for LangGraph's long-term memory: `builder.compile(store=EngramStore(client))`.

Items are documents of the node, under the same namespaces and keys. The node embeds them, so that every item can be found by a question.

The options `embed` and `dims` are ignored, and a key has at most 200 characters. Times to live, such as `default_ttl`,
are in minutes, and restart at a read unless you pass `refresh_ttl=False`.
"""

import asyncio
import math
import sys
import threading
import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from datetime import UTC, datetime
from itertools import islice
from typing import Any, Final

from langgraph.store.base import (
    BaseStore,
    GetOp,
    IndexConfig,
    Item,
    ListNamespacesOp,
    NamespacePath,
    Op,
    PutOp,
    Result,
    SearchItem,
    SearchOp,
    TTLConfig,
    validate_op_namespace,
)

from engram_client.asynchronous.client import AsyncEngram
from engram_client.client_types import to_sync_client
from engram_client.clock import unix_ms
from engram_client.document_batches import READ_OPS, check_results, field_path, search_page_ranges
from engram_client.errors import DeniedError
from engram_client.synchronous.client import Engram
from engram_client.wire import DocumentHitView, DocumentView, OpResult

THREADS_MAX: Final = 32

LABELS_MAX: Final = 16
"""A node's limit for the labels of a namespace."""

REFRESH_SHARE: Final = 0.1
"""A read refreshes an item's TTL only after this share of it has passed; otherwise every read would be a write."""

WHOLE_VALUE_INDEX: Final = ["$"]
"""LangGraph's default index. It maps to the node's default, all texts with their field names, which searches better than their JSON."""

OPERATORS: Final = frozenset({"$eq", "$ne", "$gt", "$gte", "$lt", "$lte"})


class EngramStore(BaseStore):
    """Serves synchronous and asynchronous graphs, in any number of threads and event loops.

    Each batch is one request; a single read goes to any node. Searches without a query return the items that changed last.
    """

    supports_ttl = True

    def __init__(
        self,
        client: Engram | AsyncEngram,
        *,
        index: IndexConfig | None = None,
        ttl: TTLConfig | None = None,
        user_of: Callable[[tuple[str, ...]], str | None] | None = None,
    ) -> None:
        """`index`: its `fields` are the parts that searches find items by; else all texts. `embed` and `dims` have no effect.

        `user_of` returns the user that a namespace belongs to, such as `lambda namespace: namespace[1]`: its items are then
        forgotten with that user. A namespace that is too short for it has no user.
        """
        client = to_sync_client(client, self)
        if index is not None and ("embed" in index or "dims" in index):
            warnings.warn("the node embeds the items: `embed` and `dims` of the index have no effect", stacklevel=2)
        self.ttl_config = ttl
        self._client = client
        self._documents = client.documents()
        self._index_fields = (index or {}).get("fields") or None
        self._threads = ThreadPoolExecutor(THREADS_MAX, thread_name_prefix="engram-store")
        self._pending_writes: dict[tuple[tuple[str, ...], str], Future[list[Result]]] = {}
        """By namespace and key: the last asynchronous batch that writes an item, until it is done."""
        self._lock = threading.RLock()
        self._user_of = user_of or (lambda _namespace: None)

    def batch(self, ops: Iterable[Op]) -> list[Result]:
        """Run operations, and return their results in order; reads see the state before the writes.

        Raises:
            RequestError: The node rejected one of them; those in other namespaces may have taken effect.
        """
        ops = list(ops)
        node_ops = [self._to_node_operations(op) for op in ops]
        if len(ops) == 1 and all(each.keys() <= READ_OPS for each in node_ops[0]):
            results = [list(self._run_read(node_ops[0]))]
        else:
            flat_results = iter(check_results(self._documents.batch([each for group in node_ops for each in group])))
            results = [list(islice(flat_results, len(group))) for group in node_ops]
        self._refresh_ttls(ops, results)
        return [_convert_result(op, op_results) for op, op_results in zip(ops, results, strict=True)]

    async def abatch(self, ops: Iterable[Op]) -> list[Result]:
        """Do what `batch` does, in a thread. Writes to one item take effect in the order of the calls."""
        ops = list(ops)
        items = {(tuple(op.namespace), op.key) for op in ops if isinstance(op, PutOp)}
        with self._lock:
            earlier_writes = {self._pending_writes[item] for item in items if item in self._pending_writes}
            future = self._threads.submit(self._batch_after, earlier_writes, ops)
            self._pending_writes |= dict.fromkeys(items, future)
            future.add_done_callback(lambda _: self._clear_pending_writes(items, future))
        return await asyncio.wrap_future(future)

    def _batch_after(self, earlier_writes: Iterable[Future[list[Result]]], ops: Sequence[Op]) -> list[Result]:
        wait(earlier_writes)  # they were submitted earlier, so none of them waits for a free thread
        return self.batch(ops)

    def _clear_pending_writes(self, items: Iterable[tuple[tuple[str, ...], str]], future: Future[list[Result]]) -> None:
        with self._lock:
            for item in items:
                if self._pending_writes.get(item) is future:
                    del self._pending_writes[item]

    def _run_read(self, parts: Sequence[Mapping[str, Any]]) -> Iterator[OpResult]:
        """Yield the results of one read, page by page. Its own route, unlike a batch, needs neither the leader nor a key that writes."""
        for part in parts:
            [(kind, arguments)] = part.items()
            if kind == "get":
                yield OpResult(document=self._client.documents(*arguments["namespace"]).get(arguments["key"]))
                continue
            documents, limit, offset = (
                self._client.documents(*arguments["prefix"]),
                arguments["limit"],
                arguments["offset"],
            )
            if kind == "search":
                hits = documents.search(
                    arguments["query"], filter=arguments["filter"], top_k=limit, offset=offset
                ).results
                yield OpResult(results=hits)
                count = len(hits)
            else:
                listed = documents.namespaces(suffix=arguments["suffix"], max_depth=arguments["max_depth"])
                namespaces = [list(labels) for labels in islice(listed, offset, offset + limit)]
                yield OpResult(namespaces=namespaces)
                count = len(namespaces)
            if count < limit:
                return

    def _to_node_operations(self, op: Op) -> list[Mapping[str, Any]]:
        """Return the operations of the node for one of LangGraph's."""
        validate_op_namespace(op)
        match op:
            case GetOp():
                return [{"get": _document_address(op)}] if op.namespace else []
            case PutOp(value=None):
                return [{"delete": _document_address(op)}]
            case PutOp():
                return [{"put": {**_document_address(op), "value": op.value, **self._put_options(op)}}]
            case SearchOp():
                search = {
                    "prefix": op.namespace_prefix,
                    "query": (op.query or "").strip() or None,
                    "filter": _convert_filter(op.filter),
                }
                return [{"search": {**search, **page}} for page in search_page_ranges(op.limit, op.offset)]
            case ListNamespacesOp():
                paths: dict[str, Any] = {kind: _merge_match_conditions(op, kind) for kind in ("prefix", "suffix")}
                if None in paths.values():
                    return []
                listing = {**paths, "max_depth": op.max_depth and min(op.max_depth, LABELS_MAX)}
                return [{"namespaces": {**listing, **page}} for page in search_page_ranges(op.limit, op.offset)]
            case _:
                raise ValueError(f"an operation is {op!r:.200}; it takes those of langgraph.store.base")

    def _put_options(self, op: PutOp) -> Mapping[str, Any]:
        """Return the indexed fields, the TTL and the owner of an item."""
        fields = self._index_fields if op.index is None else op.index
        return {
            "index": None if fields == WHOLE_VALUE_INDEX else fields,
            "expires_in_s": None if op.ttl is None else 60 * op.ttl,
            "user_id": self._namespace_user(op.namespace),
        }

    def _namespace_user(self, namespace: tuple[str, ...]) -> str | None:
        try:
            return self._user_of(namespace)
        except IndexError:
            return None

    def _refresh_ttls(self, ops: Sequence[Op], results: Sequence[Sequence[OpResult]]) -> None:
        """Refresh the TTL of items that were read, unless the same batch writes them."""
        written = {(op.namespace, op.key) for op in ops if isinstance(op, PutOp)}
        now_ms = unix_ms()
        touched = {
            (tuple(each.namespace), each.key): ttl_s
            for op, op_results in zip(ops, results, strict=True)
            if isinstance(op, GetOp | SearchOp) and op.refresh_ttl
            for each in _result_documents(op_results)
            if (ttl_s := _ttl_to_refresh_s(each, now_ms)) is not None
        }
        operations = [
            {"touch": {"namespace": namespace, "key": key, "expires_in_s": ttl_s}}
            for (namespace, key), ttl_s in touched.items()
            if (namespace, key) not in written
        ]
        try:
            self._documents.batch(operations)  # an item that was changed concurrently keeps its new TTL
        except DeniedError:
            return  # a read-only key cannot refresh TTLs


def _document_address(op: GetOp | PutOp) -> Mapping[str, Any]:
    return {"namespace": op.namespace, "key": str(op.key)}


def _convert_filter(conditions: Mapping[str, Any] | None) -> Mapping[str, Any] | None:
    """Convert a LangGraph filter to the node's format."""
    parts = [_build_comparison(*each) for each in _flatten_comparisons(conditions or {}, ())]
    return {"and": parts} if parts else None


def _flatten_comparisons(
    conditions: Mapping[str, Any], parent_fields: Sequence[str]
) -> Iterator[tuple[Sequence[str], str, Any]]:
    for field, value in conditions.items():
        fields = (*parent_fields, str(field))
        if not isinstance(value, Mapping) or not value:
            yield fields, "eq", value
        elif not any(name.startswith("$") for name in value):
            yield from _flatten_comparisons(value, fields)
        else:
            for name, operand in value.items():
                if name not in OPERATORS:
                    raise ValueError(f"Unsupported operator: {name}; a filter takes {', '.join(sorted(OPERATORS))}")
                yield fields, name[1:], operand


def _build_comparison(fields: Sequence[str], operator: str, operand: Any) -> Mapping[str, Any]:
    """Return one comparison. A dot is part of a field's name in LangGraph's memory store, and nesting in its SQLite store: both match."""
    if isinstance(operand, float) and not math.isfinite(operand):  # JSON has no such numbers
        return _non_finite_comparison(fields, operator, operand)
    nested = [name for field in fields for name in field.split(".")]
    paths = list(dict.fromkeys("".join(map(field_path, names)) for names in (fields, nested)))
    if len(paths) == 1:
        return {operator: {paths[0]: operand}}
    # One of the two paths is missing, which counts as null.
    combine = "and" if (operator == "ne") != (operand is None) else "or"
    return {combine: [{operator: {path: operand}} for path in paths]}


def _non_finite_comparison(fields: Sequence[str], operator: str, operand: float) -> Mapping[str, Any]:
    if operator == "ne":
        return {"and": []}
    if operator != "eq" and (operand > 0 if operator.startswith("l") else operand < 0):
        return _build_comparison(fields, "lte", sys.float_info.max)  # every number
    return {"or": []}


def _merge_match_conditions(op: ListNamespacesOp, kind: str) -> Sequence[str] | None:
    """Merge all prefix conditions, or all suffix conditions, into one list of labels; None if they contradict each other."""
    labels: list[str] = []
    for condition in op.match_conditions or ():
        if condition.match_type == kind:
            path = _orient_labels(condition.path, kind)
            labels += ["*"] * (len(path) - len(labels))
            for position, label in enumerate(path):
                if label != "*" != labels[position] != label:
                    return None
                labels[position] = labels[position] if label == "*" else label
    return _orient_labels(labels, kind)


def _orient_labels(path: NamespacePath | Sequence[str], kind: str) -> Sequence[str]:
    """Return the labels in order for a prefix condition, and reversed for a suffix condition."""
    return path if kind == "prefix" else path[::-1]


def _result_documents(results: Iterable[OpResult]) -> Iterator[DocumentView | DocumentHitView]:
    for result in results:
        yield from result.results or ()
        if result.document is not None:
            yield result.document


def _ttl_to_refresh_s(document: DocumentView | DocumentHitView, now_ms: int) -> float | None:
    """Return an item's TTL if it is due for a refresh, else None."""
    if document.expires_at is None:
        return None
    expires_at = _parse_time(document.expires_at)
    ttl_s = document.ttl_s or 0
    remaining_s = expires_at.timestamp() - now_ms / 1000
    return ttl_s if ttl_s > 0 and remaining_s < (1 - REFRESH_SHARE) * ttl_s else None


def _convert_result(op: Op, results: Sequence[OpResult]) -> Result:
    match op:
        case GetOp():
            return next((_to_item(each) for each in _result_documents(results)), None)
        case SearchOp():
            return [_to_search_item(each) for result in results for each in result.results or ()]
        case ListNamespacesOp():
            return [tuple(labels) for result in results for labels in result.namespaces or ()]
        case _:
            return None


def _to_item(document: DocumentView | DocumentHitView) -> Item:
    return Item(
        value=document.value,
        key=document.key,
        namespace=tuple(document.namespace),
        created_at=_parse_time(document.created_at),
        updated_at=_parse_time(document.updated_at),
    )


def _to_search_item(hit: DocumentHitView) -> SearchItem:
    return SearchItem(
        tuple(hit.namespace), hit.key, hit.value, _parse_time(hit.created_at), _parse_time(hit.updated_at), hit.score
    )


def _parse_time(text: str) -> datetime:
    return datetime.fromisoformat(text).astimezone(UTC)
