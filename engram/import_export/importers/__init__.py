"""Converts the exports of other programs to an engram export.

1. `json_stream` reads a JSON file of any size, one record at a time, and `formats` detects which program wrote it.
2. The module of that format (`chatgpt`, `claude`, `letta`, `mcp_memory`, `mem0`, `plain_messages`, `zep`) turns the records into the
   common form in `conversation`. What it leaves out is counted by reason. `owners`, `times`, `metadata`, `branches` and `assistant_documents`
   are shared by the formats. `csv_messages` makes plain messages of a chat log in CSV, with `csv_rows`, `csv_columns` and `csv_times`.
   `attribution` decides whose a message is where several users share a log, with `addresses` and `speakers`.
3. `session_resolver` chooses a session for each conversation, so that no session gets the messages of other owners.
4. `conversion` writes the conversations as an engram export, which is imported like any other.

Times and ids of the source are kept, and missing ids are hashes of the content, so importing the same file again records nothing.

## Imports

* An import has at most 500 000 files per archive, three levels of archives, 64 GiB of text, and 256 million characters per session.
* A record's owner is its `user_id` and `agent_id` in any spelling, or `user` and `agent`, also in its `metadata` or the enclosing object. A
  Claude or Zep account's UUID is the user unless you pass `--user`, which is refused for several accounts.
* A reply goes to its recipient, to the writer of the message that it answers, or to the one user who waits for an answer. Other messages go
  to their session's only user, else to `--user`, else to nobody. If a session id has another owner, a hash is appended.
* Generated session ids have a hash of the user's id. For plain messages they depend on the file's name, so renaming it creates another
  session.
* In CSV, commas, semicolons, tabs, pipes and Excel's `sep=` line are detected, and the header may be in any of the first 50 lines. Dates
  with dots have the day first, and `46143.375` is Excel's serial number. Beside a JSON export, CSV files count as attachments unless you
  pass `--from csv`.
* A row without an id is recognized by its session, user, role, text and time, so overlapping exports need the same `--time-zone`. A row
  with a known id is a new message if it has another text, or a time at least a day away.
* If customers are called `Contact` and staff `User`, pass `--role User assistant`; if `user_id` is a ticket's assignee,
  `--column user contact_id`.
* Further columns that are recognized: `recipient_id`, `to`, `in_reply_to`, `author_id`, `sender_id`, `user_message` and `bot_response`.
"""
