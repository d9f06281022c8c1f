"""Search of documents: JSON values under keys, which change in place.

`search` reads the namespaces that it is given, applies `filters`, and has `ranking` score the rows of each namespace's `index`. The
package reuses the index and the ranking code of messages. It only reads the stores, and `read_budget` limits how much one request
may read. Which namespaces a caller may see is decided in `engram.api.memory`.
"""
