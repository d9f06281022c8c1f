"""Long-term memory in LanceDB: a copy of messages and documents with their vectors, which other tools can read.

* It is fed from the primary store, and can be dropped and rebuilt at any time. No write waits for it.
* `feed.py` has the task that copies new rows in batches, applies erasures, merges files, builds indexes, and reopens the store after a failure.
* `store.py` owns the table `memories` and the one thread that calls LanceDB. `rows.py` has its schema and filters.
* `documents.py`, `document_rows.py` and `document_feed.py` do the same for the table `documents`. A document is copied only after it has
  been unchanged for an hour, because replacing a row rewrites its file.
* `line_feed.py` copies facts, statements and notes into the table `lines`. `labels.py` turns metadata into columns for filters.
* Each table's cursor is derived from its rows, so a crash neither loses nor duplicates a row.
* `table.py` keeps a table in small fragments, and removes rows so that no file retains them. `indexes.py` builds and searches the indexes.
* `table_name.py` gives each node its own tables in a shared location. `lazy_import.py` imports Lance late, and without the parts that are not used.

## LanceDB

Only the node may write to the tables; it drops indexes and tags that others create. Files are not copied there.

* **`memories`** has a row per message chunk, within about ten seconds: `session_id`, `message_id`, `ordinal`, `chunk`, `tenant`,
  `agent_id`, `user_id`, `role`, `name`, `text`, `when`, `log_index`, `vector`, `labels` and `label_keys`. `labels` lists the metadata:
  `topic=billing` for a string, `amount:=5` for another value, and one for each item of a list. In a key, `%`, `=` and `:` are
  percent-encoded.
* **`documents`** is updated after an hour without changes, and at least daily: `tenant`, `namespace`, `key`, `value` (JSON), `text`,
  `vector`, `version`, `updated_at`, and for the node's own use `session_id`, `record`, `message_id` and `cursor`.
* **`lines`** has facts, statements and notes, for the node's own use. Its columns may change.

Old table versions last a minute, and a deletion removes them at once. If a query fails with "not found", call `checkout_latest()`; run long
jobs on a copy. The vector index is approximate: use `refine_factor(10)` or `bypass_vector_index()`.

A bucket's credentials come from the machine's role, the environment or `.env`:

| Scheme | Variables |
|---|---|
| `s3://` | `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`, `AWS_SESSION_TOKEN`, `AWS_REGION`; outside Amazon `AWS_ENDPOINT`, and `AWS_ALLOW_HTTP=true` without TLS |
| `az://` | `AZURE_STORAGE_ACCOUNT_NAME`, `AZURE_STORAGE_ACCOUNT_KEY` |
| `gs://` | `GOOGLE_SERVICE_ACCOUNT_KEY` (the account's JSON) |
"""
