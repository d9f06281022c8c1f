"""Learning on the leader: has a chat model read new messages, and records its notes. `engram.learning` has the prompt and the checks.

`worker` decides what is read when, from the `pending` messages and from clients' requests. `batch_reader` reads one batch and records its
notes. All calls go through `metered_model`, which keeps each tenant within its daily budget, and `checker` tests the model first. What must
survive a change of leader is in records: `state_store` reads and writes those of tenants.
"""
