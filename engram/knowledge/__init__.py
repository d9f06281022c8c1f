"""Statements about people and things: what is true now, what was true, and the source message of each.

An agent states that a subject has a relation to an object, and the statement is stored as a record in the log. Nothing is marked as
outdated: validity is computed on every read from the existing statements. So forgetting a false statement restores the one before it.

## Statements

* Names match regardless of case, white space and Unicode form; in relations, `_` and `-` count as spaces. Similar names are never merged.
* A user or session holds 10 000 statements. Near that limit, writing one is slow, and so is the next context.
* `ask(at=...)` returns what was true at a time, and `ask(as_of=...)` what was known then.
* With `message_id`, a statement quotes that message. A session's statement is forgotten with it; a user's stays, so delete it separately.
* Statements that rules find (`by="rules"`) belong to the message's session, and are in no context. A chat model's notes add some with
  `by="model"`.
* `session.set_visibility("Shared")` adds a session's statements to the tenant's graph, `engram.shared`, and `"Private"` withdraws them at
  once.
"""
