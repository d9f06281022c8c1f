"""The provider in the real Hermes: `make hosts`. All tests look at one run of `hermes_walk`."""

import json
import subprocess
import sys
from typing import Any

import pytest

from tests.client.hooks.hermes_walk import BOAT, HERMES, SISTER
from tests.client.hooks.hosts import find_isolation, find_program
from tests.server_process import PROJECT

pytestmark = [
    pytest.mark.node,
    pytest.mark.timeout(400),
    pytest.mark.skipif(not (HERMES.exists() and find_program("codex")), reason="this runs in `make hosts`"),
]


@pytest.fixture(scope="module")
def report(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Any]:
    command = [sys.executable, "-m", "tests.client.hooks.hermes_walk", tmp_path_factory.mktemp("home")]
    return json.loads(subprocess.check_output([*find_isolation(), *command], cwd=PROJECT, env={}))


def test_the_first_turn_recalls_from_a_node_that_hermes_has_started(report: dict[str, Any]) -> None:
    assert f"user: {SISTER} The password is [secret]." in report["first"]


def test_a_memory_is_shown_again_only_when_the_conversation_has_lost_it(report: dict[str, Any]) -> None:
    assert [SISTER in report[step] for step in ("retry", "undone", "repeated")] == [True, True, False]
    assert [BOAT in report[step] for step in ("own", "compressed")] == [False, True]


def test_the_tools_answer_and_neither_memories_nor_a_request_to_forget_are_stored(report: dict[str, Any]) -> None:
    assert [SISTER in report[tool] for tool in ("recall", "forget")] == [True, True]
    assert [text for text in report["stored"] if "walnuts" in text] == [f"{SISTER} The password is [secret]."]


def test_two_users_and_a_group_each_recall_only_what_they_said_while_the_node_was_down(report: dict[str, Any]) -> None:
    chats = ("ann to bot", "bob to bot", "ann to #crew", "bob to #crew")

    assert [[text for text in (SISTER, BOAT) if text in report[chat]] for chat in chats] == [
        [SISTER],
        [],
        [BOAT],
        [BOAT],
    ]


def test_an_outage_is_told_once_in_a_chat_and_the_next_one_in_a_terminal(report: dict[str, Any]) -> None:
    assert ["engram-hooks status" in prompt for prompt in report["while down"]] == [True, False]
    assert "engram: no usable answer" in report["warned"]


def test_hermes_is_configured_by_install_and_uninstall(report: dict[str, Any]) -> None:
    assert "hermes: installed" in report["status"]
    assert ("engram" in report["config"], "nudge_interval" in report["config"]) == (False, True)
