"""A real browser, a node, and a page of another origin: both on this machine, and the browser finds no other."""

import asyncio
import json
import re
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from html import unescape
from pathlib import Path
from typing import Any

import pytest
from aiohttp import ClientSession, web

from engram.api.app import build_application
from engram.api.auth.origin_guard import OriginGuard
from engram.api.server import HttpServer
from tests.api.node import Node

CHROMIUM = shutil.which("chromium") or shutil.which("google-chrome")

pytestmark = [
    pytest.mark.node,
    pytest.mark.skipif(
        CHROMIUM is None,
        reason="NOT CHECKED: what pages may do in a browser; needs chromium (Debian: apt-get install chromium)",
    ),
]

REBOUND = "memory.rebound.example"
"""A name that somebody else has, and leads to this machine."""

OPTIONS = (
    "--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking", "--disable-component-update",
    "--disable-sync", "--no-first-run", "--virtual-time-budget=10000", "--dump-dom",
    f"--host-resolver-rules=MAP {REBOUND} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
)  # fmt: skip

PAGE = """<!doctype html><pre></pre><script>
const told = (answer) => answer.text();
const refused = () => "refused";
const streamed = () => new Promise((done) => {
  const source = new EventSource("NODE/events");
  source.onopen = () => { source.close(); done("open"); };
  source.onerror = () => { source.close(); done("refused"); };
});
const sentByForm = () => new Promise((done) => {
  const frame = document.body.appendChild(Object.assign(document.createElement("iframe"), {name: "answer"}));
  const form = document.body.appendChild(document.createElement("form"));
  const field = {name: '{"session_id": "by-form", "metadata": {"x": "', value: '"}}'};
  Object.assign(form, {method: "POST", action: "NODE/sessions", enctype: "text/plain", target: "answer"});
  form.append(Object.assign(document.createElement("input"), field));
  frame.onload = () => done(frame.contentDocument === null ? "refused" : frame.contentDocument.body.textContent);
  form.submit();
});
const json = {method: "POST", headers: {"Content-Type": "application/json"}, body: '{"session_id": "by-json"}'};
Promise.all([
  fetch("NODE/sessions").then(told, refused),
  fetch("NODE/sessions", {method: "POST", mode: "no-cors"}).then(told, refused),
  fetch("NODE/sessions", json).then(told, refused),
  streamed(),
  sentByForm(),
  navigator.sendBeacon("NODE/sessions", '{"session_id": "by-beacon"}'),
]).then((all) => { document.querySelector("pre").textContent = JSON.stringify(all); });
</script>"""


class Page:
    """A page of another origin than the node's, whose scripts ask the node."""

    def __init__(self, url: str) -> None:
        self.url = url
        self.node_url = ""


@pytest.fixture
async def page() -> AsyncIterator[Page]:
    async def show(_: web.Request) -> web.Response:
        return web.Response(text=PAGE.replace("NODE", served_page.node_url), content_type="text/html")

    site = web.Application()
    site.router.add_get("/", show)
    runner = web.AppRunner(site)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    served_page = Page(f"http://127.0.0.1:{runner.addresses[0][1]}")
    yield served_page
    await runner.cleanup()


async def load_page(url: str, profile: Path) -> str:
    """Return what a page looks like once its scripts have run."""
    assert CHROMIUM is not None
    process = await asyncio.create_subprocess_exec(
        CHROMIUM, *OPTIONS, f"--user-data-dir={profile}", url,
        stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.DEVNULL,
    )  # fmt: skip
    try:
        async with asyncio.timeout(90):
            stdout, _ = await process.communicate()
    finally:
        if process.returncode is None:
            process.kill()
    return stdout.decode()


async def read_page_results(url: str, profile: Path) -> Any:
    match = re.search("<pre>(.*?)</pre>", await load_page(url, profile), re.DOTALL)
    assert match is not None
    return json.loads(unescape(match[1]))


@pytest.mark.parametrize("is_named", [False, True])
async def test_a_page_reads_and_writes_only_if_a_setting_names_it(
    node: Node, page: Page, tmp_path: Path, *, is_named: bool
) -> None:
    node.guard = OriginGuard(cors_origins=[page.url] if is_named else [])
    server = HttpServer(build_application(node.services()), host="127.0.0.1", port=0, stop_s=1)
    await server.start()
    page.node_url = server.url
    try:
        read, _, written, streamed, by_form, _ = await read_page_results(page.url, tmp_path / "profile")
    finally:
        await server.stop()

    if is_named:
        assert '"sessions"' in read
        assert json.loads(written) == {"session_id": "by-json"}
        assert streamed == "open"
        assert len(node.entries) == 2
    else:
        assert (read, written, streamed) == ("refused", "refused", "refused")
        assert node.entries == []
    assert by_form == "refused"


async def test_the_nodes_own_page_works(server: HttpServer, tmp_path: Path) -> None:
    html = await load_page(f"{server.url}/swagger-ui/", tmp_path / "profile")

    assert "/sessions/{session_id}/context" in re.sub("<[^>]*>|\u200b", "", html)


ATTACK = """<!doctype html><pre></pre><script>
const said = {method: "POST", headers: {"Content-Type": "application/json"}, body: '{"role": "user", "content": "x"}'};
const asked = [
  ["/sessions"], ["/sessions/s1/messages"], ["/export"], ["/backup"], ["/events"], ["/cluster"],
  ["/sessions/s1/messages", said], ["/sessions/s1", {method: "DELETE"}], ["/admin/verify", {method: "POST"}],
];
Promise.all(asked.map((one) => fetch(...one).then((answer) => answer.text()))).then((all) => {
  document.querySelector("pre").textContent = JSON.stringify(all);
});
</script>"""


class Rebinding:
    """A port where a name leads to its owner's page first, and from then on to the node: for the browser it is one origin."""

    def __init__(self, node_url: str) -> None:
        self._host, _, port = node_url.removeprefix("http://").partition(":")
        self._port = int(port)
        self._open: set[asyncio.Task[None] | None] = set()

    @asynccontextmanager
    async def listening(self) -> AsyncIterator[int]:
        """Listen, and give the port."""
        async with await asyncio.start_server(self._serve, "127.0.0.1", 0) as server:
            yield server.sockets[0].getsockname()[1]
            tasks = [task for task in self._open if task is not None]
            for task in tasks:  # browsers open connections that they may not need
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._open.add(asyncio.current_task())
        try:
            head = await reader.readuntil(b"\r\n\r\n")
            if head.startswith(b"GET /attack "):
                writer.write(
                    b"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nConnection: close\r\n\r\n" + ATTACK.encode()
                )
            else:
                await self._pass_on(head, reader, writer)
        except asyncio.IncompleteReadError, ConnectionError:
            return
        finally:
            writer.close()

    async def _pass_on(self, head: bytes, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        responses, requests = await asyncio.open_connection(self._host, self._port)
        requests.write(head)
        passing = asyncio.get_running_loop().create_task(copy(reader, requests))
        try:
            await copy(responses, writer)
        finally:
            passing.cancel()
            requests.close()


async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(ConnectionError):
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()


async def test_a_page_whose_name_leads_to_the_node_reads_and_changes_nothing(
    node: Node, server: HttpServer, http: ClientSession, tmp_path: Path
) -> None:
    await http.post("/sessions/s1/messages", json={"role": "user", "content": "I am allergic to nuts"})
    async with Rebinding(server.url).listening() as port:
        read = await read_page_results(f"http://{REBOUND}:{port}/attack", tmp_path / "profile")

    assert [json.loads(response)["code"] for response in read] == ["unknown_host"] * 9
    assert len(node.entries) == 1
