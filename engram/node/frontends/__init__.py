"""Frontend processes serve HTTP for a node, so that it uses more than one CPU core.

The main process owns the log and is the only writer. It accepts every connection and hands it to the frontend with the fewest. A frontend
reads `projections.db` itself, ranks, packs and responds. For a write it validates, counts, embeds and encodes, and then asks the main
process to record the events. It proxies every other request to the main process's own HTTP server, so each route exists once.

* In the main process, `server` accepts connections, `pool` runs the frontends, `factory` creates the pool, and `main_handlers` answers
  their calls. `autoscale` decides when they start and end, unless the settings do. `metrics_aggregation` sums their metrics, and
  `cache_shares` divides the recall cache.
* In a frontend, `process` is the entry point, `application` selects the requests that it serves, `authentication` checks keys, `proxy`
  forwards the other requests, and `main_client` calls the main process.
* Between them, `rpc_methods` lists the messages, `shared_state` is shared memory, and `fd_passing` sends open connections.

The main process also serves documents, statements, notes, imports, exports, streams, reads with `as_of` and
linearizable reads. With `ENGRAM_FRONTS=auto`, it serves a single busy connection itself. A frontend that dies is
restarted, and its clients must resend their requests.

A node has other processes, too: one at low priority for LanceDB and verification, which ends when it is idle, and
temporary ones for long texts.
"""
