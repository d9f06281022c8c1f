"""The deadline for tests that wait for something and are not about time."""

DEADLINE_S = 60.0
"""Only a hang reaches it: a busy machine is no reason to fail."""
