"""The exceptions, sorted by what the caller can do about them.

EngramError                 raised itself with code `internal`: the node failed, and its log says why
    RequestError            the request cannot be served as it stands; nothing was written
        InvalidError        a value is malformed or out of range
        NotFoundError       the session, message or fact is unknown
        ConflictError       something else exists already under this id
        TooLargeError       over a limit
        DeniedError         the key does not permit it, or the node does not accept the host name in the URL
    UnavailableError        no node accepted it in time; nothing was written
    OutcomeUnknownError     it may have been written; retry it with the same ids
    StrangerError           the answer does not come from an engram node
"""

from collections.abc import Sequence


class EngramError(Exception):
    """Base of all errors of engram.

    `detail` is for people. `code` is for programs, and stable: docs/errors.md lists all of them. `request_id` finds the
    request in the node's log. `status` is 0, and the texts are empty, where no node answered.
    """

    def __init__(self, detail: str, *, code: str = "", status: int = 0, request_id: str = "") -> None:
        super().__init__(detail)
        self.detail = detail
        self.code = code
        self.status = status
        self.request_id = request_id

    def __str__(self) -> str:
        return f"{self.detail} ({self.code})" if self.code else self.detail


class RequestError(EngramError):
    """The request cannot be served as it stands; nothing was written."""


class InvalidError(RequestError):
    """A value is malformed or out of range; the message names the field, the value and the limit."""


class NotFoundError(RequestError):
    """The session, message or fact is unknown: code `session_not_found` and so on."""


class ConflictError(RequestError):
    """Something else exists already under this id: code `message_conflict`, `session_conflict`, and so on."""


class TooLargeError(RequestError):
    """Over a limit, which the message names."""


class DeniedError(RequestError):
    """The key does not permit it, or the node does not accept the host name in the URL."""


class UnavailableError(EngramError):
    """No node accepted the request in time; the message has the last answer of each. Nothing was written."""


class OutcomeUnknownError(EngramError):
    """The outcome of a write is unknown, because its answer was lost. Retried with the same `ids`, it takes effect once."""

    def __init__(
        self, detail: str, *, ids: Sequence[str] = (), code: str = "", status: int = 0, request_id: str = ""
    ) -> None:
        super().__init__(detail, code=code, status=status, request_id=request_id)
        self.ids = tuple(ids)
        """The ids of what was to be written, in order: pass them when you retry, or check whether they exist."""


class StrangerError(EngramError):
    """The answer does not come from an engram node, but from another program or a proxy."""
