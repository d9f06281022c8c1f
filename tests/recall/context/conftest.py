import pytest

from tests.server_process import ServerProcess, find_free_port


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), {"SUMMARIZER": "off"}) as running:
        yield running
