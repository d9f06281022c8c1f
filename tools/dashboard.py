"""Write the Grafana dashboard: `python tools/dashboard.py`.

Each panel is a line here: its title, what it shows, and what to do about it. Grafana's JSON repeats so much that nobody could
review it.
"""

import json
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

PATH = Path(__file__).parent.parent / "deploy" / "grafana" / "engram.json"

COLUMNS = 24
HEIGHT = 7

DATASOURCE = {"type": "prometheus", "uid": "${DS_PROMETHEUS}"}
"""The Prometheus data source that is selected on the dashboard."""

NODE_SELECTOR = '{job="$job", instance=~"$instance"}'


class Panel(NamedTuple):
    """One panel."""

    title: str
    description: str
    """What it shows, and what to do."""
    queries: Sequence[tuple[str, str]]
    """Each a query, in which `$nodes` stands for the labels of the selected nodes, and the legend of its lines."""
    unit: str = "short"
    width: int = 8
    kind: str = "timeseries"
    stacked: bool = False
    thresholds: Sequence[tuple[str, float]] = ()
    """Colours, each with the value from which it applies; the first also applies below its value."""


def quantile_query(share: float, metric: str, by: str = "") -> str:
    """Return the query for a quantile of a histogram, over all selected nodes together."""
    labels = "le" if not by else f"le, {by}"
    return f"histogram_quantile({share}, sum by ({labels}) (rate({metric}_bucket$nodes[$__rate_interval])))"


ROWS: Sequence[tuple[str, Sequence[Panel]]] = (
    (
        "Is it well?",
        (
            Panel(
                "Nodes up",
                "Nodes that answer Prometheus. One of three may be away; start it.",
                [('sum(up{job="$job"})', "up")],
                width=4, kind="stat", thresholds=[("red", 0), ("green", 1)],
            ),
            Panel(
                "Leader",
                "1 while one node leads. At 0 nothing can be written: GET /ready of each node says why.",
                [('max(engram_raft_is_leader{job="$job"})', "leads")],
                width=4, kind="stat", thresholds=[("red", 0), ("green", 1)],
            ),
            Panel(
                "Failed requests",
                "Answers of 500 and above, by status. 503 is about the node (it is told in /ready), 504 about an outcome that is "
                "not known: clients repeat both.",
                [(('sum by (status) (rate(engram_http_requests_total{job="$job", instance=~"$instance", status=~"5.."}'
                  "[$__rate_interval]))"), "{{status}}")],
                unit="reqps",
            ),
            Panel(
                "Entries behind",
                "What a read model has not applied yet. If it grows, reads lack new writes: look at the node's processor and disk.",
                [("max by (instance, projection) (engram_projection_lag_entries$nodes)", "{{projection}} {{instance}}")],
            ),
            Panel(
                "Work given up",
                "Vectors or summaries that were given up after their retries. `engram reembed` makes vectors up for.",
                [("sum by (work) (increase(engram_work_abandoned_total$nodes[1h]))", "{{work}}")],
                width=8,
            ),
            Panel(
                "Members away",
                "Members that the leader does not reach, and those that do not keep up with it. GET /cluster and GET /ready say why.",
                [("engram_raft_members_away$nodes", "{{instance}}"), ("engram_raft_is_stalled$nodes", "{{instance}} is stalled")],
            ),
            Panel(
                "Age of the last backup",
                "Since a backup was read from a node to its end.",
                [('time() - (max(max_over_time(engram_last_backup_timestamp_seconds{job="$job"}[14d])) > 0)', "age")],
                unit="s", kind="stat", thresholds=[("green", 0), ("orange", 172_800)],
            ),
        ),
    ),
    (
        "Agents",
        (
            Panel(
                "Requests",
                "Answers a second, by route.",
                [("sum by (method, route) (rate(engram_http_requests_total$nodes[$__rate_interval]))", "{{method}} {{route}}")],
                unit="reqps", stacked=True,
            ),
            Panel(
                "Time of a request",
                "Half, 95 and 99 of a hundred requests are answered within this.",
                [(quantile_query(share, "engram_http_request_duration_seconds"), f"p{share * 100:g}") for share in (0.5, 0.95, 0.99)],
                unit="s",
            ),
            Panel(
                "Slowest routes",
                "95 of a hundred requests are answered within this, by route.",
                [(quantile_query(0.95, "engram_http_request_duration_seconds", "method, route"), "{{method}} {{route}}")],
                unit="s",
            ),
            Panel(
                "Contexts",
                "Contexts a second.",
                [("sum(rate(engram_memory_context_requests_total$nodes[$__rate_interval]))", "contexts")],
                unit="reqps",
            ),
            Panel(
                "Time of a context",
                "To put one together, the search in it included.",
                [(quantile_query(share, "engram_context_duration_seconds"), f"p{share * 100:g}") for share in (0.5, 0.95, 0.99)],
                unit="s",
            ),
            Panel(
                "Reads by store",
                "The share of each read that a store served. With REDIS_URL, `primary` means that Redis was behind, slow or away, or lacked the chat.",
                [(("sum by (read, store) (rate(engram_store_reads_total$nodes[$__rate_interval])) / on (read) group_left "
                  "sum by (read) (rate(engram_store_reads_total$nodes[$__rate_interval]))"), "{{read}}: {{store}}")],
                unit="percentunit",
            ),
            Panel(
                "New messages",
                "Messages a second, by role; repeated ones do not count.",
                [("sum by (role) (rate(engram_memory_messages_added_total$nodes[$__rate_interval]))", "{{role}}")],
                stacked=True,
            ),
        ),
    ),
    (
        "Search",
        (
            Panel(
                "Time of a search, by stage",
                "Mean of each stage. `embed` is the embedder's server, `load` reads a session that was not in memory: a larger "
                "ENGRAM_RECALL_CACHE_MB helps.",
                [(("sum by (stage) (rate(engram_search_duration_seconds_sum$nodes[$__rate_interval])) / "
                  "sum by (stage) (rate(engram_search_duration_seconds_count$nodes[$__rate_interval]))"), "{{stage}}")],
                unit="s", stacked=True,
            ),
            Panel(
                "Time of the embedder",
                "95 of a hundred calls take no longer, by model.",
                [(quantile_query(0.95, "engram_memory_embedding_duration_seconds", "model"), "{{model}}")],
                unit="s",
            ),
            Panel(
                "Failures of the embedder",
                "Requests to its server that failed, each try. GET /ready has the reason; searches go by words meanwhile.",
                [("sum by (kind) (rate(engram_memory_embedding_failures_total$nodes[$__rate_interval]))", "{{kind}}")],
            ),
            Panel(
                "Messages without a vector",
                "They are found by their words only. If it grows, the embedder is slow or away.",
                [("max(engram_memory_embedding_queue_size$nodes)", "waiting")],
            ),
            Panel(
                "Left to move to another model",
                "What `engram reembed` has still to do. If it stands still above 0, GET /admin/reembed or /admin/reembed/records says why.",
                [("max(engram_reembedding_remaining$nodes)", "messages"), ("max(engram_embedding_pending_records$nodes)", "files and notes")],
            ),
            Panel(
                "Summaries",
                "Sessions that wait for a summary, and summaries made a minute.",
                [("max(engram_consolidation_queue_size$nodes)", "waiting"),
                 ("60 * sum(rate(engram_consolidations_total$nodes[$__rate_interval]))", "made a minute")],
            ),
        ),
    ),
    (
        "Log",
        (
            Panel(
                "Commits",
                "Entries a second that a majority has on its disks.",
                [("max(deriv(engram_raft_commit_index$nodes[$__rate_interval]))", "entries")],
            ),
            Panel(
                "Time to commit",
                "From the proposal of an entry to its commit. It is a flush here and, in a cluster, one on another node.",
                [(quantile_query(share, "engram_commit_duration_seconds"), f"p{share * 100:g}") for share in (0.5, 0.99)],
                unit="s",
            ),
            Panel(
                "Time of a flush",
                "No write is faster than the disk. Above 50 ms take a faster one, or one that nobody else uses.",
                [(quantile_query(share, "engram_log_fsync_duration_seconds", "instance"), f"p{share * 100:g} {{{{instance}}}}")
                 for share in (0.5, 0.99)],
                unit="s",
            ),
            Panel(
                "Entries a flush",
                "Writes that share a flush. It grows with the number of clients, and with a slow disk.",
                [(("sum(rate(engram_log_batch_entries_sum$nodes[$__rate_interval])) / "
                  "sum(rate(engram_log_batch_entries_count$nodes[$__rate_interval]))"), "entries")],
            ),
            Panel(
                "Leader changes",
                "Elections within five minutes. Without a restart they mean a slow network or disk, or too short an ENGRAM_ELECTION_MS.",
                [('max(increase(engram_raft_leader_changes_total{job="$job"}[5m]))', "changes")],
            ),
            Panel(
                "Room on the disk",
                "Below ENGRAM_DISK_RESERVE_MB writes are refused.",
                [("min by (instance, folder) (engram_disk_free_bytes$nodes)", "{{folder}} {{instance}}")],
                unit="bytes",
            ),
        ),
    ),
    (
        "Stores",
        (
            Panel(
                "Failures of LanceDB and Redis",
                "By what was tried. No request fails for one; GET /ready says what is wrong.",
                [("sum by (operation) (rate(engram_memory_long_term_store_errors_total$nodes[$__rate_interval]))", "LanceDB {{operation}}"),
                 ("sum by (operation) (rate(engram_memory_short_term_store_errors_total$nodes[$__rate_interval]))", "Redis {{operation}}")],
            ),
            Panel(
                "Time of LanceDB",
                "95 of a hundred calls take no longer.",
                [(quantile_query(0.95, "engram_memory_long_term_store_duration_seconds", "operation"), "{{operation}}")],
                unit="s",
            ),
            Panel(
                "Snapshots",
                "Snapshots of the nodes' own, and those that took the place of a log that was far behind.",
                [("sum(increase(engram_snapshot_build_total$nodes[5m]))", "own"),
                 ("sum(increase(engram_snapshot_install_total$nodes[5m]))", "of another node")],
            ),
        ),
    ),
    (
        "Process",
        (
            Panel("Memory", "Resident memory of each node.", [("process_resident_memory_bytes$nodes", "{{instance}}")], unit="bytes"),
            Panel(
                "Processor", "Cores in use.", [("rate(process_cpu_seconds_total$nodes[$__rate_interval])", "{{instance}}")],
            ),
            Panel(
                "Delay of the event loop",
                "How late 1 of 100 timers woke. Above 250 ms the node is too busy, or something blocks it.",
                [(quantile_query(0.99, "engram_event_loop_lag_seconds", "instance"), "{{instance}}")],
                unit="s",
            ),
            Panel("Open files", "Connections included.", [("process_open_fds$nodes", "{{instance}}")]),
            Panel(
                "Certificates",
                "For how long each is still valid. Renewed files are taken without a restart.",
                [("min by (instance, listener) (engram_tls_expires_seconds$nodes)", "{{listener}} {{instance}}")],
                unit="s",
            ),
            Panel(
                "Versions", "What runs.", [("count by (version) (engram_build_info$nodes)", "{{version}}")], kind="stat",
            ),
        ),
    ),
)  # fmt: skip


def build_dashboard() -> dict[str, Any]:
    """Return the dashboard in Grafana's JSON format."""
    return {
        "uid": "engram",
        "title": "engram",
        "tags": ["engram"],
        "schemaVersion": 39,
        "editable": True,
        "refresh": "30s",
        "time": {"from": "now-3h", "to": "now"},
        "templating": {"list": list(_template_variables())},
        "annotations": {"list": [_election_annotation()]},
        "panels": list(_lay_out_panels()),
    }


def _lay_out_panels() -> Iterator[dict[str, Any]]:
    y, number = 0, 0
    for title, panels in ROWS:
        number += 1
        yield {
            "id": number,
            "type": "row",
            "title": title,
            "collapsed": False,
            "gridPos": {"x": 0, "y": y, "w": COLUMNS, "h": 1},
            "panels": [],
        }
        x, y = 0, y + 1
        for panel in panels:
            if x + panel.width > COLUMNS:
                x, y = 0, y + HEIGHT
            number += 1
            yield _build_panel(panel, number, {"x": x, "y": y, "w": panel.width, "h": HEIGHT})
            x += panel.width
        y += HEIGHT


def _build_panel(panel: Panel, number: int, grid_position: dict[str, int]) -> dict[str, Any]:
    steps = [{"color": color, "value": value if at else None} for at, (color, value) in enumerate(panel.thresholds)]
    custom = {"fillOpacity": 20 if panel.stacked else 0, "stacking": {"mode": "normal" if panel.stacked else "none"}}
    defaults: dict[str, Any] = {"unit": panel.unit, "min": 0}
    if panel.kind == "timeseries":
        defaults["custom"] = {"showPoints": "never", **custom}
    if steps:
        defaults["thresholds"] = {"mode": "absolute", "steps": steps}
    return {
        "id": number,
        "type": panel.kind,
        "title": panel.title,
        "description": panel.description,
        "datasource": DATASOURCE,
        "gridPos": grid_position,
        "fieldConfig": {"defaults": defaults, "overrides": []},
        "targets": [
            {"refId": chr(ord("A") + at), "expr": query.replace("$nodes", NODE_SELECTOR), "legendFormat": legend}
            for at, (query, legend) in enumerate(panel.queries)
        ],
    }


def _template_variables() -> Iterator[dict[str, Any]]:
    # An input (`__inputs`) would be filled in only where somebody imports the file by hand, not where Grafana finds it in a folder.
    yield {
        "name": "DS_PROMETHEUS", "label": "Prometheus", "type": "datasource", "query": "prometheus", "refresh": 1, "current": {},
    }  # fmt: skip
    for name, query, is_multi in (
        ("job", "label_values(engram_build_info, job)", False),
        ("instance", 'label_values(engram_build_info{job="$job"}, instance)', True),
    ):
        yield {
            "name": name, "type": "query", "datasource": DATASOURCE, "query": {"query": query, "refId": name},
            "refresh": 2, "sort": 1, "multi": is_multi, "includeAll": is_multi, "current": {},
        }  # fmt: skip


def _election_annotation() -> dict[str, Any]:
    return {
        "name": "Elections",
        "datasource": DATASOURCE,
        "enable": True,
        "iconColor": "orange",
        "expr": 'max(changes(engram_raft_term{job="$job"}[1m])) > 0',
        "titleFormat": "a new term",
    }


def render_dashboard() -> str:
    """Return the file's text."""
    return json.dumps(build_dashboard(), indent=1, ensure_ascii=False) + "\n"


if __name__ == "__main__":
    PATH.write_text(render_dashboard(), encoding="utf-8")
