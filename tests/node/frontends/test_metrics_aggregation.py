"""The metrics of several processes, added up."""

import re

from prometheus_client.exposition import generate_latest

from engram.node.frontends.metrics_aggregation import AggregatedMetrics, samples_of
from engram.node.frontends.rpc_methods import COUNT
from engram.observability.metrics import Metrics


def shown(together: AggregatedMetrics) -> dict[str, float]:
    lines = generate_latest(together).decode().splitlines()
    return {name: float(value) for name, _, value in (line.rpartition(" ") for line in lines if line[0] != "#")}


def test_counters_and_histograms_are_sums_and_outlive_a_front() -> None:
    core, front = Metrics(version="1"), Metrics(version="1")
    together = AggregatedMetrics(core.registry)
    core.messages_added("user", 2)
    front.messages_added("user", 3)
    front.messages_added("tool", 1)
    core.context_duration_seconds.observe(0.001)
    front.context_duration_seconds.observe(0.3)
    core.raft_term.set(7)

    together.note(0, samples_of(front.registry))
    running = shown(together)
    together.end(0)
    ended = shown(together)

    for values in (running, ended):
        assert values['engram_memory_messages_added_total{role="user"}'] == 5
        assert values['engram_memory_messages_added_total{role="tool"}'] == 1
        assert values["engram_context_duration_seconds_count"] == 2
        assert values['engram_context_duration_seconds_bucket{le="0.01"}'] == 1
        assert values['engram_context_duration_seconds_bucket{le="+Inf"}'] == 2
        assert values["engram_raft_term"] == 7
    assert running["process_resident_memory_bytes"] > 1.5 * ended["process_resident_memory_bytes"]


def test_the_last_trace_of_any_process_stands_beside_a_bucket() -> None:
    core, front = Metrics(version="1"), Metrics(version="1")
    core.exposed = together = AggregatedMetrics(core.registry)
    core.context_duration_seconds.observe(0.3, {"trace_id": "a"})
    front.context_duration_seconds.observe(0.3, {"trace_id": "b"})
    front.search_duration_seconds.labels("rank").observe(0.3, {"trace_id": "c"})

    together.note(0, COUNT.told.decode(COUNT.told.encode(samples_of(front.registry))))

    def traces() -> list[str]:
        lines = core.render("application/openmetrics-text; version=1.0.0").body.decode()
        return re.findall(r"^engram_(?:context|search)\S+ .* # {trace_id=\"(.)\"} 0.3", lines, re.MULTILINE)

    assert traces() == ["b", "c"]
    core.context_duration_seconds.observe(0.3, {"trace_id": "d"})
    assert traces() == ["d", "c"]


def test_a_front_that_is_asked_again_counts_once() -> None:
    core, front = Metrics(version="1"), Metrics(version="1")
    together = AggregatedMetrics(core.registry)
    front.messages_added("user", 3)

    for _ in range(2):
        together.note(0, samples_of(front.registry))

    assert shown(together)['engram_memory_messages_added_total{role="user"}'] == 3
