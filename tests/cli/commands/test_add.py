"""`engram add`."""

import itertools
import os
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

import httpx2
import pytest

from engram.cli.file_scan import scan_paths
from engram.limits import FILE_BYTES_MAX
from engram_client import Engram, User
from tests.cli.conftest import Output, Run
from tests.file_formats.samples import build_pdf
from tests.server_process import ServerProcess, find_free_port, local_node_environ

pytestmark = pytest.mark.usefixtures("folder")

PICTURE = b"\x89PNG\r\n\x1a\n" + bytes(64)
DAMAGED = b"%PDF-1.4 and no more"

_numbers = itertools.count()


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port()) as server:
        yield server


@pytest.fixture
def user(node: ServerProcess) -> Iterator[User]:
    with Engram(node.url) as engram:
        yield engram.user(f"user {next(_numbers)}")


@pytest.fixture
def add(run: Run, node: ServerProcess, user: User) -> Run:
    def command(*arguments: str) -> Output:
        return run("add", *arguments, "--user", user.user_id, "--url", node.url)

    return command


def write(files: Mapping[str, bytes]) -> None:
    for name, data in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_bytes(data)


def list_names(user: User) -> list[str]:
    return [file.name for file in user.files.list()]


def test_files_are_named_from_the_folders_parent(add: Run, user: User, monkeypatch: pytest.MonkeyPatch) -> None:
    write({"home/notes/2026/100% Zoë?.md": b"# May", "home/notes/a.txt": b"Milk", "other/lease.txt": b"Cats"})
    monkeypatch.chdir("home/notes")

    output = add(".", "../../other/lease.txt", "../notes/")

    assert (output.code, output.out) == (0, "3 added, 0 replaced, 0 unchanged, 0 skipped, 0 failed\n")
    assert list_names(user) == ["lease.txt", "notes/2026/100% Zoë?.md", "notes/a.txt"]


def test_a_file_may_have_the_name_of_a_route(add: Run, user: User) -> None:
    write({"search": b"Milk"})

    assert (add("search").code, list_names(user)) == (0, ["search"])


def test_only_changed_files_are_sent_again(add: Run, user: User) -> None:
    write({"notes/a.txt": b"Milk", "notes/scan.pdf": build_pdf(["Cats", ""])})
    add("notes")
    write({"notes/a.txt": b"Bread"})

    output = add("notes")

    assert output.err.splitlines() == ["files: 2", "replaced notes/a.txt"]
    assert output.out.splitlines() == [
        "incomplete notes/scan.pdf: no text on 1 of 2 pages",
        "0 added, 1 replaced, 1 unchanged, 0 skipped, 0 failed",
    ]
    assert user.files.read("notes/a.txt").text.strip() == "Bread"


def test_what_is_skipped_is_listed_and_no_failure(add: Run, user: User) -> None:
    write({"n/.git/config": b"x", "n/.env": b"x", "n/cat.png": PICTURE, "n/empty": b"", "n/z.txt": b"Milk"})
    Path("n/link.txt").symlink_to("z.txt")
    Path("n/up").symlink_to("..")
    os.mkfifo("n/pipe")

    output = add("n")

    causes = {".env": "hidden", ".git": "hidden", "link.txt": "a link", "up": "a link", "pipe": "not a regular file"}
    for name, cause in {**causes, "empty": "empty", "cat.png": "the file looks like a PNG"}.items():
        assert f"skipped n/{name}: {cause}" in output.out
    assert (output.code, list_names(user), add("n/cat.png").code) == (0, ["n/z.txt"], 1)


def test_failures_are_listed_and_the_other_files_are_stored(add: Run, user: User) -> None:
    write(
        {"n/a.pdf": DAMAGED, "n/caf\udce9.txt": b"x", "n/a\x1b[2J\nb": b"x", f"n/{'x' * 199}": b"x", "n/z.txt": b"Milk"}
    )
    write({"one/a.txt": b"One", "two/a.txt": b"Two", "n/large.txt": b""})
    os.truncate("n/large.txt", FILE_BYTES_MAX + 1)

    output = add("missing", "n", "one/a.txt", "two/a.txt")

    for text in (
        "failed missing: No such file",
        "failed n/a.pdf: ",
        r"failed n/caf\udce9.txt: its name is not UTF-8",
        r"failed n/a\x1b[2J\nb: its name has the control character",
        "its name has 201 characters",
        f"failed n/large.txt: it has {FILE_BYTES_MAX + 1} bytes",
        "failed one/a.txt: 2 files would get the name 'a.txt'",
        "1 added, 0 replaced, 0 unchanged, 0 skipped, 8 failed",
    ):
        assert text in output.out
    assert (output.code, list_names(user)) == (1, ["n/z.txt"])


def test_prune_erases_only_what_has_left_the_folder(add: Run, user: User) -> None:
    kept = ["n", "n-old/a.txt", "n/.hidden/a.txt", "n/damaged.pdf", "n/here.txt", "n/linked/a.txt"]
    for name in (*kept, "n/gone.txt", "n/sub/gone.txt"):
        user.add_file(b"Milk", name=name)
    write({"n/.hidden/b.txt": b"x", "n/damaged.pdf": DAMAGED, "n/here.txt": b"Milk"})
    Path("n/linked").symlink_to("nowhere")
    add("n")
    count_without_prune = len(list_names(user))

    output = add("n", "--prune")

    assert (count_without_prune, list_names(user)) == (8, kept)
    assert ("erased n/sub/gone.txt" in output.out, "; the stored version stays" in output.out) == (True, True)


def test_nothing_counts_as_gone_below_a_folder_that_cannot_be_read() -> None:
    """A path beyond the system's limit cannot be read even by root, unlike a folder without permissions."""
    write({"n/a.txt": b"Milk", f"n/{'s' * 150}/a.txt": b"Milk"})
    long_way = "n/../" * ((os.pathconf(".", "PC_PATH_MAX") - 100) // 5) + "n"

    scan = scan_paths([long_way])

    assert [each.is_failure for each in scan.omissions] == [True]
    assert scan.find_departed([f"n/{'s' * 150}/a.txt", "n/gone.txt"]) == ["n/gone.txt"]


def test_an_agents_files_are_not_the_users(run: Run, node: ServerProcess, user: User) -> None:
    write({"rules.txt": b"No cats."})

    output = run("add", "rules.txt", "--agent", user.user_id, "--url", node.url)

    with Engram(node.url) as engram:
        assert [file.name for file in engram.files(agent_id=user.user_id).list()] == ["rules.txt"]
    assert (output.code, list_names(user)) == (0, [])


@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        (["a.txt"], 2, "--user --agent is required"),
        (["a.txt", "--user", ""], 2, "--user has 0 characters"),
        (["", "--user", "ann"], 2, "has no name"),
        (["a.txt", "--user", "ann", "--prune"], 2, "none of the paths is a folder"),
        (["a.txt", "--user", "ann", "--data-dir", "typo"], 2, "is no folder"),
        (["a.txt", "--user", "ann"], 1, "no node answers"),
    ],
)
def test_it_stops_before_the_first_file(
    run: Run, monkeypatch: pytest.MonkeyPatch, arguments: list[str], code: int, message: str
) -> None:
    monkeypatch.setenv("ENGRAM_BIND_ADDR", f"127.0.0.1:{find_free_port()}")
    write({"a.txt": b"Milk"})

    output = run("add", *arguments)

    assert (output.code, message in output.err, output.out) == (code, True, "")


@pytest.mark.node
def test_a_key_that_may_not_write_stops_it_at_the_first_file(
    run: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write({"n/a.txt": b"Milk", "n/b.txt": b"Bread"})
    operator = "the operator's key of the settings"
    with ServerProcess(tmp_path / "node", find_free_port(), {"ENGRAM_OPERATOR_KEY": operator}) as node:
        body, headers = {"name": "reader", "rights": ["read"]}, {"Authorization": f"Bearer {operator}"}
        monkeypatch.setenv("ENGRAM_KEY", httpx2.post(f"{node.url}/keys", json=body, headers=headers).json()["key"])

        output = run("add", "n", "--user", "ann", "--url", node.url)

    assert (output.code, output.out) == (1, "0 added, 0 replaced, 0 unchanged, 0 skipped, 0 failed, 2 not done\n")


@pytest.mark.node
def test_ctrl_c_says_what_was_done_and_prunes_nothing(node: ServerProcess, user: User) -> None:
    user.add_file(b"Milk", name="n/gone.txt")
    write({"n/a.txt": b"Milk", **{f"n/b{number}.pdf": build_pdf(["Cats"]) for number in range(500)}})
    command = [sys.executable, "-m", "engram", "add", "n", "--prune", "--user", user.user_id, "--url", node.url]

    with subprocess.Popen(
        command, env=local_node_environ(), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    ) as process:
        next(line for line in process.stderr if line.startswith("added"))
        process.send_signal(signal.SIGINT)
        out, err = process.communicate()

    assert (process.returncode, out.endswith("not done\n"), "Traceback" in err) == (130, True, False)
    assert {"n/a.txt", "n/gone.txt"} <= set(list_names(user))


@pytest.mark.node
def test_a_data_folder_is_used_with_and_without_a_running_node(run: Run) -> None:
    write({"a.txt": b"Milk", "b.txt": b"Bread", "memory/address": b"http://127.0.0.1:1\n"})

    stopped = run("add", "a.txt", "--user", "ann", "--data-dir", "memory")
    has_left_a_node = Path("memory/address").exists()
    with Engram.local("memory") as engram:
        engram.ready()
        running = run("add", "b.txt", "--user", "ann", "--data-dir", "memory")

        assert list_names(engram.user("ann")) == ["a.txt", "b.txt"]
    assert (stopped.code, running.code, has_left_a_node) == (0, 0, False)
