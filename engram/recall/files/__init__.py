"""Passages of files in searches and contexts.

`index` derives an owner's passages, words and vectors from the records, and `cache` keeps that in memory. `builder` brings it up to date
in `turns` with other owners, and saves each file's index in the format of `serialization`. `selection` chooses the passages of a context,
also by the `references` and `dates` of a request. A search ranks them as lines, together with the other kinds of memory.
"""
