"""The programs in a release's manual and examples, taken from git, run with that release's client against today's node."""

import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from functools import cache
from itertools import product
from pathlib import Path
from typing import Final, NamedTuple

import pytest

from engram.recall.context.layout.render import BLOCK_GUESSES_NOTICE, GUESSES_NOTICE
from tests.docs.pages import code_blocks, mask_variable_parts
from tests.docs.test_http_walk import walk
from tests.fake_note_taker import FakeNoteTaker
from tests.golden.releases import RELEASES, list_releases_since
from tests.server_process import PROJECT, ServerProcess, find_free_port

pytestmark = pytest.mark.node

RUNNER: Final = """
import ast, sys
import engram_client
assert engram_client.__file__.startswith(sys.argv[1]), engram_client.__file__
names = {}
for statement in ast.parse(sys.stdin.read()).body:
    exec(compile(ast.Interactive([statement]), "<page>", "single"), names)
"""
"""Runs code as Python's prompt does, printing the value of each expression: the pages show these in comments."""

CONNECT: Final = "from engram_client import Engram\nengram = Engram()\n"


class Snippets(NamedTuple):
    """Python blocks of a page that run as one program."""

    commit: str
    page: str
    blocks: Sequence[int]
    """Their positions among the page's Python blocks."""
    expected: Sequence[str]
    """What the output has, in this order."""
    setup: str = ""
    """What the page takes for granted."""


def split_off_blocks(output: str) -> tuple[list[str], str]:
    """Which of the user's turns has the memory depends on what can be cached."""
    block = re.compile(r"<recalled_memory>.*?</recalled_memory>\n\n", re.DOTALL)
    return block.findall(output), block.sub("", output)


LOOK_UP_RESULTS: Final = (
    "Found 1 matching message. Not repeated: 1 of the messages, which you have above (#…:0). No more matches.",
    "Not repeated: 1 of the matching messages, which you have above (#…:0). No more matching messages.",
)
"""In the tutorial: today's words for the model, and those of 0.6.0."""

NUTS: Final = "My sister Ana lives in Porto and is allergic to nuts."

SNIPPETS: Final = (
    Snippets("81004bc", "README.md", [0], ["- Prefers trains to planes.", "he can not swim."]),
    Snippets("81004bc", "client/README.md", [0], [NUTS, "- Prefers trains to planes."]),
    Snippets("81004bc", "docs/client.md", [0], ["Prefers trains to planes.", "On the second of May."]),
    Snippets("8d94084", "client/README.md", [0], [NUTS, "- Prefers trains to planes."]),
    Snippets("8d94084", "docs/client.md", [0, 3], ["On the second of May.", "'Lisbon'", "'ann'", "{'city': 'Porto'"]),
    Snippets("8d94084", "docs/users.md", [0], ["- Ann is allergic to peanuts.", "facts=1", "['lunch']"], CONNECT),
    Snippets(
        "8d94084", "docs/knowledge.md", [0], ["['Porto']", "'Oslo'", "Porto", "Oslo"],
        CONNECT + "_ = engram.user('ann').knowledge.state('lives_in', 'Porto')\n",
    ),
    Snippets("8d94084", "docs/mem0.md", [0, 2], ["'memory': 'I am a vegetarian.'", "'category': 'food'", "'role': 'user'"], CONNECT),
    Snippets("0660b8c7", "client/README.md", [0], [f"user: {NUTS}", NUTS]),
    Snippets("0660b8c7", "docs/client.md", [0, 1, 4], ["user: My sister Ana is allergic to nuts.", "We fly on the", "Lisbon"]),
    Snippets("0660b8c7", "docs/users.md", [0, 1, 2], ["- Ann is allergic to peanuts.", "messages=1"]),
    Snippets("0660b8c7", "docs/knowledge.md", [0], ["['Porto']", "'Oslo'", "- lives in: Oslo (since"]),
    Snippets("0660b8c7", "docs/mem0.md", [0], ["'memory': 'I am a vegetarian.'", "'category': 'food'"]),
    Snippets(
        "0660b8c7", "docs/learning.md", [1, 0], ["I live in Oslo", "The user lives in Porto."],
        CONNECT + "user = engram.user('ann')\n_ = user.add('[home] I live in Oslo'), user.learn()\n",
    ),
    Snippets("9d582502", "client/README.md", [0], ["user: My sister Ana is allergic to nuts."]),
    Snippets("9d582502", "docs/client.md", [0, 3, 4, 5], ["user: My sister Ana is allergic to nuts.", "We fly on the", "Lisbon"]),
    Snippets("9d582502", "docs/users.md", [0, 1, 2], ["- Ann is allergic to peanuts.", "messages=1"]),
    Snippets("9d582502", "docs/knowledge.md", [0, 1], ["['Porto']", "'Oslo'", "- lives in: Oslo (since", "jazz"]),
    Snippets("9d582502", "docs/mem0.md", [0], ["'memory': 'I am a vegetarian.'", "'category': 'food'"]),
    Snippets(
        "9d582502", "docs/learning.md", [2, 1, 3], ["I live in Oslo", "The user lives in Porto.", "0 {"],
        CONNECT + "user = engram.user('ann')\n_ = user.add('[home] I live in Oslo'), user.learn()\n",
    ),
    Snippets(
        "9d582502", "docs/recall.md", [0, 1], ["messages She lives in Porto.", "The image build"],
        CONNECT + "user = engram.user('me')\n_ = user.add('She lives in Porto.'), user.add('The image build is slow.')\n",
    ),
    Snippets("815c0d2e", "client/README.md", [0], ["user: My sister Ana is allergic to nuts."]),
    Snippets("815c0d2e", "docs/client.md", [0, 3, 4, 5], ["user: My sister Ana is allergic to nuts.", "We fly on the", "Lisbon"]),
    Snippets("815c0d2e", "docs/chat.md", [0, 1, 2], ["erased=2", "Never give prices.\", 'Which of my orders were late?']"]),
    Snippets("815c0d2e", "docs/users.md", [0, 1, 2], ["- Ann is allergic to peanuts.", "messages=1"]),
    Snippets("815c0d2e", "docs/knowledge.md", [0, 1], ["['Porto']", "'Oslo'", "- lives in: Oslo (since", "jazz"]),
    Snippets("815c0d2e", "docs/mem0.md", [0], ["'memory': 'I am a vegetarian.'", "'category': 'food'"]),
    Snippets(
        "815c0d2e", "docs/forgetting.md", [0, 1], ["My salary is 61 000.", "already_gone=1"],
        CONNECT + "user = engram.user('ann')\n_ = user.add('My salary is 61 000.'), user.add('I row.')\n",
    ),
    Snippets(
        "815c0d2e", "docs/learning.md", [2, 1, 3], ["I live in Oslo", "The user lives in Porto.", "0 {"],
        CONNECT + "user = engram.user('ann')\n_ = user.add('[home] I live in Oslo'), user.learn()\n",
    ),
    Snippets(
        "815c0d2e", "docs/recall.md", [0, 1], ["messages She lives in Porto.", "The image build"],
        CONNECT + "user = engram.user('me')\n_ = user.add('She lives in Porto.'), user.add('The image build is slow.')\n",
    ),
    Snippets("061af672", "client/README.md", [0], ["user: My sister Ana is allergic to nuts."]),
    Snippets("061af672", "docs/client.md", [0, 1, 2], ["user: My sister Ana is allergic to nuts.", "erased=1", "Lisbon"]),
    Snippets(
        "061af672", "docs/chat.md", [0, 2, 4, 5, 6],
        ["Ann is a trade customer.", "Can I return them?", "ann-chat-7", "['Which of my orders were late?']"],
    ),
    Snippets("061af672", "docs/users.md", [0, 1, 2], ["- Ann is allergic to peanuts.", "['Porto']", "- lives in: Oslo (since"]),
    Snippets("061af672", "docs/mem0.md", [0], ["I am a vegetarian."]),
    Snippets(
        "061af672", "docs/privacy.md", [0, 1, 2, 3, 4], ["False\nTrue\n", "Deploy with DB_PASSWORD=[", "Got it, 48,000.", "\n2\n"]
    ),
    Snippets(
        "061af672", "docs/learning.md", [0, 1], ["I use a wheelchair.", "The user uses an electric wheelchair."],
        CONNECT + "_ = engram.user('ann').add('[health] I cannot climb stairs')\n",
    ),
    Snippets("061af672", "docs/recall.md", [0, 1], ["My sister is allergic to peanuts.", "it's cashews."]),
    Snippets("0c7c1c51", "client/README.md", [0], ["user: My sister Ana is allergic to nuts."]),
    Snippets("0c7c1c51", "docs/client.md", [0, 1, 2], ["user: My sister Ana is allergic to nuts.", "erased=1", "Lisbon"]),
    Snippets(
        "0c7c1c51", "docs/chat.md", [0, 2, 4, 5, 6, 7, 8],
        ["Ann is a trade customer.", "Can I return them?", "Do not touch payroll.csv.", "ann-chat-7", "['Which of my orders were late?']"],
    ),
    Snippets("0c7c1c51", "docs/users.md", [0, 1, 2], ["- Ann is allergic to peanuts.", "['Porto']", "- lives in: Oslo (since"]),
    Snippets("0c7c1c51", "docs/mem0.md", [0], ["I am a vegetarian."]),
    Snippets(
        "0c7c1c51", "docs/privacy.md", [0, 1, 2, 3, 4], ["False\nTrue\n", "Deploy with DB_PASSWORD=[", "Got it, 48,000.", "\n2\n"]
    ),
    Snippets(
        "0c7c1c51", "docs/learning.md", [0, 1], ["I use a wheelchair.", "The user uses an electric wheelchair."],
        CONNECT + "_ = engram.user('ann').add('[health] I cannot climb stairs')\n",
    ),
    Snippets("0c7c1c51", "docs/recall.md", [0, 1], ["My sister is allergic to peanuts.", "it's cashews."]),
    Snippets("045f52c4", "docs/client.md", [0, 1], ["My sister Ana is allergic to nuts.", "erased=1"]),
    Snippets("045f52c4", "docs/chat.md", [0, 2, 3, 4, 5], ["#2 has INV-1", "ann-chat-7", "['Which of my orders were late?']"]),
    Snippets("045f52c4", "docs/users.md", [0, 1, 2, 3], ["True\n", "Oslo", "True\n"]),
    Snippets("045f52c4", "docs/privacy.md", [0, 1, 2, 3, 4], ["False\n", "True\n", "Deploy with DB_PASSWORD=[", "\n2\n"]),
    Snippets(
        "045f52c4", "docs/learning.md", [0, 1], ["I use a wheelchair.", "The user uses an electric wheelchair."],
        CONNECT + "_ = engram.user('ann').add('[health] I cannot climb stairs')\n",
    ),
    Snippets("045f52c4", "docs/recall.md", [0], ["My sister is allergic to peanuts.", "it's cashews."]),
    Snippets("5c627735", "client/README.md", [0], ["My sister Ana is allergic to nuts.", "What can I cook for her?"]),
    Snippets("5c627735", "docs/client.md", [0, 1], ["My sister Ana is allergic to nuts.", "erased=1"]),
    Snippets("5c627735", "docs/chat.md", [0, 1, 2, 3, 4], ["#2 has INV-1", "ann-chat-7", "['Which of my orders were late?']"]),
    Snippets("5c627735", "docs/users.md", [0, 1, 2, 3], ["True\n", "Oslo", "True\n", "False\n"]),
    Snippets("5c627735", "docs/privacy.md", [0, 1, 2, 3, 4], ["False\n", "True\n", "Deploy with DB_PASSWORD=[", "\n2\n"]),
    Snippets(
        "5c627735", "docs/learning.md", [0, 1], ["I use a wheelchair.", "The user uses an electric wheelchair."],
        CONNECT + "_ = engram.user('ann').add('[health] I cannot climb stairs')\n",
    ),
    Snippets("5c627735", "docs/recall.md", [0], ["My sister is allergic to peanuts.", "it's cashews."]),
)  # fmt: skip


@pytest.fixture(scope="module")
def check_out(tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], Path]:
    """Return a function that returns a folder with a release's pages, examples and client."""

    @cache
    def extract(commit: str) -> Path:
        git = shutil.which("git")
        if git is None or subprocess.run([git, "cat-file", "-e", commit], cwd=PROJECT, check=False).returncode:
            pytest.skip(f"NOT CHECKED: this clone lacks commit {commit}; run `git fetch --unshallow`")
        folder = tmp_path_factory.mktemp(commit)
        paths = ["README.md", "docs", "examples", *(["client"] if commit != RELEASES[0] else [])]
        archive = subprocess.run([git, "archive", commit, *paths], cwd=PROJECT, check=True, capture_output=True)
        subprocess.run(["tar", "-x"], cwd=folder, input=archive.stdout, check=True)
        return folder

    return extract


@pytest.fixture
def server(tmp_path: Path) -> Iterator[ServerProcess]:
    """Yield an empty node, since all pages write about the same user. Its model reads only on request."""
    with FakeNoteTaker() as note_taker:
        settings = {**note_taker.environment, "KNOWLEDGE_DELAY_S": "3600"}
        with ServerProcess(tmp_path / "node", find_free_port(), settings) as running:
            yield running


def run_python(
    release: Path, folder: Path, *argv: object, stdin: str = "", url: str | None = None, **settings: str
) -> str:
    """Run Python with the release's client and today's server on its path, and return what it prints."""
    environ = {"PYTHONPATH": f"{release / 'client'}:{PROJECT}", **({} if url is None else {"ENGRAM_URL": url})}
    command = [sys.executable, *map(str, argv)]
    result = subprocess.run(
        command,
        cwd=folder,
        env=environ | settings,
        input=stdin,
        capture_output=True,
        text=True,
        check=False,
        timeout=100,
    )
    assert result.returncode == 0, result.stderr
    return result.stdout


@pytest.mark.skipif(shutil.which("curl") is None, reason="the walk needs curl; run `apt-get install curl`")
@pytest.mark.parametrize("commit", RELEASES)
def test_the_walk_with_curl_prints_what_the_release_says(
    commit: str, check_out: Callable[[str], Path], server: ServerProcess
) -> None:
    page = "docs/api.md" if commit in list_releases_since("0660b8c7") else "README.md"

    count = walk(server.port, check_out(commit) / page)

    if commit in list_releases_since("045f52c4"):  # their page is shorter
        assert count == 5
    else:
        assert count > 5


@pytest.mark.parametrize("snippets", SNIPPETS, ids=lambda each: f"{each.commit}-{each.page}")
def test_the_snippets_of_a_page_give_what_it_says(
    snippets: Snippets, check_out: Callable[[str], Path], server: ServerProcess, tmp_path: Path
) -> None:
    release = check_out(snippets.commit)
    blocks = re.findall(r"^```python\n(.*?)^```$", (release / snippets.page).read_text(), re.DOTALL | re.MULTILINE)
    code = snippets.setup + "".join(blocks[position] for position in snippets.blocks)

    output = run_python(
        release,
        tmp_path,
        "-c",
        RUNNER,
        release,
        stdin=code.replace("http://127.0.0.1:3000", server.url),
        url=server.url,
    )

    assert re.search(".*".join(map(re.escape, snippets.expected)), output, re.DOTALL), output


@pytest.mark.parametrize(
    ("commit", "page"),
    [
        ("8d94084", "README.md"),
        *(("0660b8c7", page) for page in ("README.md", "docs/tutorial.md")),
        *product(list_releases_since("9d582502"), ("README.md", "docs/tutorial.md", "docs/files.md")),
    ],
)
def test_a_whole_program_prints_what_its_page_shows(
    commit: str, page: str, check_out: Callable[[str], Path], tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    release = check_out(commit)
    shown = code_blocks(release / page, "text") or (release / page).read_text().split("```\n\n```\n")[1].split("```")[0]

    settings = {} if commit in list_releases_since("815c0d2e") else {"ENGRAM_RECALL_MODE": "strict"}  # no guesses then
    if commit in list_releases_since("045f52c4"):  # earlier ones start their own node
        settings["url"] = request.getfixturevalue("server").url

    output = run_python(release, tmp_path, "-c", code_blocks(release / page, "python"), **settings)

    output = mask_variable_parts(output)
    if commit not in list_releases_since("045f52c4"):  # their prompts had no time of day
        output = output.replace("[Time now: … UTC]\n\n", "")
    if commit not in list_releases_since("5c627735"):  # the words for the model have changed since
        output = output.replace(BLOCK_GUESSES_NOTICE, GUESSES_NOTICE).replace(*LOOK_UP_RESULTS)
    assert split_off_blocks(output) == split_off_blocks(mask_variable_parts(shown))


@pytest.mark.parametrize("commit", RELEASES)
def test_the_example_chat_remembers(
    commit: str, check_out: Callable[[str], Path], server: ServerProcess, tmp_path: Path
) -> None:
    release = check_out(commit)
    lines = (
        "My cat is called Miso.\nThe car needs new tyres.\n/pin Allergic to nuts.\nWhat is my cat called?\n/context\n"
    )

    output = run_python(release, tmp_path, release / "examples" / "chat.py", "--url", server.url, stdin=lines)

    assert re.search(r"I remember .*: My cat is called Miso\.", output), output
    assert "Core memories:\n- Allergic to nuts." in output


@pytest.mark.parametrize("commit", list_releases_since("81004bc"))
def test_the_example_agent_knows_on_friday_what_it_heard_on_monday(
    commit: str, check_out: Callable[[str], Path], server: ServerProcess, tmp_path: Path
) -> None:
    release = check_out(commit)

    output = run_python(release, tmp_path, release / "examples" / "agent.py", url=server.url)

    assert output.splitlines() == ["I will remember that.", "Done. A table for 4 is booked at Zum Anker."]
