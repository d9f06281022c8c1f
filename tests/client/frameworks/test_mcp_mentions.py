"""Forgetting a subject in engram-mcp."""

import re

import pytest

pytest.importorskip("mcp", reason="the MCP SDK is not installed: make setup")

from mcp.client.client import Client

from engram_client import Engram
from engram_client.mcp.server import build_server
from engram_client.mcp.storage import MemoryStorage
from engram_client.mcp.tools import MemoryTools
from tests.client.frameworks.test_mcp import call, call_expecting_error
from tests.server_process import ServerProcess


async def test_a_list_is_erased_in_part_or_whole_and_other_projects_stay(
    node: ServerProcess, engram: Engram, session_id: str
) -> None:
    user = engram.user(session_id)
    user.session(agent_id="other").add("My sister codes.")
    messages = [{"role": "user", "content": f"My sister ran {n} km."} for n in range(40)]
    for number in range(10):  # a longer session is summarized at some point, and its summary would join the list
        user.session(f"{session_id} {number}", agent_id="own").add_all(messages)
    user.session(agent_id="own").add("My stepsister sings.")

    async with (
        MemoryStorage(session_id, session_id, url=node.url, agent_id="own") as storage,
        Client(build_server(MemoryTools(storage))) as host,
    ):
        listing = await call(host, "find_mentions", subject="sister")
        list_id = re.search(r"mentions:\w+", listing)[0]

        assert "The list has 401 items" in listing
        assert "1 more are in the user's other projects" in listing
        assert (await call(host, "find_mentions", subject="sister", start=401)).startswith("401. (optional) user")
        for wrong in (f"{list_id}/", f"{list_id}/1,402", "mentions:00000000"):
            assert "nothing was erased" in await call_expecting_error(host, "forget", id=wrong)
        assert (await call(host, "forget", id=f"{list_id}/1, 2")).startswith("Erased for good: 2.")
        assert (
            await call(host, "forget", id=list_id) == "Erased for good: 398. Gone already: 2. Listed but not chosen: 1."
        )
    assert user.view().counts.messages == 2
