import logging
from pathlib import Path

import pytest

from engram.node.address_file import FILE_NAME, publish_address, remove_stale_address


def test_address_file_exists_while_the_node_serves(tmp_path: Path) -> None:
    (tmp_path / FILE_NAME).write_text("http://of.a.node.that.was.killed\n")

    with publish_address(tmp_path, "http://127.0.0.1:3000"):
        served = {path.name: path.read_text() for path in tmp_path.iterdir()}

    assert served == {FILE_NAME: "http://127.0.0.1:3000\n"}
    assert list(tmp_path.iterdir()) == []


def test_the_address_of_a_killed_node_is_gone_before_the_next_one_serves(tmp_path: Path) -> None:
    (tmp_path / FILE_NAME).write_text("http://of.a.node.that.was.killed\n")
    remove_stale_address(tmp_path)
    remove_stale_address(tmp_path)

    assert list(tmp_path.iterdir()) == []


def test_node_serves_if_the_address_file_cannot_be_written(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    (tmp_path / FILE_NAME).mkdir()

    with caplog.at_level(logging.WARNING), publish_address(tmp_path, "http://127.0.0.1:3000"):
        pass

    assert [path.name for path in tmp_path.iterdir()] == [FILE_NAME]
    assert f"{tmp_path / FILE_NAME} cannot be written: " in caplog.text
