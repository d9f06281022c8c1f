"""Formats statements about the user and other subjects as lines for a model. Pure."""

import re
from collections.abc import Sequence
from datetime import datetime
from typing import Final

from engram_client.mcp.formatting import day_of, similar
from engram_client.wire import EdgeView, StatementDone

TRUE_NOW: Final = "true now"

OF_USER: Final = "~"
"""In place of a session in the ids of statements: they are about the user, in every conversation."""

USER: Final = "user"

OWN: Final = frozenset({"user", "the user", "user's", "the user's", "i", "me", "my", "myself", "you", "self"})
"""Words that models use for the user as a subject, although it can be omitted."""

RELATED_MAX: Final = 3

_ARGUMENTS: Final = {
    "subject": "about",
    "relation": "what",
    "object": "value",
    "valid_from": "since",
    "valid_to": "until",
}
_field = re.compile(rf"^statements\[0\]\.({'|'.join(_ARGUMENTS)})|(?<=before )(valid_from)")


def subject_in(about: str | None) -> str:
    """Return the subject of a statement, with all aliases of the user mapped to `USER`."""
    return USER if about is None or about.lower() in OWN else about


def in_words_of_tool(detail: str) -> str:
    """Return a node's error about a statement with the names of the tool's arguments."""
    return _field.sub(lambda found: _ARGUMENTS[found[1] or found[2]], detail)


def said_of(edge: EdgeView) -> str:
    """Format a statement as in contexts, without its date."""
    return _said(edge.from_, edge.relationship_type, edge.to)


def when_true(edge: EdgeView, now: datetime) -> str:
    """Return `true now`, `true until 2026-05-01` or `true from 2027-01-01 on`."""
    if edge.current:
        return TRUE_NOW
    if edge.valid_to is None or datetime.fromisoformat(edge.valid_from) > now:
        return f"true from {day_of(edge.valid_from)} on"
    return f"true until {day_of(edge.valid_to)}"


def stated_as(statement_id: str, edges: Sequence[EdgeView]) -> EdgeView | None:
    """Return the edge that has a statement as a source; None if the statement is unknown, or its validity period is empty."""
    return next((edge for edge in edges if any(each.statement_id == statement_id for each in edge.sources)), None)


def outcome(
    told: str, what: str, done: StatementDone, known: Sequence[EdgeView], now: datetime, *, replaces: bool | None
) -> str:
    """Format the result of `know`: when the statement is valid, what it ended, and what the model may have meant to end.

    `history` has all edges of its subject; `confirmation` is the first sentence.
    """
    lines, own = [told], stated_as(done.id, known)
    is_current = own is not None and own.current
    if done.ended:
        lines.append(f"No longer true: {', '.join(done.ended)}.")
    elif own is None:
        lines.append("That is not true now.")
    elif not is_current:
        when = when_true(own, now)
        lines.append(f"That {'was' if 'until' in when else 'is'} {when}.")
    if done.beside and not is_current:
        lines.append(f"True now: {', '.join(done.beside)}.")
    elif done.beside and not replaces:
        lines.append(
            f"Still true, too: {', '.join(done.beside)}. If the new value took the place of that, call this again with replaces=true."
        )
    names = {_plain(edge.relationship_type): edge for edge in known if edge.current}
    alike = [name for name in names if name != _plain(what) and similar(name, _plain(what))][:RELATED_MAX]
    if alike:
        lines.append(f"Also known: {'; '.join(said_of(names[name]) for name in alike)}. To change one, use its name.")
    return " ".join(lines)


def known_as(label: str, subject: str, what: str, value: str) -> str:
    """Return the sentence that tells a model the id of its statement."""
    return f"Known as [{label}]: {_said(subject, what, value)}."


def _said(subject: str, relation: str, thing: str) -> str:
    return f"{'' if subject == USER else f'{subject} '}{_plain(relation)}: {thing}"


def _plain(relation: str) -> str:
    return " ".join(relation.replace("_", " ").lower().split())
