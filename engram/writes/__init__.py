"""The steps of a write between a handler or a worker and the log.

`ingest` counts and embeds texts beforehand, so that a replay needs no model. `note_deletions` finds the notes that a deletion must name.
`recorder` timestamps the events, proposes them as one entry, and waits for the fold's verdict. The events themselves are built by
`engram.commands`, which is pure.
"""
