"""A released node and today's exclude each other from a data folder, and today's client joins the released one."""

from pathlib import Path

import pytest

from benchmarks.speed.bench_revision import check_out
from engram_client import Engram
from tests.golden.releases import LAST_RELEASE, require_commit
from tests.server_process import ServerDiedError, ServerProcess, find_free_port


@pytest.mark.node
@pytest.mark.parametrize("is_released_first", [True, False])
def test_the_second_node_of_a_folder_ends(tmp_path: Path, *, is_released_first: bool) -> None:
    require_commit(LAST_RELEASE)
    released = ServerProcess(tmp_path, find_free_port(), {"PYTHONPATH": str(check_out(LAST_RELEASE, tmp_path / "old"))})
    current = ServerProcess(tmp_path, find_free_port())
    first, second = (released, current) if is_released_first else (current, released)

    with first, Engram.local(first.data) as engram:
        with pytest.raises(ServerDiedError, match="is locked: another engram uses this data folder"):
            second.start()

        assert engram.console_url == f"{first.url}/"
