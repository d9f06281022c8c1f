"""Which deletions refuse a write that began before them."""

from contextlib import nullcontext

import pytest
from msgspec.structs import replace

from engram.errors import DeletedMeanwhileError
from engram.events import RecordDeleted, RecordPut, SessionDeleted, SessionExpired
from engram.projections.deletion_fence import DeletionFence
from engram.writes.recorder import Recorder
from tests.api.node import NOW_MS, StoppedClock, running_node
from tests.deadlines import DEADLINE_S

PUT = RecordPut(session_id="s", at_ms=9_000, key="k", value="{}")
DELETE = RecordDeleted(session_id="s", at_ms=5_000, name=PUT.name)


@pytest.mark.parametrize(
    ("deletions", "began_ms", "is_refused"),
    [
        pytest.param([DELETE], 3_999, True, id="earlier"),
        pytest.param([DELETE], 4_000, False, id="simultaneous"),
        pytest.param([SessionDeleted(session_id="s", at_ms=5_000)], 0, True, id="its session"),
        pytest.param([DELETE, replace(DELETE, at_ms=1)], 0, True, id="and an imported older one"),
        pytest.param([replace(DELETE, tenant="other")], 0, False, id="another tenant"),
        pytest.param([replace(DELETE, at_ms=10**15)], 0, False, id="a clock that was ahead"),
        pytest.param([replace(DELETE, expected_index=3)], 0, False, id="an expired document"),
        pytest.param([SessionExpired(session_id="s", at_ms=5_000, last_index=3)], 0, False, id="an idle session"),
    ],
)
def test_a_write_is_refused_only_after_a_deletion_that_means_it(deletions, began_ms, is_refused) -> None:
    fence = DeletionFence()
    fence.add(deletions)

    with pytest.raises(DeletedMeanwhileError) if is_refused else nullcontext():
        fence.check([PUT], began_ms, 9_000)
    fence.check([DELETE], began_ms, 9_000)


async def test_a_deletion_counts_once_it_is_proposed_here_or_applied(tmp_path) -> None:
    async with running_node(tmp_path) as node:
        leader = Recorder(
            node.log, node.projector, StoppedClock(), fence=DeletionFence(), last_at_ms=lambda: 0, timeout_s=DEADLINE_S
        )
        _, verdicts = leader.try_record_nowait([SessionDeleted(session_id="s", at_ms=NOW_MS)])

        with pytest.raises(DeletedMeanwhileError):
            leader.try_record_nowait([PUT], 0)
        await verdicts
        result = await node.services().recorder.record_in_order([[PUT]], NOW_MS - 1)  # as the next leader
        assert isinstance(result.error, DeletedMeanwhileError)
