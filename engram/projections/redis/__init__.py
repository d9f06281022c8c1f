"""Short-term and core memory in Redis.

The package owns this node's keys in Redis (`layout`). `feed` copies the latest messages and the facts of sessions there from the
primary store, which it only reads. `reader` reads them there while the copy is current. Otherwise the primary store answers
(`recall/context/short_term.py`), so a failure of Redis fails no request. Only `client` imports the Redis library.

## Redis

In `REDIS_URL`, percent-encode the password; only options that start with `ssl_` are allowed. Nodes can share a database if their `NODE_ID`s
differ.

| Key | Type | Content (JSON) |
|---|---|---|
| `engram:{node}:state` | string | source log, last `applied` entry, and whether the data is complete |
| `engram:{node}:{tenant}:{session}:session` | string | the session, with counts of its messages and facts in Redis |
| `engram:{node}:{tenant}:{session}:messages` | list | latest messages, oldest first |
| `engram:{node}:{tenant}:{session}:core` | hash | facts by id, with their `order` |

In keys, `:` is `%3A` and `%` is `%25`. A list holds twice `SHORT_TERM_COUNT` + 24 messages, up to 500 or a million characters. A read waits
8 ms for its session to be written and 50 ms for an answer, and then uses the node's files; other programs can see old data meanwhile. The
files also serve what lies beyond a list, and a user with facts in over 64 sessions. `explain.stores` says where a context was read.

A deletion waits up to a second for Redis. The node then runs BGREWRITEAOF and BGSAVE until Redis's files are clean, for at most a tenth of
the time. If access rules forbid these, INFO or CONFIG, have the files rewritten yourself, or use `save ""` and `appendonly no` and delete the
snapshot. The node
cannot erase copies of those files, disconnected replicas, or the slow log (`slowlog-log-slower-than -1` turns that off).
"""
