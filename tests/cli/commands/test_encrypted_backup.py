"""What a backup is encrypted to opens it, and nothing else does."""

import asyncio
import stat
from pathlib import Path

import pyrage
import pytest

from engram.import_export.backup_format import BackupReader
from tests.cli.conftest import Run
from tests.cli.data_folder import TEXT, DataFolder, conversation

pytestmark = pytest.mark.slow


@pytest.fixture
def keys(folder: DataFolder, run: Run) -> Path:
    """Make `office.key` and `office.pub` beside the data folder; return that place."""
    key_folder = folder.path.parent
    result = run("key", "pair", str(key_folder / "office.key"))
    assert result.code == 0, result.err
    (key_folder / "office.pub").write_text(result.out)
    return key_folder


def backed_up(folder: DataFolder, run: Run, keys: Path) -> Path:
    asyncio.run(folder.write(conversation(messages=20)))
    path = keys / "all.backup.age"
    result = run("backup", "--encrypt-to", str(keys / "office.pub"), str(path))
    assert result.code == 0, result.err
    return path


def test_private_key_is_owner_only_and_never_printed(keys: Path) -> None:
    private = keys / "office.key"
    identity = pyrage.x25519.Identity.from_str(private.read_text().splitlines()[-1])

    assert stat.S_IMODE(private.stat().st_mode) == 0o600
    assert (keys / "office.pub").read_text() == f"{identity.to_public()}\n"


def test_existing_key_file_is_not_overwritten(keys: Path, run: Run) -> None:
    before = (keys / "office.key").read_text()

    result = run("key", "pair", str(keys / "office.key"))

    assert (result.code, result.out) == (2, "")
    assert "already exists" in result.err
    assert (keys / "office.key").read_text() == before


def test_encrypted_backup_is_restored_and_replayed_with_the_private_key(
    folder: DataFolder, run: Run, keys: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = backed_up(folder, run, keys)
    expected = run("log", "show", "--text", "--format", "json").out
    key = ("--decrypt-with", str(keys / "office.key"))

    replayed = run("replay", "--to", "3", "--session", "s1", "--backup", str(path), *key)
    restored = run("restore", str(path), "--data-dir", str(keys / "restored"), *key)

    assert TEXT.encode() not in path.read_bytes()
    assert (replayed.code, restored.code) == (0, 0), replayed.err + restored.err
    assert "says number 1" in replayed.out
    monkeypatch.setenv("ENGRAM_DATA_DIR", str(keys / "restored"))
    assert run("log", "show", "--text", "--format", "json").out == expected != ""


def test_standard_tool_decrypts_the_backup(folder: DataFolder, run: Run, keys: Path) -> None:
    path = backed_up(folder, run, keys)
    identity = pyrage.x25519.Identity.from_str((keys / "office.key").read_text().splitlines()[-1])

    reader = BackupReader()
    list(reader.feed(pyrage.decrypt(path.read_bytes(), [identity])))

    assert reader.finish().index == 22


def test_missing_or_wrong_key_is_reported_and_nothing_is_written(folder: DataFolder, run: Run, keys: Path) -> None:
    path = backed_up(folder, run, keys)
    run("key", "pair", str(keys / "home.key"))
    cut = keys / "cut.backup.age"
    cut.write_bytes(path.read_bytes()[:-1])

    for file, key, code, expected_message in (
        (path, None, 2, f"{path} is encrypted: "),
        (path, "home.key", 2, f"{path} is encrypted to other keys than the one that was given"),
        (path, "office.pub", 2, f"line 1 of {keys / 'office.pub'} is not a private key"),
        (path, "lost.key", 2, f"{keys / 'lost.key'} cannot be read: No such file"),
        (cut, "office.key", 1, f"{cut} was cut off, or is damaged"),
    ):
        option = () if key is None else ("--decrypt-with", str(keys / key))
        result = run("restore", str(file), "--data-dir", str(keys / "restored"), *option)

        assert (result.code, expected_message in result.err) == (code, True), result.err
        assert not (keys / "restored").exists()


def test_without_a_public_key_there_is_no_backup(folder: DataFolder, run: Run, keys: Path) -> None:
    asyncio.run(folder.write(conversation()))

    result = run("backup", "--encrypt-to", str(keys / "office.key"), str(keys / "a.backup"))

    assert result.code == 2
    assert "is not a public key, which begins with age1" in result.err
    assert not list(keys.glob("a.backup*"))


def test_encrypted_backup_in_a_folder_gets_the_age_suffix(folder: DataFolder, run: Run, keys: Path) -> None:
    asyncio.run(folder.write(conversation()))
    (keys / "shelf").mkdir()

    assert run("backup", "--encrypt-to", str(keys / "office.pub"), str(keys / "shelf")).code == 0

    names = sorted(path.name.partition(".")[2] for path in (keys / "shelf").iterdir())
    assert names == ["backup.age", "backup.deletions.age"]
