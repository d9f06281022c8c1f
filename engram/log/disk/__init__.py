"""Storage of the log: its SQLite file, the checks of its write-ahead log, and the entries cached in memory.

* `sqlite` is the interface, `SqliteLog`. It serializes changes, and makes each durable in one transaction.
* `write_plan` computes the state after a change, without I/O; `rows` has the tables, checksums and SQL; `pragmas` the settings.
* `scrubber` zeroes the old copies of entries that SQLite leaves in its pages, so that an erasure leaves none.
* `tail_cache` keeps the newest entries in memory, so that Raft never waits for the disk.
* `snapshot_staging` collects the rows of an incoming snapshot in a separate table, and installs them atomically.
* `startup` opens, migrates and verifies the file. Before SQLite's recovery, `wal` checks that no durable frame is lost, with the
  help of the `flush_marker` file. `completeness` compares the recovered log with that file.
* `restore` creates a log file from given entries, atomically.
"""
