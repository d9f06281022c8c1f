# Made from asynchronous/client.py by tools/generate_sync_client.py: change it there.
"""The client: sessions, and searches and contexts across them."""

import os
from collections.abc import Collection, Generator, Iterable, Mapping, Sequence
from datetime import datetime
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Any, Final, Never, Self

import httpx2

from engram_client.errors import InvalidError
from engram_client.hints import build_attribute_error, refuse_search_options
from engram_client.http import routes
from engram_client.http.call import (
    ApiCall,
    AsOf,
    encode_json,
    make_json_reader,
    make_page_reader,
)
from engram_client.http.headers import build_headers
from engram_client.http.node_pool import split_node_urls, strip_credentials
from engram_client.http.tls import Verify
from engram_client.identifiers import new_id
from engram_client.local import LocalNode, SettingValue
from engram_client.owner_queries import (
    FilesMode,
    MemoryKind,
    RecallMode,
    build_context_params,
    build_owner,
    build_owner_context_call,
    build_owner_search_call,
    build_search_params,
)
from engram_client.synchronous.administration import Admin
from engram_client.synchronous.backup_export import stream_download, upload_export
from engram_client.synchronous.documents import Documents
from engram_client.synchronous.events import Events
from engram_client.synchronous.files import Files
from engram_client.synchronous.graph import SharedGraph
from engram_client.synchronous.learning import Learning
from engram_client.synchronous.pagination import Pages, read_sessions_page
from engram_client.synchronous.session import Session
from engram_client.synchronous.transport import Transport
from engram_client.synchronous.user import User
from engram_client.wire import (
    ClusterView,
    Consistency,
    Context,
    ContextTurns,
    ContextWithout,
    Filter,
    Format,
    Imported,
    Ready,
    SearchResults,
    SessionMade,
    SessionView,
    UserList,
)
from engram_hooks.folder_key import format_console_url, split_console_url

DEFAULT_URL: Final = "http://127.0.0.1:3000"

_CALL_HINTS: Final = {
    **dict.fromkeys(("add", "remember"), 'engram.user("ann").add("...")'),
    "add_all": 'engram.user("ann").add_all(messages)',
    "add_file": 'engram.user("ann").add_file(path), or engram.files(agent_id="shop").add(path)',
    "pin": 'engram.user("ann").pin(fact)',
    "recall": 'engram.user("ann").context(query)',
    **dict.fromkeys(
        ("forget", "delete"),
        'engram.user("ann").mentions.find(subject) and then mentions.forget, or engram.user("ann").forget() for the whole user',
    ),
}
"""Methods that newcomers expect of the client, and the calls that do that work."""

_read_cluster = make_json_reader(ClusterView)
_read_created_session = make_json_reader(SessionMade)
_read_ready = make_json_reader(Ready)

_read_users_page = make_page_reader(UserList, lambda page: [user.user_id for user in page.users])


class Engram:
    """A client of one node or of one cluster. Make one, and keep it: it holds the connections.

    Every call may take up to `timeout_s`. Within that time it is retried if a node does not answer, is busy, or has no leader;
    retries never write anything twice. The errors are in `engram_client.errors`.
    """

    def __init__(
        self,
        url: str | Sequence[str] | None = None,
        *,
        key: str | None = None,
        tenant: str | None = None,
        timeout_s: float = 30.0,
        consistency: Consistency = "local",
        sees_own_writes: bool = True,
        verify: Verify | None = None,
        http: httpx2.Client | None = None,
        headers: Mapping[str, str] | None = None,
        redact: bool = False,
    ) -> None:
        """`url`: a node's address or `console_url`, or those of several of a cluster; else ENGRAM_URL, with commas; else 127.0.0.1:3000.

        `key`: else ENGRAM_KEY. `consistency`: "linearizable" also sees what others wrote on other nodes a moment ago.
        `sees_own_writes`: reads see what this client wrote and read before, on every node. `verify`: the certificate authorities
        to trust, as a file or an `ssl.SSLContext`; else ENGRAM_CA_FILE, else those of this machine. `http`: your own HTTP client,
        for example with proxies; you close it. `headers`: sent with every request, for example for a proxy that routes by one.
        `redact`: remove secrets and `<private>` parts from texts and queries before they are sent.

        Raises:
            InvalidError: A value cannot be used.
        """
        urls = (os.environ.get("ENGRAM_URL") or DEFAULT_URL) if url is None else url
        key = key or os.environ.get("ENGRAM_KEY")
        if timeout_s <= 0:
            raise InvalidError(f"timeout_s is {timeout_s}; it takes seconds, more than 0")
        addresses, self._folder_key = split_node_urls(urls)
        self._transport = Transport(
            addresses,
            headers=build_headers(key, tenant, headers or {}, self._folder_key),
            read_headers={} if consistency == "local" else {"Engram-Consistency": consistency},
            timeout_s=timeout_s,
            sees_own_writes=sees_own_writes,
            verify=verify,
            http=http,
            redact=redact,
        )
        self._constructor_options: dict[str, Any] | None = None
        """Arguments for an equivalent synchronous or synchronous client; None if the caller supplied the HTTP client."""
        if http is None:
            self._constructor_options = {
                "url": urls, "key": key, "tenant": tenant, "timeout_s": timeout_s, "consistency": consistency,
                "sees_own_writes": sees_own_writes, "verify": verify, "headers": dict(headers or {}), "redact": redact,
            }  # fmt: skip
        self.admin = Admin(self._transport)
        self.learning = Learning(self._transport)
        self.shared = SharedGraph(self._transport)

    @classmethod
    def local(
        cls, folder: str | Path | None = None, *, redact: bool = False, quiet: bool = False, **settings: SettingValue
    ) -> Self:
        """Return a client of a local node, which the first call starts, and which ends with this program.

        Data is stored in `folder`; without one it is deleted at the end. If another program has started a node for the folder,
        that one is shared, unless its settings differ from `settings`. These are a node's, by their names: `EMBEDDER="minilm"`.
        The node's warnings go to the logger `engram_client`. In a terminal or a notebook
        the console's address is printed to standard error when the node starts, unless `quiet`.

        Raises:
            TypeError: A setting's value is no text, number, boolean or path.
            UnavailableError: The package of the node, engram-server, is not installed.
        """
        engram = cls(DEFAULT_URL, redact=redact)
        engram._transport.local_node = LocalNode(None if folder is None else Path(folder), settings, quiet=quiet)
        return engram

    @property
    def console_url(self) -> str:
        """The address of the console in a browser. A local node is started for it, which blocks until it serves.

        The address of a local node has its key, so keep it as private as the folder.

        Raises:
            UnavailableError: The local node does not start.
        """
        local = self._transport.local_node
        if local is None:
            return format_console_url(strip_credentials(self._transport.urls[0]), self._folder_key)
        return format_console_url(local.ensure_started(""), local.key)

    def __repr__(self) -> str:
        local = self._transport.local_node
        folder = "" if local is None else f" folder={str(local.folder)!r}"
        state = "(starts at the first call or console_url)"
        if self._transport.urls:
            url, key = split_console_url(self.console_url)  # a repr gets into logs
            state = f"{'url' if key else 'console_url'}={url!r}"
        return f"<{type(self).__name__}{folder} {state}>"

    if not TYPE_CHECKING:  # type checkers would accept any attribute

        def __getattr__(self, name: str) -> Never:
            raise build_attribute_error(self, name, _CALL_HINTS)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self.close()

    def close(self) -> None:
        """Close the connections."""
        self._transport.close()

    def session(
        self,
        session_id: str,
        *,
        user_id: str | None = None,
        agent_id: str | None = None,
        metadata: Mapping[str, Any] | None = None,
        project: str | None = None,
        recall: bool | None = None,
    ) -> Session:
        """Return a session without sending a request. The first write creates it, for this user and agent, if it does not exist."""
        return Session(
            self._transport,
            session_id,
            {"user_id": user_id, "agent_id": agent_id, "metadata": metadata, "project": project, "recall": recall},
        )

    def create_session(
        self,
        session_id: str | None = None,
        *,
        user_id: str | None = None,
        agent_id: str | None = None,
        metadata: Mapping[str, Any] | None = None,
        project: str | None = None,
        recall: bool | None = None,
    ) -> Session:
        """Create a session, with a generated id if none is given.

        Raises:
            ConflictError: The id is taken by another session.
        """
        created_id = new_id() if session_id is None else session_id
        owner = {"user_id": user_id, "agent_id": agent_id, "metadata": metadata, "project": project, "recall": recall}
        body = encode_json(
            {"session_id": created_id, **{name: value for name, value in owner.items() if value is not None}}
        )
        self._transport.request(
            ApiCall(
                route=routes.CREATE_SESSION, read_response=_read_created_session, body=body, written_ids=[created_id]
            )
        )
        return Session(self._transport, created_id, owner)

    def search(
        self,
        query: str,
        *,
        user_id: str | None = None,
        agent_id: str | None = None,
        project: str | None = None,
        kinds: Sequence[MemoryKind] | None = None,
        top_k: int = 10,
        filter: Filter | Mapping[str, Any] | None = None,  # noqa: A002 - as the API calls it
        min_score: float | None = None,
        relevant_only: bool = False,
        history: bool = False,
        now: datetime | str | None = None,
        as_of: AsOf = None,
        explain: bool = False,
        **unknown: Never,
    ) -> SearchResults:
        """Return the messages that fit a question best, of all sessions of a user, an agent, or both; best first.

        `kinds` names what is ranked together: "messages", "facts", "statements", "notes" and "files". `history` adds statements and
        notes that are no longer true. `relevant_only` leaves out hits that have nothing to do with the question, so there may be none.
        `project` keeps to the chats of one project, and adds its facts and files.

        Raises:
            InvalidError: Neither `user_id` nor `agent_id` is given.
        """
        refuse_search_options(unknown)
        params = build_search_params(
            query,
            kinds=kinds,
            top_k=top_k,
            filter=filter,
            min_score=min_score,
            relevant_only=relevant_only,
            history=history,
            now=now,
            explain=explain,
        )
        return self._transport.request(build_owner_search_call(build_owner(user_id, agent_id, project), params, as_of))

    def context(
        self,
        query: str | None = None,
        *,
        user_id: str | None = None,
        agent_id: str | None = None,
        project: str | None = None,
        max_tokens: int = 8000,
        format: Format = "text",  # noqa: A002 - as the API calls it
        recall: RecallMode | None = None,
        max_matches: int | None = None,
        long_term_top_k: int | None = None,
        similarity_threshold: float | None = None,
        now: datetime | str | None = None,
        today: bool | None = None,
        profile: bool = True,
        files: FilesMode | None = None,
        as_of: AsOf = None,
        explain: bool = False,
        without: ContextWithout | Mapping[str, Any] | None = None,
        turns: ContextTurns | Mapping[str, Any] | None = None,
        other_agent_ids: Sequence[str] = (),
        conversation: str | None = None,
    ) -> Context:
        """Return a context from all sessions of a user, an agent, or both, in at most `max_tokens`: for a new conversation.

        `project` is the one that the conversation will be in. `recall` is "strict" for only what is clearly related. "broad" adds the next best as guesses, until the memories have 2 000
        tokens, and "full" until the budget is spent. By default the node decides. The items of guesses have `guess`.
        `max_matches` limits the memories besides the guesses. With `long_term_top_k`, `similarity_threshold` or `turns` there are no guesses.
        `today` says whether it begins with the weekday and date; by default it does if `now` is given. To repeat a trace, pass
        its `parameters`, its `index` as `as_of`, and its `now` as the text that it is.
        `profile=False` leaves out what a model has noted about the user.
        `files` is "relevant" (the node's default) for passages of files that are related to the query, "always" or "off".
        `without` names what you have already, as in `{"sessions": ["s1"]}`; `turns={"count": 2}` asks for whole turns as memories.
        `other_agent_ids` adds the user's sessions with these agents.
        `conversation` is the id of the session in which `query` is asked: a short reply is searched with its last messages.

        Raises:
            InvalidError: Neither `user_id` nor `agent_id` is given.
        """
        params = build_context_params(
            query, max_tokens=max_tokens, format=format, long_term_top_k=long_term_top_k, now=now, today=today,
            similarity_threshold=similarity_threshold, profile=profile, files=files, as_of=as_of, explain=explain,
            recall=recall, max_matches=max_matches,
        )  # fmt: skip
        call = build_owner_context_call(
            build_owner(user_id, agent_id, project), params, without=without, turns=turns, other_agent_ids=other_agent_ids,
            conversation=conversation,
        )  # fmt: skip
        return self._transport.request(call)

    def sessions(
        self, *, user_id: str | None = None, agent_id: str | None = None, prefix: str | None = None
    ) -> Pages[SessionView]:
        """Return the sessions of a user or agent, or all, in the order in which they were created.

        `prefix` is what their ids begin with.
        """
        query = {"user_id": user_id, "agent_id": agent_id, "prefix": prefix}
        return Pages(
            self._transport, ApiCall(route=routes.LIST_SESSIONS, read_response=read_sessions_page, query=query)
        )

    def documents(self, *namespace: str, user_id: str | None = None, agent_id: str | None = None) -> Documents:
        """Return the documents of a namespace without sending a request: `engram.documents("users", "ann")`.

        The first write creates the namespace, for this user and agent: it is forgotten with them.
        """
        return Documents(self._transport, namespace, build_owner(user_id, agent_id))

    def files(self, *, user_id: str | None = None, agent_id: str | None = None, project: str | None = None) -> Files:
        """Return the files of a user or of a user's `project`, or those that an agent has for all its users, without sending a request.

        With both ids only `search` works, and covers the files of both.

        Raises:
            InvalidError: Neither `user_id` nor `agent_id` is given.
        """
        return Files(self._transport, build_owner(user_id, agent_id, project))

    def user(self, user_id: str) -> User:
        """Return a user without sending a request. Begin with its `add`, `context` and `search`."""
        return User(self._transport, user_id)

    def users(self) -> Pages[str]:
        """Return the ids of the users who have sessions, facts or documents, in no particular order."""
        return Pages(self._transport, ApiCall(route=routes.LIST_USERS, read_response=_read_users_page))

    def events(self, *, after: int | str = 0, session_id: str | None = None, include: Collection[str] = ()) -> Events:
        """Return the events after a log index, or after the `last_id` of an earlier stream, and then new ones as they happen.

        `include` can have `vectors`, and `refused`: events that changed nothing.
        """
        query = {"session_id": session_id, "include": ",".join(include) or None}
        return Events(self._transport, query, str(after))

    def export(self, *, after: int = 0, session_id: str | None = None, user_id: str | None = None) -> Generator[bytes]:
        """Yield the events after a log index as lines of JSON: a file that other programs can read, and `import_events`."""
        return stream_download(
            self._transport, routes.GET_EXPORT, {"after": after, "session_id": session_id, "user_id": user_id}
        )

    def import_events(self, lines: Iterable[bytes], *, on_conflict: str = "stop", deletions: str = "apply") -> Imported:
        """Import what `export` yielded, here or elsewhere, in chunks of any size. What exists already is not changed.

        If something else exists under the same id, `on_conflict` "skip" leaves the line out. `deletions` "skip" ignores the
        deletions in the export; docs/backups.md has more.

        Raises:
            ConflictError: Something else exists under the same id; the lines before it are imported.
            InvalidError: It is not an export, or it is damaged; the lines before the damage are imported.
        """
        return upload_export(self._transport, lines, {"on_conflict": on_conflict, "deletions": deletions})

    def ready(self) -> Ready:
        """Return the state of the node's dependencies.

        Raises:
            UnavailableError: The node did not become ready in time.
        """
        return self._transport.request(ApiCall(route=routes.READY, read_response=_read_ready))

    def cluster(self) -> ClusterView:
        """Return the cluster, as one of its nodes knows it.

        Raises:
            UnavailableError: The node is not part of a cluster: code `not_clustered`.
        """
        return self._transport.request(ApiCall(route=routes.GET_CLUSTER, read_response=_read_cluster))
