"""How often the recall model runs for the turns of a chat, on real nodes. These tests need MiniLM from the hub."""

import re

import pytest

from engram.inference.builtin_embedder import MODEL as BUILTIN
from engram.inference.pretrained.sentence_model import MINILM_NAME
from tests.deadlines import wait_until
from tests.inference.pretrained.hub import minilm
from tests.node.frontends.test_frontends import FRONTENDS, frontend_pids
from tests.server_process import ServerProcess, find_free_port
from tests.test_recall_model_node import (
    AUTO,
    CHORES,
    call,
    find_on_disk,
    get_models,
    get_scores,
    list_vectors,
    read,
    run_command,
    settle,
    write,
)

pytestmark = [pytest.mark.node, pytest.mark.timeout(600), pytest.mark.long]

REQUEST = {"role": "user", "content": "How do I keep slugs away from the lettuce in my garden?"}
ADVICE = "Water early in the morning, and put copper tape around the beds. " * 7
ANSWER = {"role": "assistant", "content": ADVICE}
CALL = ANSWER | {"tool_calls": [{"id": "c", "type": "function", "function": {"name": "search", "arguments": "{}"}}]}
SPANISH = "Riega los tomates por la mañana temprano, antes de que haga calor. "
UNSHARED_EXCHANGES = {
    "private": [REQUEST | {"private": True}, ANSWER],
    "private-answer": [REQUEST, ANSWER | {"private": True}],
    "off-the-record": [REQUEST | {"content": f"Off the record: {REQUEST['content']}"}, ANSWER],
    "short-request": [REQUEST | {"content": "Slugs on lettuce?"}, ANSWER],
    "no-subject": [REQUEST | {"content": "Yes please, can you tell me some more about that?"}, ANSWER],
    "document": [REQUEST | {"content": 2 * ADVICE}, ANSWER],
    "foreign-request": [REQUEST | {"content": SPANISH}, ANSWER],
    "foreign-answer": [REQUEST, ANSWER | {"content": 7 * SPANISH}],
    "short-answer": [REQUEST, ANSWER | {"content": f"<think>{ADVICE}</think>Use copper tape."}],
    "tool-steps": [REQUEST, CALL, {"role": "tool", "tool_call_id": "c", "content": ADVICE}, ANSWER],
    "no-request": [ANSWER, ANSWER],
}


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
    """Each request has a connection of its own, which any frontend may get. In its budget, the memory must be ranked."""
    for _ in range(3):
        prompt = call(node, "POST", f"/sessions/{session}/prompt", {"explain": True, "max_tokens": 2000})
        assert get_models(prompt) == {MINILM_NAME}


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


def add_messages(node: ServerProcess, session: str, *messages: dict) -> None:
    call(node, "POST", f"/sessions/{session}/messages", {"messages": messages, "session": {"user_id": "ann"}})


def test_an_exchange_takes_one_pass_and_a_regenerated_answer_one_more(node: ServerProcess) -> None:
    before = count_passes(node)

    add_messages(node, "turn", REQUEST)
    ask(node, "turn")
    add_messages(node, "turn", ANSWER | {"id": "first"})
    assert count_passes(node) == before + 1
    call(node, "DELETE", "/sessions/turn/messages/first")
    add_messages(node, "turn", ANSWER)

    assert count_passes(node) == before + 2


def test_an_answer_is_still_found_when_the_vector_of_its_request_is_erased(node: ServerProcess) -> None:
    request = REQUEST | {"id": "request", "content": "Who could repair the bellows of my accordion in Lisbon?"}
    add_messages(node, "shared", request, ANSWER | {"content": f"Ask for Okonkwo. {ADVICE}"})
    settle(node)
    of_request, of_answer = list_vectors_of(node, "shared")
    before = read(node, request["content"], max_tokens=2000)
    assert (of_answer, get_models(before)) == (b"", {MINILM_NAME})
    assert find_on_disk(node, [of_request])
    write(node, "later", ["We adopted a puppy."])
    settle(node)
    assert get_scores(read(node, request["content"], max_tokens=2000, as_of=before["index"])) == get_scores(before)

    call(node, "DELETE", "/sessions/shared/messages/request")

    assert find_on_disk(node, [of_request]) == []
    for options in ({}, {"as_of": before["index"]}):
        after = read(node, "Who is Okonkwo?", max_tokens=2000, **options)
        assert get_models(after) == {MINILM_NAME, BUILTIN}
        assert "Ask for Okonkwo" in after["context"]
    run_command(node, "verify", "--url", node.url)
    call(node, "DELETE", "/sessions/shared")


def test_other_answers_get_a_vector_of_their_own(node: ServerProcess) -> None:
    for session, messages in UNSHARED_EXCHANGES.items():
        add_messages(node, session, *messages)
    settle(node)

    for session, messages in UNSHARED_EXCHANGES.items():
        assert list(map(bool, list_vectors_of(node, session))) == [True] * len(messages), session
        call(node, "DELETE", f"/sessions/{session}")
