"""Reads of the past: a search or a context as of a log index, and what has changed between two indexes."""
