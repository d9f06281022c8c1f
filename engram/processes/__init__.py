"""Child processes of a node: how they are started, supervised, called and stopped.

None is a fork of the node, because neither uvloop nor gRPC survives that. Each is connected by pairs of sockets. So there
are no socket files to find, to protect or to clean up, and when one end dies, however it does, the other reads EOF.

* `supervisor` starts a process and restarts it when it exits. `on_demand` runs one only while it is needed.
* `failures` lists those that should run but do not, and counts their failures.
* `spawn` starts one on each system, and `child` is its entry point.
* `forks` and `fork_loader` start several that share their modules and models.
* `event_loop`, `signals` and `stack_dump` set up any process of engram.
* `rpc_method` defines typed methods; each user of this package lists its methods in one module. `rpc` carries the calls.
* `shared_memory` creates memory that processes share.
"""
