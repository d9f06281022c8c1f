"""No regular expression of the node or the client takes more than linear time.

`re` holds the interpreter's lock while it matches, so one slow text stops a whole process. A pattern that fails here needs an
anchor, a lookbehind that keeps it from starting inside a run, a bound, or a class that excludes its own opening character.
"""

import re

import pytest

from engram.cli.ignore_rules import compile_glob
from engram.inference.instruction_scope import SCOPE_PHRASES, compile_latin_hint, compile_limit
from engram.learning.model_check import load_cases
from engram.projections.primary.text_scan import compile_exact
from engram.recall.files.selection import compile_name_pattern
from engram.recall.text import instructions
from tests.regexes.backtracking import find_slow_input
from tests.regexes.discovery import Regex, discover, modules, patterns_in

pytestmark = pytest.mark.long

BUILDERS = {
    "engram.cli.ignore_rules.compile_glob": [compile_glob(each, ignores_case=True) for each in ("**/*.log", "/a/**/b")],
    "engram.inference.instruction_scope.compile_latin_hint": [compile_latin_hint()],
    "engram.inference.instruction_scope.compile_limit": [compile_limit(language) for language in SCOPE_PHRASES],
    "engram.learning.model_check._matches": [
        re.compile(pattern, re.IGNORECASE)
        for case in load_cases()
        for patterns in (*(expected.patterns for expected in case.expected), *case.allowed)
        for pattern in patterns
    ],
    "engram.knowledge.extraction._compile_rule": [],  # its patterns are in a table of the module
    "engram.projections.primary.text_scan.compile_exact": [compile_exact(text) for text in ("a a b", "$", "café")],
    "engram.recall.files.selection.compile_name_pattern": [
        compile_name_pattern(name) for name in ("a.a", "2025/lease.pdf")
    ],
    "engram.recall.text.times.mentions._compile": [],  # their patterns are in tables of the modules
    "engram.recall.text.times.periods._compile_before": [],
    "engram.recall.text.instructions.compile_patterns": [
        instructions.compile_patterns(language) for language in instructions.ALL_PHRASES
    ],
}
"""Functions that compile patterns at run time, and what they return."""


def slow(regexes: list[Regex]) -> list[str]:
    attacks = [(regex, find_slow_input(regex)) for regex in regexes]
    return [f"{regex.name}: {regex.pattern} on {attack}" for regex, attack in attacks if attack]


@pytest.mark.slow
@pytest.mark.parametrize("module", modules())
def test_the_patterns_of_a_module_take_linear_time(module: str) -> None:
    assert slow(list(discover(module).regexes)) == []


@pytest.mark.slow
@pytest.mark.parametrize("builder", BUILDERS)
def test_patterns_built_at_run_time_take_linear_time(builder: str) -> None:
    assert slow([Regex(builder, pattern) for pattern in patterns_in(BUILDERS[builder])]) == []


@pytest.mark.slow
def test_every_function_that_builds_patterns_is_listed() -> None:
    assert {builder for module in modules() for builder in discover(module).builders} == BUILDERS.keys()


def test_patterns_are_found_in_variables_tables_and_functions() -> None:
    names = {regex.name for module in modules() for regex in discover(module).regexes}

    assert names >= {
        "engram.api.session_titles._WHITESPACE",
        "engram.knowledge.extraction._RULES",
        "engram.api.session_titles.shorten_text",
    }


@pytest.mark.slow
@pytest.mark.parametrize(
    ("pattern", "method"),
    [
        (r"(?:(?:no|más|no más) )*x", "match"),
        (r"(\w+\s?)+$", "match"),
        (r"\s+$", "findall"),
        (r'["„][^"]*"', "findall"),
        (r".*-e5-.*", "fullmatch"),
        (r"<a>.*?</a>", "findall"),
    ],
)
def test_a_pattern_that_backtracks_is_detected(pattern: str, method: str) -> None:
    assert find_slow_input(Regex("example", re.compile(pattern), frozenset({method})), 40_000, 0.02) is not None
