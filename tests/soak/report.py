"""The output of a soak run: progress lines while it runs, and tables at the end."""

from collections.abc import Iterator, Sequence
from itertools import chain

from rich.table import Table

from tests.soak.levels import compute_quarter_medians
from tests.soak.monitor import NodeMonitor
from tests.soak.tally import SoakCounters


def format_progress(at_s: float, tally: SoakCounters, nodes: Sequence[NodeMonitor]) -> str:
    """Return a one-line progress report."""
    usage = [
        f"{node.name} {sum(each[-1].memory_mib for each in node.long_lived_processes().values()):.0f} MiB, "
        f"{node.data_mib[-1]:.0f} MiB on disk"
        for node in nodes
        if node.data_mib
    ]
    requests, checked, refused = (counts.total() for counts in (tally.requests, tally.checked, tally.refused))
    summary = f"{at_s / 60:6.1f} min: {requests} requests, {checked} checks, {refused} asked again, {tally.violation_count} broken"
    return "; ".join([summary, *usage])


def build_tables(tally: SoakCounters, nodes: Sequence[NodeMonitor]) -> Iterator[Table]:
    """Yield a table of the requests and checks, and one of the nodes' resource usage."""
    counts = Table("requests", "", "checked", "", "asked again", "")
    columns = [counter.most_common() for counter in (tally.requests, tally.checked, tally.refused)]
    for row in range(max(map(len, columns))):
        cells = (column[row] if row < len(column) else ("", "") for column in columns)
        counts.add_row(*map(str, chain.from_iterable(cells)))
    yield counts
    levels = Table("process", "", "1/4", "1/2", "end", "second quarter", "last quarter")
    for node in nodes:
        for pid, samples in node.long_lived_processes().items():
            for what in samples[0]._fields:
                levels.add_row(
                    f"{node.name}, {node.titles[pid]}", what, *_format_levels([getattr(each, what) for each in samples])
                )
        levels.add_row(node.name, "data_mib", *_format_levels(node.data_mib))
    yield levels


def _format_levels(series: Sequence[float]) -> Iterator[str]:
    size = len(series)
    for value in (series[size // 4], series[size // 2], series[-1], *compute_quarter_medians(series)):
        yield f"{value:.0f}"
