"""Memory for Hermes Agent: the `installer` copies the `provider` to it, which passes each event to `events`.

## Hermes

* Run `engram-hooks install hermes` again when `status` says so, or when engram has moved: no turn is stored until then. If you have chosen
  another provider, it only prints the command that switches.
* Each profile recalls only its own conversations, as the agent `hermes` or `hermes-work`. A gateway uses its own settings for all profiles.
* A conversation's first prompts may get 1 200 tokens, and after 4 000 it gets none until it is compressed. A prompt with a picture gets
  none, and a group gets no notes.
* Tool calls, quoted replies, interrupted turns, and turns of cron jobs, subagents, webhooks and Hermes itself are not stored.
* `engram_forget` shows a list, and erases it only after the user's next message, unless that is a "No". It covers all of the user's
  profiles and agents.
* A prompt waits up to 6 seconds for a node that starts, and 3 for one that hangs. You are told once for each outage.
"""
