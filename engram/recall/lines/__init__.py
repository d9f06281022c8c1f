"""Facts, statements and notes in a search. They are short, so they are called lines here.

`reader` reads those of a scope, and `index` gives them the indexes that messages have, so that one ranking scores all kinds together.
To add a kind, add a function to `reader.READERS`, and its name to `LineKind` and `MemoryKind`.
"""
