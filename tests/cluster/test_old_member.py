"""The gate for event levels, on real nodes: nothing is recorded that a member could not read."""

from pathlib import Path

import pytest

from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.waiting import wait_until
from tests.golden.releases import require_commit

pytestmark = [pytest.mark.drill, pytest.mark.timeout(600)]

LEVEL_12 = "0c7c1c51"
PATH = "/sessions/s/messages"


async def upgrade(cluster: Cluster, node_id: int) -> None:
    await cluster.nodes[node_id].stop_now()
    cluster.old_version_ids.remove(node_id)
    await cluster.launch(node_id)


async def write(cluster: Cluster, text: str) -> tuple[int, str]:
    """Return the first answer of a leader that is not about an election."""
    answers = []

    async def is_answered() -> bool:
        response = await cluster.send(
            await cluster.find_leader(), "POST", PATH, {"id": text, "role": "user", "content": text}
        )
        if response is not None and response.status not in {307, 503, 504}:
            answers.append((response.status, response.body.decode()))
        return bool(answers)

    await wait_until(is_answered, "a leader answers", within_s=60)
    return answers[0]


async def test_writes_are_refused_until_the_last_old_member_is_upgraded_also_while_it_is_down(tmp_path: Path) -> None:
    require_commit(LEVEL_12)
    options = ClusterOptions(
        revision=LEVEL_12, heartbeat_ms=100, election_ms=1000, environ={"ENGRAM_SESSION_DAYS": "1"}
    )
    async with Cluster.running(tmp_path, options) as cluster:
        assert (await write(cluster, "before"))[0] == 204
        await cluster.nodes[3].stop_now()
        for node_id in (1, 2):
            await upgrade(cluster, node_id)

        status, problem = await write(cluster, "refused")
        cluster.old_version_ids.remove(3)
        await cluster.launch(3)

        async def is_accepted() -> bool:
            return (await write(cluster, "after"))[0] == 204

        await wait_until(is_accepted, "the upgraded cluster accepts writes", within_s=60)
        page = await cluster.get_json(await cluster.find_leader(), PATH)

    assert (status, "nodes_too_old" in problem, "3 cannot read events of level 13" in problem) == (409, True, True)
    assert [each["content"] for each in page["messages"]] == ["before", "after"]
