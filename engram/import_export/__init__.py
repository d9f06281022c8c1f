"""Backups of the log, exports of its events, and imports.

A backup (`backup_format`) holds the rows of the log unchanged, and restores a whole node. It can be encrypted (`encryption`).
An export (`export_format`) holds the events of one tenant, user or session as JSON lines, for other programs and versions.
`dump` produces both while the node keeps accepting writes. Both are streamed and end with a SHA-256, so truncation is detected.
The export of a user or a session reads only their entries (`filtered_log`).

There are two ways to import an export. `import_offline` builds a new log from it, in which every entry keeps its index.
`import_online` records it in a running node: `import_plan` decides which events are new, so an import can be repeated, and
`export_splitting` cuts it into parts that are acknowledged one by one.

`importers` converts the exports of other programs to an engram export, which is then imported in the same way.
"""
