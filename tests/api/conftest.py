"""Fixtures: a node with an in-memory log, an HTTP server for it on a free port, and a client."""

from collections.abc import AsyncIterator
from pathlib import Path

import aiohttp
import pytest

from engram.api.app import build_application
from engram.api.server import HttpServer
from tests.api.fake_cluster import FakeCluster
from tests.api.node import Node, running_node


@pytest.fixture
async def node(tmp_path: Path) -> AsyncIterator[Node]:
    async with running_node(tmp_path) as node:
        yield node


@pytest.fixture
def cluster(node: Node) -> FakeCluster:
    """Make the node a member of a fake cluster. Request this fixture before `server` or `http`."""
    node.cluster = FakeCluster()
    return node.cluster


@pytest.fixture
def impatient(node: Node) -> None:
    """Shorten the node's wait for log entries and erasures. Request this fixture before `server` or `http`."""
    node.wait_s = 0.2


@pytest.fixture
def hasty(node: Node) -> None:
    """Shorten the node's deadline for request bodies. Request this fixture before `server` or `http`."""
    node.body_deadline_s = 0.05


@pytest.fixture
async def server(node: Node) -> AsyncIterator[HttpServer]:
    server = HttpServer(build_application(node.services()), host="127.0.0.1", port=0, stop_s=1)
    await server.start()
    yield server
    await server.stop()


@pytest.fixture
async def http(server: HttpServer) -> AsyncIterator[aiohttp.ClientSession]:
    async with aiohttp.ClientSession(server.url) as client:
        yield client
