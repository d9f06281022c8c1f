"""Request strategies for every route that touches memory, for properties that compare the responses of different callers."""

import json
from collections.abc import Callable, Mapping, Sequence
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from typing import Any, Final, Literal, NamedTuple, Self

import aiohttp
from hypothesis import strategies as st

from engram.api.app import build_application
from engram.api.handlers.imports import EXPORT_TYPE
from engram.api.routes import ROUTES
from engram.api.server import HttpServer
from engram.api.services import NodeServices
from engram.events import NOTES_COLLECTION, RecordPut
from engram.import_export.export_format import ExportHeader, ExportWriter
from tests.api.node import Entry, Node, running_node
from tests.projections.histories import appended

SESSION = st.sampled_from(["s1", "s2"])
ITEM = st.sampled_from(["i1", "i2", "i3"])
OWNER = st.sampled_from(["ann", "bob"])
TEXT = st.sampled_from(["a cat sat", "the boat sails", "tea at eight", "oil and ice"])

STAMPS = frozenset(
    {
        "index",
        "version",
        "expected_index",
        "session_key",
        "ref",
        "erased_with",
        "from_index",
        "to_index",
        "session_deletions",
        "from_at",
        "to_at",
        "last_applied_index",
        "source_index",
        "created_at_ms",
        "sha256",
        "request_id",
        "instance",
        "took_ms",
        "checksum",
    }
)
"""Response fields that depend on the length of the log or on the time of the request."""


class ApiRequest(NamedTuple):
    """A request without the caller's identity."""

    route: str
    ids: tuple[str, ...] = ()
    query: Mapping[str, str | int] = {}
    body: Any = None
    writes_ago: int | None = None
    """Read as of the caller's n-th most recent write. None reads the current state."""


def search_body(query: str, **more: object) -> Any:
    """Return the body of a search."""
    return {"query": query, "top_k": 5, **more}


ALL_KINDS = ["messages", "facts", "statements", "notes", "files"]
KINDS = st.none() | st.just(ALL_KINDS) | st.lists(st.sampled_from(ALL_KINDS), min_size=1, unique=True)


def owned_by(user_id: str) -> Any:
    """Return the owner fields of a session. All sessions belong to the same agent."""
    return {"user_id": user_id, "agent_id": "bot"}


LISTED: Sequence[Mapping[str, str | int]] = (
    {},
    {"user_id": "ann"},
    {"user_id": "bob"},
    {"agent_id": "bot"},
    {"prefix": "s", "limit": 1},
    {"order": "active", "preview": "true"},
    {"order": "active", "prefix": "s"},
)

PAST = st.none() | st.integers(1, 4)

MESSAGE_TEXTS = st.sampled_from(["Ann works at OpenAI", "Bob works at OpenAI", "Ann knows Bob"])
LABELS = st.sampled_from(["notes", "users.ann", "users.bob"])
STATED = st.sampled_from(["Porto", "Oslo"])


def _statement_request(route: str, name: str, item: str, value: str) -> ApiRequest:
    return ApiRequest(route, (name,), body={"statements": [{"id": item, "relation": "lives_in", "object": value}]})


KNOWLEDGE: Mapping[str, st.SearchStrategy[ApiRequest]] = {
    "state_knowledge": st.builds(partial(_statement_request, "state_knowledge"), SESSION, ITEM, STATED),
    "state_user_knowledge": st.builds(partial(_statement_request, "state_user_knowledge"), OWNER, ITEM, STATED),
    "forget_statement": st.builds(lambda session, item: ApiRequest("forget_statement", (session, item)), SESSION, ITEM),
    "forget_user_statement": st.builds(lambda owner, item: ApiRequest("forget_user_statement", (owner, item)), OWNER, ITEM),
    "get_knowledge": st.builds(lambda session, past: ApiRequest("get_knowledge", (session,), writes_ago=past), SESSION, PAST),
    "get_user_knowledge": st.builds(lambda owner, past: ApiRequest("get_user_knowledge", (owner,), writes_ago=past), OWNER, PAST),
    "get_entity": st.builds(lambda session: ApiRequest("get_entity", (session, "OpenAI")), SESSION),
    "get_path": st.builds(lambda session: ApiRequest("get_path", (session,), {"from": "Ann", "to": "Bob"}), SESSION),
    "export_knowledge": st.builds(lambda session: ApiRequest("export_knowledge", (session,)), SESSION),
    "get_shared_knowledge": st.just(ApiRequest("get_shared_knowledge")),
    "get_shared_entity": st.just(ApiRequest("get_shared_entity", ("OpenAI",))),
    "get_entity_sources": st.just(ApiRequest("get_entity_sources", ("OpenAI",))),
    "get_shared_path": st.just(ApiRequest("get_shared_path", query={"from": "Ann", "to": "Bob"})),
    "export_shared_knowledge": st.just(ApiRequest("export_shared_knowledge")),
    "get_conflicts": st.just(ApiRequest("get_conflicts")),
}  # fmt: skip


def _learning_cases(owner: str, names: st.SearchStrategy[str]) -> dict[str, st.SearchStrategy[ApiRequest]]:
    """Return the routes of a user's or a session's notes. These nodes have no model, and get notes only by imports."""
    return {
        f"list_{owner}_notes": names.map(lambda name: ApiRequest(f"list_{owner}_notes", (name,))),
        f"correct_{owner}_note": names.map(
            lambda name: ApiRequest(f"correct_{owner}_note", (name, "n1"), body={"kind": "home"})
        ),
        f"forget_{owner}_note": names.map(lambda name: ApiRequest(f"forget_{owner}_note", (name, "n1"))),
        f"learn_{owner}": names.map(lambda name: ApiRequest(f"learn_{owner}", (name,))),
        f"answer_for_{owner}": names.map(
            lambda name: ApiRequest(f"answer_for_{owner}", (name,), body={"question": "Who?"})
        ),
    }


LEARNING: Mapping[str, st.SearchStrategy[ApiRequest]] = {
    **_learning_cases("user", OWNER),
    **_learning_cases("session", SESSION),
    "get_learning": st.just(ApiRequest("get_learning")),
    "change_learning": STATED.map(lambda text: ApiRequest("change_learning", body={"instructions": text})),
}

DOCUMENTS: Mapping[str, st.SearchStrategy[ApiRequest]] = {
    "put_document": st.builds(
        lambda labels, item, text, owner: ApiRequest("put_document", (labels, item), body={"value": {"text": text}, "user_id": owner}),
        LABELS, ITEM, TEXT, st.none() | OWNER,
    ),
    "get_document": st.builds(
        lambda labels, item, past: ApiRequest("get_document", (labels, item), writes_ago=past), LABELS, ITEM, PAST
    ),
    "delete_document": st.builds(lambda labels, item: ApiRequest("delete_document", (labels, item)), LABELS, ITEM),
    "search_documents": st.builds(lambda text: ApiRequest("search_documents", body={"query": text} if text else {}), st.none() | TEXT),
    "list_namespaces": st.just(ApiRequest("list_namespaces")),
    "change_documents": st.builds(
        lambda item, text: ApiRequest(
            "change_documents",
            body={"ops": [{"put": {"namespace": ["notes"], "key": item, "value": {"text": text}}}, {"search": {}}]},
        ),
        ITEM, TEXT,
    ),
    "get_documents_history": st.builds(lambda labels: ApiRequest("get_documents_history", (labels,)), LABELS),
    "get_documents_difference": st.builds(lambda labels: ApiRequest("get_documents_difference", (labels,)), LABELS),
}  # fmt: skip

FILES: Mapping[str, st.SearchStrategy[ApiRequest]] = {
    "put_file": st.builds(lambda item, owner, text: ApiRequest("put_file", (item,), {"user_id": owner}, text), ITEM, OWNER, TEXT),
    "get_file": st.builds(
        lambda item, owner, past: ApiRequest("get_file", (item,), {"user_id": owner}, writes_ago=past), ITEM, OWNER, PAST
    ),
    "list_files": st.builds(lambda owner, past: ApiRequest("list_files", query={"user_id": owner}, writes_ago=past), OWNER, PAST),
    "delete_file": st.builds(lambda item, owner: ApiRequest("delete_file", (item,), {"user_id": owner}), ITEM, OWNER),
    "search_files": st.builds(
        lambda owner, text, past: ApiRequest("search_files", body=search_body(text, user_id=owner), writes_ago=past), OWNER, TEXT, PAST
    ),
}  # fmt: skip
"""Only those of users: the files of an agent are meant to be seen by keys of different users."""

MENTIONS: Mapping[str, st.SearchStrategy[ApiRequest]] = {
    "find_user_mentions": st.builds(lambda owner, text: ApiRequest("find_user_mentions", (owner,), body={"subject": text}), OWNER, TEXT),
    "find_session_mentions": st.builds(
        lambda session, text: ApiRequest("find_session_mentions", (session,), body={"subject": text}), SESSION, TEXT
    ),
    "forget_user_mentions": st.builds(lambda owner: ApiRequest("forget_user_mentions", (owner,), body={"refs": []}), OWNER),
    "forget_session_mentions": st.builds(lambda session: ApiRequest("forget_session_mentions", (session,), body={"refs": []}), SESSION),
}  # fmt: skip

USERS: Mapping[str, st.SearchStrategy[ApiRequest]] = {
    "list_users": st.just(ApiRequest("list_users")),
    "get_user": st.builds(lambda owner: ApiRequest("get_user", (owner,)), OWNER),
    "get_user_difference": st.builds(
        lambda owner, text: ApiRequest("get_user_difference", (owner,), {"query": text} if text else {}), OWNER, st.none() | TEXT
    ),
    "delete_user": st.builds(lambda owner: ApiRequest("delete_user", (owner,)), OWNER),
    "pin_user_fact": st.builds(
        lambda owner, item, text: ApiRequest("pin_user_fact", (owner,), body={"id": item, "fact": text}), OWNER, ITEM, TEXT
    ),
    "list_user_facts": st.builds(lambda owner, past: ApiRequest("list_user_facts", (owner,), writes_ago=past), OWNER, PAST),
    "list_profile": st.builds(lambda owner, past: ApiRequest("list_profile", (owner,), writes_ago=past), OWNER, PAST),
    "unpin_user_fact": st.builds(lambda owner, item: ApiRequest("unpin_user_fact", (owner, item)), OWNER, ITEM),
}  # fmt: skip


def _rewind_request(route: str, name: str, item: str, replacement_id: str | None) -> ApiRequest:
    replacement = replacement_id and [{"role": "user", "content": "tea at nine", "id": replacement_id}]
    return ApiRequest(route, (name,), body={"to": item, "replacement": replacement})


CHAT: Mapping[str, st.SearchStrategy[ApiRequest]] = {
    "add_user_messages": st.builds(
        lambda owner, item, text: ApiRequest("add_user_messages", (owner,), body={"role": "user", "content": text, "id": item}), OWNER, ITEM, TEXT
    ),
    "list_user_messages": st.builds(lambda owner, past: ApiRequest("list_user_messages", (owner,), writes_ago=past), OWNER, PAST),
    "get_user_context": st.builds(lambda owner, text: ApiRequest("get_user_context", (owner,), query={"query": text}), OWNER, TEXT),
    "build_user_context": st.builds(lambda owner, text: ApiRequest("build_user_context", (owner,), body={"query": text}), OWNER, TEXT),
    "search_of_user": st.builds(
        lambda owner, text, past: ApiRequest("search_of_user", (owner,), body=search_body(text), writes_ago=past), OWNER, TEXT, PAST
    ),
    "build_prompt": st.builds(lambda session, past: ApiRequest("build_prompt", (session,), body={}, writes_ago=past), SESSION, PAST),
    "build_user_prompt": st.builds(lambda owner, past: ApiRequest("build_user_prompt", (owner,), body={}, writes_ago=past), OWNER, PAST),
    "look_up": st.builds(lambda owner, text, past: ApiRequest("look_up", (owner,), body={"query": text}, writes_ago=past), OWNER, TEXT, PAST),
    "compare_chat": st.builds(lambda name, item, text: ApiRequest("compare_chat", (name,), body={"messages": [{"role": "user", "text": text, "id": item}], "latest": 5}), SESSION, ITEM, TEXT),
    "rewind": st.builds(partial(_rewind_request, "rewind"), SESSION, ITEM, st.none() | ITEM),
    "rewind_user": st.builds(partial(_rewind_request, "rewind_user"), OWNER, ITEM, st.none() | ITEM),
}  # fmt: skip

SESSION_CHANGES = st.sampled_from(
    [{"metadata": {"title": "Tea"}}, {"project": "house"}, {"recall": False}, {"user_id": "bob"}]
)
MESSAGE_CHANGES = st.sampled_from([{"content": "tea at ten"}, {"private": True}, {"recall": False}])

CHANGES: Mapping[str, st.SearchStrategy[ApiRequest]] = {
    "update_session": st.builds(lambda session, change: ApiRequest("update_session", (session,), body=change), SESSION, SESSION_CHANGES),
    "update_message": st.builds(
        lambda session, item, change: ApiRequest("update_message", (session, item), body=change), SESSION, ITEM, MESSAGE_CHANGES
    ),
    "merge_user": st.builds(lambda owner, other: ApiRequest("merge_user", (owner,), body={"from": other}), OWNER, OWNER),
}  # fmt: skip

CASES: Mapping[str, st.SearchStrategy[ApiRequest]] = {
    **CHANGES,
    **KNOWLEDGE,
    **LEARNING,
    **DOCUMENTS,
    **FILES,
    **MENTIONS,
    **USERS,
    **CHAT,
    "create_session": st.builds(
        lambda session, owner: ApiRequest("create_session", body={"session_id": session, **owned_by(owner)}), SESSION, OWNER
    ),
    "list_sessions": st.builds(lambda query: ApiRequest("list_sessions", query=query), st.sampled_from(LISTED)),
    "get_session": st.builds(lambda session, past: ApiRequest("get_session", (session,), writes_ago=past), SESSION, PAST),
    "get_outline": st.builds(lambda session: ApiRequest("get_outline", (session,)), SESSION),
    "list_recalls": st.just(ApiRequest("list_recalls")),
    "get_usage": st.just(ApiRequest("get_usage")),
    "delete_session": st.builds(lambda session: ApiRequest("delete_session", (session,)), SESSION),
    "put_visibility": st.builds(lambda session: ApiRequest("put_visibility", (session,), body={"visibility": "Shared"}), SESSION),
    "add_messages": st.builds(
        lambda session, item, text, owner: ApiRequest(
            "add_messages", (session,),
            body={"role": "user", "content": text, "id": item, "session": owner and owned_by(owner)},
        ),
        SESSION, ITEM, TEXT | MESSAGE_TEXTS, st.none() | OWNER,
    ),
    "list_messages": st.builds(lambda session, past: ApiRequest("list_messages", (session,), writes_ago=past), SESSION, PAST),
    "get_message": st.builds(lambda session, item: ApiRequest("get_message", (session, item)), SESSION, ITEM),
    "delete_message": st.builds(lambda session, item: ApiRequest("delete_message", (session, item)), SESSION, ITEM),
    "delete_messages": st.builds(lambda session: ApiRequest("delete_messages", (session,)), SESSION),
    "get_difference": st.builds(
        lambda session, text: ApiRequest("get_difference", (session,), {"query": text} if text else {}), SESSION, st.none() | TEXT
    ),
    "get_context": st.builds(
        lambda session, text, scope, past: ApiRequest("get_context", (session,), {"query": text, "scope": scope}, writes_ago=past),
        SESSION, TEXT, st.sampled_from(["session", "user", "agent"]), PAST,
    ),
    "build_context": st.builds(
        lambda session, text, scope, past: ApiRequest("build_context", (session,), body={"query": text, "scope": scope}, writes_ago=past),
        SESSION, TEXT, st.sampled_from(["session", "user", "agent"]), PAST,
    ),
    "get_context_of_owner": st.builds(
        lambda owner, text: ApiRequest("get_context_of_owner", query={"query": text, "user_id": owner}), OWNER, TEXT
    ),
    "build_context_of_owner": st.builds(
        lambda owner, text, session: ApiRequest(
            "build_context_of_owner", body={"query": text, "user_id": owner, "turns": {}, "without": {"sessions": [session]}}
        ),
        OWNER, TEXT, SESSION,
    ),
    "search": st.builds(
        lambda session, text, scope, kinds, past: ApiRequest("search", (session,), body=search_body(text, scope=scope, kinds=kinds), writes_ago=past),
        SESSION, TEXT, st.sampled_from(["session", "user", "agent"]), KINDS, PAST,
    ),
    "search_of_owner": st.builds(
        lambda owner, text, kinds, past: ApiRequest("search_of_owner", body=search_body(text, kinds=kinds, **owner), writes_ago=past),
        st.sampled_from([{"user_id": "ann"}, {"user_id": "bob"}, {"agent_id": "bot"}, {"everybody": True}]), TEXT, KINDS, PAST,
    ),
    "pin_fact": st.builds(
        lambda session, item, text: ApiRequest("pin_fact", (session,), body={"id": item, "fact": text}), SESSION, ITEM, TEXT
    ),
    "list_facts": st.builds(lambda session, past: ApiRequest("list_facts", (session,), writes_ago=past), SESSION, PAST),
    "find_facts": st.builds(lambda text: ApiRequest("find_facts", query={"query": text} if text else {}), st.none() | TEXT),
    "unpin_fact": st.builds(lambda session, item: ApiRequest("unpin_fact", (session, item)), SESSION, ITEM),
    "list_summaries": st.builds(lambda session: ApiRequest("list_summaries", (session,)), SESSION),
    "consolidate": st.builds(lambda session: ApiRequest("consolidate", (session,)), SESSION),
    "get_history": st.builds(lambda session: ApiRequest("get_history", (session,)), SESSION),
    "list_events": st.builds(lambda session: ApiRequest("list_events", query={"session_id": session} if session else {}), st.none() | SESSION),
    "get_export": st.builds(lambda session: ApiRequest("get_export", query={"session_id": session} if session else {}), st.none() | SESSION),
    "import_events": st.builds(lambda session, item, text: ApiRequest("import_events", body=(session, item, text)), SESSION, ITEM, TEXT),
}  # fmt: skip

ROUTE_OF = {route.operation_id: route for route in ROUTES}


class Caller:
    """A client identified by the headers that it sends. `http` returns the current connection to the node, which may change."""

    def __init__(self, http: Callable[[], aiohttp.ClientSession], headers: Mapping[str, str]) -> None:
        self._http = http
        self._headers = headers
        self._writes: list[int] = []

    async def send(self, request: ApiRequest) -> Any:
        """Send the request, and return the status and the body without the fields in STAMPS."""
        route = ROUTE_OF[request.route]
        ids = iter(request.ids)
        path = "/".join(next(ids) if part.startswith("{") else part for part in route.path.split("/"))
        query = dict(request.query)
        if request.writes_ago is not None and len(self._writes) >= request.writes_ago:
            query["as_of"] = self._writes[-request.writes_ago]
        headers = dict(self._headers)
        sent: Any = {"json": request.body}
        if request.route == "import_events":
            headers["Content-Type"] = EXPORT_TYPE
            sent = {"data": _export(*request.body)}
        elif request.body is None:
            sent = {}
        async with self._http().request(route.method, path, params=query, headers=headers, **sent) as response:
            text = await response.text()
            if route.writes and response.status < 300:
                self._writes.append(int(response.headers["Engram-Index"]))
            return response.status, _normalize_body(text)


def _export(session: str, item: str, text: str) -> bytes:
    """Return an export of a message and a note of it."""
    writer = ExportWriter()
    head = ExportHeader(engram="0", created_at_ms=1, store_id="another", cluster_id="", after=0, session_id=None)
    message = appended(item, text, session_id=session)
    note = RecordPut(
        session_id=session, at_ms=message.at_ms, collection=NOTES_COLLECTION, key=f"note-{item}", paths=(), message_id=item, source_index=1,
        value=json.dumps({"text": f"Said that {text}", "kind": "other", "quote": text}),
    )  # fmt: skip
    entries = writer.encode_entry(1, [message]) + writer.encode_entry(2, [note])
    return writer.encode_header(head) + entries + writer.encode_trailer(2)


def _normalize_body(text: str) -> Any:
    lines = (
        [json.loads(line) for line in text.splitlines()]
        if text.startswith('{"format"')
        else [json.loads(text or "null")]
    )
    if len(lines) == 1 and isinstance(lines[0], dict) and "code" in lines[0]:
        return lines[0]["code"]  # the words have indexes in them
    return _without_stamps(lines)


def _without_stamps(value: Any) -> Any:
    if isinstance(value, dict):
        return {
            key: inner is None if key == "next_cursor" else _without_stamps(inner)
            for key, inner in value.items()
            if key not in STAMPS
        }
    return [_without_stamps(inner) for inner in value] if isinstance(value, list) else value


Move = Literal["restart", "another leader"]
MOVES: Final[Sequence[Move]] = ("restart", "another leader")

FOLDED_S: Final = 60.0


class NodeHost:
    """Runs a node, and replaces it on demand with a successor that has the same log."""

    http: aiohttp.ClientSession

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._folder_number = 0
        self._open = AsyncExitStack()
        self._log: Sequence[Entry] = ()

    async def __aenter__(self) -> Self:
        await self._begin()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._open.aclose()

    def caller(self, **headers: str) -> Caller:
        """Return a client that always reaches the current node."""
        return Caller(lambda: self.http, headers)

    async def move(self, move: Move) -> None:
        """Stop the node, and continue either with its read models or on a new node that folds the log from the start."""
        await self._open.aclose()
        self._folder_number += move == "another leader"
        await self._begin()

    async def settle(self) -> None:
        """Wait until the secondary stores have caught up with the read models."""

    async def served(self, node: Node, opened: AsyncExitStack) -> NodeServices:
        """Return the services that the node's application is built on."""
        return node.services()

    async def _begin(self) -> None:
        async with AsyncExitStack() as opened:
            folder = self._folder / str(self._folder_number)
            folder.mkdir(parents=True, exist_ok=True)
            node = await opened.enter_async_context(running_node(folder, self._log))
            opened.callback(lambda: setattr(self, "_log", node.log.stored_entries))
            await node.projector.wait_applied(len(self._log), FOLDED_S)
            server = HttpServer(build_application(await self.served(node, opened)), host="127.0.0.1", port=0, stop_s=1)
            await server.start()
            opened.push_async_callback(server.stop)
            self.http = await opened.enter_async_context(aiohttp.ClientSession(server.url))
            self._open = opened.pop_all()
