"""Frontend processes serve HTTP for a node, so that it uses more than one CPU core.

The main process owns the log and is the only writer. It accepts every connection and hands it to the frontend with the fewest. A frontend
reads `projections.db` itself, ranks, packs and responds. For a write it validates, counts, embeds and encodes, and then asks the main
process to record the events. It proxies every other request to the main process's own HTTP server, so each route exists once.

* In the main process, `server` accepts connections, `pool` runs the frontends, `factory` creates the pool, and `main_handlers` answers
  their calls. `autoscale` decides their number and when they start, unless the settings do. `metrics_aggregation` sums their metrics, and
  `cache_shares` divides the recall cache.
* In a frontend, `process` is the entry point, `application` selects the requests that it serves, `authentication` checks keys, `proxy`
  forwards the other requests, and `main_client` calls the main process.
* Between them, `rpc_methods` lists the messages, `shared_state` is shared memory, and `fd_passing` sends open connections.

## Frontend processes

* They answer prompts and the common reads, and prepare writes of messages, with the same guarantees. The main process handles other writes, documents,
  statements, notes, imports, exports, streams, reads with `as_of`, linearizable reads, rate-limited tenants and `ENGRAM_OPERATOR_KEY`.
* Work is spread by connection, so keep connections open, and let a proxy use several. With `auto`, the main process serves a single busy
  one.
* `ENGRAM_RECALL_CACHE_MB` is divided among the processes by their shares of the latest searches. Each frontend that serves a user caches
  that user's indexes, so if you set it, allow for a copy in each.
* `/metrics` covers all processes. One that dies is restarted: resend its requests.
* A node also has a low-priority process for LanceDB and verification, which ends after an idle minute, and temporary ones for texts over 64
  KB.
"""
