"""Everything that is released together has one version."""

import json
import re

import engram
import engram_client
from tests.server_process import PROJECT


def test_packages_chart_and_changelog_have_the_same_version() -> None:
    chart = (PROJECT / "deploy/helm/engram/Chart.yaml").read_text()
    versions = {
        "engram-py": engram_client.__version__,
        "engram-js": json.loads((PROJECT / "client-ts/deno.json").read_text())["version"],
        "chart": re.search(r"^version: (.+)", chart, re.MULTILINE)[1],
        "changelog": re.search(r"^## (\d[\d.]+)", (PROJECT / "CHANGELOG.md").read_text(), re.MULTILINE)[1],
    }

    assert versions == dict.fromkeys(versions, engram.__version__)
