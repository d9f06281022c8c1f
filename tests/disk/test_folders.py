"""The folders of a node."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from engram.disk.folders import check_lance_folder, create_data_folders
from engram.errors import ConfigError


def test_file_in_place_of_a_data_folder_is_refused(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    (tmp_path / "data").write_text("")

    with pytest.raises(ConfigError, match="data is a file, where a folder is needed: see ENGRAM_DATA_DIR"):
        create_data_folders([tmp_path / "data"], 0o077)
    assert caplog.messages == []


def test_warning_for_a_shared_folder_does_not_suggest_chmod(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    tmp_path.chmod(0o1777)
    (tmp_path / "open").mkdir()
    (tmp_path / "open").chmod(0o755)

    create_data_folders([tmp_path, tmp_path / "open"], 0o077)

    shared, own = caplog.messages
    assert "give the node its own folder" in shared
    assert f"`chmod go-rwx {tmp_path}/open`, or allow it" in own


def test_file_in_place_of_the_lancedb_folder_is_refused(tmp_path: Path) -> None:
    (tmp_path / "lancedb").write_text("")

    with pytest.raises(ConfigError, match="is a file, where a folder is needed: see LANCE_DB_PATH"):
        check_lance_folder(str(tmp_path / "lancedb"))
    for uri in (str(tmp_path), str(tmp_path / "new"), "s3://bucket/memories"):
        check_lance_folder(uri)


@pytest.mark.node
def test_a_folder_of_another_user_is_refused_with_the_remedy() -> None:
    program = """
import os, pathlib
from engram.disk.folders import create_data_folders
if os.getuid() == 0:
    os.setuid(10001)
create_data_folders([pathlib.Path("/")], 0o077)
"""

    result = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)

    assert f"give it to that user with `chown -R {os.getuid() or 10001}`" in result.stderr
