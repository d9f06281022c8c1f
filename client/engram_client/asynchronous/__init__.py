"""The asynchronous client. The synchronous client is generated from it: `python -m tools.generate_sync_client`.

* `client` is the entry point. It returns lightweight handles, which send no request until a method is called: `session`, `user`,
  `documents`, `files`, `knowledge`, `learning`, `graph` and `administration`.
* All handles share one `transport`, which owns the connections, retries calls, and tracks the highest log index seen, so that reads
  see the client's own writes.
* `pagination`, `events` and `backup_export` handle results that take several requests or are streamed.

The generator removes `async`, `await` and the prefixes `Async` and `async_`. Any other difference between the two clients belongs in
`engram_client.concurrency`.
"""
