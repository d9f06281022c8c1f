"""Decodes responses: errors, and the log index in the headers. Pure."""

from collections.abc import Mapping
from urllib.parse import unquote

import httpx2
import msgspec

from engram_client.errors import (
    ConflictError,
    DeniedError,
    EngramError,
    InvalidError,
    NotFoundError,
    StrangerError,
    TooLargeError,
    UnavailableError,
)
from engram_client.wire import Problem

INDEX = "Engram-Index"
"""Header of every response of a node: the log index of the write, or the one that a read saw."""

GOOD = range(200, 300)
MOVED = 307
DENIED = 401
FAILED = 500
NO_ROOM = 507

SHOWN_CHARACTERS_MAX = 80

NO_KEY = "this node asks for a key: give the client `key`, or set ENGRAM_KEY; `engram key make` makes one"
"""Replaces the node's own message, which is about HTTP headers."""

_KINDS: Mapping[int, type[EngramError]] = {
    DENIED: DeniedError,
    403: DeniedError,
    404: NotFoundError,
    409: ConflictError,
    412: ConflictError,
    413: TooLargeError,
    421: DeniedError,
    FAILED: EngramError,
}
"""Other 4xx are InvalidError, other 5xx UnavailableError."""

_problem = msgspec.json.Decoder(Problem)


def problem_of(response: httpx2.Response) -> Problem | None:
    """Return the problem details in a response; None if it has none, so that it does not come from an engram node."""
    try:
        return _problem.decode(response.content)
    except msgspec.MsgspecError:
        return None


def error_of(response: httpx2.Response) -> EngramError:
    """Return the exception for an error response."""
    problem = problem_of(response)
    if problem is None:
        return stranger(response)
    if response.status_code == DENIED and "Authorization" not in response.request.headers:
        problem = msgspec.structs.replace(problem, detail=NO_KEY)
    kind = _KINDS.get(response.status_code, InvalidError if response.status_code < FAILED else UnavailableError)
    return kind(problem.detail, code=problem.code, status=problem.status, request_id=problem.request_id)


def stranger(response: httpx2.Response, text: str | None = None) -> StrangerError:
    """Return the error for a response that does not come from an engram node; its message quotes `text`, or else the body."""
    said = " ".join((response.text if text is None else text).split())
    shown = said if len(said) <= SHOWN_CHARACTERS_MAX else f"{said[:SHOWN_CHARACTERS_MAX]}..."
    url = response.request.url
    return StrangerError(
        f"what answers at {url.scheme}://{url.netloc.decode()} with status {response.status_code} is no engram node: {shown!r}",
        status=response.status_code,
    )


def reason_of(error: httpx2.RequestError) -> str:
    """Return the text of a network error, or the name of its class if it has no text."""
    return str(error) or type(error).__name__


def is_refused(error: BaseException) -> bool:
    """Return whether the connection was refused: the machine is up, but nothing listens at this port."""
    if isinstance(error, ConnectionRefusedError):
        return True
    causes = error.exceptions if isinstance(error, BaseExceptionGroup) else (error.__cause__ or error.__context__,)
    return any(is_refused(cause) for cause in causes if cause is not None)


def fact_id_of(response: httpx2.Response) -> str:
    """Return the id of the fact that was pinned."""
    return unquote(response.headers["Engram-Fact-Id"])


def was_deleted(response: httpx2.Response) -> bool:
    """Return whether a delete found its target; always True with older nodes, which do not report this."""
    return response.headers.get("Engram-Deleted") != "false"


def index_of(response: httpx2.Response) -> int:
    """Return the log index in the headers of a successful response.

    Raises:
        StrangerError: It has none.
    """
    said = response.headers.get(INDEX, "")
    if not said.isdecimal():
        raise stranger(response)
    return int(said)
