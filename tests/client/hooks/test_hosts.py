"""The hooks with the real Claude Code and Codex: `make hosts`. All tests look at one run of `walk`."""

import json
import subprocess
import sys
from typing import Any

import pytest

from tests.client.hooks.hosts import PROGRAMS, find_isolation, find_program
from tests.client.hooks.walk import PRIVATE, RETRIES, ROUNDING, SECRET, UNKEPT
from tests.server_process import PROJECT

pytestmark = [
    pytest.mark.node,
    pytest.mark.timeout(300),
    pytest.mark.skipif(not all(map(find_program, PROGRAMS)), reason="the hosts are not installed: make hosts"),
]


@pytest.fixture(scope="module")
def report(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Any]:
    command = [*find_isolation(), sys.executable, "-m", "tests.client.hooks.walk", tmp_path_factory.mktemp("home")]
    return json.loads(subprocess.check_output(command, cwd=PROJECT, env={}))


def test_what_is_said_in_one_host_reaches_the_other_hosts_model(report: dict[str, Any]) -> None:
    assert f"assistant: {ROUNDING}" in report["received"]["codex"]
    assert f"assistant: {RETRIES}" in report["received"]["claude"]
    assert "last error: none" in report["status"]


@pytest.mark.parametrize("host", PROGRAMS)
def test_nothing_reaches_another_repository(report: dict[str, Any], host: str) -> None:
    received = report["received"][f"{host} elsewhere"]

    assert "what retries parcel webhooks?" in received
    assert [text for text in ("billing/totals.py", "shipping/retry.py") if text in received] == []


@pytest.mark.parametrize("text", [SECRET, PRIVATE])
def test_secrets_and_private_parts_are_neither_stored_nor_recalled(report: dict[str, Any], text: str) -> None:
    assert text not in json.dumps([report["received"], report["hooked and imported"], report["imported"]])


@pytest.mark.parametrize("reason", UNKEPT)
def test_what_is_off_blocked_or_without_trace_is_neither_stored_nor_recalled(
    report: dict[str, Any], reason: str
) -> None:
    assert "The metrics do not reach" in report["received"]["afterwards"]
    assert UNKEPT[reason] not in json.dumps([report["received"], report["hooked and imported"], report["imported"]])


def test_the_tools_of_another_environment_are_replaced(report: dict[str, Any]) -> None:
    assert [("/old/" in each, "engram-mcp" in each) for each in report["servers"]] == [(False, True)] * 2


def test_an_import_after_the_hook_adds_nothing(report: dict[str, Any]) -> None:
    assert report["hooked and imported"] == report["hooked"]
    assert [": 0 messages stored, 15 stored before" in output for output in report["imports"]] == [True, True]


def test_an_import_alone_stores_what_the_hook_stores(report: dict[str, Any]) -> None:
    assert (report["import"], report["imported"]) == (0, report["hooked"])
    assert "engram-memory" not in json.dumps(report["imported"])


def test_the_hosts_have_the_tools_until_all_is_uninstalled(report: dict[str, Any]) -> None:
    assert ["engram-repository" in each for each in report["servers"] + report["servers left"]] == [
        True,
        True,
        False,
        False,
    ]
    assert "engram-repository" in report["received"]["claude"]
    assert "engram-memory" not in report["received at last"]
