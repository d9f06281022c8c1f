"""Schemathesis hooks for properties of this API that its configuration cannot express."""

from typing import Any

import schemathesis
from schemathesis.core.failures import AcceptedNegativeData

from engram.api.connection import REQUEST_LINE_BYTES_MAX
from engram.api.schemas.resources import INDEX_MAX


@schemathesis.hook
def before_call(_: schemathesis.HookContext, case: schemathesis.Case[Any], **__: Any) -> None:
    """Replace valid minimum indexes with 0: the node waits five seconds for one it has not reached. Keep invalid ones."""
    for values, name in ((case.query, "min_index"), (case.headers, "Engram-Min-Index")):
        index = str(values.get(name))
        if index.isascii() and index.isdigit() and int(index) <= INDEX_MAX:
            values[name] = "0"


@schemathesis.hook
def filter_failure(
    _: schemathesis.HookContext, failure: object, case: schemathesis.Case[Any], response: schemathesis.Response
) -> bool:
    """Accept three outcomes that the document cannot describe.

    A request line that is too long is refused before its route is known. A document batch has status 200 even with a
    `problem` in an operation's result. And within a batch of messages, `session` is a field like any unknown one.
    """
    if response.status_code == 431 and len(response.request.url) > REQUEST_LINE_BYTES_MAX:
        return False
    if isinstance(failure, AcceptedNegativeData) and case.path == "/documents/batch":
        return not any("problem" in result for result in response.json()["results"])
    if isinstance(failure, AcceptedNegativeData) and isinstance(case.body, dict):
        batch = case.body.get("messages")
        return not (isinstance(batch, list) and any(isinstance(each, dict) and "session" in each for each in batch))
    return True
