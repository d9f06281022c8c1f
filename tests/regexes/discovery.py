"""Finds the regular expressions of the node and the client, and how each is used."""

import ast
import gc
import importlib
import re
from collections.abc import Iterator, Sequence
from functools import cache
from pathlib import Path
from types import BuiltinMethodType, ModuleType
from typing import Any, NamedTuple

PROJECT = Path(__file__).parents[2]
PACKAGES = (PROJECT / "engram", PROJECT / "client" / "engram_client", PROJECT / "client" / "engram_hooks")

_ANCHORED = frozenset({"match", "fullmatch"})
_FLAGS_POSITION = {"compile": 1, "split": 3, "sub": 4, "subn": 4} | dict.fromkeys(
    ("match", "fullmatch", "search", "findall", "finditer"), 2
)
_IMPORTS_RE = re.compile(r"^ *(?:import|from) re\b", re.MULTILINE)


class Regex(NamedTuple):
    """A pattern, named after its module and variable, or after the function that contains it."""

    name: str
    pattern: re.Pattern[Any]
    methods: frozenset[str] = frozenset({"findall"})
    """`match` or `fullmatch` if the module uses nothing else; `findall`, which tries every position, otherwise."""


class Discovery(NamedTuple):
    """The regular expressions found in one module."""

    regexes: Sequence[Regex]
    builders: Sequence[str]
    """Functions that compile a pattern from their arguments or variables."""


@cache
def modules() -> dict[str, Path]:
    """Return the modules that import `re`, by name."""
    return {
        ".".join(path.relative_to(package.parent).with_suffix("").parts).removesuffix(".__init__"): path
        for package in PACKAGES
        for path in sorted(package.rglob("*.py"))
        if _IMPORTS_RE.search(path.read_text())
    }


@cache
def discover(module_name: str) -> Discovery:
    """Return the patterns in a module's variables, however deep in tables, and those written in its classes and functions."""
    module, tree = importlib.import_module(module_name), ast.parse(modules()[module_name].read_text())
    assigned = {node.id for node in ast.walk(tree) if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)}
    regexes = [
        Regex(f"{module_name}.{name}", pattern, _methods(tree, name) if pattern is value else frozenset({"findall"}))
        for name, value in vars(module).items()
        if name in assigned
        for pattern in patterns_in(value)
    ]
    for owner in (node for node in ast.walk(tree) if isinstance(node, ast.ClassDef)):
        for attribute in (node for node in owner.body if isinstance(node, ast.Assign | ast.AnnAssign)):
            regexes += _written_in(attribute, f"{module_name}.{owner.name}", module)
    builders = []
    for function in ast.walk(tree):
        if isinstance(function, ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda):
            name = f"{module_name}.{getattr(function, 'name', 'lambda')}"
            try:
                regexes += _written_in(function, name, module)
            except NameError:
                builders.append(name)
    return Discovery(regexes, builders)


def patterns_in(value: object) -> Iterator[re.Pattern[Any]]:
    """Yield the patterns in containers, in the product's own objects, and of bound methods."""
    pending, seen = [value], set()
    while pending:
        item = pending.pop()
        if isinstance(item, re.Pattern):
            yield item
        elif id(item) not in seen and (
            isinstance(item, tuple | list | dict | set | frozenset | BuiltinMethodType)
            or type(item).__module__.startswith(("engram", "functools"))
        ):
            seen.add(id(item))
            pending += gc.get_referents(item)


def _methods(tree: ast.Module, name: str) -> frozenset[str]:
    nodes = list(ast.walk(tree))
    uses = [node for node in nodes if isinstance(node, ast.Name) and node.id == name and isinstance(node.ctx, ast.Load)]
    methods = [node.attr for node in nodes if isinstance(node, ast.Attribute) and node.value in uses]
    is_anchored = uses and len(methods) == len(uses) and _ANCHORED.issuperset(methods)
    return frozenset(methods if is_anchored else ["findall"])


def _written_in(code: ast.AST, name: str, module: ModuleType) -> Iterator[Regex]:
    def evaluate(node: ast.expr) -> Any:
        return eval(ast.unparse(node), vars(module))

    for node in ast.walk(code):
        match node:
            case ast.Call(ast.Attribute(ast.Name("re"), method), arguments, keywords) if method in _FLAGS_POSITION:
                flags = [
                    *arguments[_FLAGS_POSITION[method] :],
                    *(each.value for each in keywords if each.arg == "flags"),
                ]
                pattern = re.compile(evaluate(arguments[0]), *map(evaluate, flags))
                yield Regex(name, pattern, frozenset({method if method in _ANCHORED else "findall"}))
