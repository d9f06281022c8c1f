"""Memory for Claude Code and Codex, through their hooks: docs/coding-agents.md.

A host starts `engram-hook` for every prompt, so this package uses only the standard library, and does not import `engram_client`, which
takes several times as long to load as a whole hook.

* `hook` handles one event. `scope` names the repository, `turns` makes the messages, `redaction` removes secrets, `recall` builds what
  the model is told.
* Every write goes into the `spool` first, and from there to the `node`, which is started on demand.
* `command` is `engram-hooks`: `installer` edits the hosts' settings, `transcripts` reads their conversations for the `importer`.
"""
