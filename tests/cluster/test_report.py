"""How drill results are saved and printed."""

from pathlib import Path

import msgspec
import pytest
from rich.console import Console

from tests.cluster import report
from tests.cluster.context import RoundResult
from tests.cluster.report import DrillResult
from tests.machine_load import MachineLoad

BUSY = MachineLoad(cores=2, runnable_mean=14.5, runnable_max=17, free_share=0.13)
TIMEOUT = "WaitTimeoutError: not within 30 s: a leader stays long enough to accept a write"


def outcome(drill: str = "kill-leader", *, election_ms: int = 100, first_write_ms: float = 90.0) -> DrillResult:
    round_ = RoundResult(first_write_ms=first_write_ms, gap_ms=120.0, slowest_write_ms=600.0)
    return DrillResult(
        drill=drill,
        heartbeat_ms=15,
        election_ms=election_ms,
        seed=1,
        acknowledged=1234,
        digests_equal=True,
        rounds=[round_, round_],
    )


def render_table(*outcomes: DrillResult) -> str:
    console = Console(width=250, color_system=None)
    with console.capture() as capture:
        console.print(report.build_table(outcomes))
    return capture.get()


def test_passed_drill_is_reported_with_its_times() -> None:
    line = next(line for line in render_table(outcome()).splitlines() if "kill-leader" in line)

    assert [cell.strip() for cell in line.strip("│ ").split("│")] == [
        "kill-leader", "15/100", "2", "1,234", "0", "0", "0/0", "yes", "90 / 90 / 90", "120", "600", "ok",
    ]  # fmt: skip


def test_skipped_drill_is_reported_with_reason() -> None:
    skipped = DrillResult(drill="full-disk", heartbeat_ms=15, election_ms=100, seed=1, skipped="it takes root")

    assert skipped.has_passed
    assert "it takes root" in render_table(skipped)


@pytest.mark.parametrize("broken", [{"digests_equal": False}, {"problems": ["lost: node 1: s-1/m1"]}])
def test_any_problem_marks_drill_as_broken(broken: dict[str, object]) -> None:
    wrong = msgspec.structs.replace(outcome(), **broken)

    assert not wrong.has_passed
    assert "BROKEN" in render_table(wrong)


@pytest.mark.parametrize(
    ("changes", "verdict"),
    [
        ({}, "OVERLOADED"),
        ({"acknowledged": 0, "digests_equal": False}, "OVERLOADED"),
        ({"load": MachineLoad(cores=2, runnable_mean=0.2, runnable_max=3, free_share=0.98)}, "BROKEN"),
        *(({count: 1}, "BROKEN") for count in ("lost", "duplicates", "disordered", "altered", "stale_reads")),
        ({"digests_equal": False}, "BROKEN"),
        ({"problems": [TIMEOUT, "node 2 ended with exit code 1"]}, "BROKEN"),
        ({"problems": ["WaitTimeoutError: not within 60 s: no node has the note"]}, "BROKEN"),
    ],
)
def test_load_explains_only_slow_progress_and_lets_nothing_pass(changes: dict[str, object], verdict: str) -> None:
    failed = msgspec.structs.replace(outcome(), **{"problems": [TIMEOUT], "load": BUSY, **changes})

    assert not failed.has_passed
    assert verdict in render_table(failed)
    assert f"{failed.load.runnable_mean} other processes wanted its 2 cores" in report.format_notes(failed)[-1]


def test_problem_is_listed_in_notes() -> None:
    wrong = msgspec.structs.replace(outcome(), problems=["lost: node 1: s-1/m1"], notes={"terms": [1.0, 3.0, 2.0]})

    assert report.format_notes(wrong) == [
        "kill-leader: terms: 2.0 / 3.0 / 3.0",
        "kill-leader: PROBLEM: lost: node 1: s-1/m1",
    ]


def test_later_result_replaces_earlier_one(tmp_path: Path) -> None:
    path = tmp_path / "results" / "drill.json"
    report.write_results(path, {"cores": "2"}, [outcome(), outcome("stop-leader"), outcome(election_ms=300)])
    later = outcome(first_write_ms=50.0)

    merged = report.merge_results(path, [later])

    assert merged == [outcome("stop-leader"), outcome(election_ms=300), later]


def test_skipped_drill_does_not_replace_a_result(tmp_path: Path) -> None:
    path = tmp_path / "drill.json"
    report.write_results(path, {}, [outcome()])
    skipped = msgspec.structs.replace(outcome(), skipped="it takes root")

    assert report.merge_results(path, [skipped]) == [outcome()]
