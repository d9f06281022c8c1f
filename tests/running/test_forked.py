"""A server that is not forked passes the same tests, so nothing else would notice that each start takes five times as long."""

from pathlib import Path

import psutil
import pytest

from tests.server_process import ServerProcess

pytestmark = [pytest.mark.node, pytest.mark.linux("it waits for a process through a pidfd")]


@pytest.mark.parametrize(("environ", "module"), [({}, "tests.forked"), ({"PYTHONHASHSEED": "1"}, "engram")])
def test_a_server_is_forked_unless_its_environment_affects_imports(
    tmp_path: Path, free_port: int, environ: dict[str, str], module: str
) -> None:
    with ServerProcess(tmp_path, free_port, environ) as server:
        assert psutil.Process(server.pid).cmdline()[1:3] == ["-m", module]
