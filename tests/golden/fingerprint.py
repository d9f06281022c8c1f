"""A version's public interface as one checksum for each route, field, problem code, setting, metric, command and name of the Python client.

`python -m tests.golden.fingerprint` records it for the current version, in `versions/`. Descriptions are left out, and so are the
client's type annotations, whose text depends on the version of Python.
"""

import argparse
import ast
import hashlib
import inspect
import json
import re
import sys
from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property
from pathlib import Path
from typing import Any, Final, get_args

import engram
import engram_client.mem0
from engram_hooks.command import _build_parser as build_hooks_parser
from tests.golden.interface import PARTS, describe_command

COMMAND: Final = "python -m tests.golden.fingerprint"
RECORD: Final = Path(__file__).parent / "versions" / f"{engram.__version__}.txt"

ADAPTERS: Final = (
    "agent_framework", "anthropic", "google_adk", "langchain", "langgraph", "llama_index", "openai_agents", "pydantic_ai",
    "strands", "testing",
)  # fmt: skip
"""Modules of the client that are read as source, since importing them needs their frameworks."""

MEM0_NAMES: Final = ("Memory", "AsyncMemory", "MemoryClient", "AsyncMemoryClient")

_WORDING: Final = {"description", "summary", "title", "example", "examples", "tags", "externalDocs"}

Entries = Iterator[tuple[str, object]]


def compute_fingerprint(parts: Mapping[str, Any], others: Iterable[tuple[str, object]] = ()) -> dict[str, str]:
    """Return the checksums by name, of the `parts` that `interface.PARTS` names and of `others`."""
    entries = [
        *_describe_api(parts["openapi"]),
        *((f"problem {code}", status) for code, status in parts["problems"].items()),
        *((f"setting {name}", each) for group in parts["settings"].values() for name, each in group.items()),
        # The others come from Prometheus' client, and differ between platforms.
        *((f"metric {name}", each) for name, each in parts["metrics"].items() if name.startswith("engram")),
        *_describe_command("command engram", parts["commands"]),
        *others,
    ]
    return {name: hashlib.sha256(json.dumps(each, sort_keys=True).encode()).hexdigest()[:8] for name, each in entries}


def compute_current_fingerprint() -> dict[str, str]:
    parts = {name: describe() for name, describe in PARTS.items()}
    hooks = _describe_command("command engram-hooks", describe_command(build_hooks_parser()))
    return compute_fingerprint(parts, [*hooks, *((f"client {name}", each) for name, each in describe_client().items())])


def list_changes(old: Mapping[str, str], new: Mapping[str, str]) -> list[str]:
    return [
        f"{name} {'is new' if name not in old else 'is gone' if name not in new else 'has changed'}"
        for name in sorted({*old, *new})
        if old.get(name) != new.get(name)
    ]


def read_record() -> dict[str, str]:
    return dict(line.rsplit(" ", 1) for line in RECORD.read_text(encoding="utf-8").splitlines())


def _describe_api(document: Any) -> Entries:
    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            responses = operation["responses"].items()
            codes = {status: re.findall(r"`(\w+)`: ", each.get("description", "")) for status, each in responses}
            yield f"route {method.upper()} {path}", [_remove_wording(operation), codes]
    for kind, components in document["components"].items():
        for name, component in _remove_wording(components, has_names=True).items():
            fields = component.pop("properties", {})
            required = component.pop("required", ()) if fields else ()
            yield f"{kind.removesuffix('s')} {name}", component
            yield from ((f"field {name}.{field}", [each, field in required]) for field, each in fields.items())


def _remove_wording(value: Any, *, has_names: bool = False) -> Any:
    """Return a part of the OpenAPI document without its prose. If the keys are names, one may well be `description`."""
    if isinstance(value, list):
        return [_remove_wording(each) for each in value]
    if not isinstance(value, dict):
        return value
    return {
        key: _remove_wording(each, has_names=key == "properties" and not has_names)
        for key, each in value.items()
        if has_names or key not in _WORDING
    }


def _describe_command(name: str, command: Any) -> Entries:
    yield name, None
    for argument, about in command["arguments"].items():
        if argument not in {"-h", "--help"}:
            is_needed = argument in command["needs"] and about["values"] != "*"  # Pythons disagree about those
            yield f"{name} {argument}", [about, is_needed]
    for subcommand, below in command["commands"].items():
        yield from _describe_command(f"{name} {subcommand}", below)


def describe_client() -> dict[str, object]:
    """Return the client's public names, with the members of its classes and of those that they lead to."""
    described: dict[str, object] = {}
    pending = [(name, getattr(engram_client, name)) for name in engram_client.__all__]
    pending += [(f"mem0.{name}", getattr(engram_client.mem0, name)) for name in MEM0_NAMES]
    seen = {value for _, value in pending if inspect.isclass(value)}
    for name, value in pending:
        if not _is_internal_constructor(value):
            described[name] = _describe_value(value)
        if _is_own_class(value):
            pending += [(f"{name}.{member}", each) for member, each in _list_members(value).items()]
        for reached in _list_reached_classes(value):
            if reached not in seen:
                seen.add(reached)
                pending.append((reached.__name__, reached))
    for adapter in ADAPTERS:
        source = Path(engram_client.__file__).with_name(f"{adapter}.py").read_text(encoding="utf-8")
        described.update(_describe_source(adapter, ast.parse(source).body))
    return described


def _is_public(name: str) -> bool:
    return name == "__init__" or not name.startswith("_")


def _is_internal_constructor(value: object) -> bool:
    """Return whether it begins with a transport: such objects come from `Engram`, and users do not construct them."""
    is_constructor = inspect.isfunction(value) and value.__name__ == "__init__"
    return is_constructor and [*inspect.signature(value).parameters][1:2] == ["transport"]


def _is_own_class(value: object) -> bool:
    """Return whether it is a class of the client. The API's fields cover those of `wire`."""
    module = value.__module__ if inspect.isclass(value) else ""
    return module.startswith("engram_client.") and module != "engram_client.wire"


def _list_members(cls: type) -> dict[str, object]:
    members: dict[str, object] = {}
    for base in filter(_is_own_class, reversed(cls.__mro__)):
        members |= dict.fromkeys([*inspect.get_annotations(base), *_find_attributes(vars(base).get("__init__"))])
        members |= {name: _unwrap(value) for name, value in vars(base).items()}
    return {name: value for name, value in members.items() if _is_public(name)}


def _find_attributes(function: object) -> dict[str, object]:
    """Return the public attributes that a constructor sets, each with the class of its value if it calls one."""
    if (
        not inspect.isfunction(function)
        or function.__name__ != "__init__"
        or not function.__code__.co_filename.endswith(".py")
    ):
        return {}
    assignments = re.findall(r"self\.([a-z]\w*) = (\w*)", inspect.getsource(function))
    return {name: function.__globals__.get(called) for name, called in assignments}


def _unwrap(member: object) -> object:
    if isinstance(member, property):
        return member.fget
    return member.func if isinstance(member, cached_property) else getattr(member, "__func__", member)


def _list_reached_classes(value: object) -> list[Any]:
    """Return the client's classes that a function returns, or that a constructor makes attributes of."""
    if not inspect.isfunction(value):
        return []
    types = [value.__annotations__.get("return"), *_find_attributes(value).values()]
    for each in types:
        types += get_args(each)
    return list(filter(_is_own_class, types))


def _describe_value(value: object) -> object:
    if inspect.isclass(value):
        return [base.__name__ for base in value.__mro__ if issubclass(base, Exception)]
    if not inspect.isfunction(value):
        return None
    parameters = inspect.signature(value).parameters.values()
    return [
        inspect.iscoroutinefunction(value),
        [[each.name, each.kind.name, _describe_default(each.default)] for each in parameters],
    ]


def _describe_default(value: object) -> str:
    if value is inspect.Parameter.empty:
        return "required"
    return repr(value) if value is None or isinstance(value, int | float | str | tuple) else "an object"


def _describe_source(owner: str, statements: list[ast.stmt]) -> Entries:
    for statement in statements:
        if isinstance(statement, ast.ClassDef) and _is_public(statement.name):
            yield f"{owner}.{statement.name}", None
            yield from _describe_source(f"{owner}.{statement.name}", statement.body)
        elif isinstance(statement, ast.FunctionDef | ast.AsyncFunctionDef) and _is_public(statement.name):
            for node in ast.walk(statement.args):
                if isinstance(node, ast.arg):
                    node.annotation = None
            yield f"{owner}.{statement.name}", [type(statement).__name__, ast.unparse(statement.args)]


def main() -> None:
    parser = argparse.ArgumentParser(prog=COMMAND, description="Record the interface of the current version.")
    parser.add_argument("--replace", action="store_true", help="record it again; only before the version is released")
    if not parser.parse_args().replace and RECORD.exists():
        sys.exit(
            f"{engram.__version__} is recorded already. Raise the version, or pass --replace if it is not released."
        )
    lines = [f"{name} {checksum}\n" for name, checksum in sorted(compute_current_fingerprint().items())]
    RECORD.write_text("".join(lines), encoding="utf-8", newline="\n")


if __name__ == "__main__":
    main()
