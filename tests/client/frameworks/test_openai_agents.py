"""EngramSession with the SDK's real Runner, and a model that says what the test wants."""

import asyncio
import json
from collections.abc import AsyncIterator
from typing import Any

import httpx2
import pytest

pytest.importorskip("agents", reason="openai-agents is not installed: make frameworks")

from agents import Agent, Model, ModelResponse, RunConfig, Runner, Usage, function_tool
from agents.memory import OpenAIResponsesCompactionSession
from openai import AsyncOpenAI
from openai.types.responses import ResponseFunctionToolCall, ResponseOutputMessage, ResponseOutputText

from engram_client import AsyncEngram, Engram
from engram_client.openai_agents import EngramSession
from tests.server_process import ServerProcess

QUIET = RunConfig(tracing_disabled=True)

ITEMS: list[Any] = [
    {"role": "user", "content": "Where is my boat?"},
    {"role": "developer", "content": [{"type": "input_text", "text": "Be brief."}]},
    {"role": "user", "content": [{"type": "input_image", "image_url": "data:image/png;base64,AAAA", "detail": "auto"}]},
    {"type": "reasoning", "id": "rs_1", "summary": [], "encrypted_content": None},
    {"type": "function_call", "id": "fc_1", "call_id": "c1", "name": "find", "arguments": '{"what":"boat"}', "status": None},
    {"type": "function_call_output", "call_id": "c1", "output": "At the lake."},
    {"type": "function_call_output", "call_id": "c2", "output": ""},
    {"type": "message", "id": "msg_1", "role": "assistant", "status": "completed",
     "content": [{"type": "output_text", "text": "At the lake.", "annotations": [], "logprobs": None}]},
    {"type": "message", "id": "msg_2", "role": "assistant", "content": []},
    {"type": "item_reference", "id": "msg_1"},
    {"type": "compaction", "id": "cmp_1", "encrypted_content": "x"},
    {"type": "mcp_call", "id": "mcp_1", "name": "recall", "server_label": "engram", "arguments": "{}", "output": None},
    {"type": "mcp_approval_response", "approval_request_id": "a1", "approve": True},
    {"type": "something new", "content": None, "metadata": {"deep": {"er": [1, None]}}},
    {"type": "shell_call", "id": "sh_1", "call_id": "c4", "action": {"commands": ["ls"]}, "status": "completed"},
    {"type": "shell_call_output", "call_id": "c4", "output": [
        {"stdout": "boats.txt", "stderr": "", "outcome": {"type": "exit", "exit_code": 0}}]},
    {"role": "user", "content": "long " * 40_000},
    {"type": "function_call_output", "call_id": "c3", "output": "x" * 200_000},
]  # fmt: skip


class ScriptedModel(Model):
    """Says one line after the other, and keeps what it was given."""

    def __init__(self, *outputs: Any) -> None:
        self.outputs = iter(outputs)
        self.inputs: list[Any] = []

    async def get_response(self, system_instructions: Any, input: Any, *args: Any, **kwargs: Any) -> ModelResponse:  # noqa: A002
        self.inputs = list(input)
        return ModelResponse(output=[next(self.outputs)], usage=Usage(), response_id="resp_1")

    def stream_response(self, *args: Any, **kwargs: Any) -> AsyncIterator[Any]:
        raise NotImplementedError


def assistant_message(text: str) -> ResponseOutputMessage:
    part = ResponseOutputText(type="output_text", text=text, annotations=[])
    return ResponseOutputMessage(id="m", type="message", role="assistant", status="completed", content=[part])


@pytest.fixture
async def client(node: ServerProcess) -> AsyncIterator[AsyncEngram]:
    async with AsyncEngram(node.url) as client:
        yield client


async def test_a_link_is_stored_but_is_no_part_of_an_item(client: AsyncEngram, session_id: str) -> None:
    session = EngramSession(session_id, client)
    items: list[Any] = [{"role": "user", "content": "Yes."}, {"role": "assistant", "content": "Booked."}]

    await session.add_items([{**items[0], "reply_to": "q"}])
    await session.memory.add_all(items[1:], reply_to="q")

    assert await session.get_items() == items
    assert [each.reply_to for each in await session.memory.latest(2)] == ["q", "q"]


async def test_items_of_every_kind_come_back_equal(client: AsyncEngram, session_id: str) -> None:
    session = EngramSession(session_id, client)

    await session.add_items(ITEMS)

    assert await session.get_items() == ITEMS
    assert await session.get_items(limit=2) == ITEMS[-2:]
    assert await session.get_items(limit=0) == []


async def test_pop_item_removes_the_newest_first(client: AsyncEngram, session_id: str) -> None:
    session = EngramSession(session_id, client, session_settings={"limit": 1})
    await session.add_items(ITEMS[:3])

    assert await session.pop_item() == ITEMS[2]
    assert await session.get_items() == [ITEMS[1]]

    await session.clear_session()

    assert await session.pop_item() is None


class BlockingTransport(httpx2.AsyncBaseTransport):
    """A network on which requests wait until they are let go."""

    def __init__(self) -> None:
        self._real = httpx2.AsyncHTTPTransport()
        self.sent = asyncio.Event()
        self.go = asyncio.Event()

    async def handle_async_request(self, request: httpx2.Request) -> httpx2.Response:
        self.sent.set()
        await self.go.wait()
        return await self._real.handle_async_request(request)

    async def aclose(self) -> None:
        await self._real.aclose()


@pytest.mark.parametrize("write", ["add_items", "pop_item", "clear_session"])
async def test_a_cancelled_write_ends_before_the_next_run_begins(
    node: ServerProcess, client: AsyncEngram, session_id: str, write: str
) -> None:
    await EngramSession(session_id, client).add_items(ITEMS[:1])
    transport = BlockingTransport()
    async with httpx2.AsyncClient(transport=transport) as http, AsyncEngram(node.url, http=http) as slow:
        session = EngramSession(session_id, slow)
        calls = {"add_items": lambda: session.add_items(ITEMS[1:2])}
        task = asyncio.ensure_future(calls.get(write, getattr(session, write))())  # noqa: TID251 - it is to be cancelled
        await transport.sent.wait()

        task.cancel()
        for _ in range(20):  # what it would need to end at once
            await asyncio.sleep(0)
        has_ended = task.done()
        transport.go.set()

        with pytest.raises(asyncio.CancelledError):
            await task
        assert not has_ended
        assert await session.get_items() == (ITEMS[:2] if write == "add_items" else [])


def test_synchronous_client_is_rejected() -> None:
    with pytest.raises(TypeError, match="an AsyncEngram, not an Engram"):
        EngramSession("s", Engram())  # type: ignore[arg-type]


async def test_run_gets_the_history_of_the_previous_run(client: AsyncEngram, session_id: str) -> None:
    @function_tool
    def find(what: str) -> str:
        return f"The {what} is at the lake."

    called = ResponseFunctionToolCall(type="function_call", call_id="c1", name="find", arguments='{"what": "boat"}')
    model = ScriptedModel(called, assistant_message("At the lake."), assistant_message("You are welcome."))
    agent = Agent(name="Ben", model=model, tools=[find])
    session = EngramSession(session_id, client, user_id="ann")

    await Runner.run(agent, "Where is my boat?", session=session, run_config=QUIET)
    result = await Runner.run(agent, "Thanks!", session=session, run_config=QUIET)

    assert result.final_output == "You are welcome."
    assert [item.get("role") or item["type"] for item in model.inputs] == [
        "user", "function_call", "function_call_output", "assistant", "user"
    ]  # fmt: skip
    assert "At the lake." in (await session.memory.context("Where is the boat?")).context


DENTIST = "My dentist is Dr Lopes in Porto."
ANSWER = "Dr Lopes has a practice by the harbour."
EXCHANGE: list[Any] = [{"role": "user", "content": DENTIST}, {"role": "assistant", "content": ANSWER}]
COMPACTION = {"type": "compaction", "id": "cmp_1", "encrypted_content": "opaque"}


def text_of(item: Any) -> str:
    content = item.get("content", item.get("type"))
    return content if isinstance(content, str) else str(content[0]["text"])


def retained(text: str) -> Any:
    content = [{"type": "input_text", "text": text}]
    return {"type": "message", "id": f"msg_{len(text)}", "role": "user", "status": "completed", "content": content}


def compact(request: httpx2.Request) -> httpx2.Response:
    """Answer as OpenAI's `/responses/compact` does: the user's messages, then one compaction item."""
    users = [retained(text_of(item)) for item in json.loads(request.content)["input"] if item.get("role") == "user"]
    return httpx2.Response(200, json={"id": "resp_2", "object": "response.compaction", "output": [*users, COMPACTION]})


def compacting(session: Any) -> OpenAIResponsesCompactionSession:
    openai = AsyncOpenAI(api_key="none", http_client=httpx2.AsyncClient(transport=httpx2.MockTransport(compact)))
    return OpenAIResponsesCompactionSession("s", session, client=openai, compaction_mode="input")


class ForwardingSession:
    """A program's own session around ours, which can refuse to add a compaction item."""

    def __init__(self, session: EngramSession, *, fails: bool = False) -> None:
        self._session = session
        self._fails = fails

    def __getattr__(self, name: str) -> Any:
        return getattr(self._session, name)

    async def add_items(self, items: list[Any]) -> None:
        if self._fails and COMPACTION in items:
            raise ConnectionError("refused")
        await self._session.add_items(items)


async def hits(session: EngramSession) -> list[str]:
    return sorted(hit.text for hit in (await session.memory.search("Dr Lopes")).results)


@pytest.fixture(params=["direct", "wrapped"])
async def compacted(request: pytest.FixtureRequest, client: AsyncEngram, session_id: str) -> Any:
    """Return our session and the SDK's around it, after two compactions of one exchange."""
    session = EngramSession(session_id, client)
    outer = compacting(session if request.param == "direct" else ForwardingSession(session))
    await outer.add_items(EXCHANGE)
    await outer.run_compaction({"force": True})
    await outer.run_compaction({"force": True})
    return session, outer


async def test_compaction_shortens_the_history_and_each_message_is_still_found_once(compacted: Any) -> None:
    session, outer = compacted
    thanks = {"role": "user", "content": "Thanks."}

    await outer.add_items([thanks])

    assert await session.get_items() == [retained(DENTIST), COMPACTION, thanks]
    assert await session.get_items(limit=2) == [COMPACTION, thanks]
    assert [hit for hit in await hits(session) if "Lopes" in hit] == [ANSWER, DENTIST]
    context = await session.memory.context("Who is my dentist?")
    assert context.context == f"Conversation:\nuser: {DENTIST}\nassistant: {ANSWER}\nuser: Thanks."
    for dialect in ("openai", "anthropic"):
        prompt = await session.memory.prompt(dialect, today=False, cache_markers=False)
        assert prompt["messages"] == [*EXCHANGE, thanks]


async def test_popping_stops_at_the_start_of_a_compacted_history(compacted: Any) -> None:
    session, outer = compacted

    assert [await outer.pop_item() for _ in range(3)] == [COMPACTION, retained(DENTIST), None]
    assert await session.get_items() == []
    assert await hits(session) == [ANSWER]


async def test_concurrent_pops_of_a_compacted_history_get_different_items(compacted: Any) -> None:
    session, _ = compacted

    popped = await asyncio.gather(*(session.pop_item() for _ in range(3)))

    assert sorted(text_of(item) for item in popped if item) == [DENTIST, "compaction"]


async def test_a_retained_message_that_is_forgotten_leaves_no_copy(compacted: Any) -> None:
    session, _ = compacted

    await session.memory.forget((await session.memory.messages().all())[0].id)

    assert await session.get_items() == [COMPACTION]
    assert "dentist" not in repr(await session.memory.messages().all())


async def test_the_programs_own_clear_also_erases_what_was_compacted(compacted: Any) -> None:
    session, outer = compacted

    await outer.clear_session()

    assert await session.memory.messages().all() == []


async def test_the_rollback_of_a_failed_compaction_stores_nothing_twice(client: AsyncEngram, session_id: str) -> None:
    session = EngramSession(session_id, client)
    outer = compacting(ForwardingSession(session, fails=True))
    await outer.add_items([*EXCHANGE, *EXCHANGE])

    with pytest.raises(ConnectionError):
        await outer.run_compaction({"force": True})

    assert await session.get_items() == [*EXCHANGE, *EXCHANGE]
    assert [each.content for each in await session.memory.messages().all() if each.content] == [DENTIST, ANSWER] * 2


async def test_a_session_that_the_typescript_client_compacted_has_the_same_history(
    client: AsyncEngram, session_id: str
) -> None:
    session = EngramSession(session_id, client)
    references = [{"id": "u", "js": {"type": "message", "content": {"$from": ["content"]}}}, {"id": "c"}]
    silent: dict[str, Any] = {"role": "assistant", "content": None, "data": {}}
    await session.memory.add_all([
        {"id": "u", **EXCHANGE[0], "openai_agents_js": EXCHANGE[0]},
        {**EXCHANGE[1], "openai_agents_js": EXCHANGE[1]},
        {"id": "c", **silent, "openai_agents_js": {**COMPACTION, "providerData": {}}},
        {**silent, "openai_agents_history": references},
    ])  # fmt: skip

    assert await session.get_items() == [EXCHANGE[0], COMPACTION]


async def test_a_limit_counts_items_not_other_programs_tool_output(client: AsyncEngram, session_id: str) -> None:
    session = EngramSession(session_id, client)
    await session.add_items(EXCHANGE)
    await session.memory.add("14 degrees", role="tool")

    assert await session.get_items(limit=2) == EXCHANGE
    assert await session.pop_item() == EXCHANGE[1]


async def test_the_twentieth_turn_gets_the_compacted_history(client: AsyncEngram, session_id: str) -> None:
    questions = [DENTIST, *(f"Question {number}?" for number in range(2, 21))]
    model = ScriptedModel(
        assistant_message(ANSWER), *(assistant_message(f"Answer {number}.") for number in range(2, 21))
    )
    session = EngramSession(session_id, client)
    outer = compacting(session)

    for question in questions:
        await Runner.run(Agent(name="Ben", model=model), question, session=outer, run_config=QUIET)

    since = [text for number in range(11, 20) for text in (f"Question {number}?", f"Answer {number}.")]
    assert list(map(text_of, model.inputs)) == [*questions[:10], "compaction", *since, "Question 20?"]
    assert list(map(text_of, await session.get_items())) == [*questions, "compaction"]
    assert [hit for hit in await hits(session) if "Lopes" in hit] == [ANSWER, DENTIST]
