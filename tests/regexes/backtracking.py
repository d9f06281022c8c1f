"""Derives inputs on which a regular expression may backtrack, and measures its processor time on them.

A slow input has a prefix that reaches a repetition, many copies of what that matches, and an ending that makes the match fail.
"""

import importlib
import re
import signal
import time
from collections.abc import Iterator, Sequence
from functools import cache
from itertools import product
from typing import Any, NamedTuple, NoReturn

from tests.regexes.discovery import Regex

# The parser of `re` has no public name and no type stubs.
_parser, _compiler = importlib.import_module("re._parser"), importlib.import_module("re._compiler")

SCREENING_CHARACTERS = 2_000
SUSPECT_S = 0.000_5
"""Texts that take longer at the screening length are tried at full length. A busy machine only adds suspects."""
SUSPECTS_MAX = 3

CHARACTERS = 400_000
LIMIT_S = 3.0
"""For `CHARACTERS`. The slowest linear pattern takes 0.25 s; a quadratic one takes up to 8 * 10^10 steps, minutes."""

_ALPHABET = "a1 A.\n-_,:\"'é中\x00"
_ENDINGS = ("", "\x00", "\n!x")
_REPEATS = ("MAX_REPEAT", "MIN_REPEAT", "POSSESSIVE_REPEAT")
_SHORT_REPEAT = 8
_SAMPLES_MAX = 12

Nodes = Sequence[tuple[Any, Any]]


class Attack(NamedTuple):
    """A template for an input of any length."""

    prefix: str
    repeated: str
    ending: str

    def text(self, characters: int) -> str:
        """Return the input with a length of about `characters`."""
        return self.prefix + self.repeated * (characters // len(self.repeated)) + self.ending


def find_slow_input(regex: Regex, characters: int = CHARACTERS, limit_s: float = LIMIT_S) -> Attack | None:
    """Return a text of this length on which the pattern exceeds the limit, if one is found."""
    suspects = []
    for attack in _attacks(regex.pattern):
        took_s = _time_s(regex, attack.text(SCREENING_CHARACTERS), limit_s)
        if took_s >= limit_s:
            return attack
        if took_s > SUSPECT_S:
            suspects.append((took_s, attack))
    slowest = [attack for _, attack in sorted(suspects, reverse=True)[:SUSPECTS_MAX]]
    return next((attack for attack in slowest if _time_s(regex, attack.text(characters), limit_s) >= limit_s), None)


def _time_s(regex: Regex, text: str, limit_s: float) -> float:
    subject = text.encode() if isinstance(regex.pattern.pattern, bytes) else text
    previous = signal.signal(signal.SIGVTALRM, _interrupt)
    began_s = time.thread_time()
    try:
        # The timer counts all threads of the process, so it only ends the match; this thread's time decides.
        signal.setitimer(signal.ITIMER_VIRTUAL, 1.25 * limit_s)
        for method in regex.methods:
            getattr(regex.pattern, method)(subject)
    except TimeoutError:
        pass
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)
        signal.signal(signal.SIGVTALRM, previous)
    return time.thread_time() - began_s


def _interrupt(*_: object) -> NoReturn:
    raise TimeoutError


def _attacks(pattern: re.Pattern[Any]) -> list[Attack]:
    attacks: set[Attack] = set()
    for prefix, repeated in _repetitions(_parser.parse(pattern.pattern, pattern.flags), ""):
        attacks.update(Attack(prefix, repeated, ending) for ending in _ENDINGS)
        # A search starts again wherever the prefix occurs, and may read to the end from each.
        attacks.update(Attack("", prefix + repeated + gap, "\x00") for gap in ("", " "))
        attacks.add(Attack(prefix, prefix + repeated, "\x00"))
    return sorted(attacks)


def _repetitions(nodes: Nodes, prefix: str) -> Iterator[tuple[str, str]]:
    """Yield a (prefix, repeated text) pair for each long repetition and each sample that it matches."""
    openings: list[str] = []
    for position, (kind, value) in enumerate(nodes):
        if kind.name in _REPEATS and value[1] > _SHORT_REPEAT:
            samples = _samples(value[2])
            # `.*:.*` is slow on colons: what follows the repetition is repeated with it.
            following = _samples(nodes[position + 1 : position + 2])[:3] + _samples(nodes[position + 1 :])[:1]
            joined = map("".join, product(samples[:2], following))
            yield from ((prefix, sample) for sample in (*samples, *joined) if sample)
            # `[("][^"]*"` is slow only on the opening character that does not close.
            yield from ((opening, sample) for opening in openings for sample in samples[:1] if sample)
        for child in list_children(kind.name, value):
            yield from _repetitions(child, prefix)
        prefix, *openings = (prefix + sample for sample in _samples([(kind, value)])[:_SAMPLES_MAX])


def list_children(kind: str, value: Any) -> Sequence[Nodes]:
    """Return the parts of a node of a parsed pattern."""
    match kind:
        case "BRANCH":
            return list(value[1])
        case "GROUPREF_EXISTS":
            return [branch for branch in value[1:] if branch]
        case "ATOMIC_GROUP":
            return [value]
        case _:
            return [value[-1]] if kind in (*_REPEATS, "SUBPATTERN", "ASSERT", "ASSERT_NOT") else []


def _samples(nodes: Nodes) -> list[str]:
    """Return texts that the nodes match, ignoring lookarounds: the shortest, and those that differ from it in one node."""
    choices = [_choices(kind, value) for kind, value in nodes]
    first = [options[0] for options in choices]
    variants = [
        "".join([*first[:position], option, *first[position + 1 :]])
        for position, options in enumerate(choices)
        for option in options[1:]
    ]
    return list(dict.fromkeys(["".join(first), *variants]))


def _choices(kind: Any, value: Any) -> Sequence[str]:
    match kind.name:
        case "LITERAL":
            return [chr(value)]
        case "IN" | "ANY" | "NOT_LITERAL":
            return _characters(kind, tuple(value) if isinstance(value, list) else value)
        case "BRANCH" | "SUBPATTERN" | "ATOMIC_GROUP":
            return [sample for child in list_children(kind.name, value) for sample in _samples(child)]
        case name if name in _REPEATS:
            samples = _samples(value[2])[:_SAMPLES_MAX]
            return [samples[0] * value[0], *(sample * max(value[0], 1) for sample in samples)]
        case _:
            return [""]


@cache
def _characters(kind: Any, value: Any) -> Sequence[str]:
    """Return sample characters of a class: one of each common kind, and the first few that the class lists."""
    members = value if kind.name == "IN" else ()
    named = [
        chr(code if sort.name == "LITERAL" else code[0]) for sort, code in members if sort.name in ("LITERAL", "RANGE")
    ]
    matches = _compiler.compile(_parser.SubPattern(_parser.State(), [(kind, value)]), re.UNICODE).match
    return [character for character in dict.fromkeys([*_ALPHABET, *named[:4]]) if matches(character)] or ["a"]
