"""A short overload of real nodes, and the drill's verdict. Only `make drill-overload` judges the rates."""

import itertools
import random
from collections import Counter
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.overload_clients import UNKNOWN, ChatClients
from tests.cluster.overload_drill import Figures, Phase, overload

CALM = Phase(20, 0.01, 2.0, Counter(right=400))
BUSY = Phase(10, 0.014, 1.7, Counter(right=900, refused=1099, **{UNKNOWN: 1}), 0.04, 5000)
PASSING = Figures(CALM, BUSY, CALM, {"writers": 0}, 0, Counter())


@pytest.mark.parametrize(
    "fault",
    [
        {"overload": BUSY._replace(turn_cpu_s=0.015)},
        {"overload": BUSY._replace(cores=1.5)},
        {"overload": BUSY._replace(unanswered_share=0.06)},
        {"overload": BUSY._replace(outcomes=Counter({"right": 900, UNKNOWN: 1}))},
        {"overload": BUSY._replace(outcomes=Counter(["failed: malformed_request"]))},
        {"after": CALM._replace(turn_cpu_s=0.015)},
        {"after": CALM._replace(outcomes=Counter(["refused"]))},
        {"spared_refusals": {"writers": 1}},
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
        with closing(ChatClients(load, load.users, ports, random.Random(1), opens_chats=True)) as clients:
            turns = await overload(clients, turns_per_s=400, seconds=0.5)
        await cluster.wait_settled(cluster.ports)

        assert Counter(turn.outcome for turn in turns) == {"right": 200}
        assert [await clients.count_wrong_writes(port) for port in ports] == [{}] * 3
