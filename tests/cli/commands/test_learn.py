import asyncio
import io
import json
import os
import signal
import subprocess
import sys
import threading
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest

from engram.cli.commands import learn
from engram.cli.progress import ProgressReporter
from engram.inference.chat import BUSY_REASON_PREFIX
from engram.learning.model_check import load_cases
from engram.settings.config import Config
from tests.cli.conftest import Run
from tests.fake_note_taker import FakeNoteTaker
from tests.server_process import ServerProcess, find_free_port, local_node_environ

pytestmark = [pytest.mark.usefixtures("folder"), pytest.mark.long]

LONG_AGO = "2020-01-01T00:00:00Z"

ONLY_ON_REQUEST = {"KNOWLEDGE_DELAY_S": "3600"}


@pytest.fixture
def model() -> Iterator[FakeNoteTaker]:
    with FakeNoteTaker() as fake:
        yield fake


@pytest.fixture
def model_in_settings(model: FakeNoteTaker, monkeypatch: pytest.MonkeyPatch) -> FakeNoteTaker:
    for name, value in model.environment.items():
        monkeypatch.setenv(name, value)
    return model


@pytest.fixture
def node(model: FakeNoteTaker, tmp_path: Path) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path / "node", find_free_port(), model.environment | ONLY_ON_REQUEST) as server:
        yield server


def send(node: ServerProcess, method: str, path: str, body: object = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(node.url + path, data, {"Content-Type": "application/json"}, method=method)
    with urllib.request.urlopen(request, timeout=30) as response:
        return json.loads(response.read() or "null")


def say(node: ServerProcess, session_id: str, text: str, at: str = LONG_AGO, **owner: object) -> None:
    body = {"messages": [{"role": "user", "content": text, "timestamp": at}], "session": {"user_id": "ann", **owner}}
    send(node, "POST", f"/sessions/{quote(session_id, safe='')}/messages", body)


def notes(node: ServerProcess, user_id: str = "ann") -> list[str]:
    return [note["text"] for note in send(node, "GET", f"/users/{user_id}/notes")["notes"]]


def start_learning(node: ServerProcess) -> subprocess.Popen[str]:
    return subprocess.Popen(
        [sys.executable, "-m", "engram", "learn", "--url", node.url],
        env={**os.environ, **local_node_environ()},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )


def hold(model: FakeNoteTaker, word: str) -> tuple[threading.Event, threading.Event]:
    """Make the model wait with a prompt that has `word`; return the events of its arrival and its release."""
    arrived, released = threading.Event(), threading.Event()

    def wait(prompt: str) -> None:
        if word in prompt:
            arrived.set()
            released.wait(60)

    model.override = wait
    return arrived, released


@pytest.mark.slow
@pytest.mark.usefixtures("model_in_settings")
def test_a_good_model_passes_the_check(run: Run) -> None:
    output = run("learn", "--check")

    assert output.code == 0
    assert output.out.endswith("fake-note-taker passed\n")
    assert "tokens used: 0" not in output.out


@pytest.mark.slow
def test_a_bad_model_fails_the_check_and_every_case_with_points_is_shown(
    run: Run, model_in_settings: FakeNoteTaker
) -> None:
    model_in_settings.fails_check = True

    output = run("learn", "--check")

    assert output.code == 1
    assert output.out.endswith("fake-note-taker failed\n")
    assert output.out.count("no notes") == sum(bool(case.expected) for case in load_cases())


def test_a_broken_server_gets_no_verdict(run: Run, model_in_settings: FakeNoteTaker) -> None:
    model_in_settings.override = lambda _: 401

    output = run("learn", "--check")

    assert (output.code, output.out) == (1, "")
    assert "without a verdict" in output.err


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        (["--check"], "KNOWLEDGE_EXTRACTOR=openai"),
        (["--check", "--dry-run"], "--check takes no other option"),
        (["--since", "yesterday"], "RFC 3339"),
    ],
)
def test_wrong_settings_and_arguments_are_explained(run: Run, arguments: list[str], reason: str) -> None:
    output = run("learn", *arguments)

    assert output.code == 2
    assert reason in output.err


@pytest.mark.node
def test_sessions_are_read_oldest_first_unless_they_have_opted_out(run: Run, node: ServerProcess) -> None:
    say(node, "z/1?", "[home] I live in Oslo")
    say(node, "a", "[home replaces Oslo] I live in Porto")
    say(node, "private", "[other] I row", metadata={"learn": False})
    say(node, "b", "[other] I sing", user_id="bob")
    say(node, "nobody's", "[other] I swim", user_id=None)

    output = run("learn", "--url", node.url)

    tokens = send(node, "GET", "/learning")["tokens_today"]
    assert (output.code, output.out) == (0, f"messages read: 4\nnotes recorded: 4\ntokens used: {tokens}\n")
    assert (notes(node), notes(node, "bob")) == (["Noted: I live in Porto"], ["Noted: I sing"])


@pytest.mark.node
def test_a_dry_run_counts_the_selected_sessions_and_calls_no_model(
    run: Run, node: ServerProcess, model: FakeNoteTaker
) -> None:
    say(node, "old", "[other] I row")
    say(node, "new", "[other] I swim")
    say(node, "new", "[other] I run", "2022-01-01T00:00:00Z")
    say(node, "bob's", "[other] I sing", "2022-01-01T00:00:00Z", user_id="bob")

    output = run("learn", "--url", node.url, "--dry-run", "--user", "ann", "--since", "2021-01-01T00:00:00Z")

    assert output.code == 0
    assert output.out.startswith("messages to read: 2\nestimated calls: 1\nestimated tokens: ")
    assert "tokens left today: " in output.out
    assert model.requests == []


@pytest.mark.node
def test_again_reads_what_was_read_with_other_settings(run: Run, node: ServerProcess) -> None:
    say(node, "a", "[other] I row")
    run("learn", "--url", node.url)
    send(node, "PATCH", "/learning", {"instructions": "Be brief."})

    plain, again = run("learn", "--url", node.url), run("learn", "--url", node.url, "--again")

    assert plain.out == "messages read: 0\nnotes recorded: 0\ntokens used: 0\n"
    assert again.out.startswith("messages read: 1\n")


@pytest.mark.node
def test_skipped_messages_are_shown_and_read_again(run: Run, node: ServerProcess, model: FakeNoteTaker) -> None:
    model.override = lambda prompt: 400 if "poison" in prompt else None
    say(node, "a", "[other] poison")
    say(node, "a", "[other] my password is otter")
    first = run("learn", "--url", node.url)
    model.override = None
    say(node, "a", "[other] I row")

    second = run("learn", "--url", node.url, "--skipped")

    assert "messages skipped so far: 1 (refused 1); `engram learn --skipped`" in first.out
    assert "notes dropped so far: 1 (secret 1)" in first.out
    assert ("skipped" in second.out, notes(node)) == (False, ["Noted: poison"])


@pytest.mark.node
def test_after_ctrl_c_the_next_run_continues(run: Run, node: ServerProcess, model: FakeNoteTaker) -> None:
    for sport in ("row", "swim", "run"):
        say(node, sport, f"[other] I {sport}")
    arrived, released = hold(model, "I swim")
    with start_learning(node) as command:
        assert arrived.wait(60)
        command.send_signal(signal.SIGINT)
        out, err = command.communicate(timeout=30)
    released.set()

    resumed = run("learn", "--url", node.url)

    assert (command.returncode, resumed.code) == (130, 0)
    assert out.startswith("messages read: 1\n")
    assert "again to continue" in err
    assert len(notes(node)) == len(model.requests) == 3


@pytest.mark.node
def test_it_outlasts_a_restart_and_skips_a_session_deleted_meanwhile(node: ServerProcess, model: FakeNoteTaker) -> None:
    for sport in ("row", "swim", "run"):
        say(node, sport, f"[other] I {sport}")
    arrived, released = hold(model, "I swim")
    with start_learning(node) as command:
        assert arrived.wait(60)
        send(node, "DELETE", "/sessions/run")

        node.end()
        released.set()
        node.start()
        out, err = command.communicate(timeout=60)

    assert command.returncode == 0, err
    assert out.startswith("messages read: 2\nnotes recorded: 2\n")


@pytest.mark.node
def test_a_tenant_that_is_off_stops_it(run: Run, node: ServerProcess) -> None:
    say(node, "a", "[other] I row")
    send(node, "PATCH", "/learning", {"enabled": False})

    output = run("learn", "--url", node.url)

    assert output.code == 1
    assert "PATCH /learning" in output.err


@pytest.mark.node
def test_a_node_without_a_model_stops_it(run: Run, tmp_path: Path) -> None:
    with ServerProcess(tmp_path / "node", find_free_port()) as node:
        empty = run("learn", "--url", node.url)
        say(node, "a", "[other] I row")
        filled = run("learn", "--url", node.url)

    assert (empty.code, filled.code) == (1, 1)
    assert "(no_model)" in empty.err
    assert "(no_model)" in filled.err


@pytest.mark.node
def test_it_waits_for_the_check_and_warns_if_that_fails(model: FakeNoteTaker, tmp_path: Path) -> None:
    model.fails_check = True
    released = threading.Event()
    model.override = lambda _: None if released.wait(60) else 500
    environment = model.environment | ONLY_ON_REQUEST | {"KNOWLEDGE_CHECK": "on"}
    with ServerProcess(tmp_path / "node", find_free_port(), environment) as node:
        say(node, "a", "[other] I row")
        with start_learning(node) as command:
            assert command.stderr is not None
            reason = next(line for line in command.stderr if line.startswith("waiting"))
            released.set()
            _, err = command.communicate(timeout=60)

    assert reason.startswith(f"waiting: {learn.CHECK_REASON_PREFIX}")
    assert command.returncode == 0
    assert err.count("has failed its check") == 1


@pytest.mark.node
def test_it_gives_up_with_the_reason_when_the_model_stays_down(node: ServerProcess, model: FakeNoteTaker) -> None:
    say(node, "a", "[other] I row")
    model.override = lambda _: 500
    config, options = Config.from_env({}, None), learn.LearnOptions(url=node.url)

    with pytest.raises(ExceptionGroup) as raised:
        asyncio.run(learn.run(config, options, io.StringIO(), ProgressReporter(), patience_s=0.5))

    assert raised.group_contains(Exception, match="the model.*again to continue")


@pytest.mark.parametrize(
    ("responses", "reason"),
    [
        ([(100, False, "down"), (159, False, "down")], None),
        ([(100, False, "down"), (160, False, "down")], "down"),
        ([(100, False, "down"), (130, True, None), (160, False, "down")], None),
        (
            [(100, False, "the model is being checked: 1 of 9"), (9000, False, "the model is being checked: 1 of 9")],
            None,
        ),
        ([(100, False, f"{BUSY_REASON_PREFIX}: 429"), (699, False, f"{BUSY_REASON_PREFIX}: 429")], None),
        ([(100, False, BUSY_REASON_PREFIX), (700, False, BUSY_REASON_PREFIX)], BUSY_REASON_PREFIX),
        ([(1799, False, None)], None),
        ([(1800, False, None)], "the node has read no message for 30 minutes"),
    ],
)
def test_only_a_lasting_stall_ends_the_wait(responses: list[tuple[int, bool, str | None]], reason: str | None) -> None:
    stalls = learn.StallDetector(0, patience_s=60)

    verdicts = [stalls.record(at_s, has_progress=moved, waiting_for=why) for at_s, moved, why in responses]

    assert verdicts[-1] == reason
