# Made from asynchronous/transport.py by tools/client_twin.py: change it there.
"""The HTTP transport: sends calls to the nodes, with retries and redirects."""

import logging
import random
import threading
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final, Generic, NamedTuple, TypeVar
from urllib.parse import urlsplit

import httpx2
import msgspec

from engram_client import routes
from engram_client.call import Call, reader
from engram_client.clock import monotonic_s
from engram_client.concurrency import aside, home, pause
from engram_client.errors import StrangerError
from engram_client.local import LocalNode
from engram_client.node_pool import LOOPBACK, Nodes, origin
from engram_client.responses import GOOD, INDEX, MOVED, index_of, is_refused, reason_of, stranger
from engram_client.retry import PATIENCE_S, Trial
from engram_client.tls import UNTRUSTED, Verify, trusted
from engram_client.wire import ClusterView

T = TypeVar("T")

UNSENT: Final = (httpx2.ConnectError, httpx2.ConnectTimeout, httpx2.PoolTimeout)
"""Errors after which no node can have received the request."""

WORTH_A_WARNING_S: Final = 1.0
"""After this time a retry is logged as a warning: most often no node was started."""

LIMITS: Final = httpx2.Limits(max_connections=100, max_keepalive_connections=100, keepalive_expiry=50)
"""Idle connections are closed before the minute after which many load balancers drop them."""

_cluster = reader(ClusterView)
_log = logging.getLogger("engram_client")


class Settled(NamedTuple, Generic[T]):
    """The outcome of a call."""

    result: T
    may_be_older: bool
    """An earlier attempt, whose answer was lost, may have taken effect already."""


class Exchange:
    """Sends all calls of a client to the nodes of one cluster, with retries and redirects."""

    def __init__(
        self,
        urls: Sequence[str],
        *,
        headers: Mapping[str, str],
        read_headers: Mapping[str, str],
        timeout_s: float,
        sees_own_writes: bool,
        verify: Verify | None,
        http: httpx2.Client | None,
    ) -> None:
        self.timeout_s = timeout_s
        self.local: LocalNode | None = None
        """The local node, if there is one: started when it is needed, and restarted when it is gone."""
        self.seen_index = 0
        """The highest log index that a node has returned: later reads see at least that state."""
        self._dice = random.Random()  # noqa: S311 - it spreads load
        self._nodes = Nodes(urls, self._dice)
        self._headers = dict(headers)
        self._read_headers = dict(read_headers)
        self._sees_own_writes = sees_own_writes
        has_tls = http is None and any(url.startswith("https:") for url in self._nodes.urls)
        self._verify = trusted(verify) if has_tls else False
        self._is_ours = http is None
        self._http = self._new_connections() if http is None else http
        self._home: object = None
        self._lock = threading.Lock()

    def ask(self, call: Call[T]) -> T:
        """Return the result of a call.

        Raises:
            EngramError: The call failed.
        """
        return (self.settle(call)).result

    def delete(self, call: Call[bool]) -> bool:
        """Return whether a delete found its target; also True if an earlier attempt, whose response was lost, may have deleted it."""
        settled = self.settle(call)
        return settled.result or settled.may_be_older

    def settle(self, call: Call[T]) -> Settled[T]:
        """Return the result of a call, and whether an earlier attempt may have taken effect already.

        Raises:
            EngramError: The call failed.
        """
        if self.local is not None and not self.local.url:
            self._open(self.local, "")
        started_s = monotonic_s()
        trial = Trial(call, self._nodes, now_s=started_s, timeout_s=self.timeout_s, dice=self._dice)
        has_warned = False
        while True:
            node = trial.node
            response = self._send(call, node, trial.patience(monotonic_s()))
            if isinstance(response, httpx2.Response) and response.status_code in GOOD:
                return Settled(self._take(call, node, response), trial.may_be_done)
            wait_s = self._note(trial, response)
            waited_s = monotonic_s() - started_s
            is_late = wait_s > 0 and not has_warned and (trial.is_unstarted or waited_s > WORTH_A_WARNING_S)
            has_warned = has_warned or is_late
            self._tell(call, trial, node, wait_s, logging.WARNING if is_late else logging.INFO)
            if wait_s:
                pause(wait_s)

    def _tell(self, call: Call[T], trial: Trial, node: str, wait_s: float, level: int) -> None:
        if trial.is_unstarted and level == logging.WARNING:
            _log.warning("%s: %s", node, trial.word_of(node))
            return
        _log.log(
            level, "%s %s: %s; next is %s in %.2f s, for up to %g s",
            call.route.method, call.route.path, trial.word_of(node), trial.node, wait_s, self.timeout_s,
        )  # fmt: skip

    def close(self) -> None:
        """Close the connections, unless they are the caller's own, and stop the local node, if there is one."""
        if self._is_ours:
            self._http.close()
        if self.local is not None:
            aside(self.local.close)

    def _send(self, call: Call[T], node: str, patience: httpx2.Timeout) -> httpx2.Response | httpx2.RequestError:
        http = self._connections()
        request = http.build_request(
            call.route.method,
            node + call.target,
            content=call.body,
            headers=self._headers_of(call),
            timeout=patience,
        )
        try:
            response = http.send(request, stream=call.is_stream, follow_redirects=False)
            if call.is_stream and response.status_code not in GOOD:
                response.read()
        except httpx2.RequestError as error:
            return error
        return response

    def _note(self, trial: Trial, response: httpx2.Response | httpx2.RequestError) -> float:
        """Record a failed attempt in the retry state; return how long to wait before the next."""
        if isinstance(response, httpx2.RequestError):
            return self._note_silence(trial, response)
        if response.status_code != MOVED:
            return trial.refuse(response, monotonic_s())
        leader = origin(response.headers.get("Location", ""))
        if "Authorization" in self._headers and trial.node.startswith("https:") and leader.startswith("http:"):
            raise StrangerError(
                f"{trial.node} sends writes to {leader}, which would get the key without TLS: ask that one over TLS"
            )
        if leader not in self._nodes:
            self._introduce(trial.node)
        if leader not in self._nodes:
            raise StrangerError(f"{trial.node} sends writes to {leader}, which is no node of its cluster")
        return trial.redirect(leader, monotonic_s())

    def _note_silence(self, trial: Trial, error: httpx2.RequestError) -> float:
        """Record in the retry state that no response arrived; return how long to wait before the next attempt."""
        node = trial.node
        if UNTRUSTED in str(error) and len(self._nodes) == 1:  # waiting does not change that
            is_of_authority = any(reason in str(error) for reason in ("issuer", "self-signed", "self signed"))
            advice = "; set the trusted authorities with `verify` or ENGRAM_CA_FILE" if is_of_authority else ""
            raise StrangerError(f"{node} shows a certificate that is not trusted{advice}: {error}")
        if is_refused(error) and self.local is None:
            return trial.miss(monotonic_s())
        wait_s = trial.lose(reason_of(error), was_sent=not isinstance(error, UNSENT), now_s=monotonic_s())
        if self.local is not None and isinstance(error, UNSENT):
            trial.node = self._open(self.local, node)
        return wait_s

    def _open(self, local: LocalNode, failed_url: str) -> str:
        """Start the local node, unless it runs again already, and return its URL."""
        url = aside(partial(local.open, failed_url))
        self._nodes.move(url)
        return url

    def _introduce(self, node: str) -> None:
        """Add the other members that a known node lists: writes, and the key, are sent to members only."""
        call = Call(route=routes.GET_CLUSTER, read=_cluster)
        response = self._send(call, node, httpx2.Timeout(PATIENCE_S))
        if isinstance(response, httpx2.Response) and response.status_code in GOOD:
            addresses = [member.http_addr for member in call.read(response).members]
            self._nodes.learn(f"http://{address}" for address in addresses if address)

    def _take(self, call: Call[T], node: str, response: httpx2.Response) -> T:
        self._nodes.note(node, is_write=call.route.is_write)
        if not call.is_stream or INDEX in response.headers:
            self.see(index_of(response))
        try:
            return call.read(response)
        except msgspec.MsgspecError as error:
            raise stranger(response) from error

    def see(self, index: int) -> None:
        """Record a log index that a node has returned."""
        if index > self.seen_index:
            with self._lock:
                self.seen_index = max(index, self.seen_index)

    def see_new(self, index: int, before: int) -> None:
        """Lower `seen_index` if a newly written entry has an index below `previous_index`, which was seen before the write.

        That means a new log: the data folder was emptied, or an older backup was restored. Reads would otherwise wait in vain for
        the old index.
        """
        if index < before:
            with self._lock:
                self.seen_index = index

    def _headers_of(self, call: Call[T]) -> Mapping[str, str]:
        headers = {} if self._is_ours else dict(self._headers)  # our connections have them
        if call.body is not None:
            headers["Content-Type"] = "application/json"
        if not call.route.is_write:
            headers |= self._read_headers
            if self._sees_own_writes and self.seen_index:
                headers["Engram-Min-Index"] = str(self.seen_index)
        return headers | call.headers if call.headers else headers

    def _connections(self) -> httpx2.Client:
        """Return the HTTP client of this process and event loop; after a fork, or in another loop, a new one is made."""
        here = home()
        if self._home is None:
            self._home = here
        elif self._is_ours and self._home != here:
            self._http, self._home = self._new_connections(), here
            self._lock = threading.Lock()  # a thread that was not forked may have held the other
        return self._http

    def _new_connections(self) -> httpx2.Client:
        """Return a new HTTP client. To save time it loads no certificates without TLS, and no proxy settings for this machine."""
        parts = [urlsplit(url) for url in self._nodes.urls]
        return httpx2.Client(
            headers=self._headers,
            limits=LIMITS,
            verify=self._verify,
            trust_env=any(each.hostname not in LOOPBACK for each in parts),
        )
