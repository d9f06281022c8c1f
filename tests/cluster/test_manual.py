"""Run the manual's commands verbatim: they form, grow, move, repair and recover a cluster of real processes, which require a key."""

import re
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.docs.reader import Reader
from tests.server_process import PROJECT

PAGES = [PROJECT / "docs" / "cluster.md", PROJECT / "docs" / "rules-operations.md"]


def section(title: str) -> str:
    """Return a section of the manual."""
    manual = "".join(page.read_text() for page in PAGES)
    match = re.search(rf"^##+ {re.escape(title)}\n(.*?)(?=^##+ |\Z)", manual, re.DOTALL | re.MULTILINE)
    assert match is not None, f"the manual has no section {title!r}"
    return match[1]


def block(title: str) -> list[str]:
    """Return the lines of a section's first code block."""
    match = re.search(r"^```\n(.*?)^```", section(title), re.DOTALL | re.MULTILINE)
    assert match is not None, f"{title!r} has no commands"
    return match[1].splitlines()


def command(title: str, beginning: str) -> str:
    """Return the inline command in a section that starts with `beginning`."""
    match = re.search(rf"`({re.escape(beginning)}[^`]*)`", section(title))
    assert match is not None, f"{title!r} does not say `{beginning}`"
    return match[1]


def test_manual_commands_contact_only_this_machine(tmp_path: Path) -> None:
    reader = Reader(tmp_path)

    assert reader.here("CLUSTER_PEERS=1:127.0.0.1:9001 engram cluster add 2 127.0.0.1:9002")
    for line in ("engram cluster add 3 137.0.0.1:9003", "engram cluster status --url http://node-1:3000"):
        with pytest.raises(AssertionError, match="only this machine"):
            reader.here(line)


@pytest.fixture
def reader(tmp_path: Path) -> Iterator[Reader]:
    reader = Reader(tmp_path)
    yield reader
    reader.close()


@pytest.mark.drill
@pytest.mark.timeout(1200)
def test_cluster_runs_as_documented(reader: Reader) -> None:
    texts = ["alone"]
    reader.start("ENGRAM_DATA_DIR=data/1 engram serve &")  # a node that ran alone keeps its memories
    reader.wait_ready(3000)
    reader.write("alone")
    reader.stop("1")

    for line in block("Three nodes on one machine"):
        reader.run(line)
    _write_and_find(reader, texts, "formed", (3000, 3001, 3002))

    for line in block("Bring in a node"):
        reader.run(line)
    _write_and_find(reader, texts, "grown", (3000, 3001, 3002, 3003))

    reader.run(command("Take a node out", "engram cluster remove"))
    reader.stop("4")
    _write_and_find(reader, texts, "shrunk", (3000, 3001, 3002))
    assert "log:" in reader.run(
        command("Recover when a majority is lost", "engram cluster status") + " http://127.0.0.1:3001"
    )

    reader.stop("3", signal.SIGKILL)
    shutil.rmtree(reader.folder / "data/3")
    reader.restart("3")  # the leader does the rest
    _write_and_find(reader, texts, "replaced", (3000, 3001, 3002))

    for name, port in (("3", 3002), ("2", 3001), ("1", 3000)):
        reader.stop(name)
        reader.restart(name)
        reader.wait_ready(port)
    _write_and_find(reader, texts, "restarted", (3000, 3001, 3002))

    reader.stop("2")
    (reader.folder / "data/2").rename(reader.folder / "moved")
    reader.restart("2", _moved)
    _write_and_find(reader, texts, "moved", (3000, 3003, 3002))


def _moved(line: str) -> str:
    """Return node 2's command line with a new folder and new addresses, and without its old address in the peer list."""
    moved = line.replace("9002", "9004").replace("3001", "3003").replace("data/2", "moved")
    return f"CLUSTER_PEERS=1:127.0.0.1:9001,3:127.0.0.1:9003 {moved}"


@pytest.mark.drill
@pytest.mark.timeout(1200)
def test_cluster_recovers_as_documented(reader: Reader) -> None:
    title = "Recover when a majority is lost"
    reader.run("export ENGRAM_REPLACE_LOST_DISKS=off")
    for line in block("Three nodes on one machine"):
        reader.run(line)
    texts: list[str] = []
    _write_and_find(reader, texts, "before", (3000, 3001, 3002))
    reader.stop("3", signal.SIGKILL)
    shutil.rmtree(reader.folder / "data/3")
    reader.restart("3")
    reader.until(lambda: bool(reader.send_request(3002, "/health")), "node 3 answers")
    for line in block("Replace a node by hand"):
        reader.run(line)
    _write_and_find(reader, texts, "replaced", (3000, 3001, 3002))
    for name in ("2", "3"):
        reader.stop(name, signal.SIGKILL)
        shutil.rmtree(reader.folder / "data" / name)

    assert "log:" in reader.run(command(title, "engram cluster status --url") + " http://127.0.0.1:3000")
    reader.run(command(title, "engram backup").replace("FILE", "copy"))
    assert (reader.folder / "copy").stat().st_size
    reader.stop("1")
    settings = "NODE_ID=1 RAFT_ADDR=127.0.0.1:9001 ENGRAM_DATA_DIR=data/1 "
    reader.run(settings + command(title, "engram cluster recover"))
    reader.restart("1")
    reader.wait_ready(3000)
    add = command(title, "engram cluster add 2 127.0.0.1:9002")
    for name, line in (("2", add), ("3", "engram cluster add 3 127.0.0.1:9003")):
        reader.restart(name)
        reader.run(line)

    _write_and_find(reader, texts, "after", (3000, 3001, 3002))

    title = "Back to one node"
    for name in ("2", "3"):
        reader.run(f"engram cluster remove {name}")
        reader.stop(name)
    reader.stop("1")
    reader.run(settings + command(title, "engram backup"))
    reader.run("ENGRAM_DATA_DIR=alone " + command(title, "engram restore"))
    reader.start("ENGRAM_DATA_DIR=alone engram serve &")
    reader.wait_ready(3000)
    _write_and_find(reader, texts, "alone", (3000,))


def _write_and_find(reader: Reader, texts: list[str], text: str, ports: tuple[int, ...]) -> None:
    reader.write(text)
    if text not in texts:
        texts.append(text)
    for port in ports:
        reader.wait_texts(port, texts)
