"""The HTTP API: server, middleware, handlers, schemas and the OpenAPI document.

A request passes through these layers:

1. `server` and `connection` accept the connection and enforce limits on slow clients.
2. `app` finds the route in `routes`, authenticates the client (`auth/`), and turns errors into problem documents.
3. `middleware` authorizes, forwards writes to the leader (`leader_routing`), parses parameters, waits for the requested
   consistency and for a slot in the `fair_queue`, checks the expected owner, and applies `as_of`.
4. A function of `handlers/` gets a `RequestContext` and returns a `Reply`. It reaches the stores only through `memory/`, which binds
   every read and write to the caller's tenant.

`schemas/` has the request and response structs. `openapi/` generates the document from them and from the route table, so the two cannot
diverge. `http/` has protocol helpers that know nothing of memory. The node supplies all dependencies as `NodeServices`.
"""
