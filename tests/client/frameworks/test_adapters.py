"""Each adapter with its real framework: what goes in comes back equal, and what others wrote can be read."""

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest

WHERE = "is not installed: make frameworks"
pytest.importorskip("langchain_core", reason=f"langchain-core {WHERE}")
pytest.importorskip("pydantic_ai", reason=f"pydantic-ai-slim {WHERE}")

from langchain_core.language_models import FakeListChatModel
from langchain_core.messages import AIMessage, HumanMessage, SystemMessage, ToolMessage, trim_messages
from langchain_core.runnables import RunnableLambda
from langchain_core.runnables.history import RunnableWithMessageHistory
from pydantic_ai import Agent, BinaryContent
from pydantic_ai.capabilities import ProcessHistory
from pydantic_ai.messages import ModelMessage, ModelMessagesTypeAdapter, ModelResponse, TextPart
from pydantic_ai.models.function import AgentInfo, FunctionModel
from pydantic_ai.models.test import TestModel

from engram_client import AsyncEngram, Engram, Session
from engram_client.langchain import EngramChatMessageHistory
from engram_client.pydantic_ai import load, replace, save
from tests.client.frameworks.conversation import FACT, FOREIGN, LAST_PROMPT, LONG_TEXT, REPLY, TURNS
from tests.server_process import ServerProcess


@pytest.fixture
async def client(node: ServerProcess) -> AsyncIterator[AsyncEngram]:
    async with AsyncEngram(node.url) as client:
        yield client


def test_langchains_messages_come_back_equal(session: Session) -> None:
    history = EngramChatMessageHistory(session)
    messages = [
        SystemMessage("Be brief."),
        HumanMessage([{"type": "text", "text": "Where is my boat?"}], id="h1", name="Ann"),
        AIMessage("", tool_calls=[{"name": "find", "args": {"what": "boat"}, "id": "c1"}]),
        ToolMessage("At the lake.", tool_call_id="c1"),
    ]

    history.add_messages(messages)

    assert history.messages == messages
    assert session.search("Where is my boat?").results[0].text == "Where is my boat?"

    history.clear()

    assert history.messages == []


def test_langchain_reads_messages_of_other_programs(session: Session) -> None:
    session.add_all([("user", "Hello."), ("assistant", "Hi.")])

    assert EngramChatMessageHistory(session).messages == [HumanMessage("Hello."), AIMessage("Hi.")]


async def test_pydantic_ai_agent_continues_with_its_history(client: AsyncEngram, session_id: str) -> None:
    session = client.session(session_id)
    agent = Agent(TestModel())

    @agent.tool_plain
    def find(what: str) -> str:
        return f"The {what} is at the lake."

    first = await agent.run(["Where is my boat?", BinaryContent(b"png" * 100_000, media_type="image/png")])
    await save(session, first.new_messages())
    loaded = await load(session)
    second = await agent.run("Thanks!", message_history=loaded)

    assert ModelMessagesTypeAdapter.dump_json(loaded) == first.all_messages_json()
    assert second.all_messages()[: len(loaded)] == loaded


def test_adapters_reject_the_wrong_client_type(session: Session, session_id: str) -> None:
    """Else nothing would be kept, and nobody would be told."""
    other = AsyncEngram().session(session_id)

    with pytest.raises(TypeError, match="a session of an Engram, not of an AsyncEngram"):
        EngramChatMessageHistory(other)  # type: ignore[arg-type]
    with pytest.raises(TypeError, match="a session of an AsyncEngram, not of an Engram"):
        asyncio.run(load(session))  # type: ignore[arg-type]
    with pytest.raises(TypeError, match="a session of an AsyncEngram, not of an Engram"):
        asyncio.run(save(session, []))  # type: ignore[arg-type]


@pytest.mark.filterwarnings("ignore:.*RunnableWithMessageHistory")
def test_twenty_turns_through_langchain(engram: Engram, session_id: str) -> None:
    prompts: list[list[str]] = []

    def record(messages: Any) -> Any:
        prompts.append([message.text for message in messages])
        return messages

    def history_of(user_id: str) -> EngramChatMessageHistory:
        return EngramChatMessageHistory(engram.session(f"{session_id} of {user_id}", user_id=user_id))

    chain = RunnableWithMessageHistory(RunnableLambda(record) | FakeListChatModel(responses=[REPLY]), history_of)
    for user_id, text in [("ben", FOREIGN), *(("ann", text) for text in TURNS)]:
        chain.invoke([HumanMessage(text)], {"configurable": {"session_id": user_id}})

    assert prompts[-1] == LAST_PROMPT


def test_langchains_trimmed_messages_stay_searchable_until_they_are_cleared(session: Session) -> None:
    history = EngramChatMessageHistory(session)
    history.add_messages([HumanMessage(text) for text in TURNS[:4]])

    history.messages = [SystemMessage("A summary."), *trim_messages(history.messages, max_tokens=2, token_counter=len)]
    history.add_message(HumanMessage("Next."))

    assert [message.text for message in history.messages] == ["A summary.", *TURNS[2:4], "Next."]
    assert session.search("walnuts").results[0].text == FACT
    assert all(turn["content"] for turn in session.prompt()["messages"])
    session.forget(session.search(TURNS[3]).results[0].id)
    assert [message.text for message in history.messages] == ["A summary.", TURNS[2], "Next."]
    history.clear()
    assert (history.messages, session.search("walnuts").results) == ([], [])


def test_langchains_long_messages_come_back_equal_with_their_neighbours(session: Session) -> None:
    image = {"type": "image", "base64": "A" * 3_000_000, "mime_type": "image/png"}
    messages = [HumanMessage(FACT), ToolMessage(LONG_TEXT, tool_call_id="c1"), HumanMessage([image]), AIMessage(REPLY)]
    history = EngramChatMessageHistory(session)

    history.add_messages(messages)

    assert history.messages == messages
    assert session.search("reactor overheated").results[0].text.endswith("The reactor overheated.")


def recording(prompts: list[list[Any]]) -> FunctionModel:
    def reply(messages: list[ModelMessage], _info: AgentInfo) -> ModelResponse:
        prompts.append([getattr(part, "content", None) for message in messages for part in message.parts])
        return ModelResponse([TextPart(REPLY)])

    return FunctionModel(reply)


@pytest.mark.parametrize("saved", ["new_messages", "all_messages"])
async def test_twenty_turns_through_pydantic_ai(client: AsyncEngram, session_id: str, saved: str) -> None:
    prompts: list[list[Any]] = []
    agent = Agent(recording(prompts))

    for user_id, text in [("ben", FOREIGN), *(("ann", text) for text in TURNS)]:
        session = client.session(f"{session_id} of {user_id}", user_id=user_id)
        result = await agent.run(text, message_history=await load(session))
        await save(session, getattr(result, saved)())

    assert prompts[-1] == LAST_PROMPT


async def test_a_history_processor_of_pydantic_ai_erases_nothing(client: AsyncEngram, session_id: str) -> None:
    prompts: list[list[Any]] = []
    session = client.session(session_id)
    agent = Agent(recording(prompts), capabilities=[ProcessHistory(lambda messages: messages[-3:])])
    turns = [*TURNS[:4], LONG_TEXT]

    for text in turns:
        await replace(session, (await agent.run(text, message_history=await load(session))).all_messages())

    assert prompts[-1] == [TURNS[3], REPLY, LONG_TEXT]
    assert [len(await load(session, latest=latest)) for latest in (None, 2, 0)] == [4, 2, 0]
    assert "".join([each.content async for each in session.messages() if each.role == "user"]) == "".join(turns)


@pytest.mark.parametrize(
    "reply",
    [
        AIMessage("", additional_kwargs={"refusal": "Not today."}),
        AIMessage([{"type": "refusal", "refusal": "Not today."}]),
        AIMessage("", additional_kwargs={"audio": {"id": "audio_1", "transcript": "Not today."}}),
    ],
)
def test_langchains_refusals_and_transcripts_are_texts(session: Session, reply: AIMessage) -> None:
    history = EngramChatMessageHistory(session)

    history.add_messages([reply])

    assert [message.content for message in session.messages()] == ["Not today."]
    assert history.messages == [reply]
