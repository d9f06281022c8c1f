"""Finds what the pins lack on any Python and platform that they are for, by the markers in the packages' metadata.

pip resolves only for the Python that it runs on, and so misses that redis needs async-timeout before 3.11.3.
"""

import re
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from itertools import chain, product
from pathlib import Path
from typing import NamedTuple, TypedDict

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from packaging.version import Version

HERE = Path(__file__).parent
METADATA_PATH = HERE / "metadata.json"

PYTHONS = ("3.11", "3.12", "3.13", "3.14", "3.15")

PLATFORMS = (("Linux", "x86_64"), ("Linux", "aarch64"), ("Darwin", "x86_64"), ("Darwin", "arm64"))

MAIN_SETS = ("runtime", "build", "dev")
BASE_SETS = {"runtime": (), "build": ("runtime",), "dev": ("runtime", "build"), "release": (), "hermes": ()}
"""The sets that the Makefile installs a set on top of, where those are not `MAIN_SETS`."""

ACCEPTED_GAPS = {
    ("hermes-agent", "python"): "it has no version for 3.14 or later, so `make hosts` needs an earlier Python",
    ("networkx", "python"): "it excludes 3.14.1 for a bug of that release, so `make frameworks` needs another",
    ("pip-api", "pip"): "pip comes with the environment",
    ("strands-agents", "mcp"): "it excludes the newest mcp, though it works with it",
}
"""A package and what it requires, with the reason why the pins need not provide that."""


class Metadata(TypedDict):
    """A package's `Requires-Python` and `Requires-Dist`."""

    python: str
    requires: list[str]


class Target(NamedTuple):
    """A version of Python, such as 3.11.2, on a platform."""

    python: str
    system: str
    machine: str


class Need(NamedTuple):
    """A requirement of a package, as `name==version`. That of its interpreter has the name `python`."""

    package: str
    requirement: str


parse_requirement = cache(Requirement)


@cache
def parse_name(requirement: str) -> str:
    """Return the normalized name of the package in a pin or another requirement."""
    return canonicalize_name(parse_requirement(requirement).name)


def remove_marker(pin: str) -> str:
    """Return `name==version`."""
    return pin.partition(" ;")[0]


def read_pins() -> dict[str, list[str]]:
    """Return the pins of each set, with their markers."""
    pin = re.compile(r"^(\w.*) \\$", re.MULTILINE)
    return {path.stem: pin.findall(path.read_text()) for path in sorted(HERE.glob("*.txt"))}


def list_pythons(metadata: Mapping[str, Metadata]) -> list[str]:
    """Return the versions at which a marker can change its value, in order. Each stands for all up to the next."""
    versions = {f"{minor}.0" for minor in PYTHONS}
    for package in metadata.values():
        markers = [requirement.partition(";")[2] for requirement in package["requires"]]
        for minor, patch in re.findall(r"(3\.\d+)\.(\d+)", " ".join([package["python"], *markers])):
            if minor in PYTHONS:
                versions |= {f"{minor}.{patch}", f"{minor}.{int(patch) + 1}"}
    return sorted(versions, key=Version)


def find_gaps(name: str, sets: Mapping[str, Sequence[str]], metadata: Mapping[str, Metadata]) -> dict[Need, set[str]]:
    """Return the needs that a set leaves unmet, each with those of `list_pythons` on which it does."""
    return {
        need: pythons
        for need, pythons in check_needs(name, sets, metadata).items()
        if pythons and (parse_name(need.package), parse_name(need.requirement)) not in ACCEPTED_GAPS
    }


def check_needs(name: str, sets: Mapping[str, Sequence[str]], metadata: Mapping[str, Metadata]) -> dict[Need, set[str]]:
    """Return all that a set needs on any target, each with the Pythons on which it is unmet."""
    pins = [pin for each in (*BASE_SETS.get(name, MAIN_SETS), name) for pin in sets[each]]
    names = set(map(parse_name, sets[name]))
    roots = [*sets[name], *(each for each in _read_declared_requirements() if parse_name(each) in names)]
    needs: dict[Need, set[str]] = {}
    for python, platform in product(list_pythons(metadata), PLATFORMS):
        target = Target(python, *platform)
        installed = {parse_name(pin): remove_marker(pin) for pin in pins if _applies(pin, target)}
        available = installed | {"python": f"python=={python}"}
        for need in _follow_requirements(roots, installed, metadata, target):
            unmet_on = needs.setdefault(need, set())
            if not _is_met(need.requirement, available.get(parse_name(need.requirement))):
                unmet_on.add(python)
    return needs


def _follow_requirements(
    roots: Sequence[str], installed: Mapping[str, str], metadata: Mapping[str, Metadata], target: Target
) -> Iterator[Need]:
    pending = [root for root in roots if _applies(root, target)]
    visited: set[tuple[str, str]] = set()
    while pending:
        requirement = pending.pop()
        package = installed.get(parse_name(requirement))
        for extra in ("", *parse_requirement(requirement).extras):
            if package is None or (package, extra) in visited:
                continue
            visited.add((package, extra))
            required = [each for each in metadata[package]["requires"] if _applies(each, target, extra)]
            pending += required
            yield Need(package, f"python{metadata[package]['python']}")
            yield from (Need(package, each) for each in required)


@cache
def _read_declared_requirements() -> list[str]:
    """Return what the server and the client ask for. Unlike the pins, that names extras: `redis[hiredis]`."""
    lists = []
    for folder in (HERE.parent, HERE.parent / "client"):
        document = tomllib.loads((folder / "pyproject.toml").read_text())
        lists.append(document["project"]["dependencies"])
        lists += document["project"]["optional-dependencies"].values()
        lists += document.get("dependency-groups", {}).values()
    return [each for each in chain(*lists) if isinstance(each, str)]


@cache
def _is_met(requirement: str, pin: str | None) -> bool:
    versions = parse_requirement(requirement).specifier
    return pin is not None and versions.contains(pin.partition("==")[2], prereleases=True)


@cache
def _applies(requirement: str, target: Target, extra: str = "") -> bool:
    marker = parse_requirement(requirement).marker
    if marker is None:
        return True
    environment = {
        "python_version": target.python.rpartition(".")[0],
        "python_full_version": target.python,
        "implementation_version": target.python,
        "os_name": "posix",
        "sys_platform": target.system.lower(),
        "platform_system": target.system,
        "platform_machine": target.machine,
        "extra": extra,
    }
    return marker.evaluate(environment)


def build_marker(needed_on: set[str], pythons: Sequence[str]) -> str:
    """Return the ending of a pin that limits it to the range of `pythons` in which it is needed. It may be empty."""
    positions = [pythons.index(python) for python in needed_on]
    start = min(positions)
    end = max(positions) + 1
    bounds = []
    if start > 0:
        bounds.append(f"python_full_version >= '{pythons[start]}'")
    if end < len(pythons):
        bounds.append(f"python_full_version < '{pythons[end]}'")
    return f" ; {' and '.join(bounds)}" if bounds else ""
