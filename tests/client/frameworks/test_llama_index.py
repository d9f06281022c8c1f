"""EngramMemory and EngramMemoryBlock with the real LlamaIndex."""

import json
from typing import Any

import pytest

pytest.importorskip("llama_index.core", reason="llama-index-core is not installed: make frameworks")

from llama_index.core.base.llms.types import ChatMessage, ChatResponse, ImageBlock, TextBlock, ToolCallBlock
from llama_index.core.chat_engine import SimpleChatEngine
from llama_index.core.llms import MockLLM
from llama_index.core.memory import Memory
from llama_index.core.storage.chat_store.sql import SQLAlchemyChatStore
from llama_index.core.utils import get_tokenizer
from sqlalchemy.ext.asyncio import create_async_engine

from engram_client import AsyncEngram, Engram, Session
from engram_client.llama_index import EngramMemory, EngramMemoryBlock
from tests.client.frameworks.conversation import FACT, FOREIGN, LAST_PROMPT, LONG_TEXT, REPLY, TURNS
from tests.client.six_facts import JOB, MESSAGES, QUESTION
from tests.server_process import ServerProcess

WORDS = " ".join(f"word{number}" for number in range(2_000))
CALL = {"id": "c1", "type": "function", "function": {"name": "write", "arguments": json.dumps({"text": WORDS})}}


def make_messages(count: int) -> list[ChatMessage]:
    return [
        ChatMessage(f"number {position}", role="assistant" if position % 2 else "user") for position in range(count)
    ]


def test_messages_come_back_equal(session: Session) -> None:
    memory = EngramMemory.from_defaults(session=session, token_limit=8)
    messages = [
        ChatMessage("Where is my boat?", role="user"),
        ChatMessage([TextBlock(text="Here:"), ImageBlock(url="http://localhost/boat.png")], role="assistant"),
        ChatMessage("Thanks!", role="user"),
    ]

    memory.set(messages)

    assert memory.get_all() == messages
    assert memory.get() == messages[-1:]


@pytest.mark.parametrize(
    "call",
    [
        ChatMessage("", role="assistant", additional_kwargs={"tool_calls": [CALL]}),
        ChatMessage(
            [ToolCallBlock(tool_call_id="c1", tool_name="write", tool_kwargs={"text": WORDS})], role="assistant"
        ),
    ],
    ids=["aside", "block"],
)
def test_the_limit_counts_calls_of_tools(session: Session, call: ChatMessage) -> None:
    memory = EngramMemory(session=session, token_limit=1000)
    result = ChatMessage("ok", role="tool", additional_kwargs={"tool_call_id": "c1"})
    memory.put_messages([ChatMessage("Write the file.", role="user"), call, result, *make_messages(3)])

    assert memory.get() == make_messages(3)


def test_newest_message_is_returned_even_if_over_the_limit(session: Session) -> None:
    """So that the model's API says that it is, as LlamaIndex wants it."""
    memory = EngramMemory(session=session, token_limit=100)
    memory.put_messages([*make_messages(2), ChatMessage(WORDS, role="user")])

    assert memory.get() == [ChatMessage(WORDS, role="user")]


def test_token_limit_reserves_room_for_the_system_prompt(session: Session) -> None:
    memory = EngramMemory(session=session, token_limit=300)
    memory.put_messages(make_messages(200))
    engine = SimpleChatEngine.from_defaults(llm=MockLLM(), memory=memory, system_prompt="word " * 250)

    prompt = str(engine.chat("What now?"))

    assert prompt.count("number") > 3
    assert len(get_tokenizer()(prompt.replace("user: ", "").replace("assistant: ", ""))) < 330
    with pytest.raises(ValueError, match="Initial token count exceeds token limit"):
        memory.get(initial_token_count=301)


def test_a_history_that_only_grew_is_not_written_again(session: Session) -> None:
    memory = EngramMemory.from_defaults(session=session, llm=MockLLM(), chat_history=make_messages(2))
    first = [message.id for message in session.messages()]

    memory.set(make_messages(3))

    assert [message.id for message in session.messages()][:2] == first
    assert memory.get_all() == make_messages(3)
    assert memory.token_limit == MockLLM().metadata.context_window * 3 // 4

    memory.set(make_messages(3)[1:])

    assert memory.get_all() == make_messages(3)[1:]


async def test_a_memory_is_given_what_fits(node: ServerProcess, session_id: str) -> None:
    async with AsyncEngram(node.url) as client:
        await client.session(f"{session_id} before", user_id=session_id).add("Ann's boat is called Otter.")
        block = EngramMemoryBlock(session=client.session(session_id, user_id=session_id))
        await block.aput([ChatMessage("Hello.", role="user")])
        engine = create_async_engine("sqlite+aiosqlite:///:memory:")
        store = SQLAlchemyChatStore(table_name="said", async_engine=engine)
        memory = Memory.from_defaults(session_id="s", memory_blocks=[block], chat_store=store)
        await memory.aput(ChatMessage("What is the boat called?", role="user"))

        messages: Any = await memory.aget()
        await engine.dispose()

    assert "Otter" in str(messages)


@pytest.mark.parametrize("recall", [None, "strict"])
async def test_a_block_has_guesses_unless_it_is_strict(
    node: ServerProcess, session_id: str, recall: str | None
) -> None:
    async with AsyncEngram(node.url) as client:
        await client.user(session_id).add_all(MESSAGES)
        block = EngramMemoryBlock(session=client.session(session_id, user_id=session_id), recall=recall)

        text = await block.aget([ChatMessage(QUESTION, role="user")])

    assert (JOB in text) == (recall is None)


class RecordingLlm(MockLLM):
    """Always gives the same reply, and keeps the texts of the last request."""

    prompt: Any = None

    def chat(self, messages: Any, **_options: Any) -> ChatResponse:
        self.prompt = [message.content for message in messages]
        return ChatResponse(message=ChatMessage(REPLY, role="assistant"))


def test_twenty_turns_through_a_chat_engine(engram: Engram, session_id: str) -> None:
    model = RecordingLlm()

    for user_id, text in [("ben", FOREIGN), *(("ann", text) for text in TURNS)]:
        memory = EngramMemory(session=engram.session(f"{session_id} of {user_id}", user_id=user_id))
        SimpleChatEngine.from_defaults(llm=model, memory=memory).chat(text)

    assert model.prompt == LAST_PROMPT


def test_a_trimmed_chat_history_erases_nothing_but_a_reset_does(session: Session) -> None:
    model, memory = RecordingLlm(), EngramMemory(session=session)
    engine = SimpleChatEngine.from_defaults(llm=model, memory=memory)

    for text in TURNS[:5]:
        engine.chat(text, chat_history=memory.get_all()[-2:])

    assert model.prompt == LAST_PROMPT[6:9]
    assert [message.content for message in session.messages() if message.content] == LAST_PROMPT[:10]
    assert session.search("walnuts").results[0].text == FACT
    engine.reset()
    assert session.messages().all() == []


def test_a_long_message_comes_back_whole(session: Session) -> None:
    memory = EngramMemory(session=session)
    messages = [ChatMessage(LONG_TEXT, role="user"), *make_messages(2)]

    memory.put_messages(messages)

    assert (memory.get_all(), memory.get()) == (messages, make_messages(2))


def test_a_refusal_is_the_text_of_its_message(session: Session) -> None:
    refusal = ChatMessage(role="assistant", additional_kwargs={"refusal": "Not that."})

    EngramMemory.from_defaults(session=session).put(refusal)

    assert [message.content for message in session.messages()] == ["Not that."]
