"""Memory for Claude Code and Codex, through their hooks: docs/coding-agents.md.

A host starts `engram-hook` for every prompt, so this package uses only the standard library, and does not import `engram_client`, which
takes several times as long to load as a whole hook.

* `hook` handles one event of a `conversation`, and tells the user of `failures`.
* `scope` names the repository, from what `git` says; `names` follows a checkout whose name changes.
* `turns` makes the messages: `redaction` and `named_secrets` remove secrets, and `rules` labels standing rules.
* `open_turn` holds a prompt until a model has got it. Then it goes into the `spool`, and from there to the `node`; the `local_node` is
  started on demand.
* `recall` builds what the model is told: the `overview` at the start, and the turns for each prompt's `query`.
* `command` is `engram-hooks`: `installer` puts the `hook_command` into the hosts' settings, and the `importer` stores their `transcripts`.
* `hermes` is a memory provider for Hermes Agent, made of the same parts: docs/hermes.md.
"""
