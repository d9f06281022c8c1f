"""A process that feeds LanceDB, takes digests and verifies, at low priority: no request waits for its interpreter lock.

It reads `projections.db` itself, which the node writes. `client` is the client in the node, `process` the process, `feed_topics`
their messages. If the process dies, it is restarted and resumes from the stored state; unconfirmed erasures are requested again.
"""
