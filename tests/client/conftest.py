"""One real node for all tests of the client, and a session of its own for each."""

import itertools
from collections.abc import Iterator

import pytest

from engram_client import Engram, Session, User
from tests.fake_note_taker import FakeNoteTaker
from tests.server_process import ServerProcess, find_free_port

_numbers = itertools.count()


@pytest.fixture(scope="session")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port()) as server:
        yield server


@pytest.fixture
def engram(node: ServerProcess) -> Iterator[Engram]:
    with Engram(node.url) as client:
        yield client


@pytest.fixture(scope="session")
def model_server() -> Iterator[FakeNoteTaker]:
    with FakeNoteTaker() as server:
        yield server


@pytest.fixture
def note_taker(model_server: FakeNoteTaker) -> Iterator[FakeNoteTaker]:
    """Return the model of `learning_node`; its `override` ends with the test."""
    yield model_server
    model_server.override = None


@pytest.fixture(scope="session")
def learning_node(tmp_path_factory: pytest.TempPathFactory, model_server: FakeNoteTaker) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path_factory.mktemp("learning"), find_free_port(), model_server.environment) as server:
        yield server


@pytest.fixture
def learning_engram(learning_node: ServerProcess) -> Iterator[Engram]:
    with Engram(learning_node.url) as client:
        yield client


@pytest.fixture
def session_id() -> str:
    """Return an id that no other test has, and that is no prefix of another: tests list sessions by prefix."""
    return f"session {next(_numbers):05}"


@pytest.fixture
def session(engram: Engram, session_id: str) -> Session:
    return engram.session(session_id)


@pytest.fixture
def user(engram: Engram, session_id: str) -> User:
    return engram.user(session_id)
