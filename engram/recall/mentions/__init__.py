"""Finds everything in an owner's memory that mentions a subject, so that it can be erased.

A search ranks, and includes a message in doubt. This package reads every item and decides by words, because its result is erased: what is
in doubt is listed as optional. It uses no index, since indexes lack tool calls, metadata and old versions.

* `subject` decides whether a text names the subject, and `details` what the text says about it. `related` guesses paraphrases.
* `items` gives all kinds of memory one form, and `reader` reads them. Only `reader` does I/O.
* `vocabulary` skips the items without any word of interest, at a few microseconds each.
* `selection` decides what is listed, and why.
"""
