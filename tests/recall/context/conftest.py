import http.client
from contextlib import closing

import pytest

from tests.recall.context.users import User
from tests.server_process import ServerProcess, find_free_port


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), {"SUMMARIZER": "off"}) as running:
        yield running


@pytest.fixture
def user(server):
    with closing(http.client.HTTPConnection("127.0.0.1", server.port, timeout=60)) as connection:
        yield User(connection)
