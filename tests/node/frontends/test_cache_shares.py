"""The recall cache lies where the searches run."""

import re
from contextlib import closing
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.node.frontends.cache_shares import CacheShares
from tests.deadlines import wait_until
from tests.node.frontends.test_frontends import Client, frontend_pids
from tests.server_process import ServerProcess, find_free_port


def build_shares(process_bytes_max: int = 1_000) -> CacheShares:
    return CacheShares(3, total_bytes=1_000, process_bytes_max=process_bytes_max)


def test_the_first_search_moves_the_cache_and_idle_time_does_not() -> None:
    shares = build_shares()

    changes = [shares.update([0, 1, 0]) for _ in range(3)]

    assert (changes, shares.sizes_bytes) == ([True, False, False], [41, 916, 41])


def test_a_long_past_does_not_hold_the_cache() -> None:
    shares = build_shares()
    shares.update([0, 0, 1_000_000])

    shares.update([500, 500, 1_000_000])

    assert shares.sizes_bytes[0] == shares.sizes_bytes[1] > 450


def test_a_few_searches_elsewhere_change_nothing() -> None:
    shares = build_shares()
    shares.update([500, 500, 0])

    assert not shares.update([500, 500, 3])


@given(st.lists(st.tuples(*[st.integers(0, 10**6)] * 3)))
def test_the_parts_stay_within_both_limits(rounds: list[tuple[int, int, int]]) -> None:
    shares = build_shares(process_bytes_max=600)
    counts = [0, 0, 0]

    for added in rounds:
        counts = [count + more for count, more in zip(counts, added, strict=True)]
        shares.update(counts)

        assert sum(shares.sizes_bytes) <= 1_000
        assert all(0 < size <= 600 for size in shares.sizes_bytes)


@pytest.mark.node
@pytest.mark.linux("frontends run only there")
def test_the_cache_moves_to_a_frontend_and_back_with_the_prompts(tmp_path: Path) -> None:
    def read_mb(process: str) -> int:
        return int(re.findall(rf"recall cache resized of={process} size_bytes=(\d+)", server.log)[-1]) >> 20

    settings = {"ENGRAM_FRONTS": "1", "ENGRAM_RECALL_CACHE_MB": "100", "LOG_LEVEL": "debug"}
    with ServerProcess(tmp_path, find_free_port(), settings) as server, closing(Client(server.port)) as client:
        wait_until(lambda: frontend_pids(server))
        index = client.add_message("s", "Where is my boat?").index

        client.request("POST", "/sessions/s/prompt")
        wait_until(lambda: read_mb("main") < 10 and read_mb("frontend-0") > 90, lambda: server.log)

        for _ in range(10):
            client.request("POST", f"/sessions/s/prompt?as_of={index}")
        wait_until(lambda: read_mb("main") > 75 and read_mb("frontend-0") < 25, lambda: server.log)
