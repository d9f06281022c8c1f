"""Files of users and agents: their text as records, and the passages that it is cut into. Pure.

`passages` cuts what `blocks` reads, with `table_passages` and `table_notes` for tables; `legacy_passages` has the cuts of files from the first reader.

A file is its text; the upload is not kept. Passages and their built-in vectors are derived from it (`recall/files/`), so the log has no event for files.
"""
