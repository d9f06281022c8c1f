"""Learning on the leader: has a chat model read new messages, and records its notes. `engram.learning` has the prompt and the checks.

`worker` decides what is read when, from the `pending` messages and from clients' requests. `batch_reader` reads one batch and records its
notes. All calls go through `metered_model`, which keeps each tenant within its daily budget, and `checker` tests the model first. What must
survive a change of leader is in records: `state_store` reads and writes those of tenants.

A session is read after `KNOWLEDGE_DELAY_S` without a message, or once a full batch is unread. Each call first reserves
its estimated tokens. The share of a restricted key also pays for the notes of the sessions that it can write to. Notes
count towards the tenant's limit of bytes, and the internal session with its spending towards that of sessions. A model
that has failed its check is tested again after a restart.
"""
