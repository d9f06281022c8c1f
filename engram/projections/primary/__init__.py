"""The primary store, `projections.db`: one SQLite file with the state machine's state and the read models. It can be rebuilt from the log.

* `store.py` has `PrimaryStore`, the only writer. It folds a batch in one transaction: `load_state` reads what the batch needs, the state
  machine decides, and `writes` stores the changes. `open_batch` gathers those of several batches. `db_file` opens, closes and replaces the file.
* `reads.py` has the async read methods. Each wraps a plain function of a connection, from `queries`, `record_queries`, `embeddings`,
  `summaries` or a smaller module. `rows` has the result types, and `cache` the recently read messages.
* `session_selection` names the index by which sessions of a user, an agent or a prefix are read. No request of one user reads rows of
  the others; `tests/projections/primary/test_query_plans.py` checks every statement, and lists the intended scans.
* `replies` says what a reply belongs to. `private_exchanges` asks it about the rows that `reply_dependencies` has `post_reader` read.
* Rows are keyed by their position in the log, so many queries take a horizon, and return the state as of that log index.
* `schema` and `tables` define a layout that is made for erasure: rows with client text never move, and are blanked in place.
  `erase_messages` does that in parts. `tombstones` and `deleted_sessions` remember deletions by hash.
* `keyring` has the API keys, the tenants and their usage, which `quotas` checks. `time_index` maps times to log indexes.
* `read_only_store` reads the file from another process. `row_scan` and `digest` read whole tables, to compare stores.
"""
