"""The commands of the pages for operators, as they are written, against nodes that require the operator key of `.env`.

`tests/cluster/test_manual.py` runs those that form and repair a cluster.
"""

import json
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from engram.api.handlers.health import HIDDEN_DETAIL
from tests.docs.reader import OPERATOR_KEY, Reader, list_commands, read_page
from tests.server_process import PROJECT

pytestmark = [
    pytest.mark.node,
    pytest.mark.timeout(600),
    pytest.mark.linux("the commands are those of bash"),
    pytest.mark.long,
]

URL = "http://127.0.0.1:3000"

NEEDS_MORE = re.compile(r"(sudo|docker|helm|pip) |REDIS_URL=rediss://")
"""Commands that need root, Docker, a registry or another machine."""


class Page:
    """The commands of a page. Each is taken once, so that a test can show that it has left none out."""

    def __init__(self, name: str) -> None:
        self.untried = [each for each in list_commands(read_page(name)) if not NEEDS_MORE.match(each)]

    def take(self, pattern: str) -> str:
        """Return the first untried command in which `pattern` is found."""
        command = next((each for each in self.untried if re.search(pattern, each)), None)
        assert command is not None, f"none of {self.untried} has {pattern!r}"
        self.untried.remove(command)
        return command


@pytest.fixture
def reader(tmp_path: Path) -> Iterator[Reader]:
    reader = Reader(tmp_path)
    yield reader
    reader.close()


def test_a_node_runs_as_documented(reader: Reader) -> None:
    page = Page("operations.md")

    reader.start(page.take("^engram serve").replace("/var/lib/", ""))
    reader.wait_ready(3000)
    readiness = json.loads(reader.run(page.take("^curl")))
    reader.stop("1")
    reader.run(f"ENGRAM_DATA_DIR=engram {Page('runbook.md').take('^engram reembed$')}")
    reader.start(page.take("^OTEL_"))
    reader.wait_ready(3000)

    assert all(each["ready"] for each in readiness["dependencies"] if each["required"])
    assert page.untried == []


def test_backups_and_exports_work_as_documented(reader: Reader) -> None:
    page = Page("backups.md")
    reader.start("engram serve")
    reader.wait_ready(3000)
    reader.write("kept")
    batch = {"messages": [{"role": "user", "content": "Ann's"}], "session": {"user_id": "ann"}}
    assert reader.send_request(3000, "/sessions/of-ann/messages", batch)

    for pattern in ("^mkdir", "^engram backup --url", "^engram restore backups"):
        reader.run(page.take(pattern))
    reader.start(page.take("^engram serve"), "restored")
    reader.wait_texts(3001, ["kept"])
    export_and_import(reader, page)
    move_user(reader)
    reader.stop("restored")
    restore_in_other_ways(reader, page)

    assert page.untried == ["engram restore"]  # only its name


def export_and_import(reader: Reader, page: Page) -> None:
    reader.run(page.take("^engram export.* all.jsonl"))
    reader.run(page.take("^engram export.* ann.jsonl"))
    last_index = json.loads((reader.folder / "all.jsonl").read_text().splitlines()[-1])["index"]
    reader.write("later")
    reader.run(page.take("^engram export.* later.jsonl").replace("4711", str(last_index)))
    reader.run(page.take("^engram import --url .* all.jsonl"))
    reader.run(page.take("^engram import all.jsonl"))
    reader.run(f"{page.take('--only deletions')} --url {URL} deletions.jsonl")
    reader.run(f"{page.take('^engram import --url$')} {URL} deletions.jsonl")

    assert "Ann's" in (reader.folder / "ann.jsonl").read_text()
    assert "later" in reader.run("engram export - --data-dir new")
    reader.wait_texts(3000, ["kept", "later"])


def move_user(reader: Reader) -> None:
    """Two nodes stand in for the cells of `cluster.md`, and for the proxy in front of them."""
    command = Page("cluster.md").take("engram user move").replace("...", OPERATOR_KEY)
    for port in (3000, 3001):
        command = command.replace("memory.example:8080", f"127.0.0.1:{port}", 1)

    reader.run(command)

    assert not reader.send_request(3000, "/sessions/of-ann")
    assert reader.send_request(3001, "/sessions/of-ann")


def restore_in_other_ways(reader: Reader, page: Page) -> None:
    [plain] = (reader.folder / "backups").glob("*.backup")
    reader.run(f"{page.take('^engram restore -$')} --data-dir piped < backups/{plain.name}")
    shutil.rmtree(reader.folder / "restored")
    reader.run(page.take("^engram key pair"))
    reader.run(page.take("--encrypt-to"))
    [encrypted] = (reader.folder / "backups").glob("*.backup.age")
    reader.run(re.sub(r"engram-\w+\.backup\.age", encrypted.name, page.take("--decrypt-with")))
    reader.stop("1")
    reader.run(page.take("^engram backup FOLDER").replace("FOLDER", "backups"))

    assert "later" in reader.run("engram export - --data-dir restored")


def test_the_runbook_works_as_written(reader: Reader) -> None:
    page = Page("runbook.md")
    member = "NODE_ID=1 RAFT_ADDR=127.0.0.1:9001"
    reader.start(f"{member} engram serve")
    reader.run("engram cluster init")
    reader.write("kept")

    readiness = reader.run(f"ENGRAM_KEY={OPERATOR_KEY}; {page.take('^curl.*/ready')}")
    clock = reader.run(f"ENGRAM_KEY={OPERATOR_KEY}; {page.take('^curl.*/admin/clock')} --fail")
    reader.run(page.take("^engram cluster status$"))
    for command in [each for each in page.untried if "--url" in each]:
        reader.run(re.sub(r"--url( URL)?", f"--url {URL}", page.take(f"^{re.escape(command)}$")))
    reader.run(f"{page.take('^kill -USR1')} {reader.pid('1')}")
    reader.until(lambda: "most recent call first" in (reader.folder / "1.log").read_text(), "the stacks are printed")
    reader.wait_texts(3000, ["kept"])
    reader.stop("1")
    reader.run(f"{member} {page.take('^engram verify$')}")
    exported = reader.run(f"{member} {page.take('^engram export$')} -")

    assert "leader" in readiness
    assert HIDDEN_DETAIL not in readiness
    assert "unauthenticated" not in clock
    assert "kept" in exported
    assert page.untried == ["engram reembed", "kill -ABRT"]  # the first runs above, and the second dumps a core


def test_no_section_of_the_cluster_page_has_commands_that_no_test_runs() -> None:
    sections = re.findall(r"^##+ ([^\n]+)\n(.*?)(?=^##+ |\Z)", read_page("cluster.md"), re.DOTALL | re.MULTILINE)
    tests = (PROJECT / "tests" / "cluster" / "test_manual.py").read_text()

    others = [title for title, text in sections if list_commands(text) and f'"{title}"' not in tests]

    assert others == [
        "Three nodes in containers",  # `make cluster`
        "Run a failover drill",  # `make drill`
        "From one node to several",  # the beginning of `test_cluster_runs_as_documented`
        "Move a user",  # above
    ]
