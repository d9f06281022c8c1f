"""Searches and contexts over all sessions of a user or an agent. Pure."""

from collections.abc import Mapping

from engram_client import routes
from engram_client.call import Call, Value, encode, reader
from engram_client.wire import Context, SearchResults

Owner = Mapping[str, str]
"""`user_id`, `agent_id` or both."""

_context = reader(Context)
_results = reader(SearchResults)


def owner_of(user_id: str | None, agent_id: str | None) -> Owner:
    """Return the ids that are not None."""
    return {name: value for name, value in (("user_id", user_id), ("agent_id", agent_id)) if value is not None}


def search_of(owner: Owner, asked: Mapping[str, object], as_of: Value) -> Call[SearchResults]:
    """Return the call that searches all sessions of an owner."""
    body = encode({**asked, **owner})
    return Call(route=routes.SEARCH_OF_OWNER, read=_results, query={"as_of": as_of}, body=body)


def context_of(owner: Owner, asked: Mapping[str, Value]) -> Call[Context]:
    """Return the call for a context from all sessions of an owner."""
    return Call(route=routes.GET_CONTEXT_OF_OWNER, read=_context, query={**asked, **owner})
