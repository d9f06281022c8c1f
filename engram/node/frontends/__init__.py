"""Fronts: processes that answer HTTP for a node, so that it uses more than one core.

The node's first process, here the core, owns the log and is the only one that writes. It accepts every connection and hands it
over to the front with the fewest. A front reads `projections.db` itself, ranks, packs and answers. It checks, counts, embeds and
encodes what is to be written, and asks the core to record it. Every other request it passes on to the core's own HTTP server, so
each route exists once.

* `server`, `pool` and `creation` are the core's side: connections, the fronts and their state. `core_handlers` answers what they ask.
* `capacity` says how many there are and when, where the settings leave it to the node.
* `front` is the process itself: `application` says which requests it serves, `authentication` checks keys, `proxy` passes on the
  others, and `core_client` asks the core.
* `shared_state` is memory that all these processes share; `descriptors` sends an open connection from one process to another.
* `front_topics` lists the messages between the processes.
"""
