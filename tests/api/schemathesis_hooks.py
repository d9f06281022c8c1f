"""What Schemathesis has to know of this API, where its configuration cannot say it."""

from typing import Any

import schemathesis
from schemathesis.core.failures import AcceptedNegativeData

from engram.api.schemas.resources import INDEX_MAX


@schemathesis.hook
def before_call(_: schemathesis.HookContext, case: schemathesis.Case[Any], **__: Any) -> None:
    """Ask for no index that the log has yet to reach: the node would wait five seconds for each. Invalid ones stay."""
    for values, name in ((case.query, "min_index"), (case.headers, "Engram-Min-Index")):
        index = str(values.get(name))
        if index.isascii() and index.isdigit() and int(index) <= INDEX_MAX:
            values[name] = "0"


@schemathesis.hook
def filter_failure(
    _: schemathesis.HookContext, failure: object, case: schemathesis.Case[Any], response: schemathesis.Response
) -> bool:
    """Take the `problem` of an operation for a refusal: a batch of documents has the status 200 all the same."""
    if isinstance(failure, AcceptedNegativeData) and case.path == "/documents/batch":
        return not any("problem" in result for result in response.json()["results"])
    return True
