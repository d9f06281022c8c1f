"""Files of users and agents: their text as records, and the passages that it is cut into. Pure.

A file is its text; the upload is not kept. Passages and their built-in vectors are derived in memory (`recall/files/`), so the log has no event,
and the read models no table, for files alone.
"""
