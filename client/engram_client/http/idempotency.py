"""Headers by which a node recognizes the attempts of one call: an attempt can arrive after its retry, and after later writes."""

from dataclasses import replace
from typing import Final, TypeVar

from engram_client.http import routes
from engram_client.http.call import ApiCall
from engram_client.identifiers import new_id

T = TypeVar("T")

_CHANGING_POSTS: Final = ("/rewind", "/mentions/forget", "/knowledge", "/documents/batch", "/merge")

_BY_POSITION: Final = frozenset({routes.REWIND, routes.DELETE_MESSAGES})


def add_idempotency_key(call: ApiCall[T]) -> ApiCall[T]:
    """Name a call that can erase or replace something, so that it counts once."""
    method, path, is_write = call.route
    if not is_write or (method == "POST" and not path.endswith(_CHANGING_POSTS)):
        return call
    return replace(call, headers={"Idempotency-Key": new_id(), **call.headers})


def add_age(call: ApiCall[T], age_s: float) -> ApiCall[T]:
    """Tell in the retry of a call that erases messages by their position when it began, so that it spares later ones."""
    if call.route not in _BY_POSITION:
        return call
    return replace(call, headers={**call.headers, "Engram-Age-Ms": str(int(1000 * age_s))})
