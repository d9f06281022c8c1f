"""Reads SQLite's write-ahead log before SQLite does, to find where recovery will end and whether that loses durable frames.

SQLite ends its recovery at the first frame with a wrong checksum, such as one that a crash left half written. A flipped bit in a
durable frame looks the same to it, and all frames after it are lost without an error. The two can be distinguished: each commit is
durable before the next transaction writes its first frame. So a frame whose checksum continues that of a commit proves that this
commit, and all before it, was durable. A `FlushMarker` proves it up to its position.

The format is that of https://www.sqlite.org/fileformat2.html#walformat, which is stable. Checksums are cumulative over the
frames, and linear, modulo 2**32: what a frame adds to them does not depend on those before.
"""

import struct
from collections.abc import Iterator
from functools import lru_cache
from typing import Final, NamedTuple, Protocol

import numpy as np
from numpy.typing import NDArray

type WordPair = tuple[int, int]

HEADER_BYTES: Final = 32
FRAME_HEADER_BYTES: Final = 24
_HEADER = struct.Struct(">8I")
_BYTE_ORDER_BY_MAGIC = {0x377F0682: "<", 0x377F0683: ">"}
"""Byte order of the checksums, by magic number; all numbers in the file are big-endian."""
_PAGE_BYTES_MIN, _PAGE_BYTES_MAX = 512, 65536
_HEADER_WORDS = 6
_PAGES_WORD = 1
_MASK = 0xFFFFFFFF
_CHUNK_FRAMES = 128


class ReadableFile(Protocol):
    """A file that can be read."""

    def read(self, amount_bytes: int, offset: int) -> bytes:
        """Return up to `amount_bytes` from `offset`; fewer at the end of the file."""


class WalPosition(NamedTuple):
    """A position in a write-ahead log: after `frames` frames of the generation with these `salts`."""

    salts: WordPair
    frames: int
    checksum: WordPair
    """The cumulative checksum at that position."""


class WalEnd(NamedTuple):
    """Where SQLite's recovery ends."""

    salts: WordPair | None
    """None if SQLite recovers nothing from the file."""
    frames: int
    """The number of recovered frames: up to the last commit."""
    damage: str = ""
    """Why ending there would lose durable frames; empty if it would not."""

    @property
    def restarts_from_first_frame(self) -> bool:
        """Whether SQLite writes from the first frame on, perhaps with the salts of the frames that are there.

        It takes the salts from the header even if its checksum is wrong. So the old frames must be removed first.
        """
        return self.frames == 0


class _WalHeader(NamedTuple):
    byte_order: str
    page_bytes: int
    salts: WordPair
    checksum: WordPair


class _WalFrame(NamedTuple):
    number: int
    page: int
    database_pages: int
    """Not 0 in the last frame of a transaction, the commit."""
    pages_word: int
    """The same, in the byte order of the checksum."""
    salts: WordPair
    checksum: WordPair
    contribution: WordPair


class _ChecksumMap(NamedTuple):
    """The linear map from the checksum before a frame, by `carry`, and the frame's words, by `weights`, to the checksum after it."""

    weights: NDArray[np.uint32]
    carry: tuple[WordPair, WordPair]

    def next_checksum(self, checksum: WordPair, contribution: WordPair) -> WordPair:
        (a, b), (c, d) = self.carry
        return (a * checksum[0] + b * checksum[1] + contribution[0]) & _MASK, (
            c * checksum[0] + d * checksum[1] + contribution[1]
        ) & _MASK

    def matches_frame(self, checksum: WordPair, frame: _WalFrame) -> bool:
        return self.next_checksum(checksum, frame.contribution) == frame.checksum


def find_wal_end(wal: ReadableFile, database: ReadableFile, marker: WalPosition | None) -> WalEnd:
    """Return where SQLite's recovery of `wal` will end, and whether that loses durable frames.

    `marker` is a position up to which everything was durable.
    """
    header = _read_header(wal)
    if header is None:
        return WalEnd(None, 0, _explain_damaged_header(wal, database))
    checksum_map = _build_checksum_map(header.page_bytes)
    frames = _iter_frames(wal, header.byte_order, header.page_bytes)
    checksum, committed, broken = header.checksum, 0, None
    checksum_at_marker = checksum
    for frame in frames:
        if frame.salts != header.salts or not checksum_map.matches_frame(checksum, frame):
            broken = frame
            break
        checksum = frame.checksum
        if frame.database_pages:
            committed = frame.number
        if marker is not None and frame.number == marker.frames:
            checksum_at_marker = checksum
    bad_frame = committed + 1 if broken is None else broken.number
    damage = f"frame {bad_frame} is damaged, although its transaction was durable"
    if (
        marker is not None
        and marker.salts == header.salts
        and (committed < marker.frames or checksum_at_marker != marker.checksum)
    ):
        return WalEnd(header.salts, committed, damage)
    if broken is not None and _has_frame_after_commit(frames, broken, checksum, header.salts, checksum_map):
        return WalEnd(header.salts, committed, damage)
    return WalEnd(header.salts, committed)


def _has_frame_after_commit(
    frames: Iterator[_WalFrame], broken: _WalFrame, checksum: WordPair, salts: WordPair, checksum_map: _ChecksumMap
) -> bool:
    """Return whether a frame after `broken` continues a commit, which then was durable.

    A frame's commit flag counts only if its checksum fits: some words of a torn frame are older.
    """
    computed = checksum_map.next_checksum(checksum, broken.contribution)
    previous, is_commit = broken, _is_damaged_commit_frame(broken, computed, checksum_map)
    for frame in frames:
        has_same_salts = frame.salts == salts
        is_chained = has_same_salts and checksum_map.matches_frame(previous.checksum, frame)
        if not is_chained and has_same_salts and previous is broken and checksum_map.matches_frame(computed, frame):
            is_chained, is_commit = True, broken.database_pages != 0  # the bit is in the checksum of `broken`
        if is_chained and is_commit:
            return True
        previous, is_commit = frame, is_chained and frame.database_pages != 0
    return False


def _is_damaged_commit_frame(frame: _WalFrame, computed: WordPair, checksum_map: _ChecksumMap) -> bool:
    """Return whether `frame`, whose checksum would be `computed`, is at most one bit away from one that ends a transaction."""
    if computed == frame.checksum:
        return frame.database_pages != 0
    difference = (frame.checksum[0] - computed[0]) & _MASK, (frame.checksum[1] - computed[1]) & _MASK
    for change in [(sign << bit) & _MASK for bit in range(32) for sign in (1, -1)]:
        deltas = checksum_map.weights * np.uint32(change)
        for word in np.flatnonzero((deltas[0] == difference[0]) & (deltas[1] == difference[1])):
            written = frame.pages_word + (change if word == _PAGES_WORD else 0)
            return written & _MASK != 0
    return False


def _explain_damaged_header(wal: ReadableFile, database: ReadableFile) -> str:
    """Describe the loss caused by a damaged WAL header; empty if all its committed pages are in the database too.

    SQLite recovers nothing from such a log. After a crash that is correct: the header is rewritten only when the database has
    everything, and no frame is written before the header is durable.
    """
    (page_bytes,) = struct.unpack(">H", database.read(18, 0)[16:].ljust(2, b"\0"))
    page_bytes = _PAGE_BYTES_MAX if page_bytes == 1 else page_bytes
    if not _is_page_size(page_bytes):
        return ""
    checksum_map = _build_checksum_map(page_bytes)
    # The header had the byte order, so both are tried: in the wrong one no frame continues another.
    committed = [
        _find_committed_pages(_iter_frames(wal, byte_order, page_bytes), checksum_map)
        for byte_order in _BYTE_ORDER_BY_MAGIC.values()
    ]
    for page, number in max(committed, key=lambda pages: max(pages.values(), default=0)).items():
        offset = HEADER_BYTES + (number - 1) * (FRAME_HEADER_BYTES + page_bytes) + FRAME_HEADER_BYTES
        if wal.read(page_bytes, offset) != database.read(page_bytes, (page - 1) * page_bytes):
            return f"its header is damaged, and frame {number} is not in the database"
    return ""


def _find_committed_pages(frames: Iterator[_WalFrame], checksum_map: _ChecksumMap) -> dict[int, int]:
    """Return the newest committed frame of each page, from the unbroken chain of frames that begins with the first one."""
    committed: dict[int, int] = {}
    pending: dict[int, int] = {}
    last: _WalFrame | None = None
    for frame in frames:
        if last is not None and (frame.salts != last.salts or not checksum_map.matches_frame(last.checksum, frame)):
            break
        last = frame
        pending[frame.page] = frame.number
        if frame.database_pages:
            committed.update(pending)
            committed = {page: number for page, number in committed.items() if page <= frame.database_pages}
            pending.clear()
    return committed


def _read_header(wal: ReadableFile) -> _WalHeader | None:
    data = wal.read(HEADER_BYTES, 0)
    if len(data) < HEADER_BYTES:
        return None
    magic, _, page_bytes, _, salt, other_salt, checksum, other_checksum = _HEADER.unpack(data)
    byte_order = _BYTE_ORDER_BY_MAGIC.get(magic)
    if byte_order is None or not _is_page_size(page_bytes):
        return None
    computed: WordPair = (0, 0)
    for first, second in struct.iter_unpack(f"{byte_order}II", data[:24]):
        computed = _advance_checksum(computed, first, second)
    if computed != (checksum, other_checksum):
        return None
    return _WalHeader(byte_order, page_bytes, (salt, other_salt), computed)


def _is_page_size(page_bytes: int) -> bool:
    return _PAGE_BYTES_MIN <= page_bytes <= _PAGE_BYTES_MAX and page_bytes & (page_bytes - 1) == 0


def _iter_frames(wal: ReadableFile, byte_order: str, page_bytes: int) -> Iterator[_WalFrame]:
    """Yield all complete frames, valid or not."""
    frame_bytes = FRAME_HEADER_BYTES + page_bytes
    weights = _build_checksum_map(page_bytes).weights
    number = 0
    while True:
        data = wal.read(_CHUNK_FRAMES * frame_bytes, HEADER_BYTES + number * frame_bytes)
        frame_count = len(data) // frame_bytes
        if frame_count == 0:
            return
        words = (
            np.frombuffer(data, f"{byte_order}u4", frame_count * frame_bytes // 4)
            .reshape(frame_count, -1)
            .astype(np.uint32)
        )
        contributions = np.stack([(words * weight).sum(axis=1, dtype=np.uint32) for weight in weights], axis=1)
        for position in range(frame_count):
            page, pages, *rest = struct.unpack_from(">6I", data, position * frame_bytes)
            number += 1
            contribution = int(contributions[position, 0]), int(contributions[position, 1])
            yield _WalFrame(
                number=number,
                page=page,
                database_pages=pages,
                pages_word=int(words[position, _PAGES_WORD]),
                salts=(rest[0], rest[1]),
                checksum=(rest[2], rest[3]),
                contribution=contribution,
            )


@lru_cache(maxsize=8)
def _build_checksum_map(page_bytes: int) -> _ChecksumMap:
    """Return the weights of a frame's words, which are Fibonacci numbers; those of its salts and checksum are 0."""
    pairs = 1 + page_bytes // 8
    (a, b), (c, d) = (1, 0), (0, 1)
    weights = np.zeros((2, 2 * pairs), np.uint32)
    for pair in reversed(range(pairs)):
        weights[:, 2 * pair] = (a + b) & _MASK, (c + d) & _MASK
        weights[:, 2 * pair + 1] = b, d
        (a, b), (c, d) = ((a + b) & _MASK, (a + 2 * b) & _MASK), ((c + d) & _MASK, (c + 2 * d) & _MASK)
    unweighed = np.zeros((2, _HEADER_WORDS - 2), np.uint32)
    return _ChecksumMap(np.concatenate([weights[:, :2], unweighed, weights[:, 2:]], axis=1), ((a, b), (c, d)))


def _advance_checksum(checksum: WordPair, first: int, second: int) -> WordPair:
    first_sum = (checksum[0] + first + checksum[1]) & _MASK
    return first_sum, (checksum[1] + second + first_sum) & _MASK
