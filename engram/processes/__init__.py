"""Child processes of a node, beside the one that writes: how they are started, kept alive, talked to, and ended.

Each is a fresh interpreter, because neither uvloop nor gRPC survives a fork, and is connected by unnamed Unix sockets. So there
are no socket files to find, to protect or to clean up, and when one end dies, however it does, the other reads EOF.

* `supervisor` starts a process and restarts it when it ends.
* `child` is its entry point.
* `topic` defines requests and their types: each user of processes lists its topics in one module. `channel` carries them.
* `memory` is shared memory.
"""
