"""Scores the messages of a scope for a query, from the indexes alone. `rank` lists the steps.

* `top_hits` is the entry point: it applies `filters` (with `metadata_cache`), ranks, and returns the best rows or a context's selection.
* `scope_rows` concatenates the rows of all sessions; every array here is indexed by these rows.
* `rank` parses the query and fuses the lexical scores (`bm25`) with the cosines to the query's vectors (`query_vectors`). It then adds lifts
  for speakers, times and identifiers (`exact_match`); `dedup` collapses repeats.
* A score is relative to the other rows. The fit (`relevance_score`, against a `similarity_baseline`) estimates whether a row is related at all.
  `clear_requests` says whether the query asks for a private one.
* `timeline` and `candidates` are what a context selects its memories from.
* `rerank` reorders the first hits with a model, after their texts are read, and `explanation` reports what each stage contributed.
"""
