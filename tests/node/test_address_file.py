import logging
from pathlib import Path

import pytest

from engram.node.address_file import NAME, published, withdraw


def test_the_address_is_there_for_as_long_as_the_node_serves(tmp_path: Path) -> None:
    (tmp_path / NAME).write_text("http://of.a.node.that.was.killed\n")

    with published(tmp_path, "http://127.0.0.1:3000"):
        served = {path.name: path.read_text() for path in tmp_path.iterdir()}

    assert served == {NAME: "http://127.0.0.1:3000\n"}
    assert list(tmp_path.iterdir()) == []


def test_the_address_of_a_killed_node_is_gone_before_the_next_one_serves(tmp_path: Path) -> None:
    (tmp_path / NAME).write_text("http://of.a.node.that.was.killed\n")
    withdraw(tmp_path)
    withdraw(tmp_path)

    assert list(tmp_path.iterdir()) == []


def test_a_node_serves_also_where_it_cannot_be_written(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    (tmp_path / NAME).mkdir()

    with caplog.at_level(logging.WARNING), published(tmp_path, "http://127.0.0.1:3000"):
        pass

    assert [path.name for path in tmp_path.iterdir()] == [NAME]
    assert f"{tmp_path / NAME} cannot be written: " in caplog.text
