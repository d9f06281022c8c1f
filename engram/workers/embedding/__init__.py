"""Embeds messages after they were written, and switches a node to another embedder.

`worker` embeds the messages that have no vectors yet. `model_switch` owns the choice of the embedder in use, and has `reembedding`
replace the vectors of another model. Both find their work by querying the read models, and record vectors as events through the
recorder, so a restart or a new leader continues where the work stopped. `records` embeds files and notes, as far as `consent` allows.
The embedders themselves are in `engram.inference`.

## Embedding

* A bare host in `OPENAI_BASE_URL` gets `/v1`, and a URL with a query is an error. `OPENAI_API_KEY`, `OPENAI_ORG_ID`, `OPENAI_PROJECT_ID`
  and `OPENAI_CUSTOM_HEADERS` go only to that server, never to one that `engram reembed --base-url` names. In a cluster, only the leader
  would know that one.
* Some servers silently truncate, so before the first long message the node sends up to ten test texts. `EMBEDDING_CHUNK_BYTES` skips that.
* A switch of the embedder continues after a crash or a leader change, and pauses after each batch for as long as it took. Refused texts
  keep their old vectors. A node that cannot use the new model says `degraded`, and while it leads, new messages get no vectors.
* A model in the node embeds all files and notes. A server gets older and imported ones only after
  `engram reembed --url URL --files-and-notes --send`. The built-in vectors rank until all are done, and always for `recall=strict`.
* Those vectors are in `projections.db`, not in the log, so `as_of` uses today's, and a rebuild embeds them again. Each member of a cluster
  embeds for itself: give all the same `ENGRAM_EMBEDDER_SENDS`, and run that command against each.
"""
