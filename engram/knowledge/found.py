"""What people state in their messages, as statements. Pure.

Nothing of it is stored: it follows from the messages, so a write costs nothing, and it is forgotten with its message.
"""

from typing import Final

from engram.knowledge.names import replaces_by_default
from engram.knowledge.rules import FOUND_MAX, statements_in
from engram.knowledge.statements import Said, Statement
from engram.projections.ledger.state import ENTRY_BITS
from engram.projections.primary.rows import MessageRow

_PLACES: Final = 2**15
"""Messages of one entry are told apart by so many places."""


def found_in(message: MessageRow) -> list[Said]:
    """Return what a message of a person states; who speaks is the user, unless the message has a name."""
    if message.role != "user":
        return []
    first = (message.log_index << ENTRY_BITS) + message.ordinal % _PLACES * FOUND_MAX
    return [
        Said(
            Statement(
                subject=found.subject or message.name or "",
                relation=found.relation,
                object=found.object,
                replaces=replaces_by_default(found.relation),
                valid_from_ms=message.when_ms,
            ),
            "",
            first + place,
            message.log_index,
            message.when_ms,
            "",
            message.message_id,
            "rules",
            found.quote,
        )
        for place, found in enumerate(statements_in(message.text))
    ]
