"""Long-term memory in LanceDB: a copy of messages with their vectors, which other tools can read.

* It is fed from the primary store, and can be dropped and rebuilt at any time. No write waits for it.
* `feed.py` has the task that copies new rows in batches, applies erasures, merges files, builds indexes, and reopens the store after a failure.
* `store.py` owns the table `memories` and the one thread that calls LanceDB. `rows.py` has its schema and filters.
* `line_feed.py` copies facts, statements and notes into the table `lines`. `labels.py` turns metadata into columns for filters.
* Each table's cursor is derived from its rows, so a crash neither loses nor duplicates a row.
* `table.py` keeps a table in small fragments, and removes rows so that no file retains them. `indexes.py` builds and searches the indexes.
* `table_places.py` remembers where a node has tables, and `sweeper.py` deletes those that no erasure reaches any more.
* `table_name.py` gives each node its own tables in a shared location. `lazy_import.py` imports Lance late, and without the parts that are not used.

Files and documents are not copied here.
"""
