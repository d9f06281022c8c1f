"""The exposition: exact names, and gauges that are read when somebody scrapes."""

import asyncio

import pytest
from prometheus_client.parser import text_string_to_metric_families

from engram.node.event_loop import LAG_PERIOD_S, watch_loop_lag
from engram.observability.metrics import Exposition, Metrics
from engram.observability.node_state import NodeState

STATE = NodeState(
    term=3,
    commit_index=12,
    applied_index=11,
    base_index=4,
    is_leader=True,
    embedding_queue_size=2,
    projection_lag_entries={"primary": 1, "lancedb": 5},
    digest_index=11,
    digests={"messages": 0xFFFF_FFFF},
    disk_free_bytes={"log": 4096},
    tenants={"acme": (2, 6)},
)


class SteppingClock:
    """Each look at it is `step_s` later than the last."""

    def __init__(self, step_s: float) -> None:
        self.now_s = 0.0
        self.step_s = step_s

    def now_ms(self) -> int:
        return 0

    def monotonic_s(self) -> float:
        self.now_s += self.step_s
        return self.now_s


def samples(exposition: Exposition) -> dict[str, float]:
    return {
        sample.name + "".join(f"{{{value}}}" for value in sample.labels.values()): sample.value
        for family in text_string_to_metric_families(exposition.body.decode())
        for sample in family.samples
    }


async def test_gauges_show_the_node_as_it_is_at_the_scrape() -> None:
    metrics = Metrics(version="1.2.3")
    states = [STATE, STATE._replace(commit_index=13, tenants={})]

    async def read() -> NodeState:
        return states.pop(0)

    metrics.set_state_reader(read)
    first, second = samples(await metrics.scrape()), samples(await metrics.scrape())

    assert first["engram_raft_term"] == 3
    assert first["engram_raft_applied_index"] == 11
    assert (first["engram_tenant_messages{acme}"], first["engram_tenant_bytes{acme}"]) == (2, 6)
    assert "engram_tenant_messages{acme}" not in second
    assert first["engram_raft_is_leader"] == 1
    assert first["engram_snapshot_last_index"] == 4
    assert first["engram_memory_embedding_queue_size"] == 2
    assert first["engram_projection_lag_entries{lancedb}"] == 5
    assert first["engram_read_model_digest{messages}"] == 0xFFFF_FFFF
    assert first["engram_read_model_digest_index"] == 11
    assert first["engram_disk_free_bytes{log}"] == 4096
    assert (first["engram_raft_commit_index"], second["engram_raft_commit_index"]) == (12, 13)


async def test_a_change_of_leader_counts_once() -> None:
    metrics = Metrics(version="1.2.3")

    for leader_id in (1, 0, 2):
        metrics.count_leader_change(leader_id, is_new=True)

    assert samples(metrics.render())["engram_raft_leader_changes_total"] == 2


async def test_built_and_installed_snapshots_are_counted_separately() -> None:
    metrics = Metrics(version="1.2.3")

    metrics.count_snapshot_built()
    metrics.count_snapshot_built()
    metrics.count_snapshot_installed()

    after = samples(metrics.render())
    assert (after["engram_snapshot_build_total"], after["engram_snapshot_install_total"]) == (2, 1)


def test_queue_size_is_one_plain_line() -> None:
    """Scripts read the first line that is the name and a number."""
    lines = Metrics(version="1").render().body.decode().splitlines()

    assert "engram_memory_embedding_queue_size 0" in lines


async def test_a_shell_can_compare_whole_numbers() -> None:
    """`[ 1001.0 -gt 0 ]` is an error there."""

    async def state() -> NodeState:
        return STATE

    metrics = Metrics(version="1.0")
    metrics.set_state_reader(state)
    plain = (await metrics.scrape()).body.decode()

    assert "engram_snapshot_last_index 4" in plain.splitlines()
    assert 'le="1.0"' in plain


def test_counters_have_no_second_series() -> None:
    metrics = Metrics(version="1")
    metrics.memory_messages_added_total.labels("user").inc()

    assert b"_created" not in metrics.render().body


def test_openmetrics_is_given_when_asked_for() -> None:
    metrics = Metrics(version="1")

    assert metrics.render().content_type.startswith("text/plain")
    assert metrics.render("application/openmetrics-text; version=1.0.0").content_type.startswith(
        "application/openmetrics-text"
    )
    assert metrics.render("application/openmetrics-text; version=1.0.0").body.endswith(b"# EOF\n")


def test_build_info_has_the_version() -> None:
    assert b'version="1.2.3"' in Metrics(version="1.2.3").render().body


def test_flushes_and_commits_are_timed() -> None:
    metrics = Metrics(version="1")

    metrics.observe_fsync(0.001, 3)
    metrics.observe_fsync(0.001, 0)
    metrics.observe_commit(0.002)

    values = samples(metrics.render())
    assert values["engram_log_fsync_duration_seconds_count"] == 2
    assert (values["engram_log_batch_entries_count"], values["engram_log_batch_entries_sum"]) == (1, 3)
    assert values["engram_commit_duration_seconds_count"] == 1


def test_requests_and_model_calls_are_counted() -> None:
    metrics = Metrics(version="1")

    metrics.make_response_observer("GET", "/sessions/{session_id}/context", 200)(0.004)
    metrics.count_messages_added("user", 3)
    metrics.memory_context_requests_total.inc()
    metrics.context_duration_seconds.observe(0.003)
    metrics.observe_embedding("small", 0.002)
    metrics.count_abandoned_work("embedding")
    metrics.observe_search_stage("load", 0.001)
    metrics.observe_search_stage("rank", 0.001)

    values = samples(metrics.render())
    assert values["engram_http_requests_total{GET}{/sessions/{session_id}/context}{200}"] == 1
    assert values["engram_http_request_duration_seconds_sum{GET}{/sessions/{session_id}/context}"] == 0.004
    assert values["engram_memory_messages_added_total{user}"] == 3
    assert values["engram_memory_context_requests_total"] == values["engram_context_duration_seconds_count"] == 1
    assert values["engram_memory_embedding_duration_seconds_count{small}"] == 1
    assert values["engram_work_abandoned_total{embedding}"] == 1
    assert values["engram_search_duration_seconds_count{load}"] == 1
    assert values["engram_memory_vector_search_duration_seconds_count{recall}"] == 1


def test_long_term_store_operations_are_counted() -> None:
    metrics = Metrics(version="0")
    metrics.stored(7, 0.5)
    metrics.optimized(2.0)
    metrics.failed("write")
    metrics.failed("write")
    metrics.retried()

    values = samples(metrics.render())
    name = "engram_memory_long_term_store"
    assert values[f"{name}_rows_total"] == 7.0
    assert values[f"{name}_errors_total{{write}}"] == 2.0
    assert values[f"{name}_retries_total"] == 1.0
    assert values[f"{name}_duration_seconds_sum{{optimize}}"] == 2.0
    assert values[f"{name}_duration_seconds_count{{write}}"] == 1.0


def test_two_nodes_in_one_process_count_apart() -> None:
    one, other = Metrics(version="1"), Metrics(version="1")

    one.memory_context_requests_total.inc()

    assert samples(other.render())["engram_memory_context_requests_total"] == 0


@pytest.mark.slow
async def test_event_loop_lag_is_measured() -> None:
    metrics = Metrics(version="1")

    with pytest.raises(TimeoutError):
        async with asyncio.timeout(2.5 * LAG_PERIOD_S):
            await watch_loop_lag(metrics, SteppingClock(LAG_PERIOD_S + 0.5))

    values = samples(metrics.render())
    assert values["engram_event_loop_lag_seconds_count"] == 2
    assert values["engram_event_loop_lag_seconds_sum"] == 1.0
