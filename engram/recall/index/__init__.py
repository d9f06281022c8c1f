"""The recall index of a session: derived data in flat NumPy arrays, without any text.

* `session` is the index itself, one row per message. It is made of `postings` (terms to rows) and `vectors` (int8), which
  `embedding_spaces` keeps apart by model. It grows by folding deltas; `removal` takes rows out without reading a text again, and
  `concatenation` joins indexes.
* `as_of_index` is a view of an index at an earlier log index. Ranking reads both through `protocol`.
* `cache` keeps indexes in an LRU and brings one up to date before each search: from memory, else from its stored blob, else from the
  messages.
* `segment` merges the indexes of many short sessions, and `segment_cache` loads a scope with these.
* `persistence` stores blobs in the background, in the format of `serialization`. A lost or damaged blob is simply rebuilt.
* `index_thread` runs all work on indexes, in one thread or inline if it is small, so that indexes need no locks.
"""
