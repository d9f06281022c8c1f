"""Documents: JSON values under keys, which change in place."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, Literal

from engram_client.asynchronous.pagination import AsyncPages
from engram_client.asynchronous.transport import AsyncTransport
from engram_client.document_batches import (
    Operation,
    check_namespace,
    format_namespace,
    precondition_headers,
    split_into_batches,
)
from engram_client.errors import NotFoundError, TooLargeError
from engram_client.http import routes
from engram_client.http.call import (
    ApiCall,
    AsOf,
    QueryValue,
    check_identifier,
    encode_json,
    make_json_reader,
    make_page_reader,
)
from engram_client.http.responses import read_log_index, was_deleted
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

SAFE_PAGE_SIZE: Final = 50
"""Number of documents that always fit into one response, however large they are."""

_read_difference = make_json_reader(DocumentsDifferenceView)
_read_document = make_json_reader(DocumentView)
_read_batch_results = make_json_reader(DocumentsDone)
_read_search_results = make_json_reader(DocumentResults)

_read_events_page = make_page_reader(EventHistory, lambda page: page.events)
_read_namespaces_page = make_page_reader(NamespaceList, lambda page: [tuple(labels) for labels in page.namespaces])


class AsyncDocuments:
    """The documents of one namespace. It need not exist: the first document creates it, for its user and agent.

    Searches and lists include the namespaces below it, too. If it was given a user or an agent, they leave out those of other
    owners, and every call raises ConflictError when the namespace itself belongs to someone else.
    """

    def __init__(self, transport: AsyncTransport, namespace: Sequence[str], owner: Mapping[str, str]) -> None:
        """`owner`: `user_id` and `agent_id` for the namespace, if a write creates it."""
        self.namespace = check_namespace(namespace)
        self._transport = transport
        self._owner = owner

    async def put(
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
        fields = {"value": value, "index": index, "expires_in_s": expires_in_s, **self._owner}
        call = ApiCall(
            route=routes.PUT_DOCUMENT,
            read_response=read_log_index,
            path_params=self._path_params(key),
            body=encode_json({name: each for name, each in fields.items() if each is not None}),
            headers=precondition_headers(if_index),
            written_ids=[key],
        )
        return await self._transport.request(call)

    async def get(self, key: str, *, as_of: AsOf = None) -> DocumentView | None:
        """Return a document; None if there is none, or if it has expired."""
        call = ApiCall(
            route=routes.GET_DOCUMENT,
            read_response=_read_document,
            path_params=self._path_params(key),
            query={"as_of": as_of},
            owner=self._owner,
        )
        try:
            return await self._transport.request(call)
        except NotFoundError as error:
            if error.code == "document_not_found":
                return None
            raise

    async def delete(self, key: str, *, if_index: int | None = None) -> bool:
        """Erase a document with all its versions, and return whether it existed.

        Raises:
            ConflictError: The current version is not `if_index` (`document_changed`).
        """
        headers = precondition_headers(if_index)
        call = ApiCall(
            route=routes.DELETE_DOCUMENT,
            read_response=was_deleted,
            path_params=self._path_params(key),
            headers=headers,
            written_ids=[key],
            owner=self._owner,
        )
        return await self._transport.delete(call)

    async def search(
        self,
        query: str | None = None,
        *,
        filter: DocumentFilter | Mapping[str, Any] | None = None,  # noqa: A002 - as the API calls it
        top_k: int = 10,
        offset: int = 0,
        min_score: float | None = None,
        questions_last: bool = False,
        as_of: AsOf = None,
    ) -> DocumentResults:
        """Return the documents that best match a query, best first; without a query, the most recently changed ones.

        `filter` restricts the values: `{"eq": {"city": "Porto"}, "gt": {"age": 30}}`. With a query, `min_score` leaves out
        weak hits, and `questions_last` puts documents that only ask something after those that state something.
        """
        params: dict[str, object] = {
            "prefix": self.namespace,
            "query": query or None,
            "filter": filter,
            "limit": top_k,
            "offset": offset,
        }
        params |= {
            name: value for name, value in (("min_score", min_score), ("questions_last", questions_last)) if value
        }
        call = ApiCall(
            route=routes.SEARCH_DOCUMENTS,
            read_response=_read_search_results,
            query={"as_of": as_of},
            body=encode_json({**params, **self._owner}),
        )
        try:
            return await self._transport.request(call)
        except TooLargeError as error:
            if error.code != "answer_too_large":
                raise
        pages: list[DocumentResults] = []
        for start in range(offset, offset + top_k, SAFE_PAGE_SIZE):
            limit = min(SAFE_PAGE_SIZE, offset + top_k - start)
            body = encode_json({**params, **self._owner, "limit": limit, "offset": start})
            pages.append(await self._transport.request(replace(call, body=body)))
            if len(pages[-1].results) < limit:
                break
        hits = {(*hit.namespace, hit.key): hit for page in pages for hit in page.results}  # writes can shift the pages
        return DocumentResults(results=list(hits.values()), namespaces_left_out=pages[0].namespaces_left_out)

    def namespaces(self, *, suffix: Sequence[str] = (), max_depth: int | None = None) -> AsyncPages[tuple[str, ...]]:
        """Return the namespaces that have documents, in order, from this one down; `*` stands for any label.

        `suffix` are their last labels. With `max_depth` they are cut to so many labels, and each is returned once.
        """
        query = {
            "prefix": ".".join(self.namespace) or None,
            "suffix": ".".join(check_namespace(suffix)) or None,
            "max_depth": max_depth,
        }
        return AsyncPages(
            self._transport,
            ApiCall(route=routes.LIST_NAMESPACES, read_response=_read_namespaces_page, query=query, owner=self._owner),
        )

    def history(self, *, order: Literal["asc", "desc"] = "asc") -> AsyncPages[EventView]:
        """Return what happened to the documents of this namespace, without those below it: each version is an event."""
        call = ApiCall(
            route=routes.GET_DOCUMENTS_HISTORY,
            read_response=_read_events_page,
            path_params=[format_namespace(self.namespace)],
            query={"order": order},
            owner=self._owner,
        )
        return AsyncPages(self._transport, call)

    async def diff(self, since: AsOf, until: AsOf = None) -> DocumentsDifferenceView:
        """Return which documents of this namespace changed between two moments, with both values."""
        params: dict[str, QueryValue] = {"from": since, "to": until}
        return await self._transport.request(
            ApiCall(
                route=routes.GET_DOCUMENTS_DIFFERENCE,
                read_response=_read_difference,
                path_params=[format_namespace(self.namespace)],
                query=params,
                owner=self._owner,
            )
        )

    async def batch(self, operations: Sequence[Operation]) -> list[OpResult]:
        """Run several operations, and return their results in order: `[{"put": {"key": "home", "value": {...}}}, ...]`.

        The operations are `get`, `put`, `delete`, `touch`, `search` and `namespaces`; their namespace defaults to this one. Reads see
        the state before the writes; of two writes to one document the last wins. A rejected operation has a `problem` in its result,
        and changes nothing in its namespace. More than 500 operations (or 1.5 MB) are split into several requests.
        """
        results = [OpResult()] * len(operations)
        for part in split_into_batches(operations, self.namespace, self._owner):
            response = await self._transport.request(
                ApiCall(route=routes.CHANGE_DOCUMENTS, read_response=_read_batch_results, body=part.body)
            )
            for position, result in zip(part.positions, response.results, strict=True):
                results[position] = result
        return results

    def _path_params(self, key: str) -> Sequence[str]:
        return [format_namespace(self.namespace), check_identifier("key", key)]
