"""`engram-mcp --repository`, as a host starts it."""

import re

import pytest

pytest.importorskip("mcp", reason="the MCP SDK is not installed: make setup")

from mcp.client.client import Client
from mcp.client.stdio import StdioServerParameters

from tests.client.frameworks.test_mcp import call, call_expecting_error
from tests.client.hooks.home import BIN, Home


@pytest.mark.node
async def test_the_tools_reach_only_their_repository_also_after_the_node_has_ended(home: Home) -> None:
    shop, blog = home.repository("shop"), home.repository("blog")
    home.turn("a", shop, "1", "Where are invoices rounded?", "Invoices are rounded in totals.py.")
    home.turn("b", blog, "1", "Where are invoices rounded here?", "Invoices are rounded in post.py.")
    home.command("status")
    server = StdioServerParameters(command=str(BIN / "engram-mcp"), args=["--repository"], env=home.environ, cwd=shop)

    async with Client(server) as host:
        found = await call(host, "recall", query="rounded invoices")
        context = await call(host, "load_context", about="Where are invoices rounded?")
        refusal = await call_expecting_error(host, "forget", id=f"claude-{home.path.name}-b/1")
        home.stop_node()
        erased = await call(host, "forget", id=re.search(r"\[(\S+)\].*totals\.py", found)[1])

    assert [("totals.py" in text, "post.py" in text) for text in (found, context)] == [(True, False)] * 2
    assert ("there is no memory" in refusal, erased) == (True, "Erased for good.")
