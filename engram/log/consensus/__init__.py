"""Raft as a pure state machine (the core): no I/O, no clock, no randomness of its own.

Its structure, rules and message numbers follow etcd-io/raft (Apache License 2.0), whose public test scripts it runs; the code is
our own. Raft itself is described in the paper by Ongaro and Ousterhout, and in Ongaro's dissertation.

* `rawnode` is the interface: messages, proposals and ticks go in, and what must be written, sent and applied comes out as a `Ready`.
* `raft` holds a node's state, and the operations that all roles share. `config` has its options, `types` the shared value types.
* `stepping` compares terms and dispatches by role to `elections`, `follower` and `leader`, which are functions over that state.
* `raftlog` joins the durable entries, read through the `storage` protocol, with those that are not durable yet.
* `tracker` records each member's replication progress; `quorum` computes commit indexes and vote results from it.
* `confchange` computes membership changes, including joint consensus; `membership` applies them.
* `divergence` stops a follower whose committed entries differ from the leader's.
* `read_index` queues linearizable reads (ReadIndex) until a round of heartbeats confirms the leader.
"""
