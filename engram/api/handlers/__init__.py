"""Request handlers: one module per resource, each with its `ROUTES`, which `api.routes` joins in the order of the OpenAPI document.

A handler takes a `RequestContext`, or a `QueryContext` whose type argument declares its query parameters, and returns a `Reply`. Its
name is the `operationId`, and the first line of its docstring is the summary, so both are part of the public API. It reports a failure
by raising an `EngramError`; status codes are assigned in `http.responses`.

Before a handler runs, the middleware has authorized the request, routed writes to the leader and applied `as_of`. Handlers reach memory
only through `context.memory`, which is bound to the caller's tenant; an import contract enforces this.

Some modules have no routes: `message_body`, `message_filters` and `document_filters` parse requests, `deletions` builds the responses
to deletes, and `readiness` describes the node's dependencies.
"""
