"""Passages of files in searches and contexts.

`index` derives an owner's passages, words and vectors from the records, `cache` keeps that up to date in memory, and `selection` chooses
the passages of a context. A search ranks them as lines, together with the other kinds of memory.
"""
