"""The gap of a page of a SQLite table: the unused bytes between its cell pointers and its cells.

`secure_delete` zeroes deleted cells and freed pages. But when SQLite moves rows between pages, it may lay a page out anew, and
leaves the page's former bytes in the gap. No statement reaches those copies of rows, so they outlive the erasure of the rows.

The format is that of https://www.sqlite.org/fileformat2.html#b_tree_pages, which is stable.
"""

import struct
from typing import Final

_TABLE_LEAF: Final = 0x0D
"""First byte of the only pages that have both rows and a gap. An overflow page can begin with it only in a file of over 800 GiB."""

_HEADER: Final = struct.Struct(">xHHHB")
_FREEBLOCK: Final = struct.Struct(">HH")
_POINTER_BYTES: Final = 2
_PAGE_NUMBER_BYTES: Final = 4
_CELL_BYTES_MIN: Final = 4
_VARINT_BYTES_MAX: Final = 9
_VARINT_CONTINUES: Final = 0x80


def find_stale_gap(page: bytes) -> range | None:
    """Return the gap of a page that has rows, if it is not all zeros."""
    if page[0] != _TABLE_LEAF:
        return None
    _, cell_count, cells_start, _ = _HEADER.unpack_from(page)
    gap = range(_HEADER.size + _POINTER_BYTES * cell_count, cells_start or len(page))
    return None if page.count(0, gap.start, gap.stop) == len(gap) else gap


def is_gap_unused(page: bytes, gap: range) -> bool:
    """Return whether the cells and the free space of a page fill exactly what follows its gap, as they do unless it is damaged."""
    first_freeblock, cell_count, _, fragment_bytes = _HEADER.unpack_from(page)
    try:
        cells = struct.unpack_from(f">{cell_count}H", page, _HEADER.size)
        cell_bytes = sum(_measure_cell(page, start) for start in cells)
        free_bytes = fragment_bytes + _measure_freeblocks(page, first_freeblock)
    except IndexError, struct.error:
        return False
    return all(start >= gap.stop for start in cells) and cell_bytes + free_bytes == len(page) - gap.stop


def _count_local_bytes(record_bytes: int, page_bytes: int) -> int:
    """Return the room that a row's record takes in its page; the rest is in overflow pages. A shorter record may take more."""
    local_max = page_bytes - 35
    if record_bytes <= local_max:
        return record_bytes
    local_min = (page_bytes - 12) * 32 // 255 - 23
    local = local_min + (record_bytes - local_min) % (page_bytes - _PAGE_NUMBER_BYTES)
    return (local if local <= local_max else local_min) + _PAGE_NUMBER_BYTES


def _measure_cell(page: bytes, start: int) -> int:
    record_bytes, rowid_start = _read_varint(page, start)
    _, record_start = _read_varint(page, rowid_start)
    return max(record_start - start + _count_local_bytes(record_bytes, len(page)), _CELL_BYTES_MIN)


def _measure_freeblocks(page: bytes, start: int) -> int:
    total_bytes, previous = 0, 0
    while start > previous:  # they are chained in ascending order, and the last one points to 0
        previous = start
        start, size_bytes = _FREEBLOCK.unpack_from(page, start)
        total_bytes += size_bytes
    return total_bytes


def _read_varint(page: bytes, start: int) -> tuple[int, int]:
    """Return the number at `start`, and the offset after it."""
    value = 0
    for offset in range(start, start + _VARINT_BYTES_MAX - 1):
        value = value << 7 | page[offset] & ~_VARINT_CONTINUES
        if not page[offset] & _VARINT_CONTINUES:
            return value, offset + 1
    return value << 8 | page[start + _VARINT_BYTES_MAX - 1], start + _VARINT_BYTES_MAX
