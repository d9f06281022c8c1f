"""SQLite's settings for the log."""

from engram.disk.database import Pragma

PAGE_BYTES = 8192
"""Of new files. Entries of 1 to 2 KB leave up to a fifth of 4 KiB pages empty, and half as much of these; 16 KiB slow every commit."""

CHECKPOINT_FRAMES = 500
"""A write-ahead log of this many pages is checkpointed: it is then overwritten in place, which is faster than growing it.
Twice as many take twice as long, and a write that comes meanwhile waits for that."""

SETTINGS = (
    Pragma("locking_mode", "exclusive"),  # before WAL: its index then lives in the heap, and no other process gets in
    Pragma("page_size", PAGE_BYTES, is_required=False),
    Pragma("auto_vacuum", 0),
    Pragma("journal_mode", "wal"),
    Pragma("synchronous", 2),  # FULL: one fdatasync for each commit. NORMAL loses acknowledged writes in a power cut
    Pragma(
        "fullfsync", 1
    ),  # the same on macOS, where fdatasync leaves it in the drive's cache; elsewhere without effect
    Pragma("wal_autocheckpoint", 4 * CHECKPOINT_FRAMES),  # when nobody calls `checkpoint_if_due`, as during an erasure
    Pragma("secure_delete", 1),
    Pragma("cache_size", -16_000),
    Pragma("temp_store", 2),  # memory: a temporary file would keep erased data
    Pragma("mmap_size", 0),  # an I/O error under mmap is a SIGBUS
    Pragma("foreign_keys", 0),
    Pragma("trusted_schema", 0),
    Pragma("cell_size_check", 1),
)
"""Each is read back and checked; they were chosen by tests with power cuts, and by timings."""

READ_ONLY_SETTINGS = (Pragma("query_only", 1), Pragma("trusted_schema", 0), Pragma("cell_size_check", 1))
