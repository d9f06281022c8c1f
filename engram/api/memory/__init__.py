"""Tenant-scoped access to memory: the only way from a handler to the stores.

Handlers get `context.memory`, in which no method takes a tenant. They have no access to the stores themselves, which need one, so no
route can forget to restrict a read to its tenant. Methods about a session take its row, which only a look-up within the tenant returns.

* `MemoryReader` reads the present or an earlier moment, and hides the sessions that a restricted key may not see.
* `MemoryWriter` extends it: each write is one atomic log entry, which can also create the session.
* `TenantMemory` adds sessions, messages and facts, and leads to `TenantDocuments`, `TenantKnowledge`, `TenantUsers` and `TenantEvents`.
  Documents and statements are both stored through `TenantRecords`.
* `KeyManager` and `TenantManager` extend `ReplicatedWriter`, which waits for the other nodes: the next request may reach any of them.
"""
