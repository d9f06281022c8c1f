"""The retry policy: when a call is retried, and on which node. Pure: time and random generator are passed in.

Each known node is tried once, without a pause in between; then comes a backoff. It begins short, because a cluster has a new leader
after 0.1 to 0.5 seconds.
"""

import random
from typing import Any, Final

import httpx2

from engram_client.call import Call
from engram_client.errors import EngramError, OutcomeUnknownError, UnavailableError
from engram_client.node_pool import Nodes
from engram_client.responses import error_of, problem_of

WAIT_S: Final = 0.05
WAIT_S_MAX: Final = 2.0
"""The first backoff, and the longest: each is twice the one before, less a random jitter of up to a quarter."""

PATIENCE_S: Final = 10.0
PATIENCE_S_OF_SEVERAL: Final = 3.0
"""Timeout of the first attempt, for a single node and for one of several: its machine may be down, or hang. Doubled after each attempt
without an answer, because some requests take long."""

BYTES_A_S: Final = 250_000
"""Throughput of a slow node: the timeout grows with the size of the body, whose texts are tokenized and embedded."""

CONNECT_S_MAX: Final = 2.0
"""Connect timeout: a machine that is up accepts a connection at once."""

REFUSED: Final = "Connection refused"
START: Final = "start a node with `engram serve`"
UNSTARTED: Final = f"nothing listens there; {START}"

START_S_MAX: Final = 5.0
"""How long a node on this machine may take to begin to listen; after that it counts as not started."""

_AGAIN: Final = frozenset({408, 429, 502, 503, 504})
_UNSETTLED: Final = frozenset({502, 504})
"""Statuses after which the outcome is unknown: the node may have processed the request."""

_LASTING: Final = frozenset({"not_clustered"})
"""Codes of 503 responses that are permanent, so that a retry is useless."""

_OWN_PACE: Final = frozenset({"no_leader", "not_ready"})
"""Codes for which `Retry-After` is ignored: it has whole seconds, and these states usually end sooner."""


class Trial:
    """The retry state of one call, from its first attempt to its result or error."""

    def __init__(self, call: Call[Any], nodes: Nodes, *, now_s: float, timeout_s: float, dice: random.Random) -> None:
        self.node = nodes.first(is_write=call.route.is_write)
        """The node to try now."""
        self.may_be_done = False
        """An attempt may have taken effect although its answer was lost."""
        self.is_unstarted = nodes.may_be_unstarted
        """The only node is on this machine, and has never answered any call."""
        self._call = call
        self._nodes = nodes
        self._timeout_s = timeout_s
        self._deadline_s = now_s + timeout_s
        self._starts_until_s = now_s + START_S_MAX
        self._dice = dice
        self._patience_s = PATIENCE_S_OF_SEVERAL if len(nodes) > 1 else PATIENCE_S
        self._patience_s += len(call.body or b"") / BYTES_A_S
        self._wait_s = WAIT_S
        self._told_to_wait_s = 0.0
        self._asked: set[str] = set()
        self._words: dict[str, str] = {}
        self._latest: EngramError | None = None

    def patience(self, now_s: float) -> httpx2.Timeout:
        """Return the timeouts of the next attempt."""
        left_s = max(0.001, self._deadline_s - now_s)
        silent_s = min(left_s, self._patience_s) if self._call.is_repeatable else left_s
        return httpx2.Timeout(
            connect=min(left_s, CONNECT_S_MAX), read=self._call.silence_s or silent_s, write=silent_s, pool=left_s
        )

    def word_of(self, node: str) -> str:
        """Return why the last attempt on a node failed."""
        return self._words[node]

    def miss(self, now_s: float) -> float:
        """Record that `node` refused the connection; return how long to wait before the next attempt.

        Raises:
            UnavailableError: The timeout has passed; for a node on this machine that has never answered, it is `START_S_MAX`.
        """
        wait_s = self.lose(UNSTARTED if self.is_unstarted else REFUSED, was_sent=False, now_s=now_s)
        if self.is_unstarted and now_s + wait_s >= self._starts_until_s:
            raise UnavailableError(f"nothing listens at {self.node}; {START}")
        return wait_s

    def lose(self, reason: str, *, was_sent: bool, now_s: float) -> float:
        """Record that no answer came, and choose the next `node`; return how long to wait before it is tried.

        Raises:
            UnavailableError: The timeout has passed.
            OutcomeUnknownError: The same, or the call must not be repeated; it may have been written.
        """
        self.is_unstarted &= not was_sent
        earlier = self._words.get(self.node, reason)
        if now_s >= self._deadline_s and earlier != reason:
            # The last attempt has only the time that is left, maybe a millisecond: the one before it tells the cause.
            self._words[self.node] = f"{earlier}, and then {reason}"
        else:
            self._words[self.node], self._latest = reason, None
        self._patience_s *= 2
        return self._go_on(now_s, is_unsettled=was_sent)

    def refuse(self, response: httpx2.Response, now_s: float) -> float:
        """Record an error response, and choose the next `node`; return how long to wait before it is tried.

        Raises:
            EngramError: The error is permanent, or the timeout has passed.
        """
        self.is_unstarted = False
        error = error_of(response)
        if response.status_code not in _AGAIN or error.code in _LASTING:
            raise error
        problem = problem_of(response)
        self._words[self.node] = f"{response.status_code} {problem.detail if problem else response.reason_phrase}"
        self._latest = error
        if error.code not in _OWN_PACE:
            said = response.headers.get("Retry-After", "")
            self._told_to_wait_s = max(self._told_to_wait_s, float(said) if said.isdecimal() else 0.0)
        return self._go_on(now_s, is_unsettled=response.status_code in _UNSETTLED)

    def redirect(self, leader: str, now_s: float) -> float:
        """Follow a redirect to the leader, which becomes `node`; return how long to wait before it is tried.

        Raises:
            UnavailableError: The timeout has passed.
            OutcomeUnknownError: The same, and it may have been written.
        """
        self._words[self.node] = f"says that {leader} leads"
        if leader in self._asked or leader == self.node:  # it was asked just now, and did not lead or did not answer
            return self._go_on(now_s, is_unsettled=False)
        self._asked.add(self.node)
        self.node = leader
        return 0.0

    def _go_on(self, now_s: float, *, is_unsettled: bool) -> float:
        self.may_be_done |= is_unsettled
        if is_unsettled and not self._call.is_repeatable:
            raise self._failure("its outcome is unknown")
        self._asked.add(self.node)
        others = self._nodes.after(self.node)
        following = next((url for url in others if url not in self._asked), None)
        if following is not None and now_s < self._deadline_s:
            self.node = following
            return 0.0
        wait_s = max(self._told_to_wait_s, self._wait_s * self._dice.uniform(0.75, 1))
        if now_s + wait_s >= self._deadline_s:
            raise self._failure(f"no node took it within {self._timeout_s:g} s")
        self._wait_s, self._told_to_wait_s = min(WAIT_S_MAX, 2 * self._wait_s), 0.0
        self._asked.clear()
        self.node = others[0] if others else self.node
        return wait_s

    def _failure(self, what: str) -> EngramError:
        detail = f"{what}: {'; '.join(f'{node}: {word}' for node, word in self._words.items())}"
        code, status, request_id = (
            ("", 0, "") if self._latest is None else (self._latest.code, self._latest.status, self._latest.request_id)
        )
        if self.may_be_done and (self._call.route.is_write or not self._call.is_repeatable):
            return OutcomeUnknownError(detail, ids=self._call.written, code=code, status=status, request_id=request_id)
        return UnavailableError(detail, code=code, status=status, request_id=request_id)
