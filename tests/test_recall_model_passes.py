"""How often the recall model runs for the turns of a chat, on real nodes. These tests need MiniLM from the hub."""

import re

import pytest

from engram.inference.pretrained.sentence_model import MINILM_NAME
from tests.deadlines import wait_until
from tests.inference.pretrained.hub import minilm
from tests.node.frontends.test_frontends import FRONTENDS, frontend_pids
from tests.server_process import ServerProcess, find_free_port
from tests.test_recall_model_node import AUTO, CHORES, call, get_models, list_vectors, read, settle, write

pytestmark = [pytest.mark.node, pytest.mark.timeout(600)]


@pytest.fixture(
    scope="module", params=[0, pytest.param(FRONTENDS, marks=pytest.mark.linux("frontends run only there"))]
)
def node(request, tmp_path_factory):
    minilm()
    environ = AUTO | {"ENGRAM_FRONTS": str(request.param)}
    with ServerProcess(tmp_path_factory.mktemp("passes"), find_free_port(), environ) as node:
        write(node, "past", CHORES)
        settle(node)
        wait_until(lambda: not request.param or len(frontend_pids(node)) == request.param)
        yield node


def count_passes(node: ServerProcess) -> float:
    settle(node)
    metrics = call(node, "GET", "/metrics").decode()
    return float(re.search(r"^engram_recall_model_passes_total (\S+)", metrics, re.MULTILINE)[1])


def ask(node: ServerProcess, session: str) -> None:
    """Each request has a connection of its own, which any frontend may get."""
    for _ in range(3):
        assert get_models(call(node, "POST", f"/sessions/{session}/prompt", {"explain": True})) == {MINILM_NAME}


def list_vectors_of(node: ServerProcess, session: str) -> list[bytes]:
    return list_vectors(node, f"session_key = (SELECT session_key FROM sessions WHERE session_id = '{session}')")


@pytest.mark.parametrize("first", ["worker", "prompt", "either"])
def test_a_question_is_read_once_and_stored_as_in_an_import(node: ServerProcess, first: str) -> None:
    number = ["worker", "prompt", "either"].index(first)
    before = count_passes(node)

    if first == "prompt":
        read(node, CHORES[number])
    write(node, first, [CHORES[number]])
    if first == "worker":
        settle(node)
    ask(node, first)

    assert count_passes(node) == before + 1
    assert list_vectors_of(node, first) == [list_vectors_of(node, "past")[number]]


def test_no_process_remembers_a_question_that_was_erased(node: ServerProcess) -> None:
    question = "Where did I put the receipt for the ladder?"
    write(node, "erased", [question])
    ask(node, "erased")
    before = count_passes(node)

    call(node, "DELETE", "/sessions/erased")
    read(node, question)

    assert count_passes(node) == before + 1
