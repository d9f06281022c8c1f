"""Decodes responses: errors, and the log index in the headers. Pure."""

from collections.abc import Mapping
from typing import TypeVar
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

E = TypeVar("E", bound=BaseException)

INDEX_HEADER = "Engram-Index"
"""Header of every response of a node: the log index of the write, or the one that a read saw."""

CLUSTER_HEADER = "Engram-Cluster"
"""The tag of the cluster that this index belongs to."""

SUCCESS_STATUSES = range(200, 300)
TEMPORARY_REDIRECT = 307
UNAUTHORIZED = 401
INTERNAL_ERROR = 500
INSUFFICIENT_STORAGE = 507

QUOTED_CHARACTERS_MAX = 80

MISSING_KEY_MESSAGE = "this node asks for a key: give the client `key`, or set ENGRAM_KEY; `engram key make` makes one"
"""Replaces the node's own message, which is about HTTP headers. Other refusals of a request without a key name other cures."""
_NODES_MISSING_KEY_PREFIX = "this node requires a key"

_ERRORS_BY_STATUS: Mapping[int, type[EngramError]] = {
    UNAUTHORIZED: DeniedError,
    403: DeniedError,
    404: NotFoundError,
    409: ConflictError,
    412: ConflictError,
    413: TooLargeError,
    421: DeniedError,
    INTERNAL_ERROR: EngramError,
}
"""Other 4xx are InvalidError, other 5xx UnavailableError."""

_problem_decoder = msgspec.json.Decoder(Problem)


def parse_problem(response: httpx2.Response) -> Problem | None:
    """Return the problem details in a response; None if it has none, so that it does not come from an engram node."""
    try:
        return _problem_decoder.decode(response.content)
    except msgspec.MsgspecError:
        return None


def error_from_response(response: httpx2.Response) -> EngramError:
    """Return the exception for an error response."""
    problem = parse_problem(response)
    if problem is None:
        return foreign_response_error(response)
    had_key = "Authorization" in response.request.headers
    if response.status_code == UNAUTHORIZED and not had_key and problem.detail.startswith(_NODES_MISSING_KEY_PREFIX):
        problem = msgspec.structs.replace(problem, detail=MISSING_KEY_MESSAGE)
    error_type = _ERRORS_BY_STATUS.get(
        response.status_code, InvalidError if response.status_code < INTERNAL_ERROR else UnavailableError
    )
    return error_type(problem.detail, code=problem.code, status=problem.status, request_id=problem.request_id)


def foreign_response_error(response: httpx2.Response, text: str | None = None) -> StrangerError:
    """Return the error for a response that does not come from an engram node; its message quotes `text`, or else the body."""
    body = " ".join((response.text if text is None else text).split())
    excerpt = body if len(body) <= QUOTED_CHARACTERS_MAX else f"{body[:QUOTED_CHARACTERS_MAX]}..."
    url = response.request.url
    return StrangerError(
        f"what answers at {url.scheme}://{url.netloc.decode()} with status {response.status_code} is no engram node: {excerpt!r}",
        status=response.status_code,
    )


def describe_network_error(error: httpx2.RequestError) -> str:
    """Return the text of a network error, or the name of its class if it has no text."""
    return str(error) or type(error).__name__


def find_cause(error: BaseException, kind: type[E]) -> E | None:
    """Return the first error of this kind among `error` and its causes: httpx2 has one class for all failures to connect."""
    if isinstance(error, kind):
        return error
    causes = error.exceptions if isinstance(error, BaseExceptionGroup) else (error.__cause__ or error.__context__,)
    return next(filter(None, (find_cause(cause, kind) for cause in causes if cause is not None)), None)


def read_fact_id(response: httpx2.Response) -> str:
    """Return the id of the fact that was pinned."""
    return unquote(response.headers["Engram-Fact-Id"])


def was_deleted(response: httpx2.Response) -> bool:
    """Return whether a delete found its target."""
    return response.headers.get("Engram-Deleted") != "false"


def read_log_index(response: httpx2.Response) -> int:
    """Return the log index in the headers of a successful response.

    Raises:
        StrangerError: It has none.
    """
    header = response.headers.get(INDEX_HEADER, "")
    if not header.isdecimal():
        raise foreign_response_error(response)
    return int(header)
