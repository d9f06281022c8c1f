"""What is true now of the user and what matters to the user, as lines for a model. Pure."""

from collections.abc import Sequence
from typing import Final

from engram_client.mcp.listing import similar
from engram_client.wire import EdgeView, StatementDone

TRUE_NOW: Final = "true now"

OF_USER: Final = "~"
"""In place of a session in the ids of statements: they are about the user, in every conversation."""

USER: Final = "user"

RELATED_MAX: Final = 3


def said_of(edge: EdgeView) -> str:
    """Return a statement as contexts have it, without its day."""
    subject = "" if edge.from_ == USER else f"{edge.from_} "
    return f"{subject}{_plain(edge.relationship_type)}: {edge.to}"


def outcome(
    told: str, what: str, value: str, done: StatementDone, known: Sequence[EdgeView], *, replaces: bool | None
) -> str:
    """Return the answer to a statement that has the id `told`: what it ended, and what the model may have meant to end."""
    lines = [f"Known as [{told}]: {_plain(what)}: {value}."]
    if done.ended:
        lines.append(f"No longer true: {', '.join(done.ended)}.")
    if done.beside and not replaces:
        lines.append(
            f"Still true, too: {', '.join(done.beside)}. If the new value took the place of that, call this again with replaces=true."
        )
    names = {_plain(edge.relationship_type): edge for edge in known if edge.id != done.id}
    alike = [name for name in names if name != _plain(what) and similar(name, _plain(what))][:RELATED_MAX]
    if alike:
        lines.append(f"Also known: {'; '.join(said_of(names[name]) for name in alike)}. To change one, use its name.")
    return " ".join(lines)


def _plain(relation: str) -> str:
    return " ".join(relation.replace("_", " ").lower().split())
