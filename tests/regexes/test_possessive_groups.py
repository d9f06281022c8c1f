"""No regular expression of the node or the client meets the two bugs that `re` has had with possessive groups.

Before Python 3.11.5, `(?:ab?c)*+` keeps the characters of its last, failed round (CPython's gh-106052). Write
`(?>ab?c)*+`: it means the same, and a failed atomic group gives them back. `(?>(?:ab?c)*)` avoids the bug, too, but
needs some 100 bytes for each round. A single character or class, such as `[ab]*+`, is not affected.

Later versions, too, can report a wrong span for a capturing group inside a possessive one. Capture outside it.
"""

import importlib
import re
from collections.abc import Iterator
from typing import Any

import pytest

from tests.regexes.backtracking import Nodes, list_children
from tests.regexes.discovery import Regex, discover, modules, patterns_in
from tests.regexes.test_linear_time import BUILDERS

_parser = importlib.import_module("re._parser")

SAFE_BODIES = (["ATOMIC_GROUP"], ["LITERAL"], ["NOT_LITERAL"], ["IN"], ["ANY"])

NOT_ATOMIC = "write (?>…)*+ for (?:…)*+"
CAPTURES = "capture outside the possessive group"


def walk(nodes: Nodes) -> Iterator[tuple[str, Any]]:
    for kind, value in nodes:
        yield kind.name, value
        for child in list_children(kind.name, value):
            yield from walk(child)


def find_faults(pattern: re.Pattern[Any]) -> Iterator[str]:
    nodes = walk(_parser.parse(pattern.pattern, pattern.flags))
    for body in (value[-1] for kind, value in nodes if kind == "POSSESSIVE_REPEAT"):
        if [kind.name for kind, _ in body] not in SAFE_BODIES:
            yield NOT_ATOMIC
        if any(kind == "SUBPATTERN" and value[0] is not None for kind, value in walk(body)):
            yield CAPTURES


@pytest.mark.slow
def test_every_possessive_group_is_atomic_and_captures_nothing() -> None:
    regexes = [regex for module in modules() for regex in discover(module).regexes]
    regexes += [Regex(name, pattern) for name, built in BUILDERS.items() for pattern in patterns_in(built)]

    assert [f"{regex.name}: {fault}" for regex in regexes for fault in find_faults(regex.pattern)] == []


@pytest.mark.parametrize(
    ("pattern", "expected"),
    [
        (r"(?:ab?c)*+", [NOT_ATOMIC]),
        (r"x|(?=((?:a|bc){2,}+))", [NOT_ATOMIC]),
        (r"(?>a(?:bc)?+)++", [NOT_ATOMIC]),
        (r"(a)?(?(1)(?:bc)++)", [NOT_ATOMIC]),
        (r"(?>(a)|b)*+", [CAPTURES]),
        (r"((?>ab?c)*+)\w++.?+(?:ab)*", []),
    ],
)
def test_a_group_that_meets_a_bug_is_detected(pattern: str, expected: list[str]) -> None:
    assert list(find_faults(re.compile(pattern))) == expected


@pytest.mark.parametrize("pattern", [r"(?>ab?c)*+", r"(?>a(?!b)c)++", r"(?>a++c|x){1,3}+"])
def test_this_python_gives_back_the_failed_round_of_an_atomic_group(pattern: str) -> None:
    assert re.match(pattern, "acab")[0] == "ac"
