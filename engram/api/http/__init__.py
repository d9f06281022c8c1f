"""HTTP helpers that know nothing of memory.

* Routing: `router` matches a path to a route, with strict percent-decoding.
* Input: `parameters` parses query strings into structs, `bodies` reads and decodes JSON within limits of size and time, and
  `validation_errors` explains why a value does not match its schema. `times` and `cursors` convert timestamps and page cursors.
* Output: `responses` turns a handler's result or an error into a response, and is the only module with status codes. `errors` has the
  protocol's own errors, `common_schemas` the problem document.
* Connections: `connection_limits`, `body_rate_limit` and `open_streams` limit what clients can occupy; `tls` is the TLS listener.

`aiohttp_private` is the only module that uses private names of aiohttp.
"""
