"""File operations outside SQLite: the system calls that `sync` makes."""

import errno
import fcntl  # noqa: TID251 - this never runs on Windows
from pathlib import Path

import pytest

from engram.disk import files as disk

F_FULLFSYNC = 51
"""The value of this constant on macOS."""


@pytest.mark.parametrize("has_it", [True, False])
def test_sync_uses_full_fsync_where_the_file_system_supports_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, has_it: bool
) -> None:
    commands: list[int] = []

    def of_the_drive(_: int, command: int) -> int:
        commands.append(command)
        if not has_it:
            raise OSError(errno.ENOTSUP, "not supported")
        return 0

    monkeypatch.setattr(fcntl, "F_FULLFSYNC", F_FULLFSYNC, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", of_the_drive)
    monkeypatch.setattr("os.fsync", lambda _: commands.append(0))

    disk.sync(tmp_path)

    assert commands == ([F_FULLFSYNC] if has_it else [F_FULLFSYNC, 0])
