"""Tells the user of each failure once. Hosts show nothing of a hook that exits with 0, and a message at each prompt would be a nuisance."""

import os
from typing import Final

from engram_hooks.files import ensure_folder, open_private, record_error
from engram_hooks.ids import checksum
from engram_hooks.redaction import redact

MESSAGE_CHARACTERS_MAX: Final = 400


def report_failure(message: str, *, is_outage: bool = False) -> str:
    """Record a failure for `status`, and return what the user is told: nothing if that was done before.

    `is_outage`: it lasts until the node works again, and is told anew if it comes back after that.
    """
    message = redact(message)
    record_error(message)
    first_line, *others = message.splitlines() or [""]
    kind = checksum("".join(filter(str.isalpha, first_line)))  # ports and times differ from one to the next
    try:
        open_private(ensure_folder("told") / f"{'outage' if is_outage else 'failure'}-{kind}", os.O_EXCL).close()
    except FileExistsError:
        return ""
    cause = " ".join([first_line, *others[-1:]])[:MESSAGE_CHARACTERS_MAX].rstrip(".")
    return f"engram: {cause}. This is said only once; `engram-hooks status` shows the state."


def end_outage() -> None:
    """Note that the node works."""
    for path in ensure_folder("told").iterdir():
        if path.name.startswith("outage"):
            path.unlink(missing_ok=True)
