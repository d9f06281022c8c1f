"""A log of many users with a little of everything, and every request that can be limited to one of them."""

from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from itertools import product
from pathlib import Path
from typing import Any, NamedTuple

import aiohttp
import msgspec

from engram import commands
from engram.api.default_sessions import build_plain_id
from engram.api.route import Route
from engram.api.routes import ROUTES
from engram.api.server import HttpServer
from engram.commands import RecordDraft
from engram.events import (
    NOTES_COLLECTION,
    TENANT_DEFAULT,
    Event,
    KeyMade,
    VisibilityChanged,
    WorkAbandoned,
    encode,
)
from engram.knowledge.statements import COLLECTION, Statement
from engram.learning.notes import Note
from engram.session_ids import home_session_id, namespace_session_id
from tests.api.auth.keyed import KeyedClient
from tests.api.node import NOW_MS, Node, running_node
from tests.api.targets import target
from tests.projections.histories import appended, created, pinned

ANN = {"user_id": "ann"}
OWNERS = (ANN, {**ANN, "agent_id": "bot"})
ANYBODY = ({}, {"agent_id": "bot"})

BODIES = {
    "/search": [{"query": "hello"}],
    "/context": [{"query": "hello", "turns": {}, "without": {"sessions": ["s1"]}}],
    "/sessions/{session_id}/search": [{"query": "hello"}, {"query": "hello", "scope": "user"}],
    "/documents/search": [{"prefix": prefix, "query": query} for prefix in ([], ["users"]) for query in ("tea", None)],
}
"""Of the reads that take their owner in the body."""

VARIANTS = {
    "/sessions": [{"order": order, **more} for order in ("asc", "desc", "active") for more in ({}, {"prefix": "s"})],
    "/sessions/{session_id}/context": [{"query": "hello"}, {"query": "hello", "scope": "user"}],
    "/context": [{"query": "hello"}],
    "/core-memory": [{}, {"query": "tea"}],
    "/sessions/{session_id}/history": [{}, {"include": "refused", "order": "desc"}],
    "/documents/namespaces": [{}, {"prefix": "users", "max_depth": 2}],
    "/sessions/{session_id}/knowledge/path": [{"from": "ann", "to": "tea"}],
    "/knowledge/global/path": [{"from": "ann", "to": "tea"}],
}


class Request(NamedTuple):
    method: str
    path: str
    params: dict[str, Any]
    body: Any = None
    has_user_key: bool = False
    """Whether it is sent with a key that is limited to Ann."""


def user_writes(user: str, session_id: str, first_index: int) -> Iterator[list[Event]]:
    def put(session_id: str, *drafts: RecordDraft) -> list[Event]:
        return commands.put_records(tenant=TENANT_DEFAULT, session_id=session_id, drafts=drafts, at_ms=1)

    home, namespace = home_session_id(user), namespace_session_id(["users", user])
    statement = RecordDraft("st1", msgspec.json.encode(Statement(relation="likes", object="tea")).decode(), COLLECTION)
    note = msgspec.json.encode(Note(text="Likes tea.", kind="likes", quote="hello")).decode()
    yield [
        created(session_id, agent_id="bot", user_id=user),
        *(appended(f"m{n}", session_id=session_id) for n in range(4)),
    ]
    yield [
        WorkAbandoned(session_id=session_id, at_ms=1, work="embedding", message_id="m2", error="refused", attempts=1)
    ]
    yield [pinned("f1", "Likes tea.", session_id=session_id)]
    yield put(
        session_id, statement, RecordDraft("n1", note, NOTES_COLLECTION, message_id="m0", source_index=first_index)
    )
    yield [created(home, user_id=user), pinned("f1", "Likes milk.", session_id=home), *put(home, statement)]
    yield [
        created(namespace, user_id=user),
        *put(namespace, RecordDraft("k", '{"drink":"tea"}', expires_in_ms=2 * NOW_MS)),
    ]
    yield [
        KeyMade(
            session_id="", at_ms=1, key_id=f"k-{user}", public_key=bytes(32), name="", rights=["read"], user_id=user
        )
    ]
    default_id = build_plain_id(user)
    yield [created(default_id, user_id=user), *(appended(f"m{n}", session_id=default_id) for n in range(30))]


@asynccontextmanager
async def node_with_users(folder: Path, users: int) -> AsyncIterator[tuple[Node, KeyedClient]]:
    """Run a node on which Ann came first, and `users` others later. Its client has the keys `operator` and, for Ann, `write`."""
    async with running_node(folder) as node:
        server = HttpServer(node.application(), host="127.0.0.1", port=0, stop_s=1)
        await server.start()
        try:
            async with aiohttp.ClientSession(server.url) as http:
                client = KeyedClient(http, {})
                operator = (await client.create_key(None, rights=["operator"]))[1]["key"]
                for user, session_id in [("ann", "s1"), *((f"user-{n}", f"session-{n}") for n in range(users))]:
                    for events in user_writes(user, session_id, node.log.applied_index + 1):
                        node.log.propose(encode(events))
                node.log.propose(encode([VisibilityChanged(session_id="s1", at_ms=1, visibility="shared")]))
                ann = (await client.create_key(operator, rights=["read", "write", "forget"], **ANN))[1]["key"]
                yield node, client._replace(keys={"operator": operator, "write": ann})
        finally:
            await server.stop()


async def send(client: KeyedClient, request: Request) -> int:
    """Send a request, and return its status."""
    key = client.keys["write" if request.has_user_key else "operator"]
    headers = {"Authorization": f"Bearer {key}", "Engram-Tenant": TENANT_DEFAULT}
    async with client.http.request(
        request.method, request.path, params=request.params, json=request.body, headers=headers
    ) as response:
        await response.read()
        return response.status


def requests_of_ann() -> list[Request]:
    """Return the requests that name Ann, her session or her namespace, or come with her key: reads first, deletions last."""
    routes = sorted(
        ROUTES,
        key=lambda route: (route.method == "DELETE", "rewind" in route.path, route.needs == "write", -len(route.path)),
    )
    requests = [request for route in routes for request in route_requests(route)]
    return [
        Request("POST", "/documents/search", {}, {"prefix": ["users", "ann"], "query": "tea"}),
        Request("GET", "/documents/namespaces", {"prefix": "users.ann"}),
        Request("GET", "/sessions", {"prefix": "s1"}),
        Request("GET", "/sessions", {"prefix": "s1", "order": "active", "preview": "true"}),
        Request("GET", "/sessions/s1/context", {"query": "hello", "scope": "agent"}, has_user_key=True),
        Request("POST", "/sessions/s1/search", {}, {"query": "hello", "scope": "agent"}, has_user_key=True),
        Request("POST", "/search", {}, {"query": "hello", "everybody": True}, has_user_key=True),
        Request("PUT", "/documents/users.ann.new/k", {}, {"value": {}}, has_user_key=True),
        Request("PUT", "/documents/drafts.ann/k", {}, {"value": {}}, has_user_key=True),
        Request("GET", "/export", ANN),
        Request("PUT", "/files/lease.txt", ANN, "Cats are allowed.", has_user_key=True),
        Request("GET", "/files", ANN),
        Request("GET", "/files/lease.txt", ANN),
        Request("POST", "/files/search", {}, {"query": "cats", **ANN}),
        Request("DELETE", "/files/lease.txt", ANN),
        *requests,
    ]


def route_requests(route: Route) -> Iterator[Request]:
    if route.needs not in {"read", "write", "forget"} or route.path == "/events":  # it reads the log, up to a limit
        return
    if route.tag == "files":  # they take exactly one owner, so `requests_of_ann` lists them
        return
    fields, path = route.query_type.__struct_fields__, target(route.path, namespace="users.ann", name="tea")
    anybody = ANYBODY[1:] if route.path in {"/context", "/search"} else ANYBODY  # they require an owner
    names_ann = any(name in route.path for name in ("{session_id}", "{user_id}", "{namespace}"))
    if route.needs != "read":
        yield Request(
            route.method, path, {}, route.example, has_user_key=route.needs == "write" or "/users/" not in path
        )
        return
    moments = [{}, {"as_of": 9}] if "as_of" in fields else [{}]
    owners = [({}, False), ({}, True)] if names_ann else [(owner, True) for owner in anybody]
    if not names_ann and ("user_id" in fields or route.path in BODIES):
        owners += [(owner, False) for owner in OWNERS]
    for moment, (owner, has_user_key) in product(moments, owners):
        for body in BODIES.get(route.path, ()) if route.method == "POST" else ():
            yield Request("POST", path, moment, body | owner, has_user_key)
        for params in VARIANTS.get(route.path, [{}]) if route.method == "GET" else ():
            yield Request(
                "GET", path, params | moment | {k: v for k, v in owner.items() if k in fields}, None, has_user_key
            )


FIRST_PAGES = [
    Request("GET", path, {"limit": 5, **params})
    for path, params in [
        *(("/sessions", {"order": order, **owner}) for order in ("asc", "desc", "active") for owner in ANYBODY),
        *(("/core-memory", owner) for owner in ANYBODY),
        ("/documents/namespaces", {}),
        ("/documents/namespaces", {"max_depth": 1}),
        ("/users", {}),
    ]
] + [Request("GET", "/knowledge/global", {})]
"""Requests about all users whose responses do not grow with them."""
