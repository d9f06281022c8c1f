"""What agents of each framework did with tools stands in prompts as the chat APIs take it."""

from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Any

import pytest

WHERE = "is not installed: make frameworks"
pytest.importorskip("langchain_core", reason=f"langchain-core {WHERE}")
pytest.importorskip("pydantic_ai", reason=f"pydantic-ai-slim {WHERE}")
pytest.importorskip("llama_index.core", reason=f"llama-index-core {WHERE}")
pytest.importorskip("agents", reason=f"openai-agents {WHERE}")

from langchain_core.messages import AIMessage, HumanMessage, ToolMessage
from llama_index.core.base.llms.types import ChatMessage, ToolCallBlock
from pydantic_ai import Agent, ModelRetry
from pydantic_ai.messages import ModelRequest, TextPart, ToolCallPart, ToolReturnPart, UserPromptPart
from pydantic_ai.messages import ModelResponse as Response
from pydantic_ai.models.test import TestModel

from engram_client import AsyncEngram, Session
from engram_client.langchain import EngramChatMessageHistory
from engram_client.llama_index import EngramMemory
from engram_client.openai_agents import EngramSession
from engram_client.pydantic_ai import load, save
from tests.chat_apis.rules import check_anthropic, check_openai
from tests.server_process import ServerProcess

ARGUMENTS = {"what": "boat"}


@pytest.fixture
async def client(node: ServerProcess) -> AsyncIterator[AsyncEngram]:
    async with AsyncEngram(node.url) as client:
        yield client


def check_contexts(session: Session, called: Sequence[str], results: Sequence[str]) -> None:
    """Check that both APIs take what the session knows, that tools were called, and what they returned."""
    for_openai = session.prompt()["messages"]
    for_anthropic = session.prompt("anthropic")["messages"]
    check_openai(for_openai)
    check_anthropic(for_anthropic)

    calls = [call["function"]["name"] for each in for_openai for call in each.get("tool_calls", ())]
    assert calls == [block["name"] for block in blocks(for_anthropic, "tool_use")] == called
    assert [each["content"] for each in for_openai if each["role"] == "tool"] == results
    assert [block.get("content", "") for block in blocks(for_anthropic, "tool_result")] == results
    assert f"[called {called[0]}(" in session.context().context


def blocks(messages: Sequence[Mapping[str, Any]], kind: str) -> Sequence[Mapping[str, Any]]:
    contents = [each["content"] for each in messages if isinstance(each["content"], list)]
    return [block for content in contents for block in content if block["type"] == kind]


def test_context_pairs_langchain_tool_calls_with_results(session: Session) -> None:
    EngramChatMessageHistory(session).add_messages(
        [
            HumanMessage("Where is my boat?"),
            AIMessage("I look.", tool_calls=[{"name": "find", "args": ARGUMENTS, "id": f"c{n}"} for n in range(2)]),
            ToolMessage("At the lake.", tool_call_id="c0"),
            ToolMessage("", tool_call_id="c1"),
            AIMessage("It is at the lake."),
        ]
    )

    check_contexts(session, ["find", "find"], ["At the lake.", ""])


def test_context_pairs_llama_index_tool_calls_with_results(session: Session) -> None:
    call = {"id": "c1", "type": "function", "function": {"name": "find", "arguments": "{}"}}
    EngramMemory(session=session).put_messages(
        [
            ChatMessage("Where is my boat?", role="user"),
            ChatMessage([ToolCallBlock(tool_call_id="c0", tool_name="look", tool_kwargs=ARGUMENTS)], role="assistant"),
            ChatMessage("At the lake.", role="tool", additional_kwargs={"tool_call_id": "c0"}),
            ChatMessage(None, role="assistant", additional_kwargs={"tool_calls": [call]}),
            ChatMessage("Nowhere.", role="tool", additional_kwargs={"tool_call_id": "c1"}),
            ChatMessage("It is at the lake.", role="assistant"),
        ]
    )

    check_contexts(session, ["look", "find"], ["At the lake.", "Nowhere."])


async def test_context_pairs_pydantic_ai_tool_calls_with_results(client: AsyncEngram, session: Session) -> None:
    agent = Agent(TestModel())
    calls: list[str] = []

    @agent.tool_plain
    def find(what: str) -> Mapping[str, str]:
        return {"place": "the lake"}

    @agent.tool_plain
    def ask(whom: str) -> str:
        calls.append(whom)
        if len(calls) == 1:
            raise ModelRetry("Ask somebody else.")
        return "Ben has it."

    memory = client.session(session.session_id)
    await save(memory, (await agent.run("Where is my boat?")).new_messages())

    check_contexts(session, ["find", "ask", "ask"], ['{"place":"the lake"}', "Ask somebody else.", "Ben has it."])


async def test_user_text_beside_a_tool_result_keeps_the_user_role(client: AsyncEngram, session: Session) -> None:
    returned = [ToolReturnPart("find", "At the lake.", tool_call_id="c1"), UserPromptPart("And my car?")]
    memory = client.session(session.session_id)
    messages = [
        Response([ToolCallPart("find", ARGUMENTS, tool_call_id="c1")]),
        ModelRequest(returned),
        Response([TextPart("No.")]),
    ]
    await save(memory, messages)

    check_contexts(session, ["find"], ["At the lake."])
    assert session.prompt(today=False)["messages"][-3:-1] == [
        {"role": "user", "content": "And my car?"},
        {"role": "assistant", "content": "No."},
    ]
    assert await load(memory) == messages


async def test_context_pairs_openai_agents_tool_calls_with_results(client: AsyncEngram, session: Session) -> None:
    await EngramSession(session.session_id, client).add_items(
        [
            {"role": "user", "content": "Where is my boat?"},
            {"type": "function_call", "call_id": "c1", "name": "find", "arguments": "{}"},
            {"type": "function_call_output", "call_id": "c1", "output": "At the lake."},
        ]
    )

    check_contexts(session, ["find"], ["At the lake."])
