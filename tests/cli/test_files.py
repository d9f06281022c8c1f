"""Exports and backups that were compressed are taken as they are; what cannot be unpacked is named."""

import asyncio
import bz2
import gzip
import io
import lzma
import zipfile
from collections.abc import Callable

import pytest

from tests.cli.conftest import Run
from tests.cli.data_folder import DataFolder, conversation


def zipped(content: bytes, *others: str) -> bytes:
    """Return an archive as a Mac makes it, with notes of its own."""
    target = io.BytesIO()
    with zipfile.ZipFile(target, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, data in (("all.jsonl", content), ("__MACOSX/._all.jsonl", b"x"), *((name, b"x") for name in others)):
            archive.writestr(name, data)
    return target.getvalue()


PACKERS: dict[str, Callable[[bytes], bytes]] = {
    "gz": gzip.compress, "bz2": bz2.compress, "xz": lzma.compress, "zip": zipped,
}  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize("suffix", PACKERS)
@pytest.mark.parametrize(("write", "take"), [("export", "import"), ("backup", "restore")])
def test_compressed_file_is_read_like_the_plain_one(
    folder: DataFolder, run: Run, monkeypatch: pytest.MonkeyPatch, suffix: str, write: str, take: str
) -> None:
    asyncio.run(folder.write(conversation()))
    plain, packed = folder.path.parent / "all", folder.path.parent / f"all.{suffix}"
    assert run(write, str(plain)).code == 0
    packed.write_bytes(PACKERS[suffix](plain.read_bytes()))

    expected = run("log", "show", "--text", "--format", "json").out
    copy = folder.path.parent / "copy"
    monkeypatch.setenv("ENGRAM_DATA_DIR", str(copy))

    loaded = run(take, str(packed))

    assert loaded.code == 0, loaded.err
    assert run("log", "show", "--text", "--format", "json").out == expected != ""


def damaged(pack: Callable[[bytes], bytes]) -> bytes:
    return pack(bytes(range(256)) * 99)[:-20]


@pytest.mark.parametrize(
    ("content", "expected_message"),
    [
        (damaged(gzip.compress), "ends too early: it was cut off"),
        (damaged(bz2.compress), "ends too early: it was cut off"),
        (damaged(lzma.compress), "ends too early: it was cut off"),
        (damaged(zipped), "is a damaged archive"),
        (gzip.compress(b"x")[:-8] + bytes(8), "is damaged: CRC check failed"),
        (zipped(b"x", "later.jsonl"), "2 files (all.jsonl, later.jsonl): unpack it, and name the one that you mean"),
    ],
    ids=["gz", "bz2", "xz", "zip", "checksum", "two files"],  # the archives themselves hold the time
)
def test_file_that_cannot_be_unpacked_is_reported(
    folder: DataFolder, run: Run, content: bytes, expected_message: str
) -> None:
    path = folder.path.parent / "all.jsonl"
    path.write_bytes(content)

    result = run("import", str(path))

    assert result.code in {1, 2}
    assert expected_message in result.err
    assert not folder.log_path.exists()
