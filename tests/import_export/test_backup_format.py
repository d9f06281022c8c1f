"""The backup file: what was put together wrongly is noticed, though each of its parts is sound."""

import struct
from collections.abc import Iterable, Sequence

import pytest

from engram.errors import CorruptionError
from engram.import_export.backup_format import MAGIC, BackupHeader, BackupReader, BackupWriter
from engram.log.consensus.types import Entry
from tests.log.logs import entry

HEAD = BackupHeader(engram="1", created_at_ms=1, store_id="s", cluster_id="", node_id=1)
BEGIN, FIRST, SECOND, END = range(4)
"""The parts of a backup with two parts of rows."""


def parts(first: Sequence[Entry], second: Sequence[Entry]) -> list[bytes]:
    writer = BackupWriter()
    return [
        writer.encode_header(HEAD),
        b"".join(writer.encode_entries(first)),
        b"".join(writer.encode_entries(second)),
        writer.encode_trailer(),
    ]


def read(data: Iterable[bytes]) -> list[Entry]:
    reader = BackupReader()
    read_entries = [one for part in data for rows in reader.feed(part) for one in rows.to_entries()]
    reader.finish()
    return read_entries


ONE = parts([entry(1), entry(2)], [entry(3)])
OTHER = parts([entry(1), entry(2)], [entry(3, data=b"another")])


def test_backup_round_trips_with_any_chunk_size() -> None:
    data = b"".join(ONE)

    assert read(data[start : start + 7] for start in range(0, len(data), 7)) == [entry(1), entry(2), entry(3)]


def test_swapped_frames_are_detected() -> None:
    with pytest.raises(CorruptionError, match="log entry 1 of term 1 comes after entry 3"):
        read([ONE[BEGIN], ONE[SECOND], ONE[FIRST], ONE[END]])


def test_frame_of_another_backup_is_detected() -> None:
    with pytest.raises(CorruptionError, match="it fails its SHA-256"):
        read([ONE[BEGIN], ONE[FIRST], OTHER[SECOND], ONE[END]])


def test_missing_frame_is_detected() -> None:
    with pytest.raises(CorruptionError, match="fails its SHA-256"):
        read([ONE[BEGIN], ONE[FIRST], ONE[END]])
    with pytest.raises(CorruptionError, match="ends too early"):
        read(ONE[:END])


def test_data_after_the_trailer_is_detected() -> None:
    with pytest.raises(CorruptionError, match="something follows its end"):
        read([*ONE, struct.pack(">II", 0, 0)])


def test_unknown_version_is_distinguished_from_a_non_backup() -> None:
    with pytest.raises(CorruptionError, match="unknown format version"):
        read([MAGIC.replace(b"1", b"2")])
    with pytest.raises(CorruptionError, match="this is not an engram backup"):
        read([b"PK\x03\x04 something else"])
