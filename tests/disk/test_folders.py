"""The folders of a node."""

from pathlib import Path

import pytest

from engram.disk.folders import check_lance, prepare
from engram.errors import ConfigError


def test_a_file_where_a_folder_is_needed_is_told(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    (tmp_path / "data").write_text("")

    with pytest.raises(ConfigError, match="data is a file, where a folder is needed: see ENGRAM_DATA_DIR"):
        prepare([tmp_path / "data"], 0o077)
    assert caplog.messages == []


def test_nobody_is_told_to_close_a_folder_that_all_users_share(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    tmp_path.chmod(0o1777)
    (tmp_path / "open").mkdir()
    (tmp_path / "open").chmod(0o755)

    prepare([tmp_path, tmp_path / "open"], 0o077)

    shared, own = caplog.messages
    assert "give the node its own folder" in shared
    assert f"`chmod go-rwx {tmp_path}/open`, or allow it" in own


def test_a_file_in_the_place_of_lancedb_is_told(tmp_path: Path) -> None:
    (tmp_path / "lancedb").write_text("")

    with pytest.raises(ConfigError, match="is a file, where a folder is needed: see LANCE_DB_PATH"):
        check_lance(str(tmp_path / "lancedb"))
    for place in (str(tmp_path), str(tmp_path / "new"), "s3://bucket/memories"):
        check_lance(place)
