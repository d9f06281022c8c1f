"""Reads everything that a node serves, and compares the responses of two nodes."""

import random
from collections.abc import Mapping, Sequence
from itertools import product
from typing import Any
from urllib.parse import quote

import msgspec

from benchmarks.measurement.http_connection import HttpConnection, HttpResponse, build_request, session_path
from benchmarks.measurement.random_conversations import ConversationGenerator
from tests.cluster.http_requests import UnexpectedResponseError, format_response
from tests.cluster.waiting import deadline
from tests.deadlines import DEADLINE_S
from tests.projection_drill.expectations import ExpectedSession, format_tail

NOW = "2027-01-01T12:00:00Z"
"""The reference time for phrases such as "last week". It is fixed because the two nodes are read one after the other."""

QUERIES = 4
WORDS = 5
PAST_MOMENTS = 3
"""The number of parts into which the log up to the last write is divided for `as_of` reads."""
SCOPES = ("session", "agent", "user")
BUDGETS = (0, 200, 1_000_000)
FORMATS = ("text", "block")
STATUSES = frozenset({200, 404})

ResponsesByRequest = dict[str, Any]
"""Responses, keyed by a description of the request."""


async def read_everything(port: int, sessions: Sequence[ExpectedSession], seed: str) -> ResponsesByRequest:
    """Read every session in every way. The same seed produces the same requests on both nodes.

    Raises:
        UnexpectedResponseError: The node responds with a status other than 200 or 404.
    """
    rng = random.Random(seed)
    queries = [ConversationGenerator(rng.randrange(2**32)).query() for _ in range(QUERIES)]
    responses: ResponsesByRequest = {}
    async with HttpConnection.connect(port) as connection:
        responses["GET /sessions"] = await _fetch_all_pages(connection, "/sessions?limit=200", "sessions")
        responses["GET /events"] = await _fetch_all_pages(connection, "/events?limit=200", "events")
        for expected in sessions:
            await _read_session(connection, expected, queries, responses)
    return responses


def messages_path(session_id: str) -> str:
    """Return the key of a session's messages in ResponsesByRequest."""
    return f"GET {session_path(session_id, '/messages?order=asc&limit=200')}"


def facts_path(session_id: str) -> str:
    """Return the key of a session's facts in ResponsesByRequest."""
    return f"GET {session_path(session_id, '/core-memory')}"


async def _read_session(
    connection: HttpConnection, expected: ExpectedSession, queries: Sequence[str], responses: ResponsesByRequest
) -> None:
    path = session_path(expected.session_id)
    responses[messages_path(expected.session_id)] = await _fetch_all_pages(
        connection, f"{path}/messages?order=asc&limit=200", "messages"
    )
    responses[f"GET {path}/history"] = await _fetch_all_pages(connection, f"{path}/history?limit=200", "events")
    for read in (path, f"{path}/core-memory", *_context_paths(path, queries), *_as_of_paths(path, expected.log_index)):
        responses[f"GET {read}"] = _normalize_response(await _fetch(connection, "GET", read))
    for query, scope in product((*queries, *_unique_words(expected)), SCOPES):
        body = {"query": query, "top_k": 50, "now": NOW, "scope": scope, "explain": True}
        response = await _fetch(connection, "POST", f"{path}/search", body)
        responses[f"POST {path}/search {body}"] = _normalize_response(response)


def _context_paths(path: str, queries: Sequence[str]) -> list[str]:
    """Return the context paths to request: every scope, and token budgets that fit nothing, something and everything."""
    with_query = [f"query={quote(query)}&scope={scope}&explain=true" for query, scope in product(queries, SCOPES)]
    packed = [f"max_tokens={tokens}&format={form}" for tokens, form in product(BUDGETS, FORMATS)]
    return [f"{path}/context?now={NOW}&{parameters}" for parameters in (*with_query, *packed)]


def _as_of_paths(path: str, log_index: int) -> list[str]:
    """Return the paths that read the session as of earlier log indexes."""
    moments = [log_index * share // PAST_MOMENTS for share in range(1, PAST_MOMENTS)]
    return [f"{path}/{what}as_of={moment}" for moment in moments for what in (f"context?now={NOW}&", "core-memory?")]


def _unique_words(expected: ExpectedSession) -> list[str]:
    """Return the unique word of each of a few messages."""
    texts = [message.text for message in expected.messages.values()]
    return [text.rpartition(" ")[2] for text in texts[:: max(1, len(texts) // WORDS)]]


async def _fetch_all_pages(connection: HttpConnection, path: str, key: str) -> list[Any] | None:
    """Return the items of all pages of a list; None on a 404."""
    items: list[Any] = []
    cursor = ""
    while True:
        response = await _fetch(connection, "GET", f"{path}{cursor}")
        if response.status == 404:
            return None
        page = msgspec.json.decode(response.body)
        items += page[key]
        if page["next_cursor"] is None:
            return items
        cursor = f"&cursor={quote(page['next_cursor'])}"


async def _fetch(connection: HttpConnection, method: str, path: str, body: object = None) -> HttpResponse:
    async with deadline(f"the node answers {method} {path}", within_s=DEADLINE_S):
        response = await connection.send(build_request(method, path, body))
    if response.status not in STATUSES:
        raise UnexpectedResponseError(f"{method} {path}: {format_response(response)}")
    return response


def _normalize_response(response: HttpResponse) -> Any:
    """Return a response body without timings and the log index it was read at, since each node start adds a log entry."""
    if response.status == 404:
        return 404
    body = msgspec.json.decode(response.body)
    if "context" in body:
        del body["index"]
    return _strip_timings(body)


def _strip_timings(value: Any) -> Any:
    """Return a part of a response body without the `took_ms` timings of its stages, and the stores that served it."""
    if isinstance(value, dict):
        return {key: _strip_timings(part) for key, part in value.items() if key not in {"took_ms", "stores"}}
    return [_strip_timings(part) for part in value] if isinstance(value, list) else value


def find_differences(expected: ResponsesByRequest, actual: ResponsesByRequest) -> list[str]:
    """Return one line for each request whose responses differ, with the field path of the first difference."""
    return [
        f"{request}: {_first_difference(expected.get(request), actual.get(request), '')}"
        for request in sorted({*expected, *actual})
        if expected.get(request) != actual.get(request)
    ]


def _first_difference(expected: Any, actual: Any, field_path: str) -> str:
    if isinstance(expected, Mapping) and isinstance(actual, Mapping):
        for key in (*expected, *(key for key in actual if key not in expected)):
            if expected.get(key) != actual.get(key):
                return _first_difference(expected.get(key), actual.get(key), f"{field_path}.{key}")
    if isinstance(expected, list) and isinstance(actual, list):
        for number, (one, other) in enumerate(zip(expected, actual, strict=False)):
            if one != other:
                return _first_difference(one, other, f"{field_path}[{number}]")
        return f"{field_path} has {len(actual)} items, a fresh fold {len(expected)}"
    return f"{field_path} is {format_tail(actual)}, of a fresh fold {format_tail(expected)}"
