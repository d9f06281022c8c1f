"""Memories as whole turns, each a prompt with its final answers: for work in which the answers hold the knowledge, such as coding. Pure.

A turn is scored as one text. In one repository all turns are near each other, and words like "test" or "commit" are in many, so a cosine
alone separates poorly; a word that few other turns have counts as much. The weights were fitted on model-written sets (benchmarks/README.md).
"""

import math
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

import numpy as np

from engram.inference import builtin_embedder
from engram.inference.tokens import load_encoding
from engram.projections.primary.rows import message_key
from engram.recall.context.layout.passage_extraction import PassageFinder
from engram.recall.context.selection.memories import cut_to_passage
from engram.recall.hits.search_types import SearchHit, SearchResult
from engram.recall.index.embedding_spaces import normalize_across_models
from engram.recall.index.session import EPISODE_GAP_MS
from engram.recall.ranking.bm25 import idf
from engram.recall.ranking.candidates import RankedCandidates, SelectedRow, Selection
from engram.recall.ranking.rank import Floats, Numbers, standardize_scores, top_k_positions
from engram.recall.ranking.relevance_score import RARITY_ROWS_MIN
from engram.recall.ranking.scope_rows import Booleans
from engram.recall.ranking.similarity_baseline import PRIOR_ROWS
from engram.recall.ranking.timeline import Timeline
from engram.recall.text.languages import CJK_PARTICLES, LATIN_END
from engram.recall.text.small_talk import compute_specificity, has_back_reference, needs_previous_turns
from engram.recall.text.terms import HIRAGANA_END, HIRAGANA_START, extract_query_terms
from engram.recall.text.word_rarity import informativeness

SCORE_BASE: Final = 8.15
WORDS_WEIGHT: Final = 1.85
MEANING_WEIGHT: Final = 7.2
IDENTIFIER_GAIN: Final = 2.0

USUAL_DEVIATION: Final = 0.2
"""Of the built-in embedder's sums of cosines. Those of other models have other ranges, and are scaled to it, or to less if they are few."""

WORD_BASE: Final = 1.0
"""Added to a word's general rarity: a common word such as "room" may be the name of a library."""

RARITY_POWER: Final = 3
"""Of a word's rarity among the turns, 0 to 1: only a word of very few turns names a subject."""

CHANCE_WEIGHT: Final = 2.6
CHANCE_TURNS_BASE: Final = 10
"""The best score among n unrelated turns grows with sqrt(2 ln n). The base is added to n, as the mean of a few turns says little."""

TURN_SHORTNESS_WEIGHT: Final = 1.8
TURN_TERMS_ENOUGH: Final = 25
QUERY_VAGUENESS_WEIGHT: Final = 4.9
QUERY_RARITY_ENOUGH: Final = 10.0
"""A turn with fewer terms, and a query whose words have less rarity in all, lose score: "commit this" has no subject."""

NOVELTY_WEIGHT: Final = 2.5
"""Of the share of the query's rarity that is in words which no turn has: such a query begins something new."""

SUBJECT_TERMS: Final = 8
"""A text with so many terms has a subject."""

UNSPACED_START: Final = "\u0e00"
PAIR_SHARE: Final = 0.4
"""Scripts from Thai on may have no spaces, and are cut into overlapping pairs of characters. A pair counts as this much of a word."""

_GRAMMAR_CHARACTERS: Final = CJK_PARTICLES.union("这那个一是在有不也就都和把被给请还又很")
"""Particles, demonstratives, copulas, prepositions and adverbs of Chinese. A pair with one is seldom a word that names a subject."""

QUERY_TERMS_USUAL: Final = 10
QUERY_LENGTH_POWER: Final = 0.8
TURN_TERMS_USUAL: Final = 150
"""Longer texts share more words by chance, so each counts less."""

SCORE_MIN: Final = 0.4
STRICT_SCORE_MIN: Final = 1.9

ANSWERS_MAX: Final = 3
"""Of one turn. An agent answers again when a command in the background ends, and either answer may be the one that matters."""

REMARK_SPECIFICITY_MAX: Final = 3.0
"""An earlier answer that is less specific only announces the next one: "Let me look."."""

CONTINUED_TURNS: Final = 2
"""The best turns, which bring the next one if it continues them."""

SUBJECT_CHARACTERS: Final = 500
SUBJECT_RARITY_MIN: Final = 2.0
"""The subject of a message is in the words of its beginning that are at least this rare."""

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


class _Turns(NamedTuple):
    """The turns of a scope."""

    first_rows: Numbers
    end_rows: Numbers
    is_answer: Booleans
    """For each row. What the assistant says before a tool's result is a step, and no answer."""


class TurnSelector(NamedTuple):
    """Selects the turns of one context."""

    options: TurnOptions
    spare_count: int
    """Further turns: for the reranker, and in place of those that turn out to be excluded once they are read."""
    unrelated_max: int
    """Turns that are reported as unrelated."""

    def select(self, candidates: RankedCandidates) -> Selection[SelectedRow]:
        """Return the rows of the best turns, and of those after the very best.

        Of each turn come its longest answer, and anchored to that its other answers and its prompt. A turn may lack a prompt or an answer.
        """
        turns = _find_turns(candidates.timeline)
        scores = _score_turns(candidates, turns)
        best = top_k_positions(scores, self.options.count_max + self.spare_count + self.unrelated_max).tolist()
        following = [turn + 1 for turn in best[:CONTINUED_TURNS] if turn + 1 < len(scores)]
        rows = [
            row
            for turn in dict.fromkeys(best + following)
            for row in _select_rows(candidates, turns, turn, scores.item(turn))
        ]
        return Selection(rows)

    def separate_unrelated(self, result: SearchResult) -> SearchResult:
        """Return the result with only the turns that score enough, or continue such a turn. A hit's fit is the score of its turn."""
        score_min = STRICT_SCORE_MIN if self.options.is_strict else SCORE_MIN
        turns = _group_turns(result.selection.matches)
        related = [turn for turn in turns if turn[0].fit is not None and turn[0].fit >= score_min]
        following = [turn for earlier in related[:CONTINUED_TURNS] for turn in turns if _continues(turn, earlier)]
        ahead = max(self.options.count_max - 1, 1)  # the last place is for a turn that continues another one
        kept = {message_key(turn[0].message): turn for turn in (*related[:ahead], *following, *related[ahead:])}
        unrelated = [turn[0] for turn in turns if message_key(turn[0].message) not in kept]
        matches = [hit for turn in kept.values() for hit in turn]
        return result._replace(selection=Selection(matches, unrelated[: self.unrelated_max]))


def _find_turns(timeline: Timeline) -> _Turns:
    begins_turn, by_assistant = timeline.by_user.copy(), timeline.frame.by_assistant
    begins_turn[timeline.starts[:-1]] = True
    first_rows = np.flatnonzero(begins_turn)
    is_answer = by_assistant & np.append((begins_turn | by_assistant)[1:], True)
    return _Turns(first_rows, np.append(first_rows[1:], [len(begins_turn)]), is_answer)


def _select_rows(candidates: RankedCandidates, turns: _Turns, turn: int, score: float) -> list[SelectedRow]:
    first, timeline = turns.first_rows.item(turn), candidates.timeline
    answers: list[int] = (first + np.flatnonzero(turns.is_answer[first : turns.end_rows[turn]])).tolist()
    answers = sorted(answers, key=candidates.scope.scores.item, reverse=True)[:ANSWERS_MAX]
    main = max(answers, key=timeline.term_count, default=first)
    rows = [SelectedRow(main, "match", None, ANSWER_CHARACTERS, score)]
    rows += [SelectedRow(row, "answer", main, ANSWER_CHARACTERS, score) for row in answers if row != main]
    if first != main and timeline.by_user[first]:
        rows.append(SelectedRow(first, "request", main, PROMPT_CHARACTERS, score))
    return rows


def _score_turns(candidates: RankedCandidates, turns: _Turns) -> Floats:
    """Return how much each turn has to do with the query. The steps between prompt and answer, such as output of tools, do not count."""
    scope, first_rows = candidates.scope, turns.first_rows
    is_counted = turns.is_answer.copy()
    is_counted[first_rows] = True
    turn_by_row = np.where(is_counted, np.repeat(np.arange(len(first_rows)), turns.end_rows - first_rows), -1)
    lengths = np.add.reduceat(candidates.timeline.term_counts * is_counted, first_rows)
    scores: Floats = (
        SCORE_BASE
        + _score_words(candidates, turn_by_row, lengths)
        + MEANING_WEIGHT * _measure_nearness(candidates, turns)
        - CHANCE_WEIGHT * math.sqrt(2 * math.log(len(first_rows) + CHANCE_TURNS_BASE))
        + IDENTIFIER_GAIN * np.isin(np.arange(len(first_rows)), turn_by_row[scope.exact.rows])
    )
    return scores


def _measure_nearness(candidates: RankedCandidates, turns: _Turns) -> Floats:
    """Return how much nearer to the query each turn is than the others: the cosine of its prompt plus that of its nearest answer."""
    scope, first_rows = candidates.scope, turns.first_rows
    cosines, has_vector = normalize_across_models(scope.similarities), scope.similarities.has_vector
    cosines = np.where(has_vector, cosines, cosines[has_vector].mean() if has_vector.any() else 0.0)
    answer_cosines = np.maximum.reduceat(np.where(turns.is_answer, cosines, -np.inf), first_rows)
    sums: Floats = cosines[first_rows] + np.where(np.isfinite(answer_cosines), answer_cosines, cosines[first_rows])
    if {space.model for space in scope.query_vectors} != {builtin_embedder.MODEL}:
        return standardize_scores(sums, USUAL_DEVIATION * len(sums) / (len(sums) + PRIOR_ROWS))
    # In other scripts this embedder sees only shared letters, which the words have counted.
    words = candidates.query.terms
    latin_share = sum(ord(word[0]) < LATIN_END for word in words) / max(len(words), 1)
    return latin_share * (sums - float(sums.sum()) / (len(sums) + PRIOR_ROWS))


def _score_words(candidates: RankedCandidates, turn_by_row: Numbers, lengths: Floats) -> Floats:
    """Return each turn's score for the words that it shares with the query, less what a short turn and a vague or novel query lose."""
    scope, query, turn_count = candidates.scope, candidates.query, len(lengths)
    posting_turns = turn_by_row[scope.postings.rows]
    is_counted = posting_turns >= 0
    pairs, positions = np.unique(
        scope.postings.slots[is_counted].astype(np.intp) * turn_count + posting_turns[is_counted], return_inverse=True
    )
    slots, turns = np.divmod(pairs, turn_count)
    counts = np.bincount(positions, scope.postings.counts[is_counted])
    shares, general = np.ones(len(scope.term_idf)), np.zeros(len(scope.term_idf))
    word_count = 0.0
    for word, term in query.terms.items():
        share, rarity = _weigh_word(word)
        shares[scope.slot_by_term[term]], general[scope.slot_by_term[term]] = share, share * rarity
        word_count += share
    assumed_count, turn_counts = max(turn_count, RARITY_ROWS_MIN), np.bincount(slots, minlength=len(shares))
    rarities = idf(assumed_count, turn_counts) / math.log(assumed_count + 1)
    weights = (
        (WORD_BASE * shares + general)
        * rarities**RARITY_POWER
        / max(word_count / QUERY_TERMS_USUAL, 1.0) ** QUERY_LENGTH_POWER
    )
    saturated = counts / (counts + np.maximum(lengths[turns] / TURN_TERMS_USUAL, 1.0))
    shared = np.bincount(turns, weights[slots] * saturated, minlength=turn_count)
    scores: Floats = (
        WORDS_WEIGHT * shared
        + TURN_SHORTNESS_WEIGHT * _score_shortness(lengths, TURN_TERMS_ENOUGH)
        + QUERY_VAGUENESS_WEIGHT * _score_shortness(general.sum(keepdims=True), QUERY_RARITY_ENOUGH)
        - NOVELTY_WEIGHT * general[turn_counts == 0].sum() / (general.sum() + 1)
    )
    return scores


def _weigh_word(word: str) -> tuple[float, float]:
    """Return how much of a word a term is, and its general rarity."""
    if word[0] < UNSPACED_START or len(word) > 2:  # noqa: PLR2004 - a pair
        return 1.0, informativeness(word)
    if len(word) == 1 or any(each in _GRAMMAR_CHARACTERS or HIRAGANA_START <= each < HIRAGANA_END for each in word):
        return 0.0, 0.0
    # These scripts have no space before a word, and only their commonest words are one token.
    return PAIR_SHARE, informativeness(word) if len(load_encoding().encode_ordinary(word)) > 1 else 0.0


def _score_shortness(sizes: Floats, enough: float) -> Floats:
    """Return 0 for sizes that are enough for a subject, and less for smaller ones."""
    return np.log((1 + np.minimum(sizes, enough)) / (1 + enough))


def _group_turns(hits: Sequence[SearchHit]) -> list[list[SearchHit]]:
    """Return the hits of each turn, the anchor first."""
    turns = {message_key(hit.message): [hit] for hit in hits if hit.anchor is None}
    for hit in hits:
        if hit.anchor is not None and hit.anchor in turns:
            turns[hit.anchor].append(hit)
    return list(turns.values())


def _continues(turn: Sequence[SearchHit], earlier: Sequence[SearchHit]) -> bool:
    """Return whether a turn comes right after an earlier one, and says more on its subject: not "commit this", nor a new task."""
    prompt, end = turn[-1].message, max((hit.message for hit in earlier), key=lambda message: message.ordinal)
    if (
        turn[-1].reason != "request"
        or message_key(prompt) != (end.session_key, end.ordinal + 1)
        or prompt.when_ms - end.when_ms > EPISODE_GAP_MS
        or len(extract_query_terms(turn[0].message.text, words_max=SUBJECT_TERMS)) < SUBJECT_TERMS
    ):
        return False
    refers_back = has_back_reference(prompt.text[:SUBJECT_CHARACTERS]) or needs_previous_turns(prompt.text)
    return len(_find_subject(turn) & _find_subject(earlier)) >= (1 if refers_back else 2)


def _find_subject(turn: Sequence[SearchHit]) -> set[int]:
    return {
        term
        for hit in turn
        for word, term in extract_query_terms(
            hit.message.text[:SUBJECT_CHARACTERS].partition("\n\n")[0], words_max=SUBJECT_CHARACTERS
        ).items()
        if math.prod(_weigh_word(word)) >= SUBJECT_RARITY_MIN
    }


def prepare_turns(
    hits: Sequence[SearchHit], question: str, count_max: int, max_tokens: int, count_tokens: Callable[[str], int]
) -> list[SearchHit]:
    """Return the messages of the first turns among the hits, cut so that they fit into `max_tokens` together."""
    turns = _group_turns(hits)[:count_max]
    finder = PassageFinder(question)
    memories: list[SearchHit] = []
    for number, (main, *others) in enumerate(turns):
        prompts = [
            cut_to_passage(hit, PROMPT_CHARACTERS, finder, count_tokens) for hit in others if hit.reason == "request"
        ]
        answers = [main, *(hit for hit in others if hit.reason == "answer" and not _is_announcement(hit, main))]
        other_tokens = TURN_OVERHEAD_TOKENS + sum(hit.message.tokens for hit in prompts)
        answer_tokens = (max_tokens // (len(turns) - number) - other_tokens) // len(answers)
        passages = [_cut_answer(answer, answer_tokens, finder, count_tokens) for answer in answers]
        memories += [*passages, *prompts]
        max_tokens -= other_tokens + sum(hit.message.tokens for hit in passages)
    return memories


def _is_announcement(answer: SearchHit, main: SearchHit) -> bool:
    return (
        answer.message.ordinal < main.message.ordinal
        and compute_specificity(answer.message.text) < REMARK_SPECIFICITY_MAX
    )


def _cut_answer(
    answer: SearchHit, max_tokens: int, finder: PassageFinder, count_tokens: Callable[[str], int]
) -> SearchHit:
    passage = cut_to_passage(answer, ANSWER_CHARACTERS, finder, count_tokens)
    characters = len(passage.message.text)
    while passage.message.tokens > max_tokens and characters > ANSWER_CHARACTERS_MIN:
        characters = max(characters * max_tokens // (passage.message.tokens + 1), ANSWER_CHARACTERS_MIN)
        passage = cut_to_passage(answer, characters, finder, count_tokens)
    return passage
