"""Render `metrics.md` from the declarations of the metrics."""

from collections import defaultdict
from collections.abc import Iterator
from inspect import get_annotations

from engram.observability.metrics import Metrics
from tools.reference.markup import join_page, render_table

_INTRODUCTION = """\
`GET /metrics` responds in Prometheus's text format, or in OpenMetrics if the `Accept` header asks for it. The standard `process_*`
metrics are included. The [runbook](runbook.md) says which metrics to alert on, and what to do.

Label values come from fixed lists or are names of tenants, never text or ids from a client. With [traces](operations.md#opentelemetry), the
OpenMetrics histograms of requests, contexts, searches and embeddings have exemplars with trace ids. Prometheus stores them if it runs
with `--enable-feature=exemplar-storage`."""

_PREFIXES_BY_SECTION = {
    "Memory and search": ("memory_", "context_", "search_", "reembedding_", "work_"),
    "Summaries and notes": ("consolidation", "messages_consolidated", "summar", "learning_"),
    "Log and read models": (
        *("raft_", "snapshot_", "history_", "log_", "commit_", "projection_", "read_model_", "verify_"),
    ),
    "Requests": ("http_", "tenant_"),
    "Node": ("",),
}
"""A metric is listed in the first section that has a prefix of its name."""


def render_page() -> str:
    """Return the text of the page."""
    rows = defaultdict(list)
    for name, kind, labels, help_text in sorted(_list_metrics()):
        section = next(title for title, prefixes in _PREFIXES_BY_SECTION.items() if name.startswith(prefixes))
        label_list = f", by {', '.join(f'`{label}`' for label in labels)}" if labels else ""
        rows[section].append((f"`engram_{name}`<br>{kind}{label_list}", help_text))
    blocks = ["# Metrics", _INTRODUCTION]
    for section in _PREFIXES_BY_SECTION:
        blocks += [f"## {section}", render_table(("Metric, type and labels", "Meaning"), rows[section])]
    return join_page(blocks)


def _list_metrics() -> Iterator[tuple[str, str, list[str], str]]:
    """Yield each metric's name without `engram_`, its type, its labels and its help text."""
    for name, declared in get_annotations(Metrics).items():
        help_text, *labels = (item for item in declared.__metadata__ if isinstance(item, str))
        yield name, declared.__origin__.__name__.lower(), labels, help_text
    [build_info] = Metrics(version="0").build_info.collect()
    yield "build_info", "gauge", sorted(build_info.samples[0].labels), build_info.documentation
