"""Which folders share a memory, in repositories that git has made."""

import pytest

from engram_hooks.scope import find_repository
from tests.client.hooks.home import Home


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
