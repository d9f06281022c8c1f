"""A node, `Engram.local` and the commands under Wine: `make wine-drills`. The tests act on them from Linux where they can."""

import json
import re
import socket
import struct
import subprocess
import sys
import textwrap
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from engram_client import Engram
from engram_client.errors import EngramError
from tests.data_folder import find_texts
from tests.deadlines import DEADLINE_S, wait_until
from tests.docs.pages import PAGES, PROJECT
from tests.file_formats.samples import build_docx, build_pdf
from tests.platforms.wine import CTRL_C, Terminal, Windows, to_windows

pytestmark = [pytest.mark.drill, pytest.mark.timeout(900)]

SECRET = "Zanzibar7431"

TEXTS = ["My sister is allergic to nuts.", "两行\r\nand the end-of-file byte of DOS: \x1a, then more", "word " * 20_000]


class Node:
    """`engram serve` under Wine, in the folder `data`."""

    def __init__(self, windows: Windows, **environ: str) -> None:
        self.folder = windows.home / "data"
        command = ["-m", "engram", "serve", "--port", "0", "--while-stdin"]
        self.process = windows.start("python", *command, LOG_LEVEL="warning", **environ)
        line = self.process.stdout.readline()
        assert " serves " in line, self.process.stderr.read()
        self.url = line.split()[-1]

    def stop(self) -> str:
        """Stop it in order, and return its warnings."""
        _, log = self.process.communicate(timeout=DEADLINE_S)
        assert self.process.returncode == 0, log
        return log


def run_local(windows: Windows, code: str, folder: str = "data") -> str:
    """Run `code` in a program that has a local node as `engram`."""
    head = f"from engram_client import Engram\nwith Engram.local({folder!r}) as engram:\n"
    return windows.run_python(head + textwrap.indent(textwrap.dedent(code), "    "))


def read_texts(engram: Engram) -> list[str]:
    return [message.content for message in engram.user("ann").session().messages()]


def run_on_linux(folder: Path, *arguments: str) -> None:
    subprocess.run([sys.executable, "-m", "engram", *arguments], cwd=folder, check=True)


def test_the_readme_and_the_tutorial_print_what_they_show(windows: Windows) -> None:
    output = windows.check("python", to_windows(PROJECT / "tests" / "docs" / "pages.py"))

    assert output.splitlines() == [f"{page.name} prints what it shows" for page in PAGES]


def test_files_are_read_by_the_client_and_by_the_command(windows: Windows) -> None:
    (windows.home / "租约").mkdir()
    (windows.home / "data").mkdir()
    (windows.home / "lease.pdf").write_bytes(build_pdf(["The rent is 900 euros.", "Cats are allowed."]))
    (windows.home / "租约" / "größe.docx").write_bytes(build_docx(["The flat has 80 square metres."]))

    windows.check("engram", "add", "租约", "--user", "ann", "--data-dir", "data")
    output = run_local(windows, """
        engram.user("ann").add_file("lease.pdf")
        print(engram.user("ann").context("Can I keep a cat, and how many square metres has the flat?").text)
    """)  # fmt: skip

    assert re.search(r"\[lease\.pdf, [^]]*2\][^[]*Cats are allowed", output)
    assert "[租约/größe.docx] The flat has 80 square metres." in output


def test_a_parser_that_takes_too_much_memory_is_stopped(windows: Windows) -> None:
    result = windows.run("python", "-c", textwrap.dedent("""
        import asyncio
        from engram.file_formats.extractor import PARSER_LIMITS, TextExtractor
        extractor = TextExtractor(limits=PARSER_LIMITS._replace(memory_bytes=128 * 1024**2))
        asyncio.run(extractor.extract("a.html", b"<p a b c d e f g>" * 900_000))
    """))  # fmt: skip

    assert "the parser needed more than 128 MiB of memory" in result.stderr


@pytest.mark.parametrize("waits", [True, False], ids=["while the node runs", "in a script that ends at once"])
def test_a_forgotten_user_is_in_no_file(windows: Windows, *, waits: bool) -> None:
    node = Node(windows)
    with Engram(node.url) as engram:
        engram.user("ann").add(TEXTS[0])
        engram.user("bob").add(f"My password is {SECRET}.")
        engram.user("bob").add_file(build_pdf([f"The code is {SECRET}."]), name="code.pdf")
        wait_until(lambda: find_texts(node.folder / "lancedb", [SECRET]))

        if waits:
            engram.user("bob").forget()
            wait_until(lambda: not find_texts(node.folder, [SECRET]))
    log = node.stop()
    if not waits:
        # Under Wine, LanceDB can load so slowly that the node deletes its tables instead, with a warning.
        windows.check("python", "-c", 'from engram_client import Engram; Engram.local("data").user("bob").forget()')

    assert (log, list(find_texts(windows.home, [SECRET, TEXTS[0]]))) == ("", [TEXTS[0]])


def test_two_programs_share_a_folder_and_the_node_ends_with_a_killed_one(windows: Windows) -> None:
    code = 'from engram_client import Engram; e = Engram.local("data"); e.user("ann").add("one"); print(e.console_url); input()'
    first = windows.start("python", "-u", "-c", code)
    url = first.stdout.readline()

    second_url = run_local(windows, 'engram.user("ann").add("two"); print(engram.console_url)')
    refused = windows.run("engram", "serve", "--port", "0")
    first.kill()

    wait_until(lambda: not (windows.home / "data" / "address").exists())
    assert second_url == url
    assert (refused.returncode, "is locked: another engram uses this data folder" in refused.stderr) == (1, True)
    assert run_local(windows, 'print(*(m.content for m in engram.user("ann").session().messages()))') == "one two\n"


def test_a_killed_node_has_every_acknowledged_write_and_rebuilds_nothing(windows: Windows) -> None:
    acknowledged: list[str] = []

    def write(url: str, prefix: str) -> None:
        with suppress(EngramError), Engram(url, timeout_s=3) as engram:
            for number in range(1_000_000):
                engram.user("ann").add(f"{prefix} {number}")
                acknowledged.append(f"{prefix} {number}")

    for kills in range(2):
        node = Node(windows)
        with ThreadPoolExecutor() as threads:
            writers = [threads.submit(write, node.url, f"writer {kills}.{number}") for number in range(4)]
            count = len(acknowledged) + 100
            wait_until(lambda count=count: len(acknowledged) >= count)
            kill_node(windows)
        assert [writer.result() for writer in writers] == [None] * 4
        assert node.process.wait(DEADLINE_S) != 0

    node = Node(windows)
    with Engram(node.url) as engram:
        stored = read_texts(engram)
    [warning] = node.stop().splitlines()
    assert "the last run of this node did not end cleanly" in warning
    assert (set(acknowledged) - set(stored), len(set(stored))) == (set(), len(stored))
    windows.check("engram", "verify")


def kill_node(windows: Windows) -> None:
    windows.run_python(textwrap.dedent("""
        import psutil
        for process in psutil.process_iter(["cmdline"]):
            if "--while-stdin" in (process.info["cmdline"] or []):
                process.kill()
                break
    """))  # fmt: skip


def test_folders_backups_and_exports_open_on_the_other_system(windows: Windows) -> None:
    home = windows.home
    with Engram.local(home / "data") as engram:
        engram.user("ann").add(TEXTS[0])
        engram.user("ann").add_file(build_pdf(["Cats are allowed."]), name="lease.pdf")
        wait_until(lambda: find_texts(home / "data" / "lancedb", [TEXTS[0]]))
    run_on_linux(home, "backup", "linux.backup")
    windows.check("engram", "restore", "linux.backup", "--data-dir", "from Linux")
    node = Node(windows)
    with Engram(node.url) as engram:
        for text in TEXTS[1:]:
            engram.user("ann").add(text)
        context = engram.user("ann").context("Can my sister keep a cat?").text
    windows.check("engram", "backup", "running.backup", "--url", node.url)
    assert node.stop() == ""

    windows.check("engram", "backup", "stopped.backup")
    (home / "export.jsonl").write_text(windows.check("engram", "export", "-"))
    windows.check("engram", "restore", "running.backup", "--data-dir", "restored")
    windows.check("engram", "import", "export.jsonl", "--data-dir", "imported")
    windows.check("engram", "rebuild", "--data-dir", "restored")
    run_on_linux(home, "restore", "stopped.backup", "--data-dir", "from Windows")

    for name in ("data", "restored", "imported", "from Windows"):
        run_on_linux(home, "verify", "--data-dir", name)
        with Engram.local(home / name) as engram:
            assert read_texts(engram) == TEXTS, name
            assert engram.user("ann").context("Can my sister keep a cat?").text == context, name
    assert "Cats are allowed." in run_local(windows, 'print(engram.user("ann").context("cats").text)', "from Linux")


def test_what_windows_cannot_do_is_refused_and_the_node_goes_on(windows: Windows) -> None:
    node = Node(windows)

    rebuild = windows.run("engram", "rebuild", "--url", node.url)
    frontends = windows.run("engram", "serve", "--data-dir", "other", ENGRAM_FRONTS="2")
    member = windows.run("engram", "serve", "--data-dir", "other", NODE_ID="1", RAFT_ADDR="127.0.0.1:9001")
    share = windows.run("engram", "serve", "--data-dir", r"\\localhost\share\data")

    assert "stop the node, and run `engram rebuild`" in rebuild.stderr
    assert frontends.stderr == "engram: ENGRAM_FRONTS is 2, but frontends need Linux: set it to 0 or auto\n"
    assert member.stderr == "engram: NODE_ID is 1, but Windows runs only a standalone node: run this one in WSL\n"
    assert "use a folder on a local drive" in share.stderr
    assert [each.returncode for each in (rebuild, frontends, member, share)] == [1, 2, 2, 2]
    windows.check("engram", "verify", "--url", node.url)
    assert node.stop() == ""


def test_ctrl_c_stops_a_node_in_order(windows: Windows) -> None:
    with Terminal(windows, "engram", "serve", "--port", "0") as terminal:
        terminal.wait_for("serves")
        with Engram((windows.home / "data" / "address").read_text().strip()) as engram:
            engram.user("ann").add(SECRET)
        wait_until(lambda: find_texts(windows.home / "data" / "lancedb", [SECRET]))  # its child process runs

        terminal.type(CTRL_C)

        terminal.wait_for("stopped")
        assert terminal.process.wait(DEADLINE_S) == 0
    assert re.findall("Traceback|ERROR|WARNING", terminal.output) == [], terminal.output
    assert sorted(path.name for path in (windows.home / "data" / "raft").iterdir()) == [
        "engram.db", "engram.db-mark", "spare"
    ]  # fmt: skip


def test_ctrl_c_ends_a_command_that_waits(windows: Windows) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(DEADLINE_S)
        url = f"http://127.0.0.1:{silent.getsockname()[1]}"
        with Terminal(windows, "engram", "backup", "a.backup", "--url", url) as terminal, silent.accept()[0]:
            terminal.type(CTRL_C)

            terminal.wait_for("stopped")
            assert terminal.process.wait(DEADLINE_S) == 130
    assert list(windows.home.iterdir()) == []


def test_ctrl_c_for_a_program_leaves_its_node_running(windows: Windows) -> None:
    (windows.home / "app.py").write_text(textwrap.dedent("""
        import time
        from engram_client import Engram
        with Engram.local("data") as engram:
            engram.user("ann").add("one")
            url = engram.console_url
            try:
                print("waiting", flush=True)
                time.sleep(600)
            except KeyboardInterrupt:
                time.sleep(2)
                engram.user("ann").add("two")
                print("same" if engram.console_url == url else "another", "finished")
    """))  # fmt: skip
    with Terminal(windows, "python", "app.py") as terminal:
        terminal.wait_for("waiting")

        terminal.type(CTRL_C)

        terminal.wait_for("finished")
    assert "same" in terminal.output


def test_clients_that_hang_up_neither_end_the_listening_nor_fill_the_log(windows: Windows) -> None:
    node = Node(windows)

    for number in range(200):
        with socket.create_connection(("127.0.0.1", urlsplit(node.url).port)) as client:
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            client.sendall(b"GET /ready HTTP/1.1\r\nHost: localhost\r\n\r\n" * (number % 2))

    with Engram(node.url) as engram:
        engram.user("ann").add(TEXTS[0])
    assert node.stop() == ""


def test_a_flush_keeps_a_last_byte_that_would_end_a_text(windows: Windows) -> None:
    (windows.home / "wal").write_bytes(b"page\x1a")

    windows.run_python("import pathlib; from engram.disk import files; files.sync(pathlib.Path('wal'))")

    assert (windows.home / "wal").read_bytes() == b"page\x1a"


def test_a_file_that_another_program_holds_for_a_moment_is_still_moved_and_removed(windows: Windows) -> None:
    for name in ("old", "new", "gone", "folder/file"):
        (windows.home / name).parent.mkdir(exist_ok=True)
        (windows.home / name).write_text(name)

    windows.run_python(textwrap.dedent("""
        import threading
        from pathlib import Path
        from engram.disk import files as disk

        def hold(name):
            threading.Timer(0.3, open(name).close).start()
            return Path(name)

        disk.move(Path("new"), hold("old"))
        disk.remove(hold("gone"))
        disk.remove_all(hold("folder/file").parent)
    """))  # fmt: skip

    assert {path.name: path.read_text() for path in windows.home.iterdir()} == {"old": "new"}


def test_lancedb_can_be_at_a_file_uri(windows: Windows) -> None:
    uri = "file:///" + to_windows(windows.home.parent / "lance").replace("\\", "/")
    node = Node(windows, LANCE_DB_PATH=uri)
    with Engram(node.url) as engram:
        engram.user("bob").add(SECRET)
        wait_until(lambda: find_texts(windows.home.parent / "lance", [SECRET]))
        engram.user("bob").forget()

    assert (node.stop(), find_texts(windows.home.parent, [SECRET])) == ("", {})


def test_mcp_starts_a_node_and_remembers_a_day_before_1970(windows: Windows) -> None:
    server = windows.start("engram-mcp", "--local", "data")

    def call(method: str, **parameters: object) -> dict[str, object]:
        server.stdin.write(json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}) + "\n")
        server.stdin.flush()
        return json.loads(server.stdout.readline())["result"]

    call("initialize", protocolVersion="2025-06-18", capabilities={}, clientInfo={"name": "host", "version": "1"})
    call("tools/call", name="remember", arguments={"text": "The user lives in 北京.", "about_time": "1965-03-04"})
    result = call("tools/call", name="recall", arguments={"query": "Where does the user live?"})
    _, errors = server.communicate(timeout=DEADLINE_S)

    assert re.search("1965-03-04.*The user lives in 北京", result["content"][0]["text"]), result
    assert (server.returncode, errors, (windows.home / "data" / "address").exists()) == (0, "", False)
