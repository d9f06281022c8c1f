"""The read models as they were at an earlier entry.

`reads` answers for sessions and their contents, and `records` for documents, statements and notes. The package stores nothing and
writes nothing: it reads the primary store, and looks up replaced values in the log. It never returns data that was deleted since.
"""
