"""The TypeScript client in Chromium: in a page of another origin, and in a worker, which has neither Node's globals nor a page's."""

import subprocess
import sys
import threading
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the client in a browser; `make console` does, as CI does")

from playwright.sync_api import Browser

from tests.server_process import PROJECT, ServerProcess, find_free_port

PROGRAM = """
import { Engram } from "./package/src/index.js";

export async function talk(url, user_id, timeoutMs) {
  const engram = new Engram({ url, timeoutMs });
  const session = engram.session(user_id, { user_id });
  const { index } = await session.add("My sister Ana is allergic to nuts.");
  const fact = await session.pin("Eats no meat.", { id: "meat" });
  await engram.user(user_id).knowledge.state("lives_in", "Porto");
  const { context } = await session.context("What can she eat?");
  for await (const event of engram.events({ after: index, session_id: user_id })) return [fact, event.text, context];
}

if (!globalThis.document) onmessage = ({ data }) => talk(data, "worker").then(postMessage, (error) => postMessage(`${error}`));
"""

IN_PAGE = "async (url) => (await import('./program.js')).talk(url, 'page')"
IN_WORKER = """(url) => new Promise((resolve, reject) => {
  const worker = new Worker("program.js", { type: "module" });
  worker.onmessage = ({ data }) => resolve(data);
  worker.onerror = reject;
  worker.postMessage(url);
})"""
REFUSED = "async (url) => (await import('./program.js')).talk(url, 'stranger', 3000).catch((error) => error.message)"


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The origin of a site that has the package, and a program that uses it."""
    folder = tmp_path_factory.mktemp("site")
    deno = Path(sys.executable).with_name("deno")
    subprocess.run([sys.executable, PROJECT / "client-ts" / "package.py", deno, folder], check=True)
    (folder / "program.js").write_text(PROGRAM)
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=str(folder))) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, site: str) -> Iterator[ServerProcess]:
    """A node that lets the pages of that site in."""
    settings = {"ENGRAM_FRONTS": "0", "ENGRAM_CORS_ORIGINS": site}
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), settings) as server:
        yield server


@pytest.mark.parametrize("script", [IN_PAGE, IN_WORKER], ids=["page", "worker"])
def test_the_client_writes_reads_and_follows_events(
    browser: Browser, site: str, node: ServerProcess, script: str
) -> None:
    with browser.new_context() as context:
        page = context.new_page()
        page.goto(site)
        fact_id, event, text = page.evaluate(script, node.url)

    assert (fact_id, event) == ("meat", "Eats no meat.")
    assert "lives in: Porto" in text
    assert "allergic to nuts" in text


def test_the_error_for_a_disallowed_origin_names_the_setting(browser: Browser, site: str, node: ServerProcess) -> None:
    with browser.new_context() as context:
        page = context.new_page()
        page.goto(site.replace("127.0.0.1", "localhost"))
        error_message = page.evaluate(REFUSED, node.url)

    assert "ENGRAM_CORS_ORIGINS" in error_message
