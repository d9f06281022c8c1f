"""Learning on the leader: has a chat model read new messages, and records its notes. `engram.learning` has the prompt and the checks.

`worker` decides what is read when, from the `pending` messages and from clients' requests. `batch_reader` reads one batch and records its
notes. All calls go through `metered_model`, which keeps each tenant within its daily budget, and `checker` tests the model first. What must
survive a change of leader is in records: `state_store` reads and writes those of tenants.

## Learning: budget and failures

* Each call reserves its estimated tokens first, so the daily budget is exceeded by about one call. It starts again each UTC day.
* Keys with the same restriction share half of the budget, also for the notes of the sessions that they can write to.
* The model works on 16 questions of a tenant at once, and 64 more can wait for 30 seconds. A restricted key gets half of each.
* Notes count towards the tenant's limit of bytes, and an internal session for its spending towards that of sessions.
* A batch that fails is halved until its message is found. That is skipped after two refusals or three other failures.
* A note is dropped for its `form`, a `quote` that is in no user's message, a `secret`, as a `duplicate`, for an excluded `kind`, or as
  `excess` beyond 40 in one answer. `cue` counts dropped cues, and `group` the unread messages and erased notes of guests and groups.
* On the leader, `GET /learning` says what learning is waiting for. A model that has failed its check is tested again after a restart.
"""
