"""Converts the exports of other programs to an engram export.

1. `json_stream` reads a JSON file of any size, one record at a time, and `formats` detects which program wrote it.
2. The module of that format (`chatgpt`, `claude`, `letta`, `mcp_memory`, `mem0`, `plain_messages`, `zep`) turns the records into the
   common form in `conversation`. What it leaves out is counted by reason. `owners`, `times`, `metadata`, `branches` and `assistant_documents`
   are shared by the formats. `csv_messages` makes plain messages of a chat log in CSV, with `csv_rows`, `csv_encoding`, `csv_columns` and `csv_times`.
   `attribution` decides whose a message is where several users share a log, with `addresses` and `speakers`. `senders` decides which
   speakers are people with names, and `telegram` reads what that service adds to plain messages. `chat_services` only explains a refusal.
   `marks` reads which messages are private, internal or forwarded, and `quoting` shows other people's words as theirs.
3. `session_resolver` chooses a session for each conversation, so that no session gets the messages of other owners.
4. `conversion` writes the conversations as an engram export, which is imported like any other. `replies` makes their links
   name the ids that `message_ids` has chosen.

Times and ids of the source are kept, and missing ids are hashes of the content, so importing the same file again records nothing.

A generated session id has a hash of the user's id, and a hash is appended to an id that has another owner. A CSV row
without an id is recognized by its session, user, role, text and time. One with a known id is a new message if it has
another text, or a time at least a day away.
"""
