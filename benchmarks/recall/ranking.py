"""Ranks indexes that belong to no store, through the function that a node's search calls."""

from collections.abc import Sequence
from datetime import UTC
from typing import Final

from engram.events import TENANT_DEFAULT
from engram.projections.primary.rows import SessionRow
from engram.recall.index.embedding_spaces import to_vectors_by_space
from engram.recall.index.session import SessionIndex
from engram.recall.ranking.rank import EmbedFunction, ParsedQuery, RankedRow
from engram.recall.ranking.scope_rows import ScopeFrameCache
from engram.recall.ranking.top_hits import RankRequest, ScopePart, rank_scope

_SESSION: Final = SessionRow(
    session_key=0, tenant=TENANT_DEFAULT, session_id="", agent_id=None, user_id=None, metadata={}, visibility="private",
    created_at_ms=0, updated_at_ms=0, updated_index=0, message_count=0, fact_count=0, token_count=0, pending_embeddings=0,
    abandoned_embeddings=0, next_ordinal=0, vectors_index=0, deletions=0,
)  # fmt: skip


def rank_indexes(
    indexes: Sequence[SessionIndex], query: ParsedQuery, embed: EmbedFunction, top_k: int, *, repeats: bool = True
) -> Sequence[RankedRow]:
    """Return the best `top_k` rows, best first. `embed` turns the query's weighted words into its vectors."""
    parts = [ScopePart([_SESSION._replace(session_key=key)], index) for key, index in enumerate(indexes)]
    request = RankRequest(
        query.text, now_ms=0, time_zone=UTC, parsed_query=query, top_k=top_k, where=None, explain=False,
        include_repeats=repeats, instruction_sessions=(),
    )  # fmt: skip
    return list(rank_scope(parts, request, lambda weights: to_vectors_by_space(embed(weights)), ScopeFrameCache()).rows)
