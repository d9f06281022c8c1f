"""`engram-hook` as a host runs it, with real nodes."""

import json
import signal
import socket
import subprocess
import sys
import threading
import urllib.error
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import psutil
import pytest

import engram_hooks
from engram import __version__
from engram_client import Engram
from engram_hooks.http_request import send_request
from engram_hooks.recall import CONVERSATION_TOKENS_MAX
from engram_hooks.spool import FILES_MAX
from tests.certificates import HOST, CertificateFiles, issue_certificate, new_authority
from tests.client.hooks.home import BIN, Home
from tests.deadlines import DEADLINE_S, wait_until
from tests.server_process import ServerProcess, find_free_port

pytestmark = pytest.mark.node

PROMPT = "Why do the invoice totals differ by one cent?"
ANSWER = "The invoice totals were rounded per line. They are now rounded once, in billing/totals.py."
QUESTION = "Where are the invoice totals rounded?"
SECRET, PRIVATE = "x7Kq2mPz9RvT4bNw8LcY3hJd", "Zanzibar"


def test_a_turn_is_recalled_once_in_its_repository_and_in_no_other(connected: Home) -> None:
    shop, blog = connected.repository("shop"), connected.repository("blog")
    connected.turn("a", shop, "1", PROMPT, ANSWER)

    same, again = connected.turn("b", shop, "1", QUESTION), connected.turn("b", shop, "2", QUESTION)
    other = connected.turn("c", blog, "1", QUESTION)

    assert f"assistant: {ANSWER}" in same
    assert (again, other, connected.last_error) == ("", "", "")


def test_a_shortened_answer_comes_with_the_id_of_its_whole_text(connected: Home) -> None:
    connected.turn("a", connected.path, "1", PROMPT, ANSWER + " The tests pass." * 300)

    block = connected.turn("b", connected.path, "1", QUESTION)

    assert f"by their ids: claude-{connected.path.name}-a/1-" in block


def test_a_start_shows_facts_and_the_latest_conversations_and_a_resume_nothing(connected: Home, engram: Engram) -> None:
    shop = connected.repository("shop")
    engram.user(connected.path.name).pin("Ann indents with tabs.")
    for number in range(4):
        connected.turn(f"a{number}", shop, "1", f"Please fix bug {number}", f"Fixed number {number}.")

    start = connected.event("SessionStart", "b", shop, source="startup")

    assert "Ann indents with tabs." in start
    assert [f"Fixed number {number}." in start for number in range(4)] == [False, True, True, True]
    assert connected.event("SessionStart", "c", shop, source="resume") == ""
    assert "tabs" not in connected.turn("b", shop, "1", "How does Ann indent her code?")


def test_a_conversations_own_turns_are_recalled_only_after_compaction(connected: Home) -> None:
    shop = connected.repository("shop")
    connected.turn("a", shop, "1", PROMPT, ANSWER)

    before = connected.turn("a", shop, "2", "Why do the invoice totals differ?")
    connected.event("SessionStart", "a", shop, source="compact")
    after = connected.turn("a", shop, "3", QUESTION)

    assert (before, ANSWER in after, QUESTION in after) == ("", True, False)


def test_a_conversation_gets_nothing_beyond_its_budget(connected: Home) -> None:
    shop = connected.repository("shop")
    connected.turn("a", shop, "1", PROMPT, ANSWER)
    connected.turn("b", shop, "1", QUESTION)
    state = json.loads((connected.folder / "sessions" / f"claude-{connected.path.name}-b.json").read_text())
    spent = {"turn": {}, "shown": {"has_overview": True, "tokens": CONVERSATION_TOKENS_MAX}}
    (connected.folder / "sessions" / f"claude-{connected.path.name}-c.json").write_text(json.dumps(spent))

    block = connected.turn("c", shop, "1", QUESTION)

    assert (state["shown"]["tokens"] > len(ANSWER.split()), block) == (True, "")


def test_what_is_typed_during_a_turn_is_stored_and_the_hosts_own_prompts_are_not(connected: Home) -> None:
    shop, blog = connected.repository("shop"), connected.repository("blog")
    for prompt in (PROMPT, PROMPT, "<task-notification>done</task-notification>"):
        connected.event("UserPromptSubmit", "a", shop, prompt_id="1", prompt=prompt)

    connected.turn("a", blog, "1", "Check the blog, too \ud83d", ANSWER)

    assert connected.list_stored() == [PROMPT, "Check the blog, too ?", ANSWER]


@pytest.mark.parametrize("how", ["variable", "git"])
def test_nothing_is_stored_where_it_is_turned_off(connected: Home, how: str) -> None:
    shop = connected.repository("shop")
    connected.environ["ENGRAM_HOOKS"] = "off" if how == "variable" else ""
    connected.git(shop, "config", "engram.off", str(how == "git"))

    connected.turn("a", shop, "1", PROMPT)

    assert (connected.list_stored(), connected.spooled) == ([], [])


@pytest.mark.parametrize(
    ("data", "arguments", "cause"),
    [
        (b"", ["claude"], "is not JSON"),
        (b'{"hook_event_name": "St', ["claude"], "is not JSON"),
        (b"\xff" * 10_000_000, ["claude"], "is not JSON"),
        (b"[" * 100_000, ["claude"], "RecursionError"),
        (b"[]", ["codex"], "has no hook_event_name"),
        (b'{"hook_event_name": "Stop", "session_id": "a", "cwd": "/"}', ["codex"], "has no turn_id"),
        (b"{}", [], "takes claude or codex"),
        (b"{}", ["--help"], "takes claude or codex"),
    ],
    ids=range(8),
)
def test_bad_input_does_not_fail_the_host(home: Home, data: bytes, arguments: list[str], cause: str) -> None:
    assert home.run_hook(data, *arguments) == ""
    assert cause in home.last_error


def test_a_folder_that_cannot_be_written_does_not_fail_the_host(home: Home) -> None:
    (home.path / ".local").touch()

    assert home.turn("a", home.path, "1", PROMPT) == ""


def test_of_a_huge_prompt_both_ends_are_stored(connected: Home) -> None:
    connected.turn("a", connected.path, "1", "a long log " * 100_000 + f"<private>{PRIVATE * 9_000}</private> why?")

    [prompt] = connected.list_stored()
    assert (prompt[:10], prompt[-4:], len(prompt) < 51_000, PRIVATE in prompt) == ("a long log", "why?", True, False)


class Refusing(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_error(503)

    def log_message(self, *_: object) -> None:
        pass


def trickle(listener: socket.socket) -> None:
    """Answer without end, and never slowly enough for a socket's timeout."""
    with suppress(OSError):
        while True:
            with listener.accept()[0] as connection, suppress(OSError):
                connection.sendall(b"HTTP/1.1 200 OK\r\nX: ")
                while not threading.Event().wait(0.1):
                    connection.sendall(b"x")


@pytest.fixture(params=["gone", "frozen", "trickling", "refusing"])
def broken_port(request: pytest.FixtureRequest) -> Iterator[int]:
    """Return the port of a broken node; it is free again after `request.node.repair()`."""
    port = find_free_port()
    server = HTTPServer(("127.0.0.1", port), Refusing)
    if request.param == "refusing":
        threading.Thread(target=server.serve_forever, daemon=True).start()
    elif request.param == "trickling":
        threading.Thread(target=trickle, args=[server.socket], daemon=True).start()

    def repair() -> None:
        if request.param == "refusing":
            server.shutdown()
        with suppress(OSError):
            server.socket.shutdown(socket.SHUT_RDWR)
        server.server_close()

    if request.param == "gone":
        repair()
    request.node.repair = repair
    yield port
    repair()


def test_turns_wait_for_a_broken_node_and_arrive_once(
    home: Home, broken_port: int, request: pytest.FixtureRequest
) -> None:
    home.environ["ENGRAM_URL"] = f"http://127.0.0.1:{broken_port}"
    home.turn("a", home.path, "1", PROMPT, ANSWER)
    waiting, error = len(home.spooled), home.last_error
    request.node.repair()

    with ServerProcess(home.path, broken_port), ThreadPoolExecutor() as pool:
        while home.spooled:
            list(pool.map(lambda session: home.event("SessionStart", session, home.path), "bcd"))
        assert home.list_stored() == [PROMPT, ANSWER]

    assert (waiting, bool(error)) == (2, True)


def test_the_spool_is_bounded_and_only_for_its_own_node(home: Home, node: ServerProcess) -> None:
    home.environ |= {"ENGRAM_URL": f"http://127.0.0.1:{find_free_port()}", "ENGRAM_USER": home.path.name}
    home.turn("a", home.path, "1", PROMPT)
    first = home.spooled[0]
    for number in range(FILES_MAX - 2):
        first.with_stem(f"{first.stem}-{number}").hardlink_to(first)

    home.turn("a", home.path, "2", QUESTION)
    home.environ["ENGRAM_URL"] = node.url
    home.event("SessionStart", "b", home.path)

    assert (len(home.spooled), home.list_stored()) == (FILES_MAX, [])


def test_a_damaged_file_does_not_hold_up_the_spool(connected: Home) -> None:
    connected.event("SessionStart", "a", connected.path)
    (next(connected.folder.glob("spool/*")) / "0.json").write_text('["cut')

    connected.turn("a", connected.path, "1", PROMPT, ANSWER)

    assert connected.list_stored() == [PROMPT, ANSWER]
    assert "damaged" in connected.last_error


@contextmanager
def broken_settings(home: Home) -> Iterator[None]:
    """Keep the local node from starting."""
    home.folder.mkdir(0o700, parents=True, exist_ok=True)
    (home.folder / ".env").write_text("EMBEDDER=nothing\n")
    yield
    wait_until(lambda: not home.is_node_running())
    (home.folder / ".env").unlink()


def test_secrets_and_private_parts_reach_no_file_and_no_query(home: Home) -> None:
    shop = home.repository("shop", f"https://ann:{SECRET}@example.com/shop")
    prompt = f"Deploy the shop with API_KEY={SECRET} tonight <private>from {PRIVATE}</private>"
    with broken_settings(home):
        home.turn("a", shop, "1", prompt, f"Greetings to {PRIVATE}.")
    assert (len(home.find_files_with("tonight")), home.find_files_with(SECRET, PRIVATE)) == (1, [])
    home.command("status")
    url = home.wait_for_node()

    home.turn("b", shop, "1", prompt, f"Greetings to {PRIVATE}.")
    home.turn("b", shop, "2", PROMPT, f"I used ghp_{SECRET}.")

    address, _, key = url.partition("#key=")
    with pytest.raises(urllib.error.HTTPError, match="401") as refusal:
        urllib.request.urlopen(f"{address}recalls")
    refusal.value.close()
    with urllib.request.urlopen(urllib.request.Request(f"{address}recalls", headers={"X-API-Key": key})) as response:
        queries = response.read().decode()
    assert ("tonight" in queries, SECRET in queries, PRIVATE in queries) == (True, False, False)
    assert home.list_stored(url)[-1] == "I used [secret]."
    assert home.find_files_with("tonight")
    assert home.find_files_with(SECRET, PRIVATE) == []
    for path in (home.folder, *home.folder.rglob("*")):
        with suppress(FileNotFoundError):  # LanceDB removes its old files
            assert not path.stat().st_mode & 0o077, path


def test_a_node_with_tls_and_a_key_is_used_only_with_both(home: Home) -> None:
    authority, port = new_authority(), find_free_port()
    pair = CertificateFiles(home.path / "tls.crt", home.path / "tls.key")
    pair.write(issue_certificate(authority))
    (home.path / "ca.crt").write_bytes(authority.pem.certificate)
    settings = {"ENGRAM_TLS_ADDR": f"127.0.0.1:{port}", "ENGRAM_OPERATOR_KEY": "operator" * 4}
    settings |= {"ENGRAM_TLS_CERT": str(pair.certificate), "ENGRAM_TLS_KEY": str(pair.key)}
    home.environ["ENGRAM_URL"] = f"https://{HOST}:{port}"
    errors = []

    with ServerProcess(home.path, find_free_port(), settings) as node:
        command = [BIN / "engram", "key", "make", "hooks", "--rights", "read,write", "--url", node.url]
        key = subprocess.check_output(command, cwd=home.path, env={"ENGRAM_KEY": "operator" * 4}, text=True)
        for name, value in (("ENGRAM_CA_FILE", str(home.path / "ca.crt")), ("ENGRAM_KEY", key)):
            home.turn("a", home.path, "1", PROMPT, ANSWER)
            errors.append(home.last_error)
            home.environ[name] = value
        block = home.turn("b", home.path, "1", QUESTION)

    assert ("CERTIFICATE_VERIFY_FAILED" in errors[0], "answered 401" in errors[1], ANSWER in block) == (True,) * 3


def test_a_chunked_response_of_a_proxy_is_read_whole() -> None:
    class Chunked(Refusing):
        def do_GET(self) -> None:
            self.wfile.write(
                b"HTTP/1.1 200 OK\r\nTransfer-Encoding: Chunked\r\n\r\n2;x\r\na\n\r\nA\r\n0123456789\r\n0\r\n\r\n"
            )

    with HTTPServer(("127.0.0.1", 0), Chunked) as server:
        threading.Thread(target=server.handle_request).start()
        response = send_request("GET", f"http://127.0.0.1:{server.server_port}/", {}, b"", DEADLINE_S)

    assert (response.status, response.body) == (200, b"a\n0123456789")


def test_the_hook_imports_only_the_standard_library() -> None:
    program = "import sys, engram_hooks.hook; print(*{name.partition('.')[0] for name in sys.modules})"
    folder = Path(engram_hooks.__file__).parents[1]

    modules = subprocess.check_output([sys.executable, "-S", "-c", program], cwd=folder, text=True).split()

    assert set(modules) - sys.stdlib_module_names == {"__main__", "engram_hooks"}


def find_nodes(home: Home) -> list[str]:
    commands = subprocess.check_output(["ps", "-e", "-ww", "-o", "args"], text=True).splitlines()
    return [command for command in commands if f"--data-dir {home.folder}" in command]


def test_ten_hooks_start_one_node_that_ends_when_idle(home: Home) -> None:
    home.environ["ENGRAM_HOOKS_IDLE_EXIT"] = "5s"
    with ThreadPoolExecutor(10) as pool:
        list(pool.map(lambda session: home.event("SessionStart", session, home.path), "abcdefghij"))
    nodes = find_nodes(home)

    url = home.wait_for_node()
    wait_until(lambda: not home.is_node_running())

    assert (len(nodes), url.rpartition(":")[0], find_nodes(home)) == (1, "http://127.0.0.1", [])


def test_the_hosts_settings_do_not_reach_the_node(home: Home) -> None:
    unreachable = f"127.0.0.1:{find_free_port()}"
    settings = {
        "OPENAI_API_KEY": "k",
        "OPENAI_BASE_URL": f"http://{unreachable}",
        "REDIS_URL": f"redis://{unreachable}",
    }
    home.environ |= settings | {"ENGRAM_MISSPELLED": "1"}
    (home.path / ".env").write_text("ENGRAM_MISSPELLED=1\n")
    (home.path / "engram.py").write_text("raise SystemExit(1)\n")

    home.turn("a", home.path, "1", PROMPT, ANSWER)
    status = home.command("status").stdout

    assert f"console: {home.wait_for_node()}\nwaiting messages: 0\nlast error: none" in status
    assert psutil.Process(home.node_pid).environ().keys().isdisjoint({"PATH", *settings})
    with Engram(home.wait_for_node()) as engram:
        assert engram.session(f"claude-{home.path.name}-a").view().pending.embedding == 0


def test_a_killed_node_is_replaced_and_what_was_missed_comes_with_the_next_prompt(home: Home) -> None:
    home.turn("a", home.path, "1", PROMPT, ANSWER)
    home.command("status")
    home.stop_node(signal.SIGKILL)

    with broken_settings(home):
        missed = [
            home.event("SessionStart", "b", home.path, source="startup"),
            home.turn("b", home.path, "1", QUESTION),
        ]
    home.command("status")
    block = home.turn("b", home.path, "2", "go on")

    assert (missed, "Latest conversations:" in block, f"user: {PROMPT}" in block) == (["", ""], True, True)


def test_status_shows_why_the_node_does_not_start(home: Home) -> None:
    with broken_settings(home):
        status = home.command("status")

    assert (status.returncode, "EMBEDDER is 'nothing'" in status.stdout) == (1, True)


def test_a_node_that_does_not_start_is_reported_once_and_again_if_it_breaks_again(home: Home) -> None:
    for _ in range(2):
        with broken_settings(home):
            home.command("status")
            first_log = (home.folder / "node.log").stat().st_mtime_ns
            for session in "ab":
                home.turn(session, home.path, "1", PROMPT)
            assert (home.folder / "node.log").stat().st_mtime_ns == first_log
        home.command("status")

    assert [("EMBEDDER is 'nothing'" in each) for each in home.told if "gave up" not in each] == [True, True]


def test_stop_ends_the_node(home: Home) -> None:
    home.command("status")

    first, second = home.command("stop"), home.command("stop")

    assert ("has stopped" in first.stdout, second.stdout, home.is_node_running()) == (
        True,
        "no local node runs\n",
        False,
    )


def test_a_node_of_another_version_or_with_other_settings_is_restarted(home: Home) -> None:
    setup, processes = home.folder / "node.setup", []
    changes = [
        lambda: None,
        lambda: None,
        lambda: setup.write_text(setup.read_text().replace(__version__, "0.0.1")),
        lambda: (home.folder / ".env").write_text("LOG_LEVEL=error\n"),
    ]
    for change in changes:
        change()
        home.event("SessionStart", "a", home.path)
        assert "console: http" in home.command("status").stdout
        processes.append(home.node_pid)

    assert [processes.index(each) for each in processes] == [0, 0, 2, 3]


def test_status_says_that_the_server_is_not_installed(home: Home) -> None:
    program = "from engram_hooks.command import main; raise SystemExit(main(['status']))"
    environ = home.environ | {"PYTHONPATH": str(Path(engram_hooks.__file__).parents[1])}

    status = subprocess.run(
        [sys.executable, "-S", "-c", program], cwd=home.path, env=environ, capture_output=True, text=True, check=False
    )

    assert (status.returncode, "engram-server is not installed" in status.stdout) == (1, True)
