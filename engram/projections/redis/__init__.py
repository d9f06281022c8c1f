"""Short-term and core memory in Redis.

The package owns this node's keys in Redis (`layout`). `feed` copies the latest messages and the facts of sessions there from the
primary store, which it only reads. `projection` serves reads from Redis while the copy is current, and from the primary store
otherwise, so a failure of Redis fails no request. Only `client` imports the Redis library.
"""
