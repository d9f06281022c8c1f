"""A low-priority process that feeds LanceDB, computes digests and verifies, so that no request waits for its interpreter lock.

It reads `projections.db` directly, while the node writes it. `client` is the client in the node, `process` the process, and `rpc_methods`
their messages. If the process dies, it is restarted and resumes from the stored state; unconfirmed erasures are requested again.
It is ended when it has had no work for a minute, and started again by the next write, erasure, verification or search.
"""
