"""EngramMemoryStore with a real agent and memory manager, and a model that repeats what it is given."""

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest

pytest.importorskip("strands", reason="strands-agents is not installed: make frameworks")

from strands import Agent
from strands.memory import MemoryManager
from strands.models import Model

from engram_client import AsyncEngram, Documents, Engram
from engram_client.strands import EngramMemoryStore
from tests.client.frameworks.conversation import FACT, FOREIGN, REPLY, TURNS


@pytest.fixture
def documents(engram: Engram, session_id: str) -> Documents:
    return engram.documents(session_id, user_id="ann")


class EchoModel(Model):
    """Says the texts of the request's last message."""

    def update_config(self, **model_config: Any) -> None:
        """Take no settings."""

    def get_config(self) -> Any:
        return {}

    def structured_output(self, *_arguments: Any, **_named: Any) -> Any:
        raise NotImplementedError

    async def stream(self, messages: Any, *_arguments: Any, **_named: Any) -> AsyncIterator[Any]:  # type: ignore[override]
        text = " ".join(part["text"] for message in messages[-1:] for part in message["content"] if "text" in part)
        yield {"messageStart": {"role": "assistant"}}
        yield {"contentBlockStart": {"start": {}}}
        yield {"contentBlockDelta": {"delta": {"text": text}}}
        yield {"contentBlockStop": {}}
        yield {"messageStop": {"stopReason": "end_turn"}}


async def test_search_returns_a_memory_with_its_metadata(documents: Documents) -> None:
    store = EngramMemoryStore(documents, max_search_results=1)
    await store.add("Ann's boat is called Otter.", {"source": {"page": 3}})
    await store.add("Ann's boat is called Otter.", {"source": {"page": 3}})
    await store.add("Ben rides trains.")

    [entry] = await store.search("What is the boat called?")
    assert entry.content == "Ann's boat is called Otter."
    assert (entry.metadata or {})["source"] == {"page": 3}
    assert len(await store.search("Otter and trains", {"max_search_results": 5})) == 2
    assert await store.search(" ") == []


def test_agent_gets_memories_of_earlier_turns(documents: Documents) -> None:
    replies = []
    for text in ("My boat is called Otter.", "What is my boat called?"):
        store = EngramMemoryStore(documents, extraction=True)
        manager = MemoryManager(stores=[store])
        replies.append(str(Agent(EchoModel(), memory_manager=manager, callback_handler=None)(text)))
        asyncio.run(manager.flush())

    assert "My boat is called Otter." in replies[1]


async def test_search_omits_unrelated_memories(documents: Documents) -> None:
    store = EngramMemoryStore(documents)
    await store.add("My passport number is X123.")

    assert await store.search("Hello!") == []
    assert len(await store.search("Which travel document do I have?")) == 1
    assert len(await EngramMemoryStore(documents, min_score=0).search("Hello!")) == 1


async def test_the_same_text_again_keeps_its_metadata(documents: Documents) -> None:
    store = EngramMemoryStore(documents)
    await store.add("My boat is called Otter.", {"source": "form"})
    await store.add_messages([{"role": "user", "content": [{"text": "My boat is called Otter."}]}])

    assert [hit.value["metadata"] for hit in documents.search().results] == [{"source": "form", "role": "user"}]


async def test_a_long_message_is_stored_in_pieces_beside_its_neighbour(documents: Documents) -> None:
    store, long = EngramMemoryStore(documents), "log line " * 30_000 + "The reactor overheated."
    await store.add_messages([{"role": "user", "content": [{"text": text}]} for text in ("I row.", long)])

    assert sum(len(hit.value["text"]) for hit in documents.search(top_k=100).results) == len("I row.") + len(long)
    assert (await store.search("reactor overheated"))[0].content.endswith("The reactor overheated.")
    assert await store.search(long)


async def test_twenty_turns_beyond_the_agents_window(engram: Engram, session_id: str) -> None:
    prompts: list[Any] = []

    class Recording(EchoModel):
        def stream(self, messages: Any, *_arguments: Any, **_named: Any) -> AsyncIterator[Any]:  # type: ignore[override]
            prompts.append(str(messages))
            return super().stream([{"content": [{"text": REPLY}]}])

    stores = {
        user_id: EngramMemoryStore(engram.documents(session_id, user_id, user_id=user_id), extraction=True)
        for user_id in ("ben", "ann")
    }
    for user_id, turns in (("ben", [FOREIGN]), ("ann", TURNS)):
        manager = MemoryManager(stores=[stores[user_id]])
        agent = Agent(Recording(), memory_manager=manager, callback_handler=None)
        for text in turns:
            await agent.invoke_async(text)
            await manager.flush()
            del agent.messages[:-4]  # as a sliding window does

    assert FACT in prompts[-1]
    assert FOREIGN not in prompts[-1]
    assert TURNS[1] not in prompts[-1]
    assert (await stores["ann"].search(TURNS[-1]))[0].content == FACT


def test_asynchronous_documents_are_rejected() -> None:
    with pytest.raises(TypeError, match="documents of an Engram, not of an AsyncEngram"):
        EngramMemoryStore(AsyncEngram().documents("memories"))  # type: ignore[arg-type]
