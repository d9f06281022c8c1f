"""The metrics of several processes, added up."""

import re

import pytest
from prometheus_client.exposition import generate_latest

from engram.node.frontends.metrics_aggregation import AggregatedMetrics, collect_samples
from engram.node.frontends.rpc_methods import COLLECT_METRICS
from engram.observability.metrics import Metrics


def scrape_values(aggregated: AggregatedMetrics) -> dict[str, float]:
    lines = generate_latest(aggregated).decode().splitlines()
    return {name: float(value) for name, _, value in (line.rpartition(" ") for line in lines if line[0] != "#")}


@pytest.mark.linux("the metrics of a process come from /proc")
def test_counters_and_histograms_are_summed_and_outlive_a_frontend() -> None:
    main, frontend = Metrics(version="1"), Metrics(version="1")
    aggregated = AggregatedMetrics(main.registry)
    main.count_messages_added("user", 2)
    frontend.count_messages_added("user", 3)
    frontend.count_messages_added("tool", 1)
    main.context_duration_seconds.observe(0.001)
    frontend.context_duration_seconds.observe(0.3)
    main.raft_term.set(7)

    aggregated.update_frontend(0, collect_samples(frontend.registry))
    running = scrape_values(aggregated)
    aggregated.retire_frontend(0)
    ended = scrape_values(aggregated)

    for values in (running, ended):
        assert values['engram_memory_messages_added_total{role="user"}'] == 5
        assert values['engram_memory_messages_added_total{role="tool"}'] == 1
        assert values["engram_context_duration_seconds_count"] == 2
        assert values['engram_context_duration_seconds_bucket{le="0.01"}'] == 1
        assert values['engram_context_duration_seconds_bucket{le="+Inf"}'] == 2
        assert values["engram_raft_term"] == 7
    assert running["process_resident_memory_bytes"] > 1.5 * ended["process_resident_memory_bytes"]


def test_bucket_has_the_latest_exemplar_of_any_process() -> None:
    main, frontend = Metrics(version="1"), Metrics(version="1")
    main.exposed_registry = aggregated = AggregatedMetrics(main.registry)
    main.context_duration_seconds.observe(0.3, {"trace_id": "a"})
    frontend.context_duration_seconds.observe(0.3, {"trace_id": "b"})
    frontend.search_duration_seconds.labels("rank").observe(0.3, {"trace_id": "c"})

    aggregated.update_frontend(
        0,
        COLLECT_METRICS.response_codec.decode(
            COLLECT_METRICS.response_codec.encode(collect_samples(frontend.registry))
        ),
    )

    def traces() -> list[str]:
        lines = main.render("application/openmetrics-text; version=1.0.0").body.decode()
        return re.findall(r"^engram_(?:context|search)\S+ .* # {trace_id=\"(.)\"} 0.3", lines, re.MULTILINE)

    assert traces() == ["b", "c"]
    main.context_duration_seconds.observe(0.3, {"trace_id": "d"})
    assert traces() == ["d", "c"]


def test_frontend_that_is_scraped_twice_counts_once() -> None:
    main, frontend = Metrics(version="1"), Metrics(version="1")
    aggregated = AggregatedMetrics(main.registry)
    frontend.count_messages_added("user", 3)

    for _ in range(2):
        aggregated.update_frontend(0, collect_samples(frontend.registry))

    assert scrape_values(aggregated)['engram_memory_messages_added_total{role="user"}'] == 3
