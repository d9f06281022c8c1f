"""The chat of a prompt: the turn under way, the messages before it, and the old turns that are hidden."""
