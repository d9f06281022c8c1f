"""What a client knows of its node's absence, so that the calls of a chat do not each wait for it. Pure: the time is passed in."""

from copy import copy
from typing import Final

from engram_client.errors import EngramError, OutcomeUnknownError, StrangerError, UnavailableError
from engram_client.unstored_turns import UnstoredTurns

SHORT_WAIT_S: Final = 2.0
"""How long a request waits if its chat can go on without memory."""

PROBE_WAIT_S: Final = 0.3
"""How long a call waits to learn whether a node that has failed is back."""

PAUSE_S: Final = 10.0
"""How long a node is left alone that has answered the probe, and then failed again: it is overloaded, or has no leader."""

SKIPPED_CALLS_MAX: Final = 10
SKIPPED_S_MAX: Final = 30.0
"""A distant node never answers a probe in time. So one call has the whole wait again after this many calls, and this long."""

_INTERNAL_ERROR: Final = 500


def is_outage(error: EngramError) -> bool:
    """Return whether an error means that the node is away or has failed, and not that the key or the request is wrong."""
    return isinstance(error, UnavailableError | OutcomeUnknownError) or error.status >= _INTERNAL_ERROR


class Outage:
    """Threads may share it: a race costs at most one more wait."""

    def __init__(self) -> None:
        self.unstored = UnstoredTurns()
        self._error: EngramError | None = None
        self._waited_at_s = 0.0
        self._skipped_count = 0
        self._has_passed_probe = False
        self._pause_end_s = 0.0

    def needs_probe(self, now_s: float) -> bool:
        """Return whether a call must first ask the node with `PROBE_WAIT_S`.

        Raises:
            EngramError: The node's last error, while it is left alone.
        """
        error = self._error
        if error is None:
            return False
        if now_s < self._pause_end_s:
            raise copy(error)
        self._skipped_count += 1
        if self._skipped_count > SKIPPED_CALLS_MAX and now_s - self._waited_at_s > SKIPPED_S_MAX:
            self._skipped_count, self._waited_at_s = 0, now_s
            return False
        return True

    def record_passed_probe(self) -> None:
        """Record that the node has answered a probe."""
        self._has_passed_probe = True

    def record_failure(self, error: EngramError, now_s: float) -> None:
        """Record the error of a call that had the whole wait. An internal error comes at once, and may concern only one session."""
        if not is_outage(error) or (error.status == _INTERNAL_ERROR and not isinstance(error, StrangerError)):
            return
        self._error = copy(error)  # without the traceback, which holds the chat
        self._waited_at_s = now_s
        self._pause_end_s = now_s + PAUSE_S if self._has_passed_probe else 0.0
        self._skipped_count = 0
        self._has_passed_probe = False

    def end(self) -> None:
        """Record that a call has got its prompt."""
        self._error = None
        self._has_passed_probe = False
