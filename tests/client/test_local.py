"""A node that is started by the program that needs it."""

import io
import os
import pty
import signal
import subprocess
import sys
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import httpx2
import pytest

from engram_client import AsyncEngram, Engram, UnavailableError
from engram_client.client_types import to_sync_client
from engram_client.node_log import NodeLog
from tests.cluster.waiting import wait_until
from tests.server_process import PROJECT

pytestmark = pytest.mark.slow

ENVIRON = {"PATH": os.environ["PATH"], "PYTHONPATH": f"{PROJECT}{os.pathsep}{PROJECT / 'client'}"}

WRITES_AND_WAITS = """
import sys
from engram_client import Engram

engram = Engram.local(sys.argv[1])
engram.session("s").add("from another program")
print("written", flush=True)
sys.stdin.read()
"""


def address(folder: Path) -> str | None:
    """Return where the node of a folder says that it serves."""
    try:
        return (folder / "address").read_text().strip()
    except FileNotFoundError:
        return None


async def has_stopped(folder: Path) -> bool:
    return address(folder) is None


@pytest.fixture
def other(tmp_path: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Another program, which has a node of `tmp_path`."""
    command = [sys.executable, "-c", WRITES_AND_WAITS, str(tmp_path)]
    with subprocess.Popen(command, env=ENVIRON, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as program:
        assert program.stdout is not None
        assert program.stdout.readline() == b"written\n"
        yield program
        program.kill()


@pytest.mark.node
async def test_data_in_a_folder_survives_a_restart(tmp_path: Path) -> None:
    async with AsyncEngram.local(tmp_path) as engram:
        await engram.session("s").add("Hi")
    assert address(tmp_path) is None

    async with AsyncEngram.local(tmp_path) as engram:
        assert [each.content async for each in engram.session("s").messages()] == ["Hi"]


@pytest.mark.node
async def test_two_programs_share_a_node_and_one_outlives_the_other(
    other: subprocess.Popen[bytes], tmp_path: Path
) -> None:
    shared = address(tmp_path)
    async with AsyncEngram.local(tmp_path) as engram:
        session = engram.session("s")
        await session.add("from this one")
        assert address(tmp_path) == shared

        other.kill()
        await wait_until(partial(has_stopped, tmp_path), "the node has stopped", within_s=30)
        await session.add("from this one again")
        assert [each.content async for each in session.messages()] == [
            "from another program",
            "from this one",
            "from this one again",
        ]
        assert address(tmp_path) != shared


@pytest.mark.node
def test_a_node_that_serves_is_joined_however_long_the_attempt_took(
    other: subprocess.Popen[bytes], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("engram_client.local.JOIN_S_MAX", 0.0)

    with Engram.local(tmp_path) as engram:
        assert [each.content for each in engram.session("s").messages()] == ["from another program"]


@pytest.mark.node
async def test_a_node_ends_with_its_program_however_that_ends(other: subprocess.Popen[bytes], tmp_path: Path) -> None:
    other.send_signal(signal.SIGKILL)

    await wait_until(partial(has_stopped, tmp_path), "the node has stopped", within_s=30)


def test_a_node_that_does_not_start_says_why(tmp_path: Path) -> None:
    with Engram.local(tmp_path, EMBEDDER="nonsense") as engram, pytest.raises(UnavailableError, match="EMBEDDER"):
        engram.session("s").add("Hi")


def test_a_misspelt_setting_is_named_with_a_guess(tmp_path: Path) -> None:
    with (
        Engram.local(tmp_path, EMBEDER="builtin") as engram,
        pytest.raises(UnavailableError, match="did you mean EMBEDDER"),
    ):
        engram.session("s").add("Hi")


@pytest.mark.node
def test_an_apps_settings_are_left_alone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("LOG_FORMAT", "%(asctime)s %(message)s")
    (tmp_path / ".env").write_text("NODE_ID=web-1\nLANCE_DB_PATH=vectors\nLOG_LEVEL=VERBOSE\n")
    for _ in range(2):
        with Engram.local("memory", EMBEDDER="builtin") as engram:
            assert engram.session("s").add("Hi").status == "created"
    assert sorted(path.name for path in tmp_path.iterdir()) == [".env", "memory"]
    assert not caplog.records


@pytest.mark.node
def test_a_node_with_other_settings_is_not_joined(tmp_path: Path, caplog) -> None:
    with Engram.local(tmp_path, SHORT_TERM_COUNT=5, KNOWLEDGE_CHECK=False, HF_HOME=tmp_path, RERANKER=None) as first:
        first.session("s").add("Hi")
        with Engram.local(tmp_path, SHORT_TERM_COUNT="5") as same:
            assert same.console_url == first.console_url
        with (
            Engram.local(tmp_path, SHORT_TERM_COUNT=6.0) as other,
            pytest.raises(UnavailableError, match="SHORT_TERM_COUNT is '5' there, but '6' here"),
        ):
            other.session("s").add("Hello")
    assert not caplog.records


def test_a_setting_of_a_wrong_type_is_named() -> None:
    with pytest.raises(TypeError, match=r"ENGRAM_HOSTS takes .* not list"):
        Engram.local(ENGRAM_HOSTS=["a.example"])


@pytest.mark.node
def test_the_nodes_warnings_reach_the_programs_log(tmp_path: Path, caplog) -> None:
    with Engram.local(tmp_path, EMBEDDER="builtin", EMBEDDING_MODEL="other") as engram:
        engram.session("s").add("Hi")
    assert [(record.name, record.levelname, record.getMessage()) for record in caplog.records] == [
        (
            "engram_client",
            "WARNING",
            "local node: EMBEDDING_MODEL is set, but EMBEDDER is 'builtin', which has one model",
        )
    ]


def test_a_repeated_warning_is_logged_once(caplog) -> None:
    lines = [f'{{"level":"warning","message":"refused","status":401,"attempt":{number}}}' for number in range(3)]
    log = NodeLog(io.BytesIO("\n".join([*lines, "[1]", "plain text"]).encode()))
    log.forward()
    log.drain()
    assert caplog.messages == ["local node: refused status=401 attempt=0", "local node: [1]", "local node: plain text"]


@pytest.mark.parametrize(
    ("line", "is_locked"),
    [
        ('{"level":"critical","message":"in use","folder_locked":true}', True),
        ('{"level":"critical","message":"engram.db is locked: another engram uses this data folder"}', True),
        ("engram: the door is locked/engram.db is a folder", False),
    ],
    ids=["field", "pretty format", "other error"],
)
def test_a_locked_folder_is_recognized_in_the_log(line: str, *, is_locked: bool) -> None:
    log = NodeLog(io.BytesIO(line.encode()))

    log.drain()

    assert log.reports_locked_folder is is_locked


@pytest.mark.node
def test_other_variables_reach_the_node_too(tmp_path: Path) -> None:
    with Engram.local(tmp_path, HF_HOME="models") as engram:
        assert engram.session("s").add("Hi").status == "created"


@pytest.mark.node
def test_the_console_address_starts_the_node_that_later_calls_use(tmp_path: Path) -> None:
    with Engram.local(tmp_path) as engram:
        assert "starts at the first call" in repr(engram)
        assert address(tmp_path) is None

        url = engram.console_url
        engram.user("ann").add("Hi")

        assert url == f"{address(tmp_path)}/#key={(tmp_path / 'local-key').read_text().strip()}"
        assert repr(engram) == f"<Engram folder={str(tmp_path)!r} url='{address(tmp_path)}/'>"
        assert "<title>" in httpx2.get(url, trust_env=False).text
        with Engram(url, key="the-key-of-another-node") as by_address:
            assert by_address.user("ann").view().counts.messages == 1
            assert by_address.console_url == url


@pytest.mark.node
async def test_an_adapters_client_sends_only_to_the_local_node(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("INFO", "engram_client")
    async with AsyncEngram.local(tmp_path) as engram:
        await engram.user("ann").add("Hi")

        with to_sync_client(engram, engram) as sync_client:
            assert sync_client.user("ann").view().counts.messages == 1

    assert [record.message for record in caplog.records if record.name == "engram_client"] == []


def test_the_console_address_has_no_password() -> None:
    with Engram("https://ann:secret@memory.example:8443") as engram:
        assert repr(engram) == "<Engram console_url='https://memory.example:8443/'>"


@pytest.mark.node
def test_only_a_terminal_is_told_the_console_address(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    with Engram.local(tmp_path) as engram:
        engram.ready()
        controller, device = pty.openpty()
        with open(controller, "rb") as screen, open(device, "w") as terminal, monkeypatch.context() as patch:  # noqa: PTH123
            patch.setattr(sys, "stderr", terminal)
            with Engram.local(tmp_path, quiet=True) as quiet, Engram.local(tmp_path) as verbose:
                quiet.ready()
                print("the quiet one has started", file=terminal, flush=True)
                verbose.ready()
            lines = [screen.readline().decode().strip() for _ in range(2)]

        assert lines == ["the quiet one has started", f"engram console: {engram.console_url}"]
    assert capsys.readouterr() == ("", "")


@pytest.mark.node
async def test_a_temporary_folder_is_deleted_after_its_program_was_killed(tmp_path: Path) -> None:
    async def is_deleted() -> bool:
        return not any(name.startswith("engram-") for name in os.listdir(tmp_path))  # noqa: PTH208

    command = [sys.executable, "-c", WRITES_AND_WAITS.replace("sys.argv[1]", "")]
    environ = {**ENVIRON, "TMPDIR": str(tmp_path)}
    with subprocess.Popen(command, env=environ, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as program:  # noqa: ASYNC220
        assert program.stdout.readline() == b"written\n"
        assert not await is_deleted()

        program.kill()

    await wait_until(is_deleted, "the folder is deleted", within_s=60)


@pytest.mark.parametrize(
    ("timestamp", "today"),
    [(None, "Tuesday"), ("2026-12-16T07:00:00+00:00", "Tuesday"), ("2026-12-16T16:00:00+09:00", "Wednesday")],
    ids=["no offset", "a server's offset", "a traveller's offset"],
)
def test_the_day_is_that_of_the_machine_unless_a_message_has_another_offset(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, timestamp: str | None, today: str
) -> None:
    monkeypatch.setenv("TZ", "America/Los_Angeles")
    with Engram.local(tmp_path) as engram:
        chat = engram.user("ann").session("s")
        chat.add_all([{"role": "user", "content": "Which day is it?", "timestamp": timestamp}])

        prompt = chat.prompt(now="2026-12-16T07:15:00Z")

    assert f"- {today}, 2026-12-1" in str(prompt["messages"])
