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
* `hermes` is a memory provider for Hermes Agent, made of the same parts: docs/coding-agents.md#hermes-agent.

Prompts that another hook blocks, and what another agent sends in the user's name, are not stored, although the node
sees a blocked prompt as a query. Standing instructions and open points are found by English phrases. The hooks add no
passages of files; the tools find those.

A repository's name is its sessions' `agent_id`; without a remote, it is the main checkout's path. A checkout's last
name is in `.git/engram-name`, and links between names are in `names.jsonl` in the hooks' folder. The installer follows
`CLAUDE_CONFIG_DIR`, `CODEX_HOME` and `HERMES_HOME`, and registers the MCP server as `engram-repository`.
"""
