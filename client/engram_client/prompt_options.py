"""The options of `prompt` that a framework's hook passes on."""

import inspect
from collections.abc import Callable, Collection, Iterable
from datetime import datetime
from typing import Any, Literal, TypedDict
from zoneinfo import ZoneInfo

from engram_client.errors import EngramError
from engram_client.owner_queries import FilesMode, RecallMode

PrivateMode = Literal["never", "when_asked", "always"]

TimeZone = str | ZoneInfo
"""A text is an IANA name, such as "Europe/Berlin", or an offset such as "+05:30"."""


class PromptOptions(TypedDict, total=False):
    """As in `Session.prompt`. The framework gives the format and the system prompt."""

    max_tokens: int
    cache_markers: bool | None
    memory_role: Literal["user", "system"] | None
    keep_tools: Collection[str]
    memory_tool: bool
    private: PrivateMode | None
    recall: RecallMode | None
    max_matches: int | None
    shared: Collection[str] | Callable[[Any], Collection[str]]
    """A function finds them in the context of a run, so that one agent can serve many users."""
    time_zone: TimeZone | Callable[[Any], TimeZone | None] | None
    """It can be such a function, too."""
    now: datetime | None
    today: bool | None
    profile: bool
    files: FilesMode | None
    on_error: Callable[[EngramError], object] | None
    """Lets a run go on while the node is away: it is called with the error, and the model gets the app's own messages.

    A request then waits two seconds at most. A wrong key or argument still stops the run.
    """


def check_prompt_options(options: PromptOptions) -> None:
    """Raise TypeError for an unknown option, which would otherwise fail only after the question is stored."""
    names = PromptOptions.__annotations__
    for name in options:
        if name not in names:
            raise TypeError(f"{name!r} is no option of this prompt; it takes {', '.join(names)}")
    on_error = options.get("on_error")
    if on_error is not None and (not callable(on_error) or inspect.iscoroutinefunction(on_error)):
        raise TypeError(
            f"on_error is {on_error!r:.200}; it takes a function that is not async, such as logging.warning"
        )


def resolve_prompt_options(options: PromptOptions, run_context: object) -> dict[str, Any]:
    """Return the arguments of `prompt` for one run."""
    of_prompt = {name: value for name, value in options.items() if name != "on_error"}
    return {name: value(run_context) if callable(value) else value for name, value in of_prompt.items()}


def list_names(names: Collection[str]) -> list[str]:
    """Return a collection as a list. Anything else is one name: a text is not its letters, and the node refuses a number."""
    return sorted(names) if isinstance(names, Iterable) and not isinstance(names, str) else [names]


def encode_set_options(
    keep_tools: Collection[str], shared: Collection[str], time_zone: TimeZone | None, **others: object
) -> dict[str, object]:
    """Return the fields of those options that are set."""
    others |= {"keep_tools": list_names(keep_tools), "shared": list_names(shared or ())}
    fields = {name: value for name, value in others.items() if value}
    if time_zone is not None:
        fields["time_zone"] = str(time_zone)
    return fields
