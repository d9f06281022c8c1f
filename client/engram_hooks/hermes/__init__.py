"""Memory for Hermes Agent: the `installer` copies the `provider` to it, which passes each event to `events`.

* If the user has chosen another provider, the installer only prints the command that switches.
* Each profile is an agent, such as `hermes` or `hermes-work`. A gateway uses its own settings for all profiles.
* A conversation's first prompts may get twice the usual tokens. After `recall.CONVERSATION_TOKENS_MAX` it gets none
  until it is compressed. A group gets no notes.
* Quoted replies, and turns that Hermes itself begins, are not stored. The user is told once of each outage.
"""
