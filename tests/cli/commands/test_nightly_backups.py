"""A folder of nightly backups: restoring an earlier one undoes no deletion and no revocation that a later night has listed."""

import asyncio
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import httpx2
import pytest

from engram.events import Event, MessageDeleted
from engram.import_export.encryption import generate_key_pair
from tests.cli.conftest import Run
from tests.cli.data_folder import AT_MS, DataFolder, deletion, message
from tests.drills.subjects import find_marker_locations
from tests.server_process import PROJECT, ServerProcess, find_free_port

pytestmark = pytest.mark.slow

SECRET, KEPT = "the-vault-opens-with-marmalade", "the-kettle-is-blue"
OPERATOR_KEY = "Zq7" * 14
MONDAY = [message("gone", "m1", SECRET), message("kept", "m1", KEPT)]
TUESDAY = [*MONDAY, deletion("gone")]


def back_up(run: Run, shelf: Path, year: int, *options: str) -> tuple[Path, Path]:
    """Back up into `shelf`, as in the first night of a year; return the backup and its list."""
    made = shelf / "new"
    made.mkdir(parents=True)
    result = run("backup", *options, str(made))
    assert result.code == 0, result.err
    backup, deletions = [
        path.rename(shelf / f"engram-{year}0101T031700Z.{path.name.partition('.')[2]}")
        for path in sorted(made.iterdir())
    ]
    made.rmdir()
    return backup, deletions


def back_up_entries(run: Run, year: int, entries: Sequence[Sequence[Event]], *options: str) -> tuple[Path, Path]:
    asyncio.run(DataFolder(Path(str(year))).write(entries))
    return back_up(run, Path("shelf"), year, "--data-dir", str(year), *options)


def call(
    server: ServerProcess, method: str, path: str, body: Any = None, *, key: str = OPERATOR_KEY, tenant: str = "default"
) -> httpx2.Response:
    headers = {"Authorization": f"Bearer {key}", **({"Engram-Tenant": tenant} if key == OPERATOR_KEY else {})}
    return httpx2.request(method, server.url + path, json=body, headers=headers, trust_env=False, timeout=30)


def make_key(server: ServerProcess, tenant: str, right: str) -> Any:
    return call(server, "POST", "/keys", {"name": right, "rights": [right]}, tenant=tenant).raise_for_status().json()


def remember(server: ServerProcess, tenant: str, user_id: str, text: str) -> None:
    body = {"session_id": user_id, "user_id": user_id}
    call(server, "POST", "/sessions", body, tenant=tenant).raise_for_status()
    call(
        server, "POST", f"/sessions/{user_id}/messages", {"role": "user", "content": text}, tenant=tenant
    ).raise_for_status()


def start_node(folder: Path) -> ServerProcess:
    return ServerProcess(folder, find_free_port(), {"ENGRAM_OPERATOR_KEY": OPERATOR_KEY})


@pytest.mark.node
@pytest.mark.usefixtures("folder")
def test_the_second_night_protects_the_first_backup_in_all_tenants(
    run: Run, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    with start_node(tmp_path / "node") as server:
        for tenant in ("acme", "closed"):
            call(server, "PUT", f"/tenants/{tenant}", {}).raise_for_status()
        keys = {tenant: make_key(server, tenant, "read") for tenant in ("default", "acme", "closed")}
        valid, rotated = make_key(server, "acme", "read"), make_key(server, "acme", "read")
        for tenant, user_id, text in [
            ("default", "ann", SECRET), ("default", "bob", KEPT), ("acme", "ann", KEPT), ("acme", "bob", SECRET), ("closed", "eve", SECRET),
        ]:  # fmt: skip
            remember(server, tenant, user_id, text)
        monkeypatch.setenv("ENGRAM_KEY", make_key(server, "default", "backup")["key"])
        first, _ = back_up(run, tmp_path / "shelf", 2101, "--url", server.url)
        for tenant, user_id in (("default", "ann"), ("acme", "bob")):
            call(server, "DELETE", f"/users/{user_id}", tenant=tenant).raise_for_status()
            call(server, "DELETE", f"/keys/{keys[tenant]['id']}", tenant=tenant).raise_for_status()
        call(server, "POST", f"/keys/{rotated['id']}/rotate", {"overlap_s": 0}, tenant="acme").raise_for_status()
        call(server, "DELETE", "/tenants/closed").raise_for_status()
        _, deletions = back_up(run, tmp_path / "shelf", 2102, "--url", server.url)
    restored = start_node(tmp_path / "restored")

    result = run("restore", str(first), "--data-dir", str(restored.data))

    assert result.code == 0, result.err
    assert f"{deletions} has " in result.err
    assert "4 revocations of keys or tenants, to be reapplied. It covers all tenants up to 20" in result.err
    assert "warning" not in result.err
    assert SECRET not in deletions.read_text()
    with restored:
        assert {
            call(restored, "GET", "/sessions", key=key["key"]).status_code for key in (*keys.values(), rotated)
        } == {401}
        assert KEPT in call(restored, "GET", "/sessions/ann/messages", key=valid["key"]).text
        assert KEPT in call(restored, "GET", "/sessions/bob/messages").text
        assert call(restored, "GET", "/sessions/bob", key=valid["key"]).status_code == 404
        assert call(restored, "GET", "/sessions/ann").status_code == 404
        assert call(restored, "GET", "/sessions/eve", tenant="closed").is_client_error


@pytest.mark.node
@pytest.mark.usefixtures("folder")
def test_the_list_of_one_tenant_revokes_keys_in_a_restore_and_names_them_in_an_import(
    run: Run, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("ENGRAM_KEY", OPERATOR_KEY)
    with start_node(tmp_path / "node") as server:
        key = make_key(server, "default", "read")
        remember(server, "default", "ann", SECRET)
        assert run("backup", "--url", server.url, "a.backup").code == 0
        call(server, "DELETE", f"/keys/{key['id']}").raise_for_status()
        call(server, "DELETE", "/users/ann").raise_for_status()
        assert run("export", "--url", server.url, "--tenant", "default", "--only", "deletions", "one.jsonl").code == 0
        _, of_all = back_up(run, tmp_path / "shelf", 2101, "--url", server.url)
    with_list, without = start_node(tmp_path / "with"), start_node(tmp_path / "without")

    run("restore", "a.backup", "--forgotten", "one.jsonl", "--data-dir", str(with_list.data))
    run("restore", "a.backup", "--data-dir", str(without.data))

    with with_list:
        assert call(with_list, "GET", "/sessions", key=key["key"]).status_code == 401
    importing = ("import", "--url", without.url, "--tenant", "default")
    with without:
        assert "has the deletions of all tenants" in run(*importing, str(of_all)).err
        assert f"run `engram key revoke {key['id']}` first" in run(*importing, "one.jsonl").err
        call(without, "DELETE", f"/keys/{key['id']}").raise_for_status()
        assert run(*importing, "one.jsonl").code == 0
        assert call(without, "GET", "/sessions/ann").status_code == 404


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_the_newest_list_is_applied(folder: DataFolder, run: Run, *, is_encrypted: bool) -> None:
    private, public = generate_key_pair()
    Path("private").write_text(private)
    Path("public").write_text(public)
    options = ["--encrypt-to", "public"] if is_encrypted else []
    first, _ = back_up_entries(run, 2101, MONDAY, *options)
    back_up_entries(run, 2102, MONDAY, *options)
    _, newest = back_up_entries(run, 2103, TUESDAY, *options)
    Path("shelf/engram-21040101T031700Z.backup.deletions.0123abcd.unfinished").write_text("of a job that was killed")

    result = run("restore", str(first), "--decrypt-with", "private")

    assert f"{newest} has 1 deletion later than the backup" in result.err
    assert (b"gone" in newest.read_bytes()) is not is_encrypted
    assert find_marker_locations(folder.path, SECRET) == set()
    assert find_marker_locations(folder.path, KEPT) == {"raft", "projections.db"}


def test_a_deletion_in_an_entry_that_was_refused_is_not_listed(folder: DataFolder, run: Run) -> None:
    conflicting = message("kept", "m2", "another text under the same id")[0]
    refused = [MessageDeleted(session_id="kept", at_ms=AT_MS, message_id="m1"), conflicting]
    entries = [*MONDAY, message("kept", "m2", "a text")]
    first, _ = back_up_entries(run, 2101, entries)
    back_up_entries(run, 2102, [*entries, refused])

    result = run("restore", str(first))

    assert "has 0 deletions" in result.err
    assert KEPT.encode() in folder.log_path.read_bytes()


@pytest.mark.usefixtures("folder")
def test_lists_from_before_the_backup_are_not_opened_and_their_absence_is_reported(run: Run) -> None:
    backup, deletions = back_up_entries(run, 2101, MONDAY)
    deletions.unlink()
    Path("shelf/engram-20200101T031700Z.backup.deletions").write_text("damaged")

    result = run("restore", str(backup))

    assert result.code == 0
    assert "warning: there is no list of deletions beside the backup" in result.err


@pytest.mark.usefixtures("folder")
def test_the_own_list_of_a_backup_counts_although_its_name_is_older_than_the_backup(run: Run) -> None:
    backup, deletions = back_up_entries(run, 2020, MONDAY)

    assert f"{deletions} has 0 deletions" in run("restore", str(backup)).err


@pytest.mark.skipif(sys.platform == "win32", reason="a symbolic link needs a privilege there")
@pytest.mark.usefixtures("folder")
def test_the_list_is_found_through_a_link_to_the_backup(run: Run) -> None:
    Path("chosen").symlink_to(back_up_entries(run, 2101, MONDAY)[0])
    back_up_entries(run, 2102, TUESDAY)

    assert "has 1 deletion later than the backup" in run("restore", "chosen").err


@pytest.mark.node
def test_a_restore_from_a_pipe_says_that_it_has_no_list(
    folder: DataFolder, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    backup, _ = back_up_entries(run, 2101, MONDAY)
    back_up_entries(run, 2102, TUESDAY)
    monkeypatch.setenv("PYTHONPATH", str(PROJECT))
    command = [sys.executable, "-m", "engram", "restore", "-", "--data-dir", str(folder.path)]

    result = subprocess.run(command, cwd="shelf", input=backup.read_bytes(), capture_output=True, check=True)

    assert b"warning: there is no list of deletions for a backup from a pipe" in result.stderr


@pytest.mark.parametrize("kept_bytes", [0, 30, -20])
def test_a_damaged_list_is_named_and_nothing_is_written(folder: DataFolder, run: Run, kept_bytes: int) -> None:
    backup, _ = back_up_entries(run, 2101, MONDAY)
    _, deletions = back_up_entries(run, 2102, TUESDAY)
    deletions.write_bytes(deletions.read_bytes()[:kept_bytes])

    result = run("restore", str(backup))

    assert result.code == 1
    assert str(deletions) in result.err.splitlines()[-1]
    assert not folder.path.exists()


def test_a_newer_list_of_another_store_is_applied_only_if_it_is_named(folder: DataFolder, run: Run) -> None:
    backup, own = back_up_entries(run, 2101, MONDAY)
    assert run("restore", str(backup), "--data-dir", "other").code == 0
    _, foreign = back_up(run, Path("shelf"), 2102, "--data-dir", "other")

    refused = run("restore", str(backup))
    assert (refused.code, folder.path.exists()) == (2, False)
    assert f"add `--forgotten {foreign}`" in refused.err

    with_both = run("restore", str(backup), "--forgotten", str(foreign))
    assert [line.split()[0] for line in with_both.err.splitlines() if "reapplied" in line] == [str(own), str(foreign)]

    shutil.rmtree(folder.path)
    with_own = run("restore", str(backup), "--forgotten", str(own))
    assert [line.split()[0] for line in with_own.err.splitlines() if "reapplied" in line] == [str(own)]
    assert "but of another store, and is not applied" in with_own.err
