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

## Hooks

* Of a text over 50 000 characters, the beginning and the end are stored. Runs with `codex exec --ephemeral` or
  `claude --no-session-persistence`, prompts that another hook blocks, and what another agent sends in your name are not. An answer that
  repeats an earlier private part is.
* A session that was off once stays off, and is never imported. The import cannot know the setting of a deleted checkout in which the hooks
  never ran. It needs `zstd` for Codex's compressed transcripts, and restores a deleted session while the host has its transcript.
* A repository's name is the sessions' `agent_id`; without a remote it is the main checkout's path. Links between names are in `names.jsonl`
  in the hooks' folder, so they hold on this machine only. `engram-hooks join --undo NAME` separates them.
* Standing instructions and open points are found by English phrases. The hooks add no passages of files; the tools find them.
* Codex passes `engram-mcp` only the variables in its `env_vars` in `config.toml`: add those that you use, and `XDG_DATA_HOME` if it is set.
* The next hook restarts the node when `.env` or the installed version has changed. `engram-hooks stop` stops it until then.
* A prompt waits in the hooks' folder until its turn ends, and the node sees it as a query, also if it is blocked.
* `install` follows `CLAUDE_CONFIG_DIR`, `CODEX_HOME` and `HERMES_HOME`, and registers the MCP server as `engram-repository`. A checkout's
  last name is in `.git/engram-name`.
"""
