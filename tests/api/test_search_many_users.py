"""Among many users, one shared word does not outweigh the meaning of a query. The texts are model-written."""

from collections.abc import Iterator
from itertools import product
from typing import Any, Final

import aiohttp
import pytest

from engram.projections.primary.wide_scope import CHOSEN_SESSIONS
from tests.golden.story import StoryClient
from tests.server_process import ServerProcess, find_free_port

pytestmark = pytest.mark.node

QUERY: Final = "Whose puppy damaged a couch or other furniture at home?"
PARAPHRASE: Final = "My dog chewed the sofa and two chairs."
CHANCE_MATCH: Final = "The scandal damaged his reputation."
OTHER_TEXTS: Final = [
    f"Please {verb} the {thing} {time}."
    for verb, thing, time in product(
        ("send", "check", "cancel", "print", "sign", "translate"),
        ("invoice", "contract", "report", "ticket", "letter", "schedule"),
        ("soon", "again", "first", "twice", "later", "carefully"),
    )
][:CHOSEN_SESSIONS]


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path_factory.mktemp("users"), find_free_port()) as running:
        yield running


async def search(server: ServerProcess, agent_id: str, user_id: str | None, *queries: str) -> list[Any]:
    """Store each text in a session of an agent, by one user or else by a user of its own; return the hits of each query."""
    async with aiohttp.ClientSession(server.url) as http:
        send = StoryClient(http)
        for number, text in enumerate([PARAPHRASE, CHANCE_MATCH, *OTHER_TEXTS]):
            owner = {"agent_id": agent_id, "user_id": user_id or f"u{number}"}
            body = {"role": "user", "content": text, "session": owner}
            await send("POST", f"/sessions/{agent_id}-{number}/messages", body)
        bodies = [{"agent_id": agent_id, "query": query, "top_k": 2} for query in queries]
        return [[hit["text"] for hit in (await send("POST", "/search", body))["results"]] for body in bodies]


async def test_among_many_users_a_paraphrase_comes_before_a_message_with_one_word(server: ServerProcess) -> None:
    by_meaning, by_word = await search(server, "shared", None, QUERY, "damaged")

    assert by_meaning == [PARAPHRASE, CHANCE_MATCH]
    assert by_word[0] == CHANCE_MATCH


async def test_in_one_users_sessions_a_shared_word_keeps_its_weight(server: ServerProcess) -> None:
    [hits] = await search(server, "personal", "ann", QUERY)

    assert hits == [CHANCE_MATCH, PARAPHRASE]
