"""Finding and packing memories: search, rank, and fit into the token budget. docs/recall.md gives the overview for users.

* `text` turns text into terms, and recognizes languages, dates, identifiers and standing instructions.
* `index` keeps one recall index per session: word hashes, int8 vectors, speakers and times, but no text. Indexes in use are in an LRU cache
  of bounded size; a serialized copy is in the primary store, so none is loaded at startup. `index/recall_cache.py` has the size limit and the
  rule for deletions that all caches share, and a new cache is listed in `Searcher.caches`.
* `ranking` scores the rows of the indexes. A wider scope is ranked as the union of its sessions, with their statistics summed.
* `scope` chooses some sessions where a scope has more than 200 000 messages. `models` adds the vectors of pretrained models.
* `search` ties these together, and returns `hits`. `lines`, `files` and `documents` give other kinds of memory the same indexes and ranking.
* `context` builds a prompt context from a search and the session's own state.
* `prompt` puts a chat and such a context into the arguments of a provider's call.
* `mentions` lists everything that names a subject, so that it can be erased.
* `past` runs the same searches and contexts at an earlier log index, and compares two log indexes.

While the embedder is being changed there are vectors of both models, each compared with the query vector of its own model
(`index/embedding_spaces.py`).
"""
