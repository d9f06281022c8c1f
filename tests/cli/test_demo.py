"""`engram demo`, as a process: its links show what their titles promise, and it leaves nothing behind."""

import json
import re
import signal
import socket
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple
from urllib.parse import parse_qsl, urlencode

import pytest

from engram.cli.demo.sample_log import SAMPLE_MARK, read_samples
from tests.server_process import PROJECT, STOP_S_MAX

pytestmark = pytest.mark.node


class Demo(NamedTuple):
    process: subprocess.Popen[str]
    url: str
    prompt_link: str
    links: list[str]


@contextmanager
def start_demo(folder: Path, *arguments: str, python: Path | None = None, **environ: str) -> Iterator[Demo]:
    """Run the demo of this checkout, or that which is installed for `python`."""
    with subprocess.Popen(
        [python or sys.executable, "-m", "engram", "demo", *arguments],
        cwd=folder,
        env={"TMPDIR": str(folder), **({} if python else {"PYTHONPATH": str(PROJECT)}), **environ},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    ) as process:
        try:
            output = ""
            while "Ctrl-C" not in output and (line := process.stdout.readline()):
                output += line
            urls = re.findall(r"http://\S+$", output, re.MULTILINE) or ["", ""]
            yield Demo(process, urls[0], urls[1], urls[2:])
        finally:
            process.terminate()


def get_json(url: str) -> dict:
    with urllib.request.urlopen(url) as response:
        return json.load(response)


def context_of(link: str) -> str:
    """Return the context that the console requests for a link."""
    url, _, query = link.partition("/#/users/ann/context?")
    parameters = {{"q": "query", "at": "as_of"}.get(name, name): value for name, value in parse_qsl(query)}
    return get_json(f"{url}/context?{urlencode({'user_id': 'ann', **parameters})}")["context"]


@pytest.fixture(scope="module")
def demo(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Demo]:
    with start_demo(tmp_path_factory.mktemp("demo")) as demo:
        yield demo


def test_demo_has_three_users(demo: Demo) -> None:
    assert {user["user_id"] for user in get_json(f"{demo.url}/users")["users"]} == {"ann", "kenji", "marta"}


def test_first_link_is_of_an_answer_whose_default_prompt_has_a_trace(demo: Demo) -> None:
    [(session_id, answer_id)] = re.findall(r"/sessions/(.+)/context\?for=(.+)", demo.prompt_link)
    answer = get_json(f"{demo.url}/sessions/{session_id}/messages/{answer_id}")

    trace = get_json(f"{demo.url}/recalls?session_id={session_id}")["recalls"][0]

    assert (answer["role"], trace["index"]) == ("assistant", answer["index"] - 1)
    assert trace["parameters"]["prompt"] == "openai"
    assert trace["parameters"]["recall"] == "broad"
    assert get_json(f"{demo.url}/users/ann/notes?history=true")["notes"] == []


def test_context_link_shows_a_message_with_its_correction(demo: Demo) -> None:
    assert re.search(r"allergic to peanuts.*it's cashews", context_of(demo.links[0]), re.DOTALL)


def test_context_link_matches_only_messages_about_leo(demo: Demo) -> None:
    memories = context_of(f"{demo.links[0]}&recall=strict").partition("Memories:\n")[2].splitlines()

    assert memories
    assert [line for line in memories if not re.search("Leo|cashews", line, re.IGNORECASE)] == []


def test_every_sample_note_is_stored_and_marked(demo: Demo) -> None:
    notes = [
        note
        for user in ("ann", "kenji", "marta")
        for note in get_json(f"{demo.url}/users/{user}/notes?history=true")["notes"]
    ]

    assert sorted(note["id"] for note in notes) == sorted(note.id for sample in read_samples() for note in sample.notes)
    assert {note["model"] for note in notes} == {SAMPLE_MARK}


def test_each_user_has_marked_traces_that_found_something(demo: Demo) -> None:
    for user in ("ann", "kenji", "marta"):
        traces = get_json(f"{demo.url}/recalls?user_id={user}")["recalls"]

        samples = [trace for trace in traces if trace["request_id"].startswith(SAMPLE_MARK)]

        assert samples
        assert all(trace["results"] for trace in samples)


def test_time_travel_link_shows_the_earlier_home(demo: Demo) -> None:
    homes = [re.findall(r"lives in: (\w+)", context_of(link)) for link in demo.links[1:3]]

    assert homes == [["Dublin"], ["Porto"]]


def test_file_link_shows_a_passage_of_the_lease_and_the_others_none(demo: Demo) -> None:
    contexts = [context_of(f"{link}&recall=strict") for link in demo.links[:4]]

    assert re.search(r"Files:\n- \[lease\.md.*may keep one cat", contexts[3])
    assert "may keep one cat" in context_of(demo.links[3])
    assert ["Files:" in context for context in contexts] == [False, False, False, True]


@pytest.mark.parametrize("signal_number", [signal.SIGINT, signal.SIGTERM])
def test_demo_ignores_settings_and_deletes_its_data(tmp_path: Path, signal_number: int) -> None:
    (tmp_path / ".env").write_text("EMBEDDER=no such embedder\n")
    with start_demo(tmp_path, ENGRAM_DATA_DIR="data", ENGRAM_OPERATOR_KEY="x" * 40, ENGRAM_KEY="not a key é") as demo:
        assert get_json(f"{demo.url}/users")["users"]

        demo.process.send_signal(signal_number)

        assert demo.process.wait(STOP_S_MAX) == 0
    assert [path.name for path in tmp_path.iterdir()] == [".env"]


def test_demo_opens_its_first_link_in_the_browser(tmp_path: Path) -> None:
    with start_demo(tmp_path, BROWSER="/bin/echo %s") as demo:
        assert demo.process.stdout.readline().strip() == demo.prompt_link


def test_demo_names_a_port_that_is_taken(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        with start_demo(tmp_path, "--port", str(port)) as demo:
            assert demo.process.wait(STOP_S_MAX) == 1
            assert f"127.0.0.1:{port}" in demo.process.stderr.read()
    assert list(tmp_path.iterdir()) == []
