"""A short overload of real nodes, and the drill's verdict. Only `make drill-overload` judges the rates."""

import itertools
import random
from collections import Counter
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.overload_clients import ChatClients
from tests.cluster.overload_drill import Figures, overload

PASSING = Figures(20, 14, Counter(right=9, refused=90), 19, Counter(right=9), 0, Counter())


@pytest.mark.parametrize(
    "fault",
    [
        {"rate": 13},
        {"outcomes": Counter(["outcome unknown"])},
        {"capacity_after": 10},
        {"outcomes_after": Counter(["refused"])},
        {"elections": 1},
        {"wrong_writes": Counter(["lost"])},
    ],
)
def test_each_fault_fails_the_drill(fault: dict) -> None:
    assert (len(PASSING.list_faults()), len(PASSING._replace(**fault).list_faults())) == (0, 1)


@pytest.mark.drill
async def test_a_burst_of_turns_is_served_and_each_write_is_stored_once(tmp_path: Path) -> None:
    load = SimpleNamespace(
        users=[f"user-{number}" for number in range(20)],
        questions=(f"Where is parcel {number}?" for number in itertools.count()),
        texts=itertools.repeat("It is on its way."),
    )
    async with Cluster.running(tmp_path, ClusterOptions()) as cluster:
        ports = list(cluster.ports.values())
        with closing(ChatClients(load, ports, random.Random(1), opens_chats=True)) as clients:
            _, outcomes = await overload(clients, turns_per_s=400, seconds=0.5)
        await cluster.wait_settled(cluster.ports)

        assert outcomes == {"right": 200}
        assert [await clients.count_wrong_writes(port) for port in ports] == [{}] * 3
