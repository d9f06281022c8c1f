"""Transport between nodes, over gRPC: Raft messages, snapshots, introductions and forwarded client requests.

* `transport` is the interface. It runs the server, owns one connection per peer, and calls its owner through `handler`.
* `peer_connection` keeps the outgoing stream to one node open and reconnects with backoff; `outbox` is its bounded, merging send queue.
* `handshake` validates the hello and welcome that open each stream: cluster, node, disk, boot epoch and certificate.
* `snapshot_sender` and `snapshot_receiver` transfer log rows on a separate connection, in checksummed, resumable parts.
* `codec` converts between the core's types and the protobuf messages of `raft.proto`; `raft_pb2` is generated from that file.
* `grpc_io` is the only module that uses gRPC: it exposes byte streams and `StreamError`. `tls_mux` serves TLS and plaintext on one
  port while a cluster migrates to TLS.

Imports go one way: `peer_connection` and the two snapshot modules each declare a protocol for what they need from the transport.
"""
