# Made from asynchronous/documents.py by tools/client_twin.py: change it there.
"""Documents: JSON values under keys, which change in place."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, Literal

from engram_client import routes
from engram_client.call import AsOf, Call, Value, encode, identifier_of, page_reader, reader
from engram_client.document_batches import Operation, conditional, namespace_of, parts, path_of
from engram_client.errors import NotFoundError, TooLargeError
from engram_client.responses import index_of, was_deleted
from engram_client.synchronous.pagination import Pages
from engram_client.synchronous.transport import Exchange
from engram_client.wire import (
    DocumentFilter,
    DocumentResults,
    DocumentsDifferenceView,
    DocumentsDone,
    DocumentView,
    EventHistory,
    EventView,
    NamespaceList,
    OpResult,
)

LARGE_PAGE: Final = 50
"""Number of documents that always fit into one response, however large they are."""

_difference = reader(DocumentsDifferenceView)
_document = reader(DocumentView)
_done = reader(DocumentsDone)
_results = reader(DocumentResults)

_events_page = page_reader(EventHistory, lambda page: page.events)
_namespaces_page = page_reader(NamespaceList, lambda page: [tuple(labels) for labels in page.namespaces])


class Documents:
    """The documents of one namespace. It need not exist: the first document creates it, for its user and agent.

    Searches and lists include the namespaces below it, too. If it was given a user or an agent, they leave out those of other
    owners, and every call raises ConflictError when the namespace itself belongs to someone else.
    """

    def __init__(self, exchange: Exchange, namespace: Sequence[str], owner: Mapping[str, str]) -> None:
        """`owner`: `user_id` and `agent_id` for the namespace, if a write creates it."""
        self.namespace = namespace_of(namespace)
        self._exchange = exchange
        self._owner = owner

    def put(
        self,
        key: str,
        value: Mapping[str, Any],
        *,
        index: Sequence[str] | Literal[False] | None = None,
        expires_in_s: float | None = None,
        if_index: int | None = None,
    ) -> int:
        """Create or replace a document; return its version, which is a log index.

        Every text in the value is searchable, or only those at the paths in `index`, such as `a.b`, `a[0]` or `a[*].b`; with
        False none is. `if_index` is the required current version; 0 requires that the document does not exist.

        Raises:
            ConflictError: The current version is not `if_index` (`document_changed`), or the namespace belongs to someone else.
        """
        wanted = {"value": value, "index": index, "expires_in_s": expires_in_s, **self._owner}
        call = Call(
            route=routes.PUT_DOCUMENT,
            read=index_of,
            inside=self._place(key),
            body=encode({name: each for name, each in wanted.items() if each is not None}),
            headers=conditional(if_index),
            written=[key],
        )
        return self._exchange.ask(call)

    def get(self, key: str, *, as_of: AsOf = None) -> DocumentView | None:
        """Return a document; None if there is none, or if it has expired."""
        call = Call(
            route=routes.GET_DOCUMENT,
            read=_document,
            inside=self._place(key),
            query={"as_of": as_of},
            owner=self._owner,
        )
        try:
            return self._exchange.ask(call)
        except NotFoundError as error:
            if error.code == "document_not_found":
                return None
            raise

    def delete(self, key: str, *, if_index: int | None = None) -> bool:
        """Erase a document with all its versions, and return whether it existed.

        Raises:
            ConflictError: The current version is not `if_index` (`document_changed`).
        """
        headers = conditional(if_index)
        call = Call(
            route=routes.DELETE_DOCUMENT,
            read=was_deleted,
            inside=self._place(key),
            headers=headers,
            written=[key],
            owner=self._owner,
        )
        return self._exchange.delete(call)

    def search(
        self,
        query: str | None = None,
        *,
        filter: DocumentFilter | Mapping[str, Any] | None = None,  # noqa: A002 - as the API calls it
        top_k: int = 10,
        offset: int = 0,
        as_of: AsOf = None,
    ) -> DocumentResults:
        """Return the documents that best match a query, best first; without a query, the most recently changed ones.

        `filter` restricts the values: `{"eq": {"city": "Porto"}, "gt": {"age": 30}}`.
        """
        asked = {"prefix": self.namespace, "query": query or None, "filter": filter, "limit": top_k, "offset": offset}
        call = Call(
            route=routes.SEARCH_DOCUMENTS, read=_results, query={"as_of": as_of}, body=encode({**asked, **self._owner})
        )
        try:
            return self._exchange.ask(call)
        except TooLargeError as error:
            if error.code != "answer_too_large":
                raise
        pages: list[DocumentResults] = []
        for start in range(offset, offset + top_k, LARGE_PAGE):
            limit = min(LARGE_PAGE, offset + top_k - start)
            body = encode({**asked, **self._owner, "limit": limit, "offset": start})
            pages.append(self._exchange.ask(replace(call, body=body)))
            if len(pages[-1].results) < limit:
                break
        hits = {(*hit.namespace, hit.key): hit for page in pages for hit in page.results}  # writes can shift the pages
        return DocumentResults(results=list(hits.values()), namespaces_left_out=pages[0].namespaces_left_out)

    def namespaces(self, *, suffix: Sequence[str] = (), max_depth: int | None = None) -> Pages[tuple[str, ...]]:
        """Return the namespaces that have documents, in order, from this one down; `*` stands for any label.

        `suffix` are their last labels. With `max_depth` they are cut to so many labels, and each is returned once.
        """
        query = {
            "prefix": ".".join(self.namespace) or None,
            "suffix": ".".join(namespace_of(suffix)) or None,
            "max_depth": max_depth,
        }
        return Pages(
            self._exchange, Call(route=routes.LIST_NAMESPACES, read=_namespaces_page, query=query, owner=self._owner)
        )

    def history(self, *, order: Literal["asc", "desc"] = "asc") -> Pages[EventView]:
        """Return what happened to the documents of this namespace, without those below it: each version is an event."""
        call = Call(
            route=routes.GET_DOCUMENTS_HISTORY,
            read=_events_page,
            inside=[path_of(self.namespace)],
            query={"order": order},
            owner=self._owner,
        )
        return Pages(self._exchange, call)

    def diff(self, since: AsOf, until: AsOf = None) -> DocumentsDifferenceView:
        """Return which documents of this namespace changed between two moments, with both values."""
        asked: dict[str, Value] = {"from": since, "to": until}
        return self._exchange.ask(
            Call(
                route=routes.GET_DOCUMENTS_DIFFERENCE,
                read=_difference,
                inside=[path_of(self.namespace)],
                query=asked,
                owner=self._owner,
            )
        )

    def batch(self, operations: Sequence[Operation]) -> list[OpResult]:
        """Run several operations, and return their results in order: `[{"put": {"key": "home", "value": {...}}}, ...]`.

        The operations are `get`, `put`, `delete`, `touch`, `search` and `namespaces`; their namespace defaults to this one. Reads see
        the state before the writes; of two writes to one document the last wins. A rejected operation has a `problem` in its result,
        and changes nothing in its namespace. More than 500 operations (or 1.5 MB) are split into several requests.
        """
        results = [OpResult()] * len(operations)
        for part in parts(operations, self.namespace, self._owner):
            done = self._exchange.ask(Call(route=routes.CHANGE_DOCUMENTS, read=_done, body=part.body))
            for place, result in zip(part.places, done.results, strict=True):
                results[place] = result
        return results

    def _place(self, key: str) -> Sequence[str]:
        return [path_of(self.namespace), identifier_of("key", key)]
