"""Background workers. Those of the leader read the projections, call the models, and write through the recorder.

They keep no durable queue: pending work is a query over the projections, so it survives a crash or a change of leader.

* On the leader, `embedding` adds vectors and `consolidation` summarizes long sessions, with `extractive_summarizer` as its fallback.
  `learning` has a chat model write notes about users. They pause by `outage_backoff` while a model's server or the log is unavailable;
  `batch_retries` finds how much a chat model can take.
* Also on the leader, `expired_records`, `idle_sessions` and `tenant_removal` delete data.
* On every node, `retention` reduces old history, `expired_versions` removes replaced values, and
  `verification` checks the read models daily.

The newest vectors in the log determine the embedder in use: a request to change it returns after the leader has recorded the first
batch. The address of a server and its key stay out of the log.
"""
