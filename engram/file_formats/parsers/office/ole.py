"""Reads and writes the streams of a compound file ([MS-CFB]), the container of .doc, .xls and .ppt."""

import struct
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

_SIGNATURE: Final = b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1"
_FAT_SECTOR: Final = 0xFFFFFFFD
_END: Final = 0xFFFFFFFE
_FREE: Final = 0xFFFFFFFF
_ENTRY: Final = struct.Struct("<64sHBB3I36xII4x")
_Entry = tuple[bytes, int, int, int, int, int, int, int, int]
"""Name, its size, kind, colour, left and right sibling, child, first sector and size."""
_STREAM: Final = 2
_ROOT: Final = 5
_MINI_SECTOR_BYTES: Final = 64
_SECTOR_BYTES: Final = 4096
"""Of the files that are written. It is also the size from which a stream has sectors of its own."""


def read_numbers(data: bytes, offset: int = 0, count: int | None = None) -> tuple[int, ...]:
    """Return unsigned numbers of 32 bits; by default, all."""
    return struct.unpack_from(f"<{len(data) // 4 if count is None else count}I", data, offset)


def read_number(data: bytes | bytearray, offset: int, size_bytes: int = 4) -> int:
    """Return an unsigned number; 0 beyond the end."""
    return int.from_bytes(data[offset : offset + size_bytes], "little")


def read_streams(data: bytes, *names: str) -> dict[str, bytes]:
    """Return those of the named streams that the root has."""
    size = 1 << min(read_number(data, 30, 2), 12)
    sectors = memoryview(data)[size:]
    fat_ids, following = list(read_numbers(data, 76, 109)), read_number(data, 68)
    while following < _FAT_SECTOR and len(fat_ids) < len(data) // size:
        *more, following = read_numbers(data, (following + 1) * size, size // 4)
        fat_ids += more
    fat_ids = fat_ids[: min(read_number(data, 44), len(data) // size)]
    fat = read_numbers(b"".join(sectors[index * size : (index + 1) * size] for index in fat_ids))
    entries = list(_ENTRY.iter_unpack(_read_chain(sectors, size, fat, read_number(data, 48))))
    mini_fat = read_numbers(_read_chain(sectors, size, fat, read_number(data, 60)))
    mini_sectors = memoryview(_read_chain(sectors, size, fat, entries[0][7]))
    streams = {}
    for name_bytes, name_size, kind, *_, start, size_bytes in _list_root(entries):
        name = name_bytes[: max(name_size - 2, 0)].decode("utf-16-le", "replace")
        if kind == _STREAM and name in names and name not in streams:
            place = (mini_sectors, _MINI_SECTOR_BYTES, mini_fat) if size_bytes < _SECTOR_BYTES else (sectors, size, fat)
            streams[name] = _read_chain(*place, start)[:size_bytes]
    return streams


def write_streams(streams: Mapping[str, bytes]) -> bytes:
    """Return a file of version 4 with these streams, each padded with zeros to whole sectors."""
    fat: list[int] = []
    body: list[bytes] = []

    def add(content: bytes) -> tuple[int, int]:
        start, count = len(fat), max(1, -(-len(content) // _SECTOR_BYTES))
        fat.extend([*range(start + 1, start + count), _END])
        body.append(content.ljust(count * _SECTOR_BYTES, b"\0"))
        return start, max(len(content), _SECTOR_BYTES)

    def pack(name: str, kind: int, right: int, child: int, start: int, size_bytes: int) -> bytes:
        return _ENTRY.pack(name.encode("utf-16-le"), 2 * len(name) + 2, kind, 1, _FREE, right, child, start, size_bytes)

    directory = pack("Root Entry", _ROOT, _FREE, 1, _END, 0)
    for index, name in enumerate(sorted(streams, key=lambda name: (len(name), name.upper())), start=1):
        directory += pack(name, _STREAM, index + 1 if index < len(streams) else _FREE, _FREE, *add(streams[name]))
    directory_start, _ = add(directory + _ENTRY.pack(b"", 0, 0, 0, _FREE, _FREE, _FREE, 0, 0) * (31 - len(streams)))
    fat_ids = range(len(fat), len(fat) + len(fat) // (_SECTOR_BYTES // 4 - 1) + 1)
    fat += [_FAT_SECTOR] * len(fat_ids)
    fields = (62, 4, 0xFFFE, 12, 6, 1, len(fat_ids), directory_start, 0, _SECTOR_BYTES, _END, 0, _END, 0, *fat_ids)
    header = (_SIGNATURE + struct.pack(f"<16x5H6x{9 + len(fat_ids)}I", *fields)).ljust(512, b"\xff")
    table = struct.pack(f"<{len(fat)}I", *fat).ljust(len(fat_ids) * _SECTOR_BYTES, b"\xff")
    return b"".join([header.ljust(_SECTOR_BYTES, b"\0"), *body, table])


def _read_chain(sectors: memoryview, size: int, fat: Sequence[int], index: int) -> bytes:
    pieces = {}
    while index < len(fat) and index not in pieces:
        pieces[index] = sectors[index * size : (index + 1) * size]
        index = fat[index]
    return b"".join(pieces.values())


def _list_root(entries: Sequence[_Entry]) -> Iterator[_Entry]:
    """Yield the children of the root. Embedded documents have streams of the same names."""
    pending, seen = [entries[0][6]], set()
    while pending:
        if (index := pending.pop()) < len(entries) and index not in seen:
            seen.add(index)
            pending += entries[index][4:6]
            yield entries[index]
