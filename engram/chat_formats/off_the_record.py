"""Finds the words by which a person keeps a message off the record. Pure."""

import re
from typing import Final

CHARACTERS_MAX: Final = 300

_OFF_THE_RECORD: Final = re.compile(
    r"""(?: ^\W?                                        # Off the record, I ...
          | [.,!?(]\ ?                                  # Well, off the record: ...
          | \b(?:is|s|this|that|it|strictly|but)\       # This is off the record
        ) off[ -]the[ -]record\b""",
    re.IGNORECASE | re.VERBOSE,
)


def find_off_the_record(text: str) -> re.Match[str] | None:
    """Return where a text says so near its start."""
    start = text[:CHARACTERS_MAX]
    return _OFF_THE_RECORD.search(start) if "record" in start.lower() else None
