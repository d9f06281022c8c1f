"""An export is the same export however it was saved again, and what is none is named."""

import codecs
import gzip
from collections.abc import Callable

import pytest

from engram.errors import CorruptionError
from engram.import_export.backup_format import BackupHeader, BackupReader, BackupWriter
from engram.import_export.export_format import ExportEntry, ExportReader
from tests.import_export.test_export_format import exported
from tests.projections.histories import appended, to_entries

EXPORT = exported(to_entries([appended("m1", "olá, \u2028 🚆"), appended("m2", "there\r\n")]))
TEXT = EXPORT.decode()
BACKUP = BackupWriter().encode_header(BackupHeader(engram="0", created_at_ms=1, store_id="s", cluster_id="", node_id=1))

SAVED = {
    "byte-order mark": codecs.BOM_UTF8 + EXPORT,
    "UTF-16": codecs.BOM_UTF16_LE + TEXT.encode("utf-16-le"),
    "UTF-16, the other order": codecs.BOM_UTF16_BE + TEXT.encode("utf-16-be"),
    "UTF-16 without a mark": TEXT.encode("utf-16-le"),
    "UTF-16 without a mark, the other order": TEXT.encode("utf-16-be"),
    "UTF-32": TEXT.encode("utf-32"),
    "line ends of Windows": EXPORT.replace(b"\n", b"\r\n"),
    "UTF-16 of Windows": TEXT.replace("\n", "\r\n").encode("utf-16"),
    "empty lines": b"\n" + EXPORT.replace(b"\n", b"\n \n\n"),
    "no last line end": EXPORT[:-1],
}


def read(content: bytes, size: int) -> tuple[list[ExportEntry], ExportReader]:
    reader = ExportReader()
    read_entries = [entry for at in range(0, len(content), size) for entry in reader.feed(content[at : at + size])]
    reader.finish()
    return read_entries, reader


@pytest.mark.parametrize("size", [1, 3, 1 << 20])
@pytest.mark.parametrize("content", SAVED.values(), ids=SAVED)
def test_export_saved_in_another_encoding_reads_the_same(content: bytes, size: int) -> None:
    assert read(content, size)[0] == read(EXPORT, 1 << 20)[0]


def test_lines_have_the_numbers_that_an_editor_shows() -> None:
    reader = ExportReader()

    lines = [reader.next_line_number - 1 for _ in reader.feed(EXPORT.replace(b"\n", b"\n\n"))]

    assert lines == [3, 5]


@pytest.mark.parametrize(
    ("content", "what"),
    [
        (BACKUP, "a backup: `engram restore` takes it"),
        (gzip.compress(EXPORT, mtime=0), "compressed with gzip"),
        (b"\x28\xb5\x2f\xfd\0\0\0", "compressed with zstd: unpack it first, with `zstd -d`"),
        (b"all.jsonl".ljust(257, b"\0") + b"ustar  \0", "a tar archive"),
        (b"SQLite format 3\0\0\n", "a SQLite database"),
        (b"<!doctype html>\n<html>", "a web page"),
        (
            b'{"type":"urn:engram:problem:overloaded","detail":"try again later"}',
            "an error response of a node: try again later",
        ),
        (b'{"messages": []}', "it begins with '{\"messages\": []}'"),
    ],
)
def test_file_that_is_not_an_export_is_described(content: bytes, what: str) -> None:
    with pytest.raises(CorruptionError) as caught:
        read(content, 1 << 20)

    assert str(caught.value).startswith("this is not an engram export: it ")
    assert what in str(caught.value)


def test_export_is_rejected_as_a_backup() -> None:
    with pytest.raises(
        CorruptionError, match="this is not an engram backup: it is an export: `engram import` takes it"
    ):
        list(BackupReader().feed(EXPORT))


@pytest.mark.parametrize(
    ("spoil", "what"),
    [
        (lambda: TEXT.encode("cp1252", "ignore"), "line 2 of the export cannot be read: byte .* of it is not UTF-8"),
        (lambda: TEXT.encode("utf-16")[:-9], "it was cut off"),
        (lambda: TEXT.encode("utf-16")[:-100] + b"\0\xdc\0\xdc" + b"x\0" * 60, "is not all in utf-16"),
    ],
)
def test_encoding_damage_is_reported(spoil: Callable[[], bytes], what: str) -> None:
    with pytest.raises(CorruptionError, match=what):
        read(spoil(), 1 << 20)
