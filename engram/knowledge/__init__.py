"""Statements about people and things: what is true now, what was true, and the source message of each.

An agent states that a subject has a relation to an object, and the statement is stored as a record in the log. Nothing is marked as
outdated: validity is computed on every read from the existing statements. So forgetting a false statement restores the one before it.

Names match regardless of case, white space and Unicode form, and in a relation `_` and `-` count as spaces. A chat
model's notes add statements with `by="model"`.
"""
