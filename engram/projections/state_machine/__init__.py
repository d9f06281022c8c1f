"""The state machine: pure functions that decide the effect of each event. No other code decides it.

* `fold.py` is the entry point. `collect_needs` lists the state that a batch of entries depends on, the primary store loads that into a
  `BatchState` (`state.py`), `fold` applies the entries to it, and the store writes the collected changes. There is no I/O here.
* Each event type has one `EventRules` object (`rules.py`), which checks it, applies it, and tells erasure, retention and import how to
  treat it. The rules are grouped by subject: `sessions`, `messages`, `facts`, `summaries`, `records`, `users` and `keys`.
* An entry is accepted or refused as a whole. Each of its events gets a `Verdict`.
* A deletion produces an `Erasure` (`erasures.py`). A trace records which entries contain a message, fact or record, so that the
  eraser can find them.
* `redaction.py` rewrites entries without deleted data, and `retention.py` prunes old history. Both keep one invariant: the rewritten
  log folds to the same current state as the original one.
"""
