"""Packs a conversation in the format of a model's API, and gives up as little of its tool calls as the budget allows. Pure."""

from collections.abc import Collection, Sequence

from engram.chat_formats.render import Dialect
from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageRow
from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.packing.packing import PackedContext, pack_context
from engram.recall.context.packing.tool_calls import STRUCTURE_SHARE, flatten_tool_calls, prepare_for_chat_api


def pack_in_format(
    candidates: ContextCandidates,
    latest: Sequence[MessageRow],
    max_tokens: int,
    dialect: Dialect,
    tokens: TokenCounter,
) -> PackedContext:
    """Return the context of the candidates. `latest` is the last turn with the exchange before it.

    Large arguments and images are kept in `latest`, else in the last turn, if those fit with them. If the newest call does not fit even with
    shortened results, calls become plain text, of which a part can be shown: a model that sees no result would make its calls again.
    """
    for ordinals in dict.fromkeys(frozenset(row.ordinal for row in rows) for rows in (latest, candidates.turn)):
        prepared, packed = _pack_for_api(candidates, max_tokens, dialect, tokens, ordinals)
        if not _is_crowded_by_large_parts(prepared, packed, ordinals, max_tokens):
            break
    else:
        prepared, packed = _pack_for_api(candidates, max_tokens, dialect, tokens, ())
    shown = {message.ordinal for message in packed.conversation}
    if prepared.tool_groups and prepared.recent[-1].ordinal not in shown:
        _, packed = _pack_for_api(flatten_tool_calls(candidates, tokens.count), max_tokens, dialect, tokens, ())
    return packed


def _pack_for_api(
    candidates: ContextCandidates, max_tokens: int, dialect: Dialect, tokens: TokenCounter, whole: Collection[int]
) -> tuple[ContextCandidates, PackedContext]:
    prepared = prepare_for_chat_api(candidates, max_tokens, tokens.count, dialect, whole)
    return prepared, pack_context(prepared, max_tokens, tokens)


def _is_crowded_by_large_parts(
    prepared: ContextCandidates, packed: PackedContext, ordinals: frozenset[int], max_tokens: int
) -> bool:
    costs = (prepared.structure_tokens.get(ordinal, 0) for ordinal in ordinals)
    return max(costs, default=0) > max_tokens * STRUCTURE_SHARE and not ordinals.isdisjoint(packed.incomplete_ordinals)
