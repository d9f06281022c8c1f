"""Memories as whole turns, each a prompt with its final answer: for work in which the answers hold the knowledge, such as coding. Pure.

A turn is scored as one text. In one repository all turns are near each other, and words like "test" or "commit" are in many, so a cosine
separates poorly; what counts most is a word that few other turns have. The weights were fitted on model-written sets (docs/benchmarks.md).
"""

import math
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

import numpy as np

from engram.recall.context.candidates import message_key
from engram.recall.context.memories import cut_to_passage
from engram.recall.context.passage_extraction import PassageFinder
from engram.recall.index.embedding_spaces import normalize_across_models
from engram.recall.ranking.bm25 import idf
from engram.recall.ranking.candidates import RankedCandidates, SelectedRow
from engram.recall.ranking.rank import Floats, Numbers, standardize_scores, top_k_positions
from engram.recall.ranking.relevance_score import RARITY_ROWS_MIN
from engram.recall.ranking.timeline import DATE_TERMS
from engram.recall.search_types import SearchHit, SearchResult
from engram.recall.text.term_weights import FULL_WEIGHT
from engram.recall.text.word_rarity import informativeness

WORDS_WEIGHT: Final = 1.45
MEANING_WEIGHT: Final = 0.6
IDENTIFIER_GAIN: Final = 2.0

WORD_BASE: Final = 5.0
"""Added to a word's general rarity: a common word such as "room" may be the name of a library."""

RARITY_POWER: Final = 3
"""Of a word's rarity among the turns, 0 to 1: only a word of very few turns names a subject."""

PROMPT_WEIGHT: Final = 1.9
QUERY_WEIGHT: Final = 0.9
SUBJECT_TERMS: Final = 8
"""A turn's prompt, and the query, lose score if they have fewer terms than this: "commit this" has no subject."""

QUERY_TERMS_USUAL: Final = 10
QUERY_LENGTH_POWER: Final = 0.8
TURN_TERMS_USUAL: Final = 150
"""Longer texts share more words by chance, so each counts less."""

SCORE_MIN: Final = 0.5
STRICT_SCORE_MIN: Final = 3.2

PROMPT_CHARACTERS: Final = 300
ANSWER_CHARACTERS: Final = 1_200
ANSWER_CHARACTERS_MIN: Final = 200
"""Answers are cut further, down to this, so that all turns fit into the budget."""

TURN_OVERHEAD_TOKENS: Final = 24
"""Its date, its speakers, its share of the heading, and the marks of a cut."""


class TurnOptions(NamedTuple):
    """How turns are chosen."""

    count_max: int
    is_strict: bool
    """Whether a turn must be clearly related."""


class TurnSelector(NamedTuple):
    """Selects the turns of one context."""

    options: TurnOptions
    spare_count: int
    """Further turns: for the reranker, and in place of those that turn out to be excluded once they are read."""
    unrelated_max: int
    """Turns that are reported as unrelated."""

    def select(self, candidates: RankedCandidates) -> Sequence[SelectedRow]:
        """Return the rows of the best turns: of each its answer, and its prompt anchored to that. A turn may lack one of the two."""
        timeline = candidates.timeline
        begins_turn = timeline.by_user.copy()
        begins_turn[timeline.starts[:-1]] = True
        first_rows = np.flatnonzero(begins_turn)
        last_rows = np.append(first_rows[1:], len(begins_turn)) - 1
        main_rows = np.where(timeline.frame.by_assistant[last_rows], last_rows, first_rows)
        scores = _score_turns(candidates, first_rows, main_rows)
        best = top_k_positions(scores, self.options.count_max + self.spare_count + self.unrelated_max)
        selected: list[SelectedRow] = []
        for first, main, score in zip(*(each[best].tolist() for each in (first_rows, main_rows, scores)), strict=True):
            selected.append(SelectedRow(main, "match", None, ANSWER_CHARACTERS, score))
            if first != main and timeline.by_user[first]:
                selected.append(SelectedRow(first, "request", main, PROMPT_CHARACTERS, score))
        return selected

    def separate_unrelated(self, result: SearchResult) -> SearchResult:
        """Return the result with only the turns that score enough as its hits. A hit's fit is the score of its turn."""
        score_min = STRICT_SCORE_MIN if self.options.is_strict else SCORE_MIN
        related: list[SearchHit] = []
        unrelated: list[SearchHit] = []
        for hit in result.hits:
            if hit.fit is not None and hit.fit >= score_min:
                related.append(hit)
            elif hit.anchor is None:
                unrelated.append(hit)
        return result._replace(hits=related, unrelated=unrelated[: self.unrelated_max])


def _score_turns(candidates: RankedCandidates, first_rows: Numbers, main_rows: Numbers) -> Floats:
    """Return how much each turn has to do with the query. The steps between prompt and answer, such as output of tools, do not count."""
    scope = candidates.scope
    terms = np.maximum(scope.rows.lengths / FULL_WEIGHT - DATE_TERMS, 0.0)
    cosines, has_vector = normalize_across_models(scope.similarities), scope.similarities.has_vector
    cosines = np.where(has_vector, cosines, cosines[has_vector].mean() if has_vector.any() else 0.0)
    has_identifier = np.isin(first_rows, scope.exact.rows) | np.isin(main_rows, scope.exact.rows)
    scores: Floats = (
        WORDS_WEIGHT * _score_shared_words(candidates, first_rows, main_rows, terms[first_rows] + terms[main_rows])
        + standardize_scores(cosines[first_rows] + cosines[main_rows], MEANING_WEIGHT)
        + IDENTIFIER_GAIN * has_identifier
        + PROMPT_WEIGHT * _score_shortness(terms[first_rows])
        + QUERY_WEIGHT * _score_shortness(np.array([len(candidates.query.terms)], float))
    )
    return scores


def _score_shared_words(
    candidates: RankedCandidates, first_rows: Numbers, main_rows: Numbers, lengths: Floats
) -> Floats:
    scope, query, turn_count = candidates.scope, candidates.query, len(first_rows)
    turn_by_row = np.full(len(scope.scores), -1)
    turn_by_row[first_rows] = turn_by_row[main_rows] = np.arange(turn_count)
    posting_turns = turn_by_row[scope.postings.rows]
    is_counted = posting_turns >= 0
    pairs, positions = np.unique(
        scope.postings.slots[is_counted].astype(np.intp) * turn_count + posting_turns[is_counted], return_inverse=True
    )
    slots, turns = np.divmod(pairs, turn_count)
    counts = np.bincount(positions, scope.postings.counts[is_counted])
    weights = np.full(len(scope.term_idf), WORD_BASE)
    for word, term in query.terms.items():
        weights[scope.slot_by_term[term]] = WORD_BASE + informativeness(word)
    assumed_count = max(turn_count, RARITY_ROWS_MIN)
    rarities = idf(assumed_count, np.bincount(slots, minlength=len(weights))) / math.log(assumed_count + 1)
    weights *= rarities**RARITY_POWER / max(len(query.terms) / QUERY_TERMS_USUAL, 1.0) ** QUERY_LENGTH_POWER
    saturated = counts / (counts + np.maximum(lengths[turns] / TURN_TERMS_USUAL, 1.0))
    return np.bincount(turns, weights[slots] * saturated, minlength=turn_count).astype(float)


def _score_shortness(term_counts: Floats) -> Floats:
    """Return 0 for texts that are long enough to have a subject, and less for shorter ones."""
    return np.log((1 + np.minimum(term_counts, SUBJECT_TERMS)) / (1 + SUBJECT_TERMS))


def prepare_turns(
    hits: Sequence[SearchHit], question: str, count_max: int, max_tokens: int, count_tokens: Callable[[str], int]
) -> list[SearchHit]:
    """Return the messages of the first turns among the hits, cut so that they fit into `max_tokens` together."""
    answers = [hit for hit in hits if hit.anchor is None][:count_max]
    prompts = {hit.anchor: hit for hit in hits}
    finder = PassageFinder(question)
    memories: list[SearchHit] = []
    for number, answer in enumerate(answers):
        prompt = prompts.get(message_key(answer.message))
        turn = [] if prompt is None else [cut_to_passage(prompt, PROMPT_CHARACTERS, finder, count_tokens)]
        other_tokens = TURN_OVERHEAD_TOKENS + sum(hit.message.tokens for hit in turn)
        answer_tokens = max_tokens // (len(answers) - number) - other_tokens
        passage = cut_to_passage(answer, ANSWER_CHARACTERS, finder, count_tokens)
        characters = len(passage.message.text)
        while passage.message.tokens > answer_tokens and characters > ANSWER_CHARACTERS_MIN:
            characters = max(characters * answer_tokens // (passage.message.tokens + 1), ANSWER_CHARACTERS_MIN)
            passage = cut_to_passage(answer, characters, finder, count_tokens)
        memories += [passage, *turn]
        max_tokens -= other_tokens + passage.message.tokens
    return memories
