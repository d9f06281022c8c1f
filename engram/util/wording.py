"""Wording that messages for people share."""

import re


def format_count(count: int, noun: str) -> str:
    """Return a count with its noun, which must be regular: "1 entry", "2 entries", "0 keys"."""
    return f"{count} {noun}" if count == 1 else f"{count} {re.sub('(?<![aeiou])y$', 'ie', noun)}s"
