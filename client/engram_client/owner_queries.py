"""The parameters of searches and contexts, and their calls over all sessions of a user or an agent. Pure."""

from collections.abc import Mapping
from datetime import datetime

from engram_client import routes
from engram_client.call import ApiCall, QueryValue, encode_json, format_time, make_json_reader, truncate_query
from engram_client.wire import Context, SearchResults

Owner = Mapping[str, str]
"""`user_id`, `agent_id` or both."""

_read_context = make_json_reader(Context)
_read_search_results = make_json_reader(SearchResults)


def build_owner(user_id: str | None, agent_id: str | None) -> Owner:
    """Return the ids that are not None."""
    return {name: value for name, value in (("user_id", user_id), ("agent_id", agent_id)) if value is not None}


def build_search_params(
    query: str, *, relevant_only: bool, now: datetime | None, **options: object
) -> Mapping[str, object]:
    """Return the fields of a search request; `options` are sent as they are."""
    return {
        "query": query,
        **options,
        "now": None if now is None else format_time(now, "now"),
        **({"relevant_only": True} if relevant_only else {}),  # older nodes do not know it
    }


def build_context_params(
    query: str | None, *, profile: bool, explain: bool, **options: QueryValue
) -> Mapping[str, QueryValue]:
    """Return the parameters of a context request; `options` are sent as they are."""
    return {
        "query": truncate_query(query),
        **options,
        "explain": explain or None,
        "profile": None if profile else False,  # older nodes refuse it
    }


def build_owner_search_call(owner: Owner, params: Mapping[str, object], as_of: QueryValue) -> ApiCall[SearchResults]:
    """Return the call that searches all sessions of an owner."""
    body = encode_json({**params, **owner})
    return ApiCall(route=routes.SEARCH_OF_OWNER, read_response=_read_search_results, query={"as_of": as_of}, body=body)


def build_owner_context_call(
    owner: Owner, params: Mapping[str, QueryValue], *, without: object = None, turns: object = None
) -> ApiCall[Context]:
    """Return the call for a context from all sessions of an owner: a GET, which older nodes know too, unless it needs a body."""
    if without is None and turns is None:
        return ApiCall(route=routes.GET_CONTEXT_OF_OWNER, read_response=_read_context, query={**params, **owner})
    fields = {
        name: format_time(value, name) if isinstance(value, datetime) else value
        for name, value in params.items()
        if name != "as_of"
    }
    return ApiCall(
        route=routes.BUILD_CONTEXT_OF_OWNER,
        read_response=_read_context,
        query={"as_of": params.get("as_of")},
        body=encode_json({**fields, **owner, "without": without, "turns": turns}),
    )
