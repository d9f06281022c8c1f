"""Everything that is released together has one version, and a version has one interface."""

import json
import re

import pytest

import engram
import engram_client
from tests.golden.fingerprint import (
    COMMAND,
    RECORD,
    compute_current_fingerprint,
    compute_fingerprint,
    list_changes,
    read_record,
)
from tests.golden.interface import PARTS
from tests.server_process import PROJECT


def test_packages_chart_and_changelog_have_the_same_version() -> None:
    chart = (PROJECT / "deploy/helm/engram/Chart.yaml").read_text()
    versions = {
        "engram-py": engram_client.__version__,
        "engram-js": json.loads((PROJECT / "client-ts/deno.json").read_text())["version"],
        "chart": re.search(r"^version: (.+)", chart, re.MULTILINE)[1],
        "image": re.search(r'^appVersion: "(.+)"', chart, re.MULTILINE)[1],
        "changelog": re.search(r"^## (\d[\d.]+)", (PROJECT / "CHANGELOG.md").read_text(), re.MULTILINE)[1],
    }

    assert versions == dict.fromkeys(versions, engram.__version__)


@pytest.mark.slow
def test_the_interface_is_the_one_recorded_for_this_version() -> None:
    assert RECORD.exists(), f"The interface of {engram.__version__} is not recorded. Run `{COMMAND}`."

    changes = list_changes(read_record(), compute_current_fingerprint())

    advice = (
        f"The interface differs from that of {engram.__version__}. Raise the version (see Releases in CONTRIBUTING.md), "
        f"and run `{COMMAND}`. If {engram.__version__} is not released yet, run that with --replace instead."
    )
    assert not changes, "\n".join([advice, *changes])


@pytest.mark.slow
def test_descriptions_do_not_count_but_problem_codes_and_a_field_called_description_do() -> None:
    parts = {name: describe() for name, describe in PARTS.items()}
    before = compute_fingerprint(parts)
    paths, message = parts["openapi"]["paths"], parts["openapi"]["components"]["schemas"]["NewMessage"]

    for described in (paths["/health"]["get"], message, message["properties"]["role"]):
        described["description"] = "In other words."
    message["properties"]["description"] = {"type": "string"}
    paths["/sessions/{session_id}/messages"]["post"]["responses"]["409"]["description"] = "`other`: Another."

    assert list_changes(before, compute_fingerprint(parts)) == [
        "field NewMessage.description is new",
        "route POST /sessions/{session_id}/messages has changed",
    ]
