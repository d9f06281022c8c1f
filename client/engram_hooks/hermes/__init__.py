"""Memory for Hermes Agent: the `installer` copies the `provider` to it, which passes each event to `events`."""
