"""The programs in the client's pages run as they stand there."""

import re
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from engram.inference.pretrained.sentence_model import MINILM
from engram.projections.feeds.client import RESUME_ENTRIES
from engram_client import Engram
from tests.deadlines import wait_until
from tests.docs.pages import code_blocks, find_fragment, mask_variable_parts, run_fragment
from tests.fake_note_taker import FakeNoteTaker
from tests.inference.pretrained.hub import require_model
from tests.server_process import PROJECT, ServerProcess, find_free_port

PAGES = [PROJECT / "client" / "README.md", PROJECT / "docs" / "client.md"]


def program(page: Path) -> str:
    """Return the Python of a page, but for whole programs that ask a model: those are examples, with tests of their own."""
    parts = re.findall(r"```python\n(.*?)```", page.read_text(), re.DOTALL)
    return "\n".join(part for part in parts if not re.search(r"\b(OpenAI|Anthropic)\b", part))


def run(page: Path, url: str, folder: Path, python: Path | None = None) -> str:
    """Run the program of a page in `folder` against the node at `url` and return what it prints.

    `python` is an interpreter that has a client of its own; else this one runs the client of this project.
    """
    command = [python or sys.executable, "-W", "error", "-c", program(page).replace("http://127.0.0.1:3000", url)]
    environ = {"ENGRAM_URL": url, **({} if python else {"PYTHONPATH": f"{PROJECT}:{PROJECT / 'client'}"})}
    done = subprocess.run(command, cwd=folder, env=environ, check=False, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.node
@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.relative_to(PROJECT).as_posix())
def test_the_program_of_a_page_runs(page: Path, node: ServerProcess, tmp_path: Path) -> None:
    printed = run(page, node.url, tmp_path)

    assert ("is allergic to nuts." in printed) == ("print(" in program(page))


@pytest.mark.node
@pytest.mark.parametrize(
    "name",
    [
        "index.md",
        "chat.md",
        "changes.md",
        "privacy.md",
        "users.md",
        "groups.md",
        "recall.md",
        "contexts.md",
        "mem0.md",
        "rules.md",
    ],
)
def test_a_guide_prints_what_it_says(name: str, tmp_path: Path) -> None:
    page = PROJECT / "docs" / name

    with ServerProcess(tmp_path, find_free_port()) as node:  # the shared one has what other pages say of Ann
        printed = run(page, node.url, tmp_path)

    assert mask_variable_parts(printed) == mask_variable_parts(code_blocks(page, "text"))


@pytest.mark.node
def test_the_program_of_the_concepts_recalls_another_chat(tmp_path: Path) -> None:
    with ServerProcess(tmp_path, find_free_port()) as node:
        assert "I use a wheelchair." in run(PROJECT / "docs" / "concepts.md", node.url, tmp_path)


@pytest.mark.node
def test_the_program_on_notes_prints_the_profile_of_its_page(tmp_path: Path) -> None:
    page = PROJECT / "docs" / "learning.md"

    with FakeNoteTaker() as model, ServerProcess(tmp_path, find_free_port(), model.environment) as node:

        def take_note(prompt: str) -> str:
            marked = prompt.replace("I use a wheelchair.", "[health] I use a wheelchair.")
            return model.answer(marked).replace("Noted: I use", "The user uses")

        model.override = take_note
        printed = run(page, node.url, tmp_path)

    assert mask_variable_parts(code_blocks(page, "text")) in mask_variable_parts(printed)


@pytest.mark.node
def test_a_host_with_its_own_prompts_gets_a_look_up_and_a_block(tmp_path: Path) -> None:
    with ServerProcess(tmp_path, find_free_port()) as node, Engram(node.url) as client:
        user = client.user("ann")
        user.session("ann-monday").add("My boat is called Otter.")
        user.session("ann-trip").add("Hello!")

        result = run_fragment("rules-integrations.md", "look_up", user=user, arguments={"exact": "boat"})["result"]
        call = find_fragment("rules-integrations.md", "ann-trip")
        block = eval(call, {"client": client, "question": "What is my boat called?"})

    assert "Otter" in result.text
    assert "Otter" in str(block)


@pytest.mark.node
def test_a_client_for_each_cell_writes_with_its_header(node: ServerProcess) -> None:
    headers = []

    def connect(_url: str, **options: Any) -> Engram:
        headers.append(options["headers"])
        return Engram(node.url, **options)

    account = SimpleNamespace(cell="b", id="of-cell-b")
    cells = run_fragment("cluster.md", "X-Cell", Engram=connect, token=None, account=account)["cells"]

    with cells["a"], cells["b"] as client:
        assert [message.content for message in client.user(account.id).messages()] == ["Where shall we eat?"]
    assert headers == [{"X-Cell": "a"}, {"X-Cell": "b"}]


@pytest.mark.node
def test_a_program_starts_a_node_with_a_folder_and_a_setting(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    require_model(MINILM)
    monkeypatch.chdir(tmp_path)

    with run_fragment("client.md", "Engram.local", Engram=Engram)["engram"] as engram:
        engram.user("ann").add("My boat is called Otter.")

        assert "minilm" in str(engram.ready()).lower()
    assert any((tmp_path / "memory").iterdir())


@pytest.mark.node
def test_a_program_reads_a_users_rows_from_lancedb(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    program = find_fragment("rules-operations.md", "lancedb").replace("lancedb.connect", "rows = lancedb.connect")

    def read_texts() -> list[str]:
        names = {"rows": []}
        with suppress(ValueError):  # the table does not exist yet
            exec(program, names)
        return [row["text"] for row in names["rows"]]

    with Engram.local("data") as engram:
        engram.user("ann").add("My boat is called Otter.")
        for number in range(RESUME_ENTRIES):
            engram.user("bob").add(f"I have {number} boats.")

        wait_until(read_texts)
        assert read_texts() == ["My boat is called Otter."]
