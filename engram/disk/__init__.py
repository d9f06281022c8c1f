"""Files, SQLite connections, and free disk space.

The log and the read models share this code, so it knows neither entries nor events, and imports only the errors. It alone opens
SQLite: `database` runs a connection in its own thread, and `inline_queries` runs small queries on the event loop instead.
`files` makes other writes durable, `batches` bounds what is read at a time, and `free_space` says when writes must be refused.
`page_gaps` finds the bytes of a page that `secure_delete` misses.
"""
