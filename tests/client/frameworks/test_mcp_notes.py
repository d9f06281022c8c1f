"""engram-mcp on a node with a scripted model."""

import re
from collections.abc import AsyncIterator

import pytest

pytest.importorskip("mcp", reason="the MCP SDK is not installed: make setup")

from engram_client import Engram, InvalidError, NotFoundError, User
from engram_client.mcp.arguments import ALL_TIME
from engram_client.mcp.storage import MemoryStorage
from engram_client.mcp.tools import MemoryTools
from tests.server_process import ServerProcess


@pytest.fixture
def ann(learning_engram: Engram, session_id: str) -> User:
    """Return Ann, who has two notes. Ben has one."""
    for name, text in (("ben", "[home] I live in Rome"), ("ann", "[diet] I am vegan [work] I am a nurse")):
        session = learning_engram.session(f"{name} {session_id}", user_id=f"{name} {session_id}")
        session.add(text)
        session.learn()
    return learning_engram.user(session.session_id)


@pytest.fixture
async def tools(learning_node: ServerProcess, ann: User) -> AsyncIterator[MemoryTools]:
    async with MemoryStorage(f"of {ann.user_id}", ann.user_id, url=learning_node.url) as storage:
        yield MemoryTools(storage)


def find_id(reply: str, text: str) -> str:
    [reference] = re.findall(rf"^\[(\S+)\] \S+ (?:noted: )?{text}$", reply, re.MULTILINE)
    return reference


async def test_contexts_lists_and_queries_show_a_note_with_one_id(tools: MemoryTools) -> None:
    replies = [
        await tools.load_context("a table for two", 2000),
        await tools.recall(None, ALL_TIME, 8, None),
        await tools.recall("vegan", ALL_TIME, 8, None),
    ]

    [reference] = {find_id(reply, "Noted: I am vegan") for reply in replies}
    assert (await tools.read_by_id(reference)).endswith("noted: Noted: I am vegan")
    assert not any("Rome" in reply for reply in replies)


async def test_remember_corrects_a_note(tools: MemoryTools, ann: User) -> None:
    reference = find_id(await tools.load_context(None, 2000), "Noted: I am vegan")

    reply = await tools.remember("The user eats fish.", reference, None)

    assert reply == f"Corrected [{reference}]."
    assert [note.text for note in ann.notes.list(kind="diet")] == ["The user eats fish."]
    with pytest.raises(InvalidError, match="300"):
        await tools.remember("long " * 100, reference, None)


async def test_forget_erases_a_note_and_names_its_message(tools: MemoryTools, ann: User) -> None:
    reply = await tools.forget("Noted: I am vegan")

    assert [note.kind for note in ann.notes.list()] == ["work"]
    assert "[diet] I am vegan" in await tools.read_by_id(reply.rpartition(" ")[2].rstrip("."))


async def test_a_note_of_another_user_is_not_found(
    tools: MemoryTools, learning_engram: Engram, session_id: str
) -> None:
    [note] = learning_engram.user(f"ben {session_id}").notes.list()

    with pytest.raises(NotFoundError):
        await tools.forget(f"{note.session_id}/{note.id}")
