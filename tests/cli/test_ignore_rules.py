"""What `engram add` ignores, compared with git."""

import os
import random
import subprocess
from itertools import product
from pathlib import Path

import pytest

from engram.cli.file_scan import scan_paths
from engram.cli.git_checkout import find_checkout

pytestmark = pytest.mark.usefixtures("folder")

FOLDERS = ("", "a/", "a/a/", "a/b/", "b/", "b/a/", "b/a/b/")
FILES = ("x.md", "Y.log", "1", "#c", "!d", "e ")
SEGMENTS = (
    "a", "a", "b", "B", "*", "**", "?", "*.md", "y.*", "[ab]", "[!a]", "[[:digit:]]", "#c", "\\#c", "\\!d", "e\\ ", "\\", "",
)  # fmt: skip


def git(*arguments: str) -> str:
    environ = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}
    return subprocess.run(["git", *arguments], env=environ, check=True, capture_output=True, text=True).stdout


def create(*names: str) -> None:
    for name in names:
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).touch()


def scan(path: str, *excludes: str) -> set[str]:
    return {file.name.partition("/")[2] for file in scan_paths([path], excludes=excludes).files}


def build_line(chance: random.Random) -> str:
    path = "/".join(chance.choices(SEGMENTS, k=chance.choice([1, 1, 2, 3]))).replace("\\/", "/")
    return chance.choice(["", "", "!", "/", "!/"]) + path + chance.choice(["", "", "/", "  ", "\r", "["]) + "\n"


@pytest.mark.slow
@pytest.mark.parametrize("ignores_case", ["false", "true"])
def test_random_rules_ignore_what_git_ignores(ignores_case: str) -> None:
    chance = random.Random(ignores_case)
    create(*(f"r/{folder}{file}" for folder, file in product(FOLDERS, FILES)))
    git("init", "r")
    git("-C", "r", "config", "core.ignorecase", ignores_case)

    for _ in range(60):
        sources = (".git/info/exclude", ".gitignore", "a/.gitignore", "b/a/.gitignore")
        rules = {source: "".join(build_line(chance) for _ in range(chance.randrange(5))) for source in sources}
        for source, text in rules.items():
            Path("r", source).write_bytes(text.encode())
        listed = git("-C", "r", "ls-files", "-z", "--others", "--exclude-standard").split("\0")
        expected = {name for name in listed if name and not name.endswith(".gitignore")}

        assert scan("r") == expected, rules
        if below := {name.removeprefix("b/a/") for name in expected if name.startswith("b/a/")}:
            assert scan("r/b/a") == below, rules


def test_a_named_folder_is_read_though_it_is_ignored() -> None:
    create("build/a.md", "build/key.pem")
    git("init")
    Path(".gitignore").write_text("build/\n*.pem")

    assert scan("build") == {"a.md"}


def test_a_worktree_has_the_rules_of_its_repository_and_none_from_above() -> None:
    git("init", "r")
    git("-C", "r", "-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "--allow-empty", "-m", "1")
    git("-C", "r", "worktree", "add", "../w")
    create("w/n/a.md", "w/n/key.pem")
    Path("r/.git/info/exclude").write_text("*.pem")
    Path(".gitignore").write_text("*.md")

    assert scan("w/n") == {"a.md"}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_rules_need_no_repository_and_match_any_normal_form(encoding: str) -> None:
    create("n/a.md", "n/Schlu\u0308ssel")
    Path("n/.gitignore").write_text("Schl\xfcssel\r\n", encoding)

    assert scan("n") == {"a.md"}


@pytest.mark.parametrize("pattern", ["drafts", "/drafts/", "./drafts", "n/drafts/", "./n/drafts/*", "b.*"])
def test_an_exclude_is_stronger_than_a_negation(pattern: str) -> None:
    create("n/a.md", "n/drafts/b.md")
    Path("n/.gitignore").write_text("!*")

    assert scan("n", pattern) == {"a.md"}


@pytest.fixture(autouse=True)
def home(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> Path:
    path = tmp_path_factory.mktemp("home")
    for name in ("HOME", "USERPROFILE"):
        monkeypatch.setenv(name, str(path))
    for name in ("XDG_CONFIG_HOME", "GIT_CONFIG_GLOBAL"):
        monkeypatch.delenv(name, raising=False)
    return path


@pytest.mark.parametrize(
    ("files", "kept"),
    [
        ({}, "b"),
        ({".gitconfig": "[Core]\n\texcludesFile = ~/my rules # all projects"}, "a"),
        ({".config/git/config": '[core] excludesfile = "~/my rules"'}, "a"),
        ({".gitconfig": "[include]\npath = .gitconfig\npath = more", "more": "[core]\nexcludesfile=~/my rules"}, "a"),
        ({".gitconfig": "[core]\n; excludesfile = ~/my rules"}, "b"),
        ({".gitconfig": "[core]\nexcludesfile ="}, "ab"),
    ],
)
def test_the_global_rules_of_the_user_apply_in_a_repository(home: Path, files: dict[str, str], kept: str) -> None:
    create("r/n/a", "r/n/b", "r/n/c", "other/a", str(home / ".config/git/ignore"))
    git("init", "r")
    Path("r/.gitignore").write_text("!c")
    for name, text in {".config/git/ignore": "a\nc", "my rules": "b\nc", **files}.items():
        (home / name).write_text(text)

    assert scan("r/n") == {*kept, "c"}
    assert scan("other") == {"a"}


def test_a_remote_with_several_addresses_is_known_by_its_first() -> None:
    git("init")
    git("remote", "add", "origin", "https://example.com/a.git")
    git("remote", "set-url", "--add", "origin", "https://example.org/b.git")

    assert find_checkout(Path.cwd()).read_address() == "example.com/a"


def test_a_home_folder_that_cannot_be_looked_into_has_no_rules(monkeypatch: pytest.MonkeyPatch) -> None:
    create("r/a")
    git("init", "r")
    monkeypatch.setenv("HOME", "/" + "x" * 300)  # too long for a name, so it fails for root, too

    assert scan("r") == {"a"}
