"""Which folders share a memory, in repositories that git has made."""

import os
import shutil

import pytest

from engram_hooks.names import list_names
from engram_hooks.scope import find_repository
from tests.client.hooks.home import Home


@pytest.fixture(autouse=True, params=["with git", "without git"])
def _in_home(home: Home, monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest) -> None:
    monkeypatch.setenv("HOME", str(home.path))
    for name in ("XDG_DATA_HOME", "XDG_CONFIG_HOME", "GIT_CONFIG_GLOBAL"):
        monkeypatch.delenv(name, raising=False)
    if request.param == "without git":
        monkeypatch.setattr(os, "get_exec_path", lambda _=None: [])
        monkeypatch.setattr(os, "defpath", "")


@pytest.mark.parametrize(
    "origin",
    [
        "git@example.com:ann/shop.git",
        "ssh://git@example.com:2222/ann/shop.git",
        "https://example.com/ann/shop/",
        "https://ann:p@ss#1@Example.com/ann/shop.git",
        "https://ann:pa/ss@example.com/ann/shop.git",
    ],
)
def test_clones_share_the_address_without_credentials(home: Home, origin: str) -> None:
    assert find_repository(str(home.repository("shop", origin))) == "example.com/ann/shop"


def test_subfolders_links_and_worktrees_belong_to_the_main_checkout(home: Home) -> None:
    shop = home.repository("shop")
    (shop / "src").mkdir()
    (home.path / "link").symlink_to(shop / "src")
    home.git(shop, "commit", "--allow-empty", "-m", "first")
    home.git(shop, "worktree", "add", "../feature")

    assert {find_repository(str(home.path / name)) for name in ("shop/src", "link", "feature")} == {str(shop.resolve())}


def test_folders_of_the_same_name_do_not_share_a_memory(home: Home) -> None:
    folders = [home.repository("a/shop"), home.repository("b/shop"), home.path / "c" / "shop"]

    assert len({find_repository(str(folder)) for folder in folders}) == 3


def test_long_and_unprintable_paths_become_distinct_ids(home: Home) -> None:
    ids = {find_repository(f"{home.path}/{first}/{'x' * 200}\t\udcff") for first in "ab"}

    assert [(len(each), each.isprintable()) for each in ids] == [(200, True)] * 2


@pytest.mark.parametrize(("value", "is_off"), [("true", True), ("Yes", True), ("1", True), ("false", False)])
def test_git_config_turns_a_repository_off(home: Home, value: str, *, is_off: bool) -> None:
    shop = home.repository("shop")
    home.git(shop, "config", "engram.off", value)

    assert (find_repository(str(shop)) is None) == is_off


def test_a_config_that_was_edited_by_hand_is_read_as_git_reads_it(home: Home) -> None:
    shop = home.repository("shop")
    config = '\ufeff[Remote "origin"] # mine\r\n; url = a:b\r\n URL = "git@example.com:ann/shop" ; ssh\r\nurl = c:d\r\n'
    (shop / ".git" / "config").write_bytes(config.encode())

    assert find_repository(str(shop)) == "example.com/ann/shop"


def test_the_users_setting_holds_everywhere_but_where_a_repository_has_its_own(home: Home) -> None:
    shop, blog = home.repository("shop"), home.repository("blog")
    home.git(shop, "config", "--global", "engram.off", "true")
    home.git(blog, "config", "engram.off", "false")

    assert [find_repository(str(each)) is None for each in (shop, home.path, blog)] == [True, True, False]


def test_a_submodule_is_off_with_its_superproject(home: Home) -> None:
    shop = home.repository("shop")
    (shop / ".git" / "modules").mkdir()
    home.git(shop, "init", "--separate-git-dir", ".git/modules/lib", "lib")
    before = find_repository(str(shop / "lib"))

    home.git(shop, "config", "engram.off", "true")

    assert (before is None, find_repository(str(shop / "lib"))) == (False, None)


def read_names(folder: os.PathLike[str]) -> list[str]:
    return list_names(find_repository(str(folder)))


def test_a_checkout_keeps_its_names_through_moves_and_remotes_and_shares_them_with_clones(home: Home) -> None:
    draft = home.repository("draft")
    read_names(draft)
    shop = draft.rename(home.path / "shop")
    read_names(shop)
    home.git(shop, "remote", "add", "origin", "git@example.com:ann/shop")
    read_names(shop)
    home.git(shop, "remote", "set-url", "origin", "git@example.com:acme/shop")

    assert read_names(shop) == ["example.com/acme/shop", "example.com/ann/shop", str(shop), str(draft)]
    assert str(draft) in read_names(home.repository("clone", "https://example.com/acme/shop"))


def test_a_new_checkout_in_an_old_place_and_a_copy_have_memories_of_their_own(home: Home) -> None:
    read_names(draft := home.repository("draft"))
    moved = read_names(shop := draft.rename(home.path / "shop"))

    new, copy = read_names(home.repository("draft")), read_names(shutil.copytree(shop, home.path / "copy"))

    assert (new, copy, read_names(shop)) == ([f"{draft} (2)"], [str(home.path / "copy")], moved)


def test_only_a_checkout_that_was_not_cloned_may_have_memory_under_its_path(home: Home) -> None:
    shop = home.repository("shop", "git@example.com:ann/shop")
    home.git(shop, "commit", "--allow-empty", "-m", "first")
    home.git(home.path, "clone", "shop", "clone")
    home.git(home.path / "clone", "remote", "set-url", "origin", "git@example.com:ann/blog")

    assert (read_names(shop), read_names(home.path / "clone")) == (
        ["example.com/ann/shop", str(shop)],
        ["example.com/ann/blog"],
    )
