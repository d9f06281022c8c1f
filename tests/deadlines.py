"""The shared deadline for tests that wait for something but do not test timing."""

DEADLINE_S = 60.0
"""Long enough that only a hang reaches it: a busy machine must not fail a test."""
