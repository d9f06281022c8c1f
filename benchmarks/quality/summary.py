"""Summarizes several quality runs: their targets, one plot, and the metrics to keep.

python -m benchmarks.quality.summary OUT/longmemeval OUT/locomo OUT/beam OUT/speed --keep benchmarks/results/quality
"""

import argparse
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec
from rich.console import Console

from benchmarks.quality import plot
from benchmarks.quality.metrics import RetrievalMetrics, SpeedMetrics, read_metrics, read_speed
from benchmarks.quality.report import print_coverage, print_latencies, print_targets
from benchmarks.quality.results import to_pretty_json
from benchmarks.quality.targets import format_run_name


def main(arguments: Sequence[str]) -> int:
    """Show and keep; the exit code is 2 if there is nothing to show."""
    parser = argparse.ArgumentParser(prog="quality_summary", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("runs", type=Path, nargs="+", help="output folders of retrieval runs, and of quality_speed")
    parser.add_argument("--keep", type=Path, help="folder that the numbers and the picture are written to")
    parser.add_argument(
        "--plot", action=argparse.BooleanOptionalAction, default=True, help="draw recall against latency"
    )
    options = parser.parse_args(arguments)
    try:
        runs = {
            format_run_name(run): run for run in map(read_metrics, _find_files(options.runs, "*retrieval_metrics.json"))
        }
        speeds = [read_speed(path) for path in _find_files(options.runs, "speed_metrics.json")]
    except (OSError, msgspec.MsgspecError) as error:
        sys.stderr.write(f"quality_summary: {error}\n")
        return 2
    if not runs and not speeds:
        sys.stderr.write(f"quality_summary: no metrics of a run in {', '.join(map(str, options.runs))}\n")
        return 2
    console = Console()
    _print_summary(runs, speeds, console)
    if options.keep is not None:
        options.keep.mkdir(parents=True, exist_ok=True)
        for name, run in [*runs.items(), *(("speed", speed) for speed in speeds)]:
            (options.keep / f"{name.lower()}.json").write_bytes(to_pretty_json(run))
        drawn = options.plot and plot.plot_recall_vs_latency(runs, options.keep / "quality.png")
        console.print(f"written to {options.keep}: numbers{' and quality.png' if drawn else ''}", highlight=False)
    return 0


def _find_files(folders: Sequence[Path], pattern: str) -> list[Path]:
    return [path for folder in folders for path in sorted(folder.glob(pattern))]


def _print_summary(runs: Mapping[str, RetrievalMetrics], speeds: Sequence[SpeedMetrics], console: Console) -> None:
    for run in runs.values():
        print_coverage(run, console)
    for speed in speeds:
        print_latencies(speed, console)
    aims = {name: run.aims for name, run in runs.items()} | {f"{one.messages} stored": one.aims for one in speeds}
    print_targets(aims, console)
    checks = [one for listed in aims.values() for one in listed]
    console.print(f"{sum(one.is_met for one in checks)} of {len(checks)} aims met", highlight=False)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
