"""`engram-mcp --repository`, as a host starts it."""

import re
from pathlib import Path

import pytest

pytest.importorskip("mcp", reason="the MCP SDK is not installed: make setup")

from mcp.client.client import Client
from mcp.client.stdio import StdioServerParameters

from engram_client import Engram
from tests.client.frameworks.test_mcp import call, call_expecting_error
from tests.client.hooks.home import BIN, Home
from tests.file_formats.samples import build_pdf


@pytest.mark.node
async def test_the_tools_reach_only_their_repository_also_after_the_node_has_ended(home: Home) -> None:
    shop, blog = home.repository("shop"), home.repository("blog")
    home.turn("a", shop, "1", "Where are invoices rounded?", "Invoices are rounded in totals.py.")
    home.turn("b", blog, "1", "Where are invoices rounded here?", "Invoices are rounded in post.py.")
    home.command("status")

    async with start_tools(home, shop) as host:
        found = await call(host, "recall", query="rounded invoices")
        context = await call(host, "load_context", about="Where are invoices rounded?")
        refusal = await call_expecting_error(host, "forget", id=f"claude-{home.path.name}-b/1")
        home.stop_node()
        erased = await call(host, "forget", id=re.search(r"\[(\S+)\].*totals\.py", found)[1])

    assert [("totals.py" in text, "post.py" in text) for text in (found, context)] == [(True, False)] * 2
    assert ("there is no memory" in refusal, erased) == (True, "Erased for good.")


def start_tools(home: Home, folder: Path, *arguments: str) -> Client:
    return Client(
        StdioServerParameters(
            command=str(BIN / "engram-mcp"), args=["--repository", *arguments], env=home.environ, cwd=folder
        )
    )


@pytest.mark.node
async def test_the_tools_and_their_statements_stay_with_a_repository_that_gets_a_remote(connected: Home) -> None:
    shop, blog = connected.repository("shop"), connected.repository("blog")
    connected.turn("a", shop, "1", "Where are invoices rounded?", "Invoices are rounded in totals.py.")
    async with start_tools(connected, shop) as host:
        await call(host, "know", what="deploy target", value="Fly", about="this project", replaces=True)
        await call(host, "pin", fact="Amounts are cents.")
    connected.git(shop, "remote", "add", "origin", "git@example.com:ann/shop")

    starts = [connected.event("SessionStart", each.name, each) for each in (shop, blog)]
    async with start_tools(connected, shop) as host:
        context = await call(host, "load_context", about="Where are invoices rounded?")
        found = await call(host, "recall", query="rounded invoices")
        erased = await call(host, "forget", id=re.search(r"\[(\S+)\].*Where are", found)[1])
        await call(host, "forget", id=re.search(r"\[(\S+)\].*Fly", context)[1])
        left = await call(host, "recall")

    assert ["this project deploy target: Fly" in each for each in starts] == [True, False]
    assert [text in context for text in ("Fly", "cents", "totals.py")] == [True] * 3
    assert ("The answer to it stays" in erased, "Fly" in left, "cents" in left) == (True, False, True)


@pytest.mark.node
async def test_files_are_added_without_secrets_and_those_of_the_repository_are_only_read(connected: Home) -> None:
    shop = connected.repository("shop")
    (shop / "deploy.md").write_text("Deploy on Fridays with DB_PASSWORD=tunafish")
    (shop / "plan.pdf").write_bytes(build_pdf(["DB_PASSWORD=tunafish"]))

    with Engram(connected.environ["ENGRAM_URL"]) as engram:
        async with start_tools(connected, shop, "--files", ".") as host:
            await call(host, "add_file", path="deploy.md")
            [session] = engram.sessions(user_id=connected.path.name)
            engram.files(agent_id=session.agent_id).add(b"Invoices are rounded down.", name="rules.txt")
            texts = [await call(host, "recall", id=name) for name in ("shop/deploy.md", "rules.txt")]
            unredactable = await call_expecting_error(host, "add_file", path="plan.pdf")
            shared = await call_expecting_error(host, "forget", id="file:rules.txt")

    assert ("DB_PASSWORD=[secret]" in texts[0], "rounded down" in texts[1]) == (True, True)
    assert ("secrets cannot be removed" in unredactable, "shared by all users" in shared) == (True, True)
