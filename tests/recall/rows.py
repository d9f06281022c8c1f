"""Rows to pack contexts from, counted with the real cl100k_base."""

from collections.abc import Sequence

from engram.events import TENANT_DEFAULT, Role
from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import FactRow, MessageRow, SessionRow, SummaryRow
from engram.recall.context.kinds.facts import build_facts_section
from engram.recall.context.kinds.summaries import build_summaries_section
from engram.recall.context.layout.response_items import ContextPiece
from engram.recall.context.layout.sections import ListSection, SectionName
from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.packing.packing import PackedContext
from engram.recall.hits.search_types import SearchHit

TOKENS = TokenCounter()

NOON_MS = 1_777_636_800_000
"""2026-05-01T12:00:00Z."""

DAY_MS = 24 * 60 * 60 * 1000


def session(session_key: int = 1, *, session_id: str = "s1", agent_id: str | None = None) -> SessionRow:
    return SessionRow(
        session_key=session_key,
        tenant=TENANT_DEFAULT,
        session_id=session_id,
        agent_id=agent_id,
        user_id=None,
        metadata={},
        visibility="private",
        created_at_ms=NOON_MS,
        updated_at_ms=NOON_MS,
        updated_index=session_key,
        message_count=0,
        fact_count=0,
        token_count=0,
        pending_embeddings=0,
        abandoned_embeddings=0,
        next_ordinal=0,
        vectors_index=0,
        deletions=0,
    )


def message(
    ordinal: int,
    text: str,
    role: Role = "user",
    *,
    session_key: int = 1,
    name: str | None = None,
    at_ms: int | None = None,
    tokens: int | None = None,
) -> MessageRow:
    return MessageRow(
        session_key=session_key,
        ordinal=ordinal,
        message_id=f"m{ordinal}",
        role=role,
        name=name,
        text=text,
        tokens=TOKENS.count(text) if tokens is None else tokens,
        occurred_at_ms=at_ms,
        at_ms=NOON_MS,
        log_index=ordinal + 2,
        metadata={},
        embedding="done",
    )


def fact(number: int, text: str) -> FactRow:
    return FactRow(fact_id=f"f{number}", text=text, tokens=TOKENS.count(text), log_index=number, at_ms=NOON_MS)


def hit(row: MessageRow, *, score: float = 0.5, similarity: float | None = 0.5) -> SearchHit:
    return SearchHit(session(row.session_key), row, score, similarity)


def summary(number: int, text: str, *, days: int = 0) -> SummaryRow:
    return SummaryRow(
        summary_id=f"s{number}",
        text=text,
        tokens=TOKENS.count(text),
        log_index=number,
        at_ms=NOON_MS,
        first_ordinal=0,
        last_ordinal=0,
        message_count=1,
        first_when_ms=NOON_MS,
        last_when_ms=NOON_MS + days * DAY_MS,
        model="",
        prompt_version="",
    )


def list_sections(facts: Sequence[FactRow] = (), rows: Sequence[SummaryRow] = ()) -> Sequence[ListSection]:
    """Return the context sections for pinned facts and summaries."""
    return build_facts_section(facts), build_summaries_section(rows)


def section_pieces(of: ContextCandidates | PackedContext, name: SectionName) -> list[ContextPiece]:
    """Return the pieces of the list section `name`."""
    return [row for each in of.sections if each.name == name for row in each.rows]
