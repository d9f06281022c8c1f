"""Whatever was written against the released version works with this one: see the README's promise on versions."""

import copy
import sys
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

import pytest

from engram.api.schemas.resources import SessionView
from tests.golden.api_breaks import Json, find_api_breaks, find_removed_or_changed
from tests.golden.interface import PARTS
from tests.golden.releases import RELEASES, read_interface

MEANT: Final[Mapping[str, str]] = (
    {
        f"{view} in answers.metadata.*: may be array now": "only where a client sent one, which was refused before"
        for view in ("SessionView", "SessionView, now SessionMade,", "MessageView", "EventView")
    }
    | {
        f"Turn in answers.content: may be {kind} now": "only where a client sent calls or parts, which were refused or lost"
        for kind in ("array", "null")
    }
    | {
        f"SessionView, now SessionMade, in answers: {field!r} may be missing now": (
            "only where POST /sessions was not asked for the session: one schema says both"
        )
        for field in SessionView.__struct_fields__
    }
    | {
        f"GET /console/{{asset}}: path parameter 'asset': {limit}, was None": "it was a list of three names, which all fit"
        for limit in ("minLength is 1", "maxLength is 200")
    }
    | {"DeleteOp in requests: takes no other fields now": "a misspelt condition was ignored, and the delete went ahead"}
    | {"settings: SUMMARIZER_MODEL: default: None, was 'gpt-4o-mini'": "OpenAI ends that model; other servers keep it"}
    | {"commands: diff: needs: --session is gone": "`--namespace` may stand in its place; with it all is as it was"}
    | {
        f"{route}: {parameter}: integer is gone": "a text that takes an index, too; what is sent is the same"
        for route, parameters in {
            "GET /sessions/{session_id}/diff": ("query parameter 'from'", "query parameter 'to'"),
            **dict.fromkeys(
                (
                    *(
                        f"GET /sessions/{{session_id}}{rest}"
                        for rest in ("", "/messages", "/messages/{message_id}", "/context")
                    ),
                    *(f"GET /sessions/{{session_id}}{rest}" for rest in ("/core-memory", "/summaries")),
                    "POST /sessions/{session_id}/search",
                ),
                ("query parameter 'as_of'", "header parameter 'Engram-As-Of'"),
            ),
        }.items()
        for parameter in parameters
    }
)
"""What a comparison says, and why it breaks nothing that works: a result that was wrong, a description that was."""


def breaks(part: str, old: Any, new: Any) -> list[str]:
    """Return what of one part of the interface is gone, or means something else."""
    if part == "openapi":
        return find_api_breaks(old, new)
    return [*find_removed_or_changed(old, new), *(needed(old, new) if part == "commands" else ())]


def needed(old: Any, new: Any, name: str = "engram") -> Iterator[str]:
    """Yield the arguments that a command has to be given now."""
    yield from (f"{name} needs {argument}" for argument in new["needs"] if argument not in old["needs"])
    for below, command in old["commands"].items():
        if below in new["commands"]:
            yield from needed(command, new["commands"][below], f"{name} {below}")


@pytest.mark.parametrize("commit", RELEASES)
@pytest.mark.parametrize("part", PARTS)
def test_released_interface_is_still_supported(part: str, commit: str) -> None:
    if part == "metrics" and sys.platform != "linux":
        pytest.skip("it needs Linux: the metrics of a process come from /proc")
    unintended_breaks = [
        each for each in breaks(part, read_interface(part, commit), PARTS[part]()) if each not in MEANT
    ]

    assert unintended_breaks == [], "\n".join(unintended_breaks)


Change = Callable[[Json], object]


def schema(document: Json, name: str, *fields: str) -> Any:
    definition = document["components"]["schemas"][name]
    for field in fields:
        definition = definition["properties"][field]
    return definition


def operation(document: Json, method: str, path: str) -> Any:
    return document["paths"][path][method]


def parameter(document: Json, name: str) -> Any:
    return document["components"]["parameters"][name]


APPEND = ("post", "/sessions/{session_id}/messages")

API_BREAKS: list[tuple[Change, str]] = [
    (lambda api: api["paths"].pop("/sessions/{session_id}/context"), "GET /sessions/{session_id}/context is gone"),
    (lambda api: operation(api, *APPEND).update(operationId="append"), "operationId is 'append', was"),
    (lambda api: operation(api, *APPEND)["responses"].pop("204"), "204 is gone"),
    (lambda api: operation(api, "get", "/health").update(requestBody={"required": True, "content": {}}), "needs a body"),
    (lambda api: operation(api, *APPEND)["requestBody"]["content"].clear(), "body: application/json is gone"),
    (lambda api: operation(api, *APPEND)["responses"]["204"]["headers"].pop("Engram-Index"), "'Engram-Index' is gone"),
    (
        lambda api: operation(api, *APPEND)["responses"]["409"].update(description="`other`: Another."),
        "code 'message_conflict' is gone",
    ),
    (lambda api: parameter(api, "limit").update(name="size"), "query parameter 'limit' is gone"),
    (lambda api: parameter(api, "limit").update(required=True), "needs query parameter 'limit'"),
    (lambda api: parameter(api, "limit")["schema"].update(maximum=100), "maximum is 100, was 200"),
    (lambda api: parameter(api, "limit")["schema"].update(default=20), "default is 20, was 50"),
    (lambda api: parameter(api, "order")["schema"]["enum"].remove("desc"), "'desc' is gone"),
    (lambda api: parameter(api, "agent_id")["schema"].update(pattern="^[a-z]+$"), "no longer takes 'Z'"),
    (lambda api: schema(api, "NewMessage")["required"].append("name"), "NewMessage in requests: needs 'name'"),
    (lambda api: schema(api, "NewMessage")["properties"].pop("name"), "NewMessage in requests.name is gone"),
    (lambda api: schema(api, "NewMessage", "role")["enum"].remove("tool"), "NewMessage in requests.role: 'tool' is gone"),
    (lambda api: schema(api, "NewMessage", "content").update(maxLength=1000), "maxLength is 1000, was 262144"),
    (lambda api: schema(api, "NewMessage", "id")["anyOf"].pop(), "NewMessage in requests.id: null is gone"),
    (lambda api: schema(api, "NewMessage").update(additionalProperties=False), "takes no other fields now"),
    (lambda api: schema(api, "MessageView")["properties"].pop("name"), "MessageView in answers.name is gone"),
    (lambda api: schema(api, "MessageView")["required"].remove("name"), "'name' may be missing now"),
    (lambda api: schema(api, "MessageView", "index").update(type="string"), "MessageView in answers.index: integer is gone"),
    (lambda api: schema(api, "MessageView", "tokens").update(anyOf=[{"type": "integer"}, {"type": "null"}]), "may be null"),
    (lambda api: schema(api, "SessionView", "visibility")["enum"].remove("Shared"), "'Shared' is gone"),
]  # fmt: skip


@pytest.mark.parametrize(("change", "expected"), API_BREAKS)
def test_api_break_is_detected(change: Change, expected: str) -> None:
    changed = read_interface("openapi")
    change(changed)

    assert any(expected in each for each in find_api_breaks(read_interface("openapi"), changed))


API_ADDITIONS: dict[str, Change] = {
    "route": lambda api: api["paths"].update({"/more": api["paths"]["/health"]}),
    "problem": lambda api: operation(api, *APPEND)["responses"].update(
        {"507": {"description": "`disk_full`: No room."}}
    ),
    "parameter": lambda api: operation(api, *APPEND)["parameters"].append(
        {"in": "query", "name": "more", "schema": {}}
    ),
    "wider limit": lambda api: parameter(api, "limit")["schema"].update(maximum=1000),
    "wider pattern": lambda api: parameter(api, "agent_id")["schema"].update(pattern="^[^\\u0000]+$"),
    "value taken": lambda api: parameter(api, "order")["schema"]["enum"].append("random"),
    "field taken": lambda api: schema(api, "NewMessage")["properties"].update(tool_calls={"type": "array"}),
    "field not needed": lambda api: schema(api, "SearchQuery")["required"].remove("top_k"),
    "field answered": lambda api: schema(api, "MessageView")["properties"].update(tool_calls={"type": "array"}),
    "value answered": lambda api: schema(api, "MessageView", "role")["enum"].append("developer"),
}


@pytest.mark.parametrize("change", API_ADDITIONS.values(), ids=API_ADDITIONS)
def test_api_addition_is_not_a_break(change: Change) -> None:
    changed = read_interface("openapi")
    change(changed)

    assert changed != read_interface("openapi")
    assert find_api_breaks(read_interface("openapi"), changed) == []


@pytest.mark.parametrize(
    ("part", "change", "expected"),
    [
        ("settings", lambda told: told["settings"].pop("LOG_LEVEL"), "settings: LOG_LEVEL is gone"),
        ("settings", lambda told: told["old names"].pop("RUST_LOG"), "old names: RUST_LOG is gone"),
        (
            "settings",
            lambda told: told["settings"]["LOG_LEVEL"].update(default="debug"),
            "default: 'debug', was 'info'",
        ),
        ("settings", lambda told: told["settings"]["LOG_LEVEL"]["takes"].pop("off"), "LOG_LEVEL: takes: off is gone"),
        ("metrics", lambda told: told["engram_raft_term"].update(kind="counter"), "kind: 'counter', was 'gauge'"),
        ("problems", lambda told: told.update(overloaded=429), "overloaded: 429, was 503"),
        ("commands", lambda told: told["commands"].pop("check"), "commands: check is gone"),
        ("commands", lambda told: told["commands"]["serve"]["needs"].append("--port"), "engram serve needs --port"),
    ],
)
def test_other_interface_breaks_are_detected(part: str, change: Change, expected: str) -> None:
    changed = copy.deepcopy(read_interface(part))
    change(changed)

    assert [expected] == [each[-len(expected) :] for each in breaks(part, read_interface(part), changed)]
