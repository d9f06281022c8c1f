"""The docs describe the whole public interface, and nothing that does not exist."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import get_args

import msgspec
import pytest
from prometheus_client import Info, ProcessCollector

from engram import errors
from engram.api.http.responses import PROBLEMS
from engram.api.routes import ROUTES
from engram.cli.arguments import build_parser
from engram.events import Event
from engram.observability.metrics import Metrics
from engram.settings.catalog import OLD_NAMES, SETTINGS

PROJECT = Path(__file__).parents[1]
DOCS = PROJECT / "docs"
FOLDERS = ("", "docs", "benchmarks", "client", "tests", "tests/everyday")
PAGES = sorted(page for folder in FOLDERS for page in (PROJECT / folder).glob("*.md"))

NAMING = ("engram", "client", "deploy", "examples", "tests", "tools", "scripts", "benchmarks")
"""Folders whose files refer to pages of the manual, such as `docs/api.md`."""

COMMON_FIELDS = ("session_id", "at_ms", "tenant", "clock_back", "by", "reach")


def rows(name: str, section: str = "") -> Iterator[list[str]]:
    """Yield the cells of each table row of a page, or of one section, whose first cell is a name in backticks."""
    text = (DOCS / name).read_text()
    if section:
        text = text.partition(f"\n## {section}\n")[2].partition("\n## ")[0]
    for line in text.splitlines():
        if line.startswith("| `"):
            yield [cell.strip() for cell in line.strip("|").split("|")]


def documented_names(name: str) -> list[str]:
    """Return the names in backticks in the first column of a page's tables, in order."""
    return [cells[0].strip("`") for cells in rows(name)]


class TestSettings:
    def test_every_setting_is_documented_once(self) -> None:
        assert sorted(documented_names("settings.md")) == sorted([*(setting.name for setting in SETTINGS), *OLD_NAMES])

    def test_documented_defaults_match_the_code(self) -> None:
        documented = {cells[0].strip("`"): cells[1] for cells in rows("settings.md")}

        for setting in SETTINGS:
            if setting.default is None:
                assert documented[setting.name] != "empty", setting.name
            elif setting.default in ({}, frozenset()):
                assert documented[setting.name] == "empty", setting.name
            else:
                assert setting.parse(documented[setting.name]) == setting.default, setting.name

    def test_old_setting_names_are_documented_with_their_replacements(self) -> None:
        documented = {cells[0].strip("`"): cells[1] for cells in rows("settings.md")}

        assert {old: documented[old] for old in OLD_NAMES} == OLD_NAMES


class TestMetrics:
    def test_every_metric_is_documented_with_its_labels_and_kind(self) -> None:
        assert {cells[0].strip("`"): cells[1] for cells in rows("metrics.md")} == dict(self.declared())

    def declared(self) -> Iterator[tuple[str, str]]:
        for metric in vars(Metrics(version="0")).values():
            labels = getattr(metric, "_labelnames", None)
            if isinstance(metric, ProcessCollector) or labels is None:
                continue
            [family] = metric.describe()
            suffix, kind = {"counter": ("_total", "counter"), "info": ("_info", "gauge")}.get(
                family.type, ("", family.type)
            )
            label_names = sorted(metric._value) if isinstance(metric, Info) else list(labels)  # noqa: SLF001
            yield family.name + suffix + (f"{{{','.join(label_names)}}}" if label_names else ""), kind


class TestEvents:
    def test_every_event_is_documented_with_its_fields(self) -> None:
        documented = {cells[0].strip("`"): list(filter(None, cells[1].split(", "))) for cells in rows("events.md")}

        assert documented == {
            kind.__name__: [name for name in kind.__struct_fields__ if name not in COMMON_FIELDS]
            for kind in get_args(Event)
            if issubclass(kind, msgspec.Struct)
        }


class TestErrors:
    def test_every_error_code_is_documented_with_its_status(self) -> None:
        documented = {cells[0].strip("`"): int(cells[1]) for cells in rows("api.md", "Errors")}
        fatal = self.codes(errors.FatalError)

        assert {code: status for code, status in documented.items() if code not in fatal} == {
            code: kind.status for code, kind in PROBLEMS.items()
        }
        assert fatal <= documented.keys()

    def test_every_code_that_an_error_can_have_has_a_status(self) -> None:
        error_codes = (
            self.codes(errors.RequestError) | self.codes(errors.UnavailableError) | {errors.TimedOutError.code}
        )

        assert error_codes - {errors.RequestError.code} <= PROBLEMS.keys()

    def codes(self, base: type[errors.EngramError]) -> set[str]:
        """Return the codes of the subclasses of `base` in `engram.errors`, which holds the errors that cross packages."""
        kinds = [kind for kind in vars(errors).values() if isinstance(kind, type) and issubclass(kind, base)]
        return {kind.code for kind in kinds if kind is not base}


class TestRoutes:
    def test_documented_routes_match_the_api(self) -> None:
        documented = {
            f"{method} {path}"
            for method, path in re.findall(r"\b(GET|POST|PUT|PATCH|DELETE) (/[^\s`?|]*)", (DOCS / "api.md").read_text())
        }

        assert {route_shape(route) for route in documented} == {
            route_shape(f"{route.method} {route.path}") for route in ROUTES
        }


def route_shape(route: str) -> str:
    """Return `route` without the names of its placeholders, since the page may name an id differently."""
    return re.sub(r"\{[^}]*\}", "{}", route)


def anchors(page: Path) -> set[str]:
    """Return the anchors that GitHub generates for the headings of `page`."""
    prose = re.sub(r"^```.*?^```$", "", page.read_text(), flags=re.MULTILINE | re.DOTALL)
    headings = re.findall(r"^#+ (.+)$", prose, re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def link_resolves(target: Path, anchor: str) -> bool:
    """Return whether `target` exists and, if `anchor` is given, has that heading."""
    return target.exists() and (not anchor or anchor in anchors(target))


class TestPages:
    @pytest.mark.parametrize("page", PAGES, ids=lambda page: page.relative_to(PROJECT).as_posix())
    def test_links_resolve(self, page: Path) -> None:
        links = re.findall(r"\]\((?!https?://)([^)#\s]*)#?([^)\s]*)\)", page.read_text())

        assert [link for link in links if not link_resolves(page.parent / link[0] if link[0] else page, link[1])] == []

    @pytest.mark.slow
    def test_pages_referenced_by_other_files_exist(self) -> None:
        files = [path for folder in NAMING for path in (PROJECT / folder).rglob("*") if path.suffix != ".js"]
        files = [path for path in files if path.is_file() and "golden" not in path.parts]
        files += [PROJECT / ".env.example", PROJECT / "Makefile", PROJECT / "CHANGELOG.md", *PROJECT.glob("*.yml")]
        named = {
            link for path in files for link in re.findall(rb"\bdocs/([a-z-]+\.md)(?:#([a-z0-9-]+))?", path.read_bytes())
        }

        assert len(named) > 10
        assert [(page, at) for page, at in named if not link_resolves(DOCS / page.decode(), at.decode())] == []

    @pytest.mark.parametrize("page", PAGES, ids=lambda page: page.relative_to(PROJECT).as_posix())
    def test_every_make_target_that_is_named_exists(self, page: Path) -> None:
        targets = set(re.findall(r"^([a-z-]+):", (PROJECT / "Makefile").read_text(), re.MULTILINE))

        assert set(re.findall(r"`make ([a-z-]+)", page.read_text())) <= targets

    def test_the_commands_are_those_of_the_command_line(self) -> None:
        help_text = build_parser("0").format_help()

        assert {name.split()[1] for name in documented_names("cli.md")} == set(
            re.findall(r"^ {4}([a-z-]+) ", help_text, re.MULTILINE)
        )
