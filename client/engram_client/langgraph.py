"""A store for LangGraph's long-term memory: `builder.compile(store=EngramStore(client))`.

Items are documents of the node, under the same namespaces and keys. The node embeds them, so that every item can be found by a question.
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
from engram_client.client_checks import synchronous
from engram_client.clock import unix_ms
from engram_client.document_batches import READS, checked, field_path, pages
from engram_client.errors import DeniedError
from engram_client.synchronous.client import Engram
from engram_client.wire import DocumentHitView, DocumentView, OpResult

THREADS_MAX: Final = 32

LABELS_MAX: Final = 16
"""A node's limit for the labels of a namespace."""

REFRESH_SHARE: Final = 0.1
"""A read refreshes an item's TTL only after this share of it has passed; otherwise every read would be a write."""

WHOLE: Final = ["$"]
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
        client = synchronous(client, self)
        if index is not None and ("embed" in index or "dims" in index):
            warnings.warn("the node embeds the items: `embed` and `dims` of the index have no effect", stacklevel=2)
        self.ttl_config = ttl
        self._client = client
        self._documents = client.documents()
        self._fields = (index or {}).get("fields") or None
        self._threads = ThreadPoolExecutor(THREADS_MAX, thread_name_prefix="engram-store")
        self._writing: dict[tuple[tuple[str, ...], str], Future[list[Result]]] = {}
        """By namespace and key: the last asynchronous batch that writes an item, until it is done."""
        self._lock = threading.RLock()
        self._user_of = user_of or (lambda _namespace: None)

    def batch(self, ops: Iterable[Op]) -> list[Result]:
        """Run operations, and return their results in order; reads see the state before the writes.

        Raises:
            RequestError: The node rejected one of them; those in other namespaces may have taken effect.
        """
        ops = list(ops)
        asked = [self._asked(op) for op in ops]
        if len(ops) == 1 and all(each.keys() <= READS for each in asked[0]):
            results = [list(self._read(asked[0]))]
        else:
            done = iter(checked(self._documents.batch([each for several in asked for each in several])))
            results = [list(islice(done, len(several))) for several in asked]
        self._refresh(ops, results)
        return [_result(op, said) for op, said in zip(ops, results, strict=True)]

    async def abatch(self, ops: Iterable[Op]) -> list[Result]:
        """Do what `batch` does, in a thread. Writes to one item take effect in the order of the calls."""
        ops = list(ops)
        items = {(tuple(op.namespace), op.key) for op in ops if isinstance(op, PutOp)}
        with self._lock:
            before = {self._writing[item] for item in items if item in self._writing}
            done = self._threads.submit(self._batch_after, before, ops)
            self._writing |= dict.fromkeys(items, done)
            done.add_done_callback(lambda _: self._written(items, done))
        return await asyncio.wrap_future(done)

    def _batch_after(self, before: Iterable[Future[list[Result]]], ops: Sequence[Op]) -> list[Result]:
        wait(before)  # they were submitted earlier, so none of them waits for a free thread
        return self.batch(ops)

    def _written(self, items: Iterable[tuple[tuple[str, ...], str]], done: Future[list[Result]]) -> None:
        with self._lock:
            for item in items:
                if self._writing.get(item) is done:
                    del self._writing[item]

    def _read(self, parts: Sequence[Mapping[str, Any]]) -> Iterator[OpResult]:
        """Yield the results of one read, page by page. Its own route, unlike a batch, needs neither the leader nor a key that writes."""
        for part in parts:
            [(kind, asked)] = part.items()
            if kind == "get":
                yield OpResult(document=self._client.documents(*asked["namespace"]).get(asked["key"]))
                continue
            below, limit, offset = self._client.documents(*asked["prefix"]), asked["limit"], asked["offset"]
            if kind == "search":
                hits = below.search(asked["query"], filter=asked["filter"], top_k=limit, offset=offset).results
                yield OpResult(results=hits)
                count = len(hits)
            else:
                listed = below.namespaces(suffix=asked["suffix"], max_depth=asked["max_depth"])
                namespaces = [list(labels) for labels in islice(listed, offset, offset + limit)]
                yield OpResult(namespaces=namespaces)
                count = len(namespaces)
            if count < limit:
                return

    def _asked(self, op: Op) -> list[Mapping[str, Any]]:
        """Return the operations of the node for one of LangGraph's."""
        validate_op_namespace(op)
        match op:
            case GetOp():
                return [{"get": _name(op)}] if op.namespace else []
            case PutOp(value=None):
                return [{"delete": _name(op)}]
            case PutOp():
                return [{"put": {**_name(op), "value": op.value, **self._kept(op)}}]
            case SearchOp():
                wanted = {
                    "prefix": op.namespace_prefix,
                    "query": (op.query or "").strip() or None,
                    "filter": _filter(op.filter),
                }
                return [{"search": {**wanted, **page}} for page in pages(op.limit, op.offset)]
            case ListNamespacesOp():
                paths: dict[str, Any] = {kind: _common(op, kind) for kind in ("prefix", "suffix")}
                if None in paths.values():
                    return []
                listed = {**paths, "max_depth": op.max_depth and min(op.max_depth, LABELS_MAX)}
                return [{"namespaces": {**listed, **page}} for page in pages(op.limit, op.offset)]
            case _:
                raise ValueError(f"an operation is {op!r:.200}; it takes those of langgraph.store.base")

    def _kept(self, op: PutOp) -> Mapping[str, Any]:
        """Return the indexed fields, the TTL and the owner of an item."""
        fields = self._fields if op.index is None else op.index
        return {
            "index": None if fields == WHOLE else fields,
            "expires_in_s": None if op.ttl is None else 60 * op.ttl,
            "user_id": self._user(op.namespace),
        }

    def _user(self, namespace: tuple[str, ...]) -> str | None:
        try:
            return self._user_of(namespace)
        except IndexError:
            return None

    def _refresh(self, ops: Sequence[Op], results: Sequence[Sequence[OpResult]]) -> None:
        """Refresh the TTL of items that were read, unless the same batch writes them."""
        written = {(op.namespace, op.key) for op in ops if isinstance(op, PutOp)}
        now_ms = unix_ms()
        touched = {
            (tuple(each.namespace), each.key): lasts_s
            for op, several in zip(ops, results, strict=True)
            if isinstance(op, GetOp | SearchOp) and op.refresh_ttl
            for each in _documents(several)
            if (lasts_s := _lasts_s(each, now_ms)) is not None
        }
        operations = [
            {"touch": {"namespace": namespace, "key": key, "expires_in_s": lasts_s}}
            for (namespace, key), lasts_s in touched.items()
            if (namespace, key) not in written
        ]
        try:
            self._documents.batch(operations)  # an item that was changed concurrently keeps its new TTL
        except DeniedError:
            return  # a read-only key cannot refresh TTLs


def _name(op: GetOp | PutOp) -> Mapping[str, Any]:
    return {"namespace": op.namespace, "key": str(op.key)}


def _filter(conditions: Mapping[str, Any] | None) -> Mapping[str, Any] | None:
    """Convert a LangGraph filter to the node's format."""
    parts = [_comparison(*each) for each in _comparisons(conditions or {}, ())]
    return {"and": parts} if parts else None


def _comparisons(conditions: Mapping[str, Any], above: Sequence[str]) -> Iterator[tuple[Sequence[str], str, Any]]:
    for field, value in conditions.items():
        fields = (*above, str(field))
        if not isinstance(value, Mapping) or not value:
            yield fields, "eq", value
        elif not any(name.startswith("$") for name in value):
            yield from _comparisons(value, fields)
        else:
            for name, operand in value.items():
                if name not in OPERATORS:
                    raise ValueError(f"Unsupported operator: {name}; a filter takes {', '.join(sorted(OPERATORS))}")
                yield fields, name[1:], operand


def _comparison(fields: Sequence[str], operator: str, operand: Any) -> Mapping[str, Any]:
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
        return _comparison(fields, "lte", sys.float_info.max)  # every number
    return {"or": []}


def _common(op: ListNamespacesOp, kind: str) -> Sequence[str] | None:
    """Merge all prefix conditions, or all suffix conditions, into one list of labels; None if they contradict each other."""
    labels: list[str] = []
    for condition in op.match_conditions or ():
        if condition.match_type == kind:
            path = _ordered(condition.path, kind)
            labels += ["*"] * (len(path) - len(labels))
            for place, label in enumerate(path):
                if label != "*" != labels[place] != label:
                    return None
                labels[place] = labels[place] if label == "*" else label
    return _ordered(labels, kind)


def _ordered(path: NamespacePath | Sequence[str], kind: str) -> Sequence[str]:
    """Return the labels in order for a prefix condition, and reversed for a suffix condition."""
    return path if kind == "prefix" else path[::-1]


def _documents(results: Iterable[OpResult]) -> Iterator[DocumentView | DocumentHitView]:
    for result in results:
        yield from result.results or ()
        if result.document is not None:
            yield result.document


def _lasts_s(document: DocumentView | DocumentHitView, now_ms: int) -> float | None:
    """Return an item's TTL if it is due for a refresh, else None."""
    if document.expires_at is None:
        return None
    ends = _time(document.expires_at)
    lasts_s = document.ttl_s or (ends - _time(document.updated_at)).total_seconds()  # older nodes have no `ttl_s`
    left_s = ends.timestamp() - now_ms / 1000
    return lasts_s if lasts_s > 0 and left_s < (1 - REFRESH_SHARE) * lasts_s else None


def _result(op: Op, results: Sequence[OpResult]) -> Result:
    match op:
        case GetOp():
            return next((_item(each) for each in _documents(results)), None)
        case SearchOp():
            return [_found(each) for result in results for each in result.results or ()]
        case ListNamespacesOp():
            return [tuple(labels) for result in results for labels in result.namespaces or ()]
        case _:
            return None


def _item(document: DocumentView | DocumentHitView) -> Item:
    return Item(
        value=document.value,
        key=document.key,
        namespace=tuple(document.namespace),
        created_at=_time(document.created_at),
        updated_at=_time(document.updated_at),
    )


def _found(hit: DocumentHitView) -> SearchItem:
    return SearchItem(tuple(hit.namespace), hit.key, hit.value, _time(hit.created_at), _time(hit.updated_at), hit.score)


def _time(text: str) -> datetime:
    return datetime.fromisoformat(text).astimezone(UTC)
