"""Errors that name our way, for what users of other libraries type."""

from collections.abc import Mapping
from typing import Final

_SEARCH_OPTION_HINTS: Final = {
    "limit": "pass top_k",
    "filters": "pass filter, and call it on engram.user(user_id) for one user",
    "threshold": "pass min_score, or relevant_only=True",
    "user_id": "call it on engram.user(user_id)",
    "run_id": "call it on user.session(run_id)",
}


def build_attribute_error(target: object, name: str, calls: Mapping[str, str]) -> AttributeError:
    """Return the error for a missing attribute; `calls` has what to call in place of the names that are often tried."""
    message = f"{type(target).__name__!r} object has no attribute {name!r}"
    return AttributeError(f"{message}; call {calls[name]}" if name in calls else message, name=name, obj=target)


def refuse_search_options(options: Mapping[str, object]) -> None:
    """Raise TypeError, as Python would, if a search got options that it does not have."""
    for name in options:
        message = f"search() got an unexpected keyword argument {name!r}"
        raise TypeError(f"{message}; {_SEARCH_OPTION_HINTS[name]}" if name in _SEARCH_OPTION_HINTS else message)
