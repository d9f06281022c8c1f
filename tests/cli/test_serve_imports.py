"""What a node imports decides how soon `Engram.local` answers."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from engram_client import Engram

ON_DEMAND = (
    "cryptography", "engram.import_export.importers", "engram.log.cluster", "engram.log.wire", "google.protobuf", "grpc",
    "huggingface_hub", "jwt", "lance", "lancedb", "openai", "pyarrow", "redis", "rich",
)  # fmt: skip


@pytest.mark.node
def test_a_standalone_node_without_keys_imports_only_what_it_uses(tmp_path: Path) -> None:
    command = [sys.executable, "-X", "importtime", "-m", "engram", "serve", "--while-stdin", "--port", "0"]
    environ = {"PATH": os.environ["PATH"], "EMBEDDER": "builtin", "LOG_FORMAT": "json"}
    with (
        (tmp_path / "imports").open("w") as log,
        subprocess.Popen(
            command, cwd=tmp_path, env=environ, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True
        ) as node,
        Engram(node.stdout.readline().split()[-1]) as engram,
    ):
        engram.user("ann").add("My sister is allergic to nuts.")
        assert "nuts" in engram.user("ann").context("What can I cook for my sister?").text

    modules = {line.rpartition("|")[2].strip() for line in (tmp_path / "imports").read_text().splitlines()}
    assert "engram.node.server" in modules
    assert sorted(modules.intersection(ON_DEMAND)) == []
