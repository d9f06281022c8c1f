"""The examples that ask a model, as a person would run them: against a server that refuses what the real APIs refuse."""

import json
import os
import re
import runpy
import subprocess
import sys
from collections.abc import Iterator
from importlib.util import find_spec

import httpx2
import pytest
from anthropic import Anthropic
from openai import OpenAI

from engram_client import Engram
from tests.chat_apis.provider import Provider
from tests.chat_apis.provider_formats import Call, Reply, write_response
from tests.chat_apis.rules import check_anthropic
from tests.chat_apis.server import UNKNOWN, ModelServer
from tests.client.agent_runs import write_step
from tests.docs.pages import find_fragment
from tests.server_process import PROJECT, ServerProcess, find_free_port

pytestmark = pytest.mark.node

NEEDS = {
    "openai_sdk": "openai",
    "anthropic_sdk": "anthropic",
    "openai_agent": "agents",
    "langchain_agent": "langchain",
    "langchain_chat": "langchain_openai",
    "langgraph_agent": "langgraph",
    "llama_index_chat": "llama_index",
    "pydantic_ai_agent": "pydantic_ai",
    "google_adk_agent": "google.adk",
}
"""Examples, and what is installed where they run."""

WITHOUT_SESSIONS = {"langgraph_agent"}
"""Examples that keep what the user says in documents."""

IN_DEFAULT_SESSION = {"openai_sdk", "anthropic_sdk"}
"""Examples that name no session."""


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port()) as server:
        yield server


@pytest.fixture(scope="module")
def models() -> Iterator[ModelServer]:
    with ModelServer() as server:
        yield server


@pytest.fixture
def engram(node: ServerProcess) -> Iterator[Engram]:
    """Return a client; what the example has left is gone at the end."""
    with Engram(node.url) as client:
        yield client
        for session in client.sessions().all():
            client.session(session.session_id).delete()


def is_installed(module: str) -> bool:
    package = module.partition(".")[0]
    return find_spec(package) is not None and find_spec(module) is not None


@pytest.mark.parametrize("name", NEEDS)
def test_example_recalls_mondays_message_on_friday(
    name: str, engram: Engram, models: ModelServer, node: ServerProcess
) -> None:
    if not is_installed(NEEDS[name]):
        pytest.skip(f"{NEEDS[name]} is not installed: make frameworks")
    environ = {**os.environ, **models.environ, "ENGRAM_URL": node.url, "PYTHONPATH": str(PROJECT / "client")}
    program = PROJECT / "examples" / f"{name}.py"

    done = subprocess.run(
        [sys.executable, program], env=environ, check=False, capture_output=True, text=True, timeout=100
    )

    assert done.returncode == 0, done.stderr
    assert done.stdout.splitlines() == [UNKNOWN, "My boat is called Otter."]
    if name in WITHOUT_SESSIONS:
        assert len(engram.documents().search().results) == 2
        return
    transcripts = [engram.session(each.session_id).messages().all() for each in engram.sessions()]
    roles = [[message.role for message in messages] for messages in transcripts if messages]
    assert roles == ([["user", "assistant"] * 2] if name in IN_DEFAULT_SESSION else [["user", "assistant"]] * 2)


def test_the_tool_loop_gives_claude_its_call_and_the_result(engram: Engram) -> None:
    answer = runpy.run_path(str(PROJECT / "examples" / "anthropic_tools.py"))["answer"]
    call = {"type": "tool_use", "id": "toolu_1", "name": "track_order", "input": {"order": 101}}
    replies, prompts = [[call], [{"type": "text", "text": "In Porto."}]], []

    def respond(request: httpx2.Request) -> httpx2.Response:
        prompts.append(json.loads(request.content)["messages"])
        return httpx2.Response(200, json={"type": "message", "role": "assistant", "content": replies.pop(0)})

    http = httpx2.Client(transport=httpx2.MockTransport(respond))
    with Anthropic(api_key="none", base_url="http://model.invalid", http_client=http) as model:
        reply = answer(engram.user("ann").session("ann-orders"), model, "Where is order 101?")

    assert reply == "In Porto."
    check_anthropic(prompts[-1])
    _, asked, answered = prompts[-1]
    assert asked["content"][0].items() >= call.items()
    assert "Order 101 is in Porto." in json.dumps(answered["content"][0]["content"])


def test_the_model_of_a_long_run_reads_a_shortened_result_again(engram: Engram) -> None:
    example = runpy.run_path(str(PROJECT / "examples" / "long_run.py"))
    prompts: list[list[dict]] = []

    def choose_reply() -> dict:
        if len(prompts) <= 30:
            return write_step("openai", [("read_ledger", {"page": len(prompts)}, "")])[0]
        if len(prompts) == 31:
            number = int(re.findall(r"read_ledger\(page=2\) → #(\d+)", str(prompts[-1]))[0])
            return write_step("openai", [("search_memory", {"read": f"#{each}"}, "") for each in (999, number)])[0]
        return {"role": "assistant", "content": "Done."}

    def respond(request: httpx2.Request) -> httpx2.Response:
        prompts.append(json.loads(request.content)["messages"])
        return httpx2.Response(200, json={"choices": [{"message": choose_reply()}]})

    http = httpx2.Client(transport=httpx2.MockTransport(respond))
    with OpenAI(api_key="none", base_url="http://model.invalid", http_client=http) as model:
        example["work"](engram.user("ann").session("ann-audit"), model, "Check the ledger.")

    assert "Invoice 2-57" not in str(prompts[-2])
    unknown, page = (message["content"] for message in prompts[-1][-2:])
    assert "no text at '#999'" in unknown
    assert page == example["read_ledger"](2)


def test_the_loop_with_look_ups_ends_with_an_answer_even_if_the_model_calls_whenever_it_can(engram: Engram) -> None:
    answer = runpy.run_path(str(PROJECT / "examples" / "look_ups.py"))["answer"]
    engram.user("ann").add("The taxi was $38.")

    def respond(body: dict) -> dict:
        results = [item["output"] for item in body["input"] if "output" in item]
        number = len(results)
        if body.get("tool_choice") == "none":
            return write_response(Reply(number, "s", results[0], []), "m")
        call = Call(f"call_{number}", "search_memory", {"exact": "$"})
        return write_response(Reply(number, "s", "", [call]), "m")

    with ModelServer({"/responses": respond}) as server, OpenAI(api_key="none", base_url=server.url) as model:
        assert "$38" in answer(engram.user("ann").session("ann-costs"), model, "Hello!")


def test_the_loop_of_the_guide_runs_as_it_is_on_a_current_model(engram: Engram, node: ServerProcess) -> None:
    program = find_fragment("chat.md", "dan-costs")

    with Provider({"$49?": [[("search_memory", {"exact": "$49"})]]}) as provider:
        environ = {**provider.environ, "ENGRAM_URL": node.url, "PYTHONPATH": str(PROJECT / "client")}
        printed = subprocess.check_output([sys.executable, "-c", program], env=environ, text=True, timeout=100)

    assert "matching messages" in printed
    assert len(set(re.findall(r"customer (\d+) was \$49", str(provider.requests[-1])))) == 12
