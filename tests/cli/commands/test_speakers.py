"""`engram diff` and `engram replay` show who spoke, whom a message answers, and tool calls."""

import json

import pytest

from engram_client import Engram
from tests.cli.conftest import Run
from tests.client.agent_runs import write_step
from tests.client.prompts import FORMATS
from tests.server_process import ServerProcess, find_free_port

pytestmark = pytest.mark.node

CHANNEL = [
    {"id": "q", "role": "user", "name": "Ann", "content": "Where is the boat?", "private": True},
    {"id": "r", "role": "user", "content": "Lunch?", "reply_to": ""},
    {"id": "a", "role": "assistant", "name": "Skipper", "content": "At the lake.", "reply_to": "q"},
    {"id": "x", "role": "user", "content": "Hm.", "reply_to": "one\n+ forged\x1b[2J"},
]


@pytest.fixture(scope="module")
def stopped(tmp_path_factory: pytest.TempPathFactory) -> list[str]:
    """Return the arguments that name the data of a stopped node."""
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port()) as node, Engram(node.url) as engram:
        engram.session("channel", user_id="team").add_all(CHANNEL)
        engram.session("shop").add("The shop opens at nine.", id="m", name="Bob")
        for api in FORMATS:
            engram.session(api).add_all(write_step(api, [("find", {"what": "boat"}, "lake"), ("sail", {}, "ok")]))
        engram.session("words").add_all(write_step("openai", [("find", {"what": "b" * 200}, "lake")], "One moment."))
    return ["--data-dir", str(node.data)]


def test_replay_shows_names_and_links(run: Run, stopped: list[str]) -> None:
    lines = run("replay", "--to", "2099-01-01T00:00:00Z", "--session", "channel", *stopped).out.splitlines()

    assert [line.partition("Z ")[2] for line in lines[-4:]] == [
        "user q (private) (name Ann): Where is the boat?",
        "user r: Lunch?",
        "assistant a (name Skipper, answers q): At the lake.",
        "user x (answers one + forged [2J): Hm.",
    ]


@pytest.mark.parametrize(("target", "place"), [("--session=channel", ""), ("--user=team", " of session channel")])
def test_diff_shows_names_and_links(run: Run, stopped: list[str], target: str, place: str) -> None:
    lines = run("diff", target, "--from", "0", *stopped).out.splitlines()

    assert [line.partition(" message ")[2] for line in lines if line.startswith("+")] == [
        f"q user{place} (name Ann): Where is the boat?",
        f"r user{place}: Lunch?",
        f"a assistant{place} (name Skipper, answers q): At the lake.",
        f"x user{place} (answers one + forged [2J): Hm.",
    ]


def test_an_item_that_came_into_a_context_has_its_speaker(run: Run, stopped: list[str]) -> None:
    command = ["diff", "--session", "shop", "--from", "0", "--query", "When does it open?", *stopped]

    text, document = run(*command).out, json.loads(run(*command, "--json").out)

    assert "conversation: m of session shop (name Bob): The shop opens at nine." in text
    assert [each["name"] for each in document["context"]["added"] if each["id"] == "m"] == ["Bob"]


@pytest.mark.parametrize("api", FORMATS)
def test_diff_shows_each_tool_call(run: Run, stopped: list[str], api: str) -> None:
    text = run("diff", "--session", api, "--from", "0", *stopped).out

    assert ': [called find({"what":"boat"})]' in text
    assert " [called sail({})]\n" in text


def test_diff_shows_a_call_after_its_words_with_short_arguments(run: Run, stopped: list[str]) -> None:
    text = run("diff", "--session", "words", "--from", "0", *stopped).out

    assert 'assistant: One moment. [called find({"what":"' + "b" * 91 + "...)]\n" in text
