"""What systemd's units run, on this machine: their settings are those of `/etc/engram.env`, their folder is a symbolic link."""

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

import pytest

from tests.server_process import PROJECT, ServerProcess, find_free_port

UNIT = PROJECT / "deploy" / "systemd" / "engram-backup.service"
KEY = "k" * 40


def commands(backups: Path, environ: Mapping[str, str]) -> Sequence[Sequence[str]]:
    """Return what the unit runs; systemd replaces a variable that stands alone by its words."""
    exec_lines = re.findall(r"^ExecStart=(.*)$", UNIT.read_text(), re.MULTILINE)
    replacements = {"/var/lib/engram-backups": str(backups), "/opt/engram/bin/engram": f"{sys.executable} -m engram"}
    texts = [re.sub("|".join(replacements), lambda match: replacements[match[0]], line) for line in exec_lines]
    return [shlex.split(re.sub(r"\$(\w+)", lambda name: environ.get(name[1], ""), text)) for text in texts]


@pytest.mark.node
def test_each_night_a_backup_is_made_and_the_old_ones_go(tmp_path: Path) -> None:
    """With `DynamicUser=` the folder of a unit is a link (systemd.exec(5)), and the node asks for a key."""
    private, backups = tmp_path / "private", tmp_path / "engram-backups"
    private.mkdir()
    backups.symlink_to(private)
    old = private / "engram-20260101T031700Z.backup"
    for path in (old, private / f"{old.name}.deletions"):
        path.touch()
        os.utime(path, times=(0, 0))
    port = find_free_port()
    settings = {"ENGRAM_BIND_ADDR": f"0.0.0.0:{port}", "ENGRAM_OPERATOR_KEY": KEY}
    environ = {"PATH": os.environ["PATH"], "PYTHONPATH": str(PROJECT), **settings}

    with ServerProcess(tmp_path, port, settings):
        for command in commands(backups, settings):
            done = subprocess.run(command, cwd=tmp_path, env=environ, capture_output=True, text=True, check=False)
            assert done.returncode == 0, done.stderr

    backup, deletions = sorted(path.name for path in private.iterdir())
    assert backup != old.name
    assert deletions == f"{backup}.deletions"
