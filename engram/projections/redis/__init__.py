"""Short-term and core memory in Redis.

The package owns this node's keys in Redis (`layout`). `feed` copies the latest messages and the facts of sessions there from the
primary store, which it only reads. `reader` reads them there while the copy is current. Otherwise the primary store answers
(`recall/context/short_term.py`), so a failure of Redis fails no request. Only `client` imports the Redis library.

Only the sessions in use are there (`batches`). Their keys expire, and the server may evict any of them sooner, one by one.
So a key is either current or absent, and a session's header tells a reader whether the others are there.

A session's list has twice `SHORT_TERM_COUNT` messages and a margin, within `projection.WINDOW_MAX` and
`queries.TEXT_CHARACTERS_MAX`. The primary store serves what lies beyond it.
"""
