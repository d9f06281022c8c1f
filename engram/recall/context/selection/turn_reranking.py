"""Reranking of whole turns: a model reads the best few with the query, and lifts those that it prefers to the others.

A prompt is seldom a question that an old turn answers, so nearly all logits are low, and the small differences near the lowest one carry the
information: hence their logarithm. A long query raises all logits, so only the lead over the worst of the turns counts.
"""

import math
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from engram.projections.primary.rows import MessageKey, message_key
from engram.recall.context.selection.exclusions import Exclusions
from engram.recall.context.selection.turns import SUBJECT_TERMS, TurnOptions
from engram.recall.hits.search_types import SearchHit
from engram.recall.ranking.rerank import Reranker, request_logits
from engram.recall.text.terms import extract_query_terms

RERANKED_TURNS: Final = 6
"""Or as many as are asked for. Fewer are not reranked: the worst of them may well be related."""

WEIGHT: Final = 1.25
LOGIT_FLOOR: Final = -11.6
"""Just below what MiniLM gives a text that has nothing to do with the query."""

LOGIT_STEP: Final = 0.1
"""Logits are rounded to it, as processors differ in the last digits, and all nodes should give the same order."""

STRICT_PENALTY: Final = 0.4
"""Some turn is always lifted. With this taken from all, about as many prompts get a turn that they do not need as without a reranker."""

PROMPT_CHARACTERS: Final = 120
ANSWER_CHARACTERS: Final = 500
"""The beginnings are read, which name the subject; the part with the query's words would tell nothing new."""


class TurnReranking(NamedTuple):
    """Reranks the turns of one context."""

    query: str
    options: TurnOptions
    without: Exclusions

    async def rerank(self, reranker: Reranker, hits: list[SearchHit]) -> list[SearchHit]:
        """Return the hits of a `TurnSelector` with new fits, the best first; unchanged if the reranker does not respond."""
        kept = self.without.filter_hits(hits)
        answers = [hit for hit in kept if hit.anchor is None][: max(RERANKED_TURNS, self.options.count_max)]
        if len(answers) < RERANKED_TURNS:
            return hits
        prompts = {hit.anchor: hit.message.text for hit in hits}
        logits = await request_logits(reranker, self.query, lambda: [_format_turn(hit, prompts) for hit in answers])
        if logits is None:
            return hits
        lifts = dict(zip((message_key(hit.message) for hit in answers), self._compute_lifts(logits), strict=True))
        penalty = STRICT_PENALTY if self.options.is_strict else 0.0
        lifted = [
            replace(hit, fit=(hit.fit or 0.0) + lifts.get(hit.anchor or message_key(hit.message), 0.0) - penalty)
            for hit in kept
        ]
        return sorted(lifted, key=lambda hit: hit.fit or 0.0, reverse=True)

    def _compute_lifts(self, logits: Sequence[float]) -> list[float]:
        # "Run the tests" fits an earlier "run the tests" well, and needs it no more for that.
        subject_share = len(extract_query_terms(self.query, words_max=SUBJECT_TERMS)) / SUBJECT_TERMS
        steps = [max(round((logit - LOGIT_FLOOR) / LOGIT_STEP), 1) for logit in logits]
        return [WEIGHT * subject_share * math.log(each / min(steps)) for each in steps]


def _format_turn(answer: SearchHit, prompts: Mapping[MessageKey | None, str]) -> str:
    prompt = prompts.get(message_key(answer.message), "")
    return f"{prompt[:PROMPT_CHARACTERS]}\n{answer.message.text[:ANSWER_CHARACTERS]}"
