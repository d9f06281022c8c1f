"""Formats statements about the user and other subjects as lines for a model. Pure."""

import re
from collections.abc import Sequence
from datetime import datetime
from typing import Final

from engram_client.mcp.formatting import format_local_date, shares_word
from engram_client.wire import EdgeView, StatementDone

TRUE_NOW: Final = "true now"

USER_SCOPE: Final = "~"
"""In place of a session in the ids of facts and statements that are about the user, in every conversation."""

USER: Final = "user"

USER_ALIASES: Final = frozenset({"user", "the user", "user's", "the user's", "i", "me", "my", "myself", "you", "self"})
"""Words that models use for the user as a subject, although it can be omitted."""

RELATED_MAX: Final = 3

_ARGUMENTS_BY_FIELD: Final = {
    "subject": "about",
    "relation": "what",
    "object": "value",
    "valid_from": "since",
    "valid_to": "until",
}
_FIELD_PATTERN = re.compile(rf"^statements\[0\]\.({'|'.join(_ARGUMENTS_BY_FIELD)})|(?<=before )(valid_from)")


def normalize_subject(about: str | None) -> str:
    """Return the subject of a statement, with all aliases of the user mapped to `USER`."""
    return USER if about is None or about.lower() in USER_ALIASES else about


def rename_fields_in_error(detail: str) -> str:
    """Return a node's error about a statement with the names of the tool's arguments."""
    return _FIELD_PATTERN.sub(lambda match: _ARGUMENTS_BY_FIELD[match[1] or match[2]], detail)


def format_edge(edge: EdgeView) -> str:
    """Format a statement as in contexts, without its date."""
    return _format_statement(edge.from_, edge.relationship_type, edge.to)


def format_validity(valid_from: str, valid_to: str | None, now: datetime, *, is_current: bool) -> str:
    """Return `true now`, `true until 2026-05-01` or `true from 2027-01-01 on`."""
    if is_current:
        return TRUE_NOW
    if valid_to is None or datetime.fromisoformat(valid_from) > now:
        return f"true from {format_local_date(valid_from)} on"
    return f"true until {format_local_date(valid_to)}"


def find_edge_by_statement(statement_id: str, edges: Sequence[EdgeView]) -> EdgeView | None:
    """Return the edge that has a statement as a source; None if the statement is unknown, or its validity period is empty."""
    return next((edge for edge in edges if any(each.statement_id == statement_id for each in edge.sources)), None)


def format_statement_result(
    confirmation: str,
    relation: str,
    result: StatementDone,
    history: Sequence[EdgeView],
    now: datetime,
    *,
    replaces: bool | None,
) -> str:
    """Format the result of `know`: when the statement is valid, what it ended, and what the model may have meant to end.

    `history` has all edges of its subject; `confirmation` is the first sentence.
    """
    lines, own_edge = [confirmation], find_edge_by_statement(result.id, history)
    is_current = own_edge is not None and own_edge.current
    if result.ended:
        lines.append(f"No longer true: {', '.join(result.ended)}.")
    elif own_edge is None:
        lines.append("That is not true now.")
    elif not is_current:
        validity = format_validity(own_edge.valid_from, own_edge.valid_to, now, is_current=False)
        lines.append(f"That {'was' if 'until' in validity else 'is'} {validity}.")
    if result.beside and not is_current:
        lines.append(f"True now: {', '.join(result.beside)}.")
    elif result.beside and not replaces:
        lines.append(
            f"Still true, too: {', '.join(result.beside)}. If the new value took the place of that, call this again with replaces=true."
        )
    edges_by_relation = {_normalize_relation(edge.relationship_type): edge for edge in history if edge.current}
    similar_names = [
        name
        for name in edges_by_relation
        if name != _normalize_relation(relation) and shares_word(name, _normalize_relation(relation))
    ][:RELATED_MAX]
    if similar_names:
        lines.append(
            f"Also known: {'; '.join(format_edge(edges_by_relation[name]) for name in similar_names)}. To change one, use its name."
        )
    return " ".join(lines)


def format_statement_confirmation(label: str, subject: str, relation: str, value: str) -> str:
    """Return the sentence that tells a model the id of its statement."""
    return f"Known as [{label}]: {_format_statement(subject, relation, value)}."


def _format_statement(subject: str, relation: str, value: str) -> str:
    return f"{'' if subject == USER else f'{subject} '}{_normalize_relation(relation)}: {value}"


def _normalize_relation(relation: str) -> str:
    return " ".join(relation.replace("_", " ").lower().split())
