"""The manual's fragments that need a model or a framework run as they stand there."""

import ast
import os
import subprocess
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace

import pytest
from anthropic import Anthropic
from openai import OpenAI

import engram_client
from benchmarks.speed import bench_peers
from engram_client import AsyncEngram, Engram, Session
from engram_client.mem0 import Memory
from tests.chat_apis.provider import CLAUDE, GPT, Provider
from tests.chat_apis.server import ModelServer
from tests.docs.pages import find_fragment, run_fragment
from tests.server_process import PROJECT, ServerProcess, find_free_port

agents, langchain_openai, litellm, ollama, pydantic_ai = (
    pytest.importorskip(name, reason=f"{name} is not installed: make frameworks")
    for name in ("agents", "langchain_openai", "litellm", "ollama", "pydantic_ai")
)

pytestmark = pytest.mark.filterwarnings(
    "ignore:.*`ReadOnly` qualifier", "ignore:Pydantic serializer"
)  # of LiteLLM's own types

QUESTION = "Where is order 101?"
RESULT = "Order 101 is in Porto."
TOOLS = [{"type": "function", "name": "track_order", "parameters": {"type": "object", "properties": {}}}]

FILL_MEM0 = """\
import sys
from pathlib import Path
from benchmarks.speed.peer_stores import Mem0LocalStore
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram_client.mem0 import Memory
import mem0

filled = Mem0LocalStore(Path(sys.argv[1]), BuiltinEmbedder()).memory
filled.add("I row on Sundays.", user_id="of-mem0", run_id="7", metadata={"kind": "sport"}, infer=False)
filled.vector_store.client.close()
config, user_ids = filled.config.model_dump(exclude_unset=True), ["of-mem0"]
"""


def track_order(order: int) -> str:
    """Say where an order is."""
    return f"Order {order} is in Porto."


@pytest.fixture
def provider(monkeypatch: pytest.MonkeyPatch) -> Iterator[Provider]:
    with Provider({}) as server:
        for name, value in server.environ.items():
            monkeypatch.setenv(name, value)
        yield server


@pytest.fixture
def chat(engram: Engram, session_id: str) -> Session:
    chat = engram.user(session_id).session(session_id)
    chat.add(QUESTION)
    return chat


def list_texts(chat: Session) -> list[str]:
    return [message.content for message in chat.messages(visible=True)]


def test_a_loop_with_its_own_tools_leaves_look_ups_to_the_node(provider: Provider, chat: Session) -> None:
    provider.plan = [[("search_memory", {"exact": "kettle"}), ("track_order", {})]]
    ask = "response = openai.responses.create(model=MODEL, **prompt); chat.add_all(response.output)"
    code = find_fragment("chat.md", "MEMORY_TOOL").replace("...", ask)

    with OpenAI() as openai:
        names = {"chat": chat, "openai": openai, "engram_client": engram_client, "MODEL": GPT, "TOOLS": TOOLS}
        for _ in range(2):
            exec(code, {**names, "run_tool": lambda _: RESULT})

    results = [block.text for block in provider.requests[-1].turn if block.kind == "result"]
    assert len(results) == 2
    assert results.count(RESULT) == 1


def test_a_bot_ends_its_loop_for_one_question_although_another_was_asked(provider: Provider, session: Session) -> None:
    provider.plan = [[("track_order", {})]]
    question = session.add(QUESTION, name="Ann")
    session.add("When is the launch?", name="Bob")

    def run_tool(call: SimpleNamespace) -> dict:
        return {"type": "function_call_output", "call_id": call.call_id, "output": RESULT}

    with OpenAI() as openai:
        names = {"channel": session, "question": question, "openai": openai, "MODEL": GPT, "TOOLS": TOOLS}
        run_fragment("groups.md", "as_of=index", run_tool=run_tool, **names)

    answer = session.messages().all()[-1]
    assert (answer.content, answer.reply_to) == (RESULT, question.id)


def test_claude_takes_the_option_to_drop_its_thinking(provider: Provider, chat: Session) -> None:
    with Anthropic() as model:
        run_fragment("chat.md", "drop_block", model=model, MODEL=CLAUDE, chat=chat)

    assert provider.requests[-1].turn[0].text.endswith(QUESTION)


def test_litellm_sets_the_markers_for_claude(provider: Provider, chat: Session) -> None:
    run_fragment("chat.md", "injection_points", litellm=litellm, MODEL=f"anthropic/{CLAUDE}", chat=chat)

    assert provider.requests[-1].blocks[-1].is_marked


def test_the_answer_of_ollama_is_stored(chat: Session) -> None:
    reply = {"message": {"role": "assistant", "content": RESULT}}

    with ModelServer({"/api/chat": lambda _: reply}) as server, ollama.Client(host=server.url) as client:
        run_fragment("chat.md", "ollama.chat", ollama=client, MODEL="m", chat=chat)

    assert list_texts(chat) == [QUESTION, RESULT]


@pytest.mark.usefixtures("provider")
def test_an_old_ticket_keeps_its_dates_and_a_title_is_not_stored(session: Session) -> None:
    row = SimpleNamespace(role="user", text=QUESTION, sent_at=datetime(2024, 5, 1, tzinfo=UTC))
    model = langchain_openai.ChatOpenAI(model=GPT)

    names = run_fragment("agents.md", "old_rows", session=session, old_rows=[row], model=model, question=QUESTION)

    assert names["title"] == "Noted."
    assert [str(message.timestamp)[:10] for message in session.messages()] == ["2024-05-01"]


async def test_two_frameworks_continue_one_ticket(provider: Provider, tmp_path: Path) -> None:
    provider.plan = [[("track_order", {"order": 101})]]
    code = compile(find_fragment("agents.md", "Runner.run"), "agents.md", "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
    names = {name: getattr(agents, name) for name in ("Agent", "Runner", "function_tool")}

    with ServerProcess(tmp_path, find_free_port()) as node:  # the shared one has another ticket-1
        async with AsyncEngram(node.url) as engram:
            await eval(code, {**names, "engram": engram, "track_order": track_order, "question": QUESTION})
            names = {"engram": engram, "Agent": pydantic_ai.Agent, "model": f"openai-responses:{GPT}"}
            await run_fragment("agents.md", "EngramCapability", **names)["agent"].run("Thanks!")

    assert RESULT in [block.text for block in provider.requests[-1].blocks]


def test_the_memories_of_mem0_are_copied(node: ServerProcess, engram: Engram, tmp_path: Path) -> None:
    if not bench_peers.PYTHON.exists():
        pytest.skip("mem0ai is not installed: make frameworks")
    settings = {"MEM0_TELEMETRY": "False", "MEM0_DIR": str(tmp_path / "mem0"), "ENGRAM_URL": node.url}
    environ = {**os.environ, **settings, "PYTHONPATH": str(PROJECT / "client")}
    program = FILL_MEM0 + find_fragment("mem0.md", "from_config")

    subprocess.run([bench_peers.PYTHON, "-c", program, tmp_path], cwd=PROJECT, env=environ, check=True)

    [copy] = Memory(client=engram).get_all(filters={"user_id": "of-mem0"})["results"]
    assert (copy["memory"], copy["run_id"], copy["metadata"]["kind"]) == ("I row on Sundays.", "7", "sport")
