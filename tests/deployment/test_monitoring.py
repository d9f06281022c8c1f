"""The dashboard and the alert rules ask for what engram exposes, and each alert is told in the runbook."""

import re
import shutil
import subprocess
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path

import pytest
import yaml

from engram.observability.metrics import Metrics
from tests.server_process import PROJECT
from tools.dashboard import PATH as DASHBOARD
from tools.dashboard import build_dashboard, render_dashboard

RULES = PROJECT / "deploy" / "prometheus" / "alerts.yml"
TESTS = RULES.with_name("alerts_test.yml")
UNITS = sorted((PROJECT / "deploy" / "systemd").iterdir())

OF_PROMETHEUS = {"namespace", "job", "instance", "le"}
OF_BUILD = {"version"}

promtool = pytest.mark.skipif(
    shutil.which("promtool") is None,
    reason="NOT CHECKED: alert rules; needs promtool (Debian: apt-get install prometheus)",
)


def exposed_metrics() -> Mapping[str, Collection[str]]:
    """Return the labels of each series, by its name."""
    return {
        name: {*collector._labelnames, *OF_PROMETHEUS, *OF_BUILD}  # noqa: SLF001 - nothing public tells them
        for collector, names in Metrics(version="1").registry._collector_to_names.items()  # noqa: SLF001
        if hasattr(collector, "_labelnames")
        for name in (*names, *(f"{name}_info" for name in names))
    }


def alerts() -> Mapping[str, str]:
    """Return the expression of each alert."""
    [group] = yaml.safe_load(RULES.read_text())["groups"]
    return {rule["alert"]: rule["expr"] for rule in group["rules"]}


def queries() -> Iterator[tuple[str, str]]:
    """Yield every query, with where it stands."""
    yield from alerts().items()
    for panel in build_dashboard()["panels"]:
        for target in panel.get("targets", []):
            yield panel["title"], target["expr"]


def test_each_query_asks_for_a_metric_with_labels_that_it_has() -> None:
    labels_by_metric = exposed_metrics()

    for location, query in queries():
        names = re.findall(r"\bengram_\w+", query)
        assert names or re.search(r"\b(up|process_\w+)\b", query), location
        for name in names:
            assert name in labels_by_metric, f"{location}: there is no {name}"
        labels = {*re.findall(r"(\w+)(?:=~|!=|=)\"", query), *_grouped(query)}
        assert labels <= set().union(*(labels_by_metric[name] for name in names), OF_PROMETHEUS), location


def _grouped(query: str) -> Iterator[str]:
    for names in re.findall(r"\b(?:by|on) \(([^)]*)\)", query):
        yield from re.findall(r"\w+", names)


def test_the_dashboard_is_what_its_source_makes() -> None:
    assert DASHBOARD.read_text() == render_dashboard(), "run: python -m tools.dashboard"


def test_no_panel_names_a_source_that_grafana_has_to_be_given() -> None:
    [source] = [each["name"] for each in build_dashboard()["templating"]["list"] if each["type"] == "datasource"]

    assert set(re.findall(r'"uid": "\$\{(\w+)\}"', DASHBOARD.read_text())) == {source}
    assert "__inputs" not in build_dashboard()


def test_panels_do_not_overlap() -> None:
    positions = [panel["gridPos"] for panel in build_dashboard()["panels"]]
    cells = [
        (x, y) for at in positions for x in range(at["x"], at["x"] + at["w"]) for y in range(at["y"], at["y"] + at["h"])
    ]

    assert len(cells) == len(set(cells))
    assert max(x for x, _ in cells) < 24


def test_runbook_documents_each_alert() -> None:
    text = (PROJECT / "docs" / "runbook.md").read_text()

    assert re.findall(r"^## (\w+)$", text, re.MULTILINE) == list(alerts())
    for name in alerts():
        assert f"runbook: docs/runbook.md#{name.lower()}\n" in RULES.read_text()


@pytest.mark.node
@promtool
@pytest.mark.parametrize("promtool_arguments", [("check", RULES), ("test", TESTS)], ids=["form", "meaning"])
def test_the_alerts_fire_when_something_is_wrong_and_only_then(promtool_arguments: tuple[str, Path]) -> None:
    verb, path = promtool_arguments

    done = subprocess.run(["promtool", verb, "rules", path], capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.skipif(
    shutil.which("systemd-analyze") is None,
    reason="NOT CHECKED: systemd's units; needs systemd (Debian: apt-get install systemd)",
)
@pytest.mark.parametrize("unit", UNITS, ids=lambda path: path.name)
def test_systemd_accepts_the_units(unit: Path) -> None:
    done = subprocess.run(["systemd-analyze", "verify", "--man=no", unit], capture_output=True, text=True, check=False)

    complaints = [line for line in done.stderr.splitlines() if "is not executable" not in line]
    assert [line for line in complaints if "engram" in line] == []
