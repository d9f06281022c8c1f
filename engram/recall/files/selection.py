"""Chooses the passages of files for a context. Pure.

Passages are ranked by words and meaning, with the statistics of the files alone. A ranking always has a first place, so a passage must
also *fit* the question: by its cosine and that of its whole file, and by the share and the rarity of the question's words that it has.
A strict context has only such passages. A broad one has the best of a ranking that trusts words less, and those that do not fit are guesses.
Only that ranking uses the vectors of another model: the fit is calibrated on the built-in ones.
That model also judges whether guesses are worth their room: see `relevance`.
"""

import re
from bisect import bisect_right
from collections.abc import Collection, Iterator, Sequence
from itertools import accumulate, chain, groupby
from operator import attrgetter, itemgetter
from typing import Final, NamedTuple

import numpy as np
import numpy.typing as npt

from engram.files.names import normalize_name
from engram.inference.embedder import LocalEmbedder
from engram.projections.primary.rows import EmbeddingSpace, SessionRow
from engram.recall.files.dates import find_asked_spans, is_within, names_date
from engram.recall.files.index import FileDetails, PassageBlock
from engram.recall.files.references import FileEntry, asks_for_file_names, find_referenced_files
from engram.recall.files.relevance import (
    CALIBRATIONS,
    CHANCE_PASSAGES_MIN,
    Flags,
    Relevance,
    compute_chances,
    judge_relevance,
    mark_small_files,
    mark_unread_files,
)
from engram.recall.hits.search_types import Passage, SessionLines
from engram.recall.index.builtin_vectors import embed_query
from engram.recall.ranking.bm25 import idf, merge_word_forms, row_bm25
from engram.recall.ranking.exact_match import compute_identifier_lift, find_terms_and_identifiers
from engram.recall.ranking.query_vectors import VectorFunction
from engram.recall.ranking.rank import (
    ENGLISH_MODELS,
    IDENTIFIER_MARGIN,
    compute_dense_similarities,
    fuse_scores,
    is_english_query,
    parse_query,
    standardize_scores,
    top_k_positions,
)
from engram.recall.ranking.scope_rows import build_scope_frame
from engram.recall.text.times.parsing import TimeSpan
from engram.recall.text.word_rarity import informativeness
from engram.util.regions import Region

CANDIDATES: Final = 40

BROAD_WORDS_WEIGHT: Final = 5.0
"""Deviations of the cosine that all words of a question are worth. Standardized BM25 puts one chance word above the nearest vector."""
BROAD_SIZE_WEIGHT: Final = 0.5

RELATED_WORDS_WEIGHT: Final = 2.5
RELATED_BUILTIN_WEIGHT: Final = 0.5
"""If a model finds the files related, the built-in vectors take over a part of the words' weight: they match synonyms, too."""

LITERAL_SHARE_MIN: Final = 0.7
"""A passage with this share of a question's BM25 is never unrelated: a model overlooks a name in a text on something else."""

COVERAGE_WEIGHT: Final = 0.5
RARITY_WEIGHT: Final = 0.04
RARITY_MAX: Final = 20.0
SUBJECT_WEIGHT: Final = 0.5
SUBJECT_PRIOR_PASSAGES: Final = 5
"""The mean cosine of a file counts as if it had so many unrelated passages more: that of a short file is mostly chance."""
CHANCE_WEIGHT: Final = 0.1

LEADING: Final = 3
LEADING_FIT_MIN: Final = 0.2
"""One of the first `LEADING` passages must fit so well, or the question is not about the files. ..."""
FIT_MIN: Final = 0.05
"""... Then this is enough for the others."""

LIKELY_PASSAGES: Final = 5
"""So many of the file of an earlier question, or of a time that stands beside a subject, come before all others."""
TOPIC_LEAD_MIN: Final = 1.0
"""An earlier question is about one file if that leads all others by so much in BM25: a word that two thirds of them lack."""

Floats = npt.NDArray[np.floating]
Numbers = npt.NDArray[np.integer]


class FileScope(NamedTuple):
    """The passages of some owners' files, each block with its owner's session."""

    blocks: Sequence[tuple[SessionRow, PassageBlock]] = ()
    degraded: bool = False
    """Whether files are missing: their index was not ready, or their text of that time is not kept any more."""
    space: EmbeddingSpace | None = None
    """Set if the `model_rows` of the blocks, which are of this space, are to rank."""

    @property
    def lines(self) -> list[SessionLines]:
        """The passages as a search takes them."""
        return [
            SessionLines(
                row._replace(session_id=""), block.passages, block.rows, block.model_rows if self.space else None
            )
            for row, block in self.blocks
        ]

    def count_passages(self, without_files: Sequence[str] = ()) -> int:
        """Return the number of passages, except for those of some files."""
        blocks = [block for _, block in self.blocks]
        excluded_count = sum(len(block.file_spans.get(name, ())) for name in without_files for block in blocks)
        return sum([len(block.passages) for block in blocks]) - excluded_count


class PassageQuery(NamedTuple):
    """What a context asks of files."""

    text: str
    now_ms: int
    max_tokens: int
    is_filtered: bool = True
    """False: the best passages are chosen even if they do not fit the question."""
    is_broad: bool = False
    """Whether guesses are wanted."""
    request: str | None = None
    """The user's last words, if `text` has earlier turns, too."""
    topic_index: int = 0
    """The conversation has moved on from the files that were added up to this log index: "this" means none of them."""
    recall_horizon: int = 0
    """As in a search request."""
    explain: bool = False
    local_now_ms: int = 0
    region: Region = Region()
    is_about_period: bool = False
    """Whether it asks about little else than a time."""
    earlier_requests: Sequence[str] = ()
    """The user's in this conversation, the latest first."""
    days: TimeSpan | None = None
    """Passages that are dated outside these days are not chosen."""
    shared_users: Collection[str] = ()
    """Their files were added by other people, so "this" means none of them."""


class ChosenPassage(NamedTuple):
    """A passage, its owner's session, and its position among all passages of the scope."""

    position: int
    session: SessionRow
    passage: Passage
    is_guess: bool
    details: FileDetails

    @property
    def file_key(self) -> tuple[int, str]:
        """A user and an agent may each have a file of its name."""
        return self.passage.log_index, self.passage.file


class PassageSelection(NamedTuple):
    """The passages for a context, the most important first."""

    passages: Sequence[ChosenPassage] = ()
    named_files: Collection[tuple[int, str]] = ()
    """The keys of those that the question means."""
    degraded: bool = False
    models: Sequence[str] = ()
    """Those whose vectors ranked."""
    lists_files: bool = False
    """Whether it asks which files there are. `passages` then has the first of each, the newest file first."""
    relevance: Relevance | None = None
    """None if no model has judged."""
    unrelated: Sequence[ChosenPassage] = ()
    """The guesses that the model has ruled out, the best first."""


class DateMarks(NamedTuple):
    """Of each passage of a scope. One without a date has neither mark."""

    is_within: Flags
    is_outside: Flags


class _Judgement(NamedTuple):
    """What a calibrated model says of a question."""

    relevance: Relevance
    is_unread: Flags
    """Of each passage: whether it says nothing of its file."""


class _Scores(NamedTuple):
    """Of each passage of a scope."""

    ranks: Floats
    broad_ranks: Floats
    fits: Floats
    has_better_model: bool
    """Whether `broad_ranks` are by the node's embedder, and that knows the question's language."""
    is_about_files: bool
    bm25: Floats
    file_sizes: Numbers
    judgement: _Judgement | None


def select_passages(
    scope: FileScope, query: PassageQuery, embedder: LocalEmbedder, vectors_of: VectorFunction | None = None
) -> PassageSelection:
    """Return the passages that fit a question, after those of the files that it names.

    `vectors_of` gives the question's vector in the space of the scope; None: the built-in vectors rank.
    """
    if not scope.blocks:
        return PassageSelection(degraded=scope.degraded)
    blocks = [block for _, block in scope.blocks]
    starts = list(accumulate((len(block.passages) for block in blocks), initial=0))
    is_excluded = mark_dates(scope, query.days).is_outside
    if asks_for_file_names(query.request or query.text):
        return _select_beginnings(scope, starts, is_excluded)
    named, dated, rest = _find_meant_passages(scope, starts, query)
    named = named or (dated if query.is_about_period else [])
    scores = _rank_last(_score_passages(blocks, rest, query.now_ms, embedder, vectors_of), is_excluded)
    is_match = ((scores.fits >= FIT_MIN) & scores.is_about_files) | (not query.is_filtered)
    ranks = scores.broad_ranks if query.is_broad else scores.ranks
    best = top_k_positions(ranks, CANDIDATES)
    if query.is_broad and scores.is_about_files and not scores.has_better_model:
        # Shared words are no chance then, and say as much as these vectors: the two rankings take turns.
        best = np.column_stack([best, top_k_positions(scores.ranks, CANDIDATES)]).ravel()
    is_unrelated = _mark_unrelated(scope, scores) & ~is_match
    first = _order_named(named, scores, ranks)
    first = first[np.isin(first, [*chain(*dated)], invert=True).argsort(kind="stable")]
    is_match[first] = True
    is_unrelated[first] = False
    if not named and (likely := dated or _find_topic(scope, starts, query, embedder)):
        leading, are_fitting = _rank_likely(likely, scores, ranks)
        is_match[leading] |= are_fitting | bool(dated and names_date(query.request or query.text))
        is_unrelated[leading] = False
        best = np.concatenate([leading, best])
    best = best[is_match[best]] if named or not query.is_broad else best
    first, best = first[~is_excluded[first]], best[~is_excluded[best]]
    chosen: dict[int, ChosenPassage] = {}
    for positions, tokens_max in ((first, query.max_tokens), (best[~is_unrelated[best]], np.inf)):
        tokens = 0
        for position in dict.fromkeys(positions.tolist()):
            each = chosen.setdefault(position, _choose(scope, starts, position, is_guess=not is_match[position]))
            if (tokens := tokens + each.passage.tokens) > tokens_max:
                break
    indexes = [(block.model_rows or block).rows if vectors_of else block.rows for block in blocks]
    models = sorted({space.model for index in indexes for space in index.chunks}) if query.explain else ()
    named_files = {_choose(scope, starts, span.start).file_key for span in named}
    unrelated = [_choose(scope, starts, position, is_guess=True) for position in best[is_unrelated[best]].tolist()]
    relevance = scores.judgement.relevance if scores.judgement else None
    return PassageSelection(
        list(chosen.values()), named_files, scope.degraded, models, relevance=relevance, unrelated=unrelated
    )


def mark_dates(scope: FileScope, days: TimeSpan | None) -> DateMarks:
    """Return which passages are of these days, by the dates in their headings and in the names of their files."""
    count = scope.count_passages()
    is_dated, is_within_days = np.zeros(count, np.bool_), np.zeros(count, np.bool_)
    if days is None:
        return DateMarks(is_within_days, is_dated)
    start = 0
    for _, block in scope.blocks:
        for name, positions in block.file_spans.items():
            first = start + positions.start
            for numbers, span in block.details_by_name[name].dates:
                dated = slice(first + numbers.start, first + numbers.stop)
                is_dated[dated] = True
                is_within_days[dated] |= span.start_ms < days.end_ms and days.start_ms < span.end_ms
        start += len(block.passages)
    return DateMarks(is_within_days, is_dated & ~is_within_days)


def _select_beginnings(scope: FileScope, starts: Sequence[int], is_excluded: Flags) -> PassageSelection:
    files = sorted(_list_files(scope, starts), key=attrgetter("log_index"), reverse=True)
    firsts = [_choose(scope, starts, file.positions.start) for file in files if not is_excluded[file.positions.start]]
    return PassageSelection(firsts, {each.file_key for each in firsts}, scope.degraded, lists_files=True)


def _rank_last(scores: _Scores, marked: Flags) -> _Scores:
    if not marked.any():
        return scores

    def lower(ranks: Floats) -> Floats:
        return np.where(marked, ranks.min() - 1, ranks)

    return scores._replace(ranks=lower(scores.ranks), broad_ranks=lower(scores.broad_ranks))


def _mark_unrelated(scope: FileScope, scores: _Scores) -> Flags:
    """Return for each passage whether the model rules it out as a guess."""
    if scores.judgement is None or scores.judgement.relevance != "unrelated":
        return np.zeros(len(scores.ranks), np.bool_)
    owners = groupby(scope.blocks, itemgetter(0))
    is_small: Flags = np.concatenate([mark_small_files([block for _, block in blocks]) for _, blocks in owners])
    return ~(scores.judgement.is_unread | is_small)


def _choose(scope: FileScope, starts: Sequence[int], position: int, *, is_guess: bool = False) -> ChosenPassage:
    session, block = scope.blocks[number := bisect_right(starts, position) - 1]
    passage = block.passages[position - starts[number]]
    return ChosenPassage(position, session, passage, is_guess, block.details_by_name[passage.file])


def _find_meant_passages(
    scope: FileScope, starts: Sequence[int], query: PassageQuery
) -> tuple[list[range], list[range], str]:
    """Return the files that a question means, the passages of its times (the latest first), and it without the words for the files."""
    blocks, request = [block for _, block in scope.blocks], query.request or query.text
    named, rest = _find_named_files(blocks, starts, query.text)
    if not named:
        entries = _list_files(scope, starts, query.shared_users)
        files, words = find_referenced_files(entries, request, query.now_ms, query.topic_index)
        named, rest = [file.positions for file in files], words if files else rest
    asked = find_asked_spans(request, query.local_now_ms or query.now_ms, query.region)
    dated = [
        (span, start + positions.start + numbers.start, len(numbers))
        for block, start in zip(blocks if asked else (), starts, strict=False)
        for name, positions in block.file_spans.items()
        for numbers, span in block.details_by_name[name].dates
        if is_within(span, asked)
    ]
    return named, [range(start, start + count) for _, start, count in sorted(dated, reverse=True)], rest


def _find_topic(scope: FileScope, starts: Sequence[int], query: PassageQuery, embedder: LocalEmbedder) -> list[range]:
    """Return the passages that the latest of the earlier requests has singled out: a follow-up is about them, too."""
    for request in query.earlier_requests:
        named, dated, _ = _find_meant_passages(scope, starts, query._replace(text=request, request=None))
        if named or dated:
            return named or dated
        scores = _score_passages([block for _, block in scope.blocks], request, query.now_ms, embedder)
        firsts = scores.file_sizes.cumsum() - scores.file_sizes
        best = (tops := np.maximum.reduceat(scores.bm25, firsts)).argmax()
        if scores.is_about_files and tops[best] - np.delete(tops, best).max(initial=0) >= TOPIC_LEAD_MIN:
            return [range(firsts[best], firsts[best] + scores.file_sizes[best])]
    return []


def _rank_likely(spans: Sequence[range], scores: _Scores, ranks: Floats) -> tuple[Numbers, npt.NDArray[np.bool_]]:
    """Return the best few of some passages, and whether each fits as well as it would have to without the other files."""
    positions = np.fromiter(chain(*spans), np.intp)
    best = positions[top_k_positions(ranks[positions], LIKELY_PASSAGES)]
    return best, scores.fits[best] + CHANCE_WEIGHT * np.log(max(len(scores.file_sizes) / len(spans), 1)) >= FIT_MIN


def _score_passages(
    blocks: Sequence[PassageBlock],
    question: str,
    now_ms: int,
    embedder: LocalEmbedder,
    vectors_of: VectorFunction | None = None,
) -> _Scores:
    indexes = [block.rows for block in blocks]
    query, frame = parse_query(question, now_ms), build_scope_frame(indexes)
    size = len(frame.lengths)
    slots = {term: slot for slot, term in enumerate(dict.fromkeys(query.terms.values()))}
    postings, exact = find_terms_and_identifiers(indexes, [*slots, *query.forms], query.identifiers)
    if query.forms:
        postings = merge_word_forms(postings, [*slots.values(), *(slots[term] for term in query.forms.values())])
    term_idf = idf(size, np.bincount(postings.slots, minlength=len(slots)))
    word_idf = {word: float(term_idf[slots[term]]) for word, term in query.terms.items()}
    cosines = compute_dense_similarities(indexes, embed_query(embedder, question, word_idf), size).cosines
    file_sizes = np.concatenate([block.file_sizes for block in blocks])
    bm25, meanings = row_bm25(postings, frame, term_idf, 1.0), standardize_scores(cosines)
    # Before the question, each file is as likely to be needed as any other, whatever its size.
    size_penalties = np.log(np.maximum(file_sizes, CHANCE_PASSAGES_MIN)).repeat(file_sizes)
    ranks = standardize_scores(bm25) + meanings - size_penalties
    ranks += compute_identifier_lift(exact, ranks, question, IDENTIFIER_MARGIN)
    weights = np.zeros(len(slots))
    for word, term in query.terms.items():
        weights[slots[term]] = 1.0 + informativeness(word)
    shared = np.bincount(postings.rows, weights[postings.slots], minlength=size)
    words = COVERAGE_WEIGHT * shared / max(weights.sum(), 1.0) + RARITY_WEIGHT * np.minimum(shared, RARITY_MAX)
    fits = cosines + words + _compute_file_fits(cosines, file_sizes).repeat(file_sizes)
    is_about_files = float(fits[top_k_positions(ranks, LEADING)].max()) >= LEADING_FIT_MIN
    word_shares = bm25 / (term_idf.sum() or 1.0)
    has_better_model, judgement = False, None
    if vectors_of is not None:
        models = {block.model_rows.space.model for block in blocks if block.model_rows}
        has_better_model = is_english_query(query) or ENGLISH_MODELS.isdisjoint(models)
        model_indexes = [(block.model_rows or block).rows for block in blocks]
        similarities = compute_dense_similarities(model_indexes, vectors_of(word_idf), size)
        _, meanings = fuse_scores(bm25, similarities, (0.0, 1.0))
        if has_better_model:
            has_words = is_about_files or len(exact.rows) > 0 or float(word_shares.max()) >= LITERAL_SHARE_MIN
            judgement = _judge(blocks, file_sizes, vectors_of, has_words=has_words)
    broad_ranks = _rank_broadly(meanings, cosines, word_shares, judgement) - BROAD_SIZE_WEIGHT * size_penalties
    broad_ranks += compute_identifier_lift(exact, broad_ranks, question, IDENTIFIER_MARGIN)
    return _Scores(ranks, broad_ranks, fits, has_better_model, is_about_files, bm25, file_sizes, judgement)


def _judge(
    blocks: Sequence[PassageBlock], file_sizes: Numbers, vectors_of: VectorFunction, *, has_words: bool
) -> _Judgement | None:
    """Return None unless a calibrated model has read a file. A question that has the files' words is never unrelated."""
    space = next((block.model_rows.space for block in blocks if block.model_rows), None)
    if space is None or space.model not in CALIBRATIONS:
        return None
    # No weights: they stress the words that the files lack, and so move a question in everyday words away from them.
    vectors = {space: vectors_of({})[space]}
    indexes = [(block.model_rows or block).rows for block in blocks]
    similarities = compute_dense_similarities(indexes, vectors, int(file_sizes.sum()))
    is_unread = mark_unread_files(similarities.has_vector, file_sizes)
    if is_unread.all():
        return None
    relevance = judge_relevance(similarities, file_sizes, CALIBRATIONS[space.model])
    return _Judgement("uncertain" if has_words and relevance == "unrelated" else relevance, is_unread)


def _rank_broadly(
    meanings: Floats, builtin_cosines: Floats, word_shares: Floats, judgement: _Judgement | None
) -> Floats:
    if judgement is None or judgement.relevance != "related":
        return meanings + BROAD_WORDS_WEIGHT * word_shares
    both = meanings + standardize_scores(builtin_cosines, RELATED_BUILTIN_WEIGHT)
    return standardize_scores(both) + RELATED_WORDS_WEIGHT * word_shares


def _compute_file_fits(cosines: Floats, file_sizes: Numbers) -> Floats:
    """Return what each file adds to the fit of its passages: for being about the question's subject, less for its chances."""
    subjects = np.add.reduceat(cosines, file_sizes.cumsum() - file_sizes) / (file_sizes + SUBJECT_PRIOR_PASSAGES)
    fits: Floats = SUBJECT_WEIGHT * subjects - CHANCE_WEIGHT * compute_chances(file_sizes)
    return fits


def _list_files(scope: FileScope, starts: Sequence[int], shared_users: Collection[str] = ()) -> Iterator[FileEntry]:
    for (session, block), start in zip(scope.blocks, starts, strict=False):
        is_own = session.user_id is not None and session.user_id not in shared_users
        for name, span in block.file_spans.items():
            first, positions = block.passages[span.start], range(start + span.start, start + span.stop)
            yield FileEntry(normalize_name(name), positions, first.when_ms, first.log_index, is_own)


def _find_named_files(blocks: Sequence[PassageBlock], starts: Sequence[int], question: str) -> tuple[list[range], str]:
    """Return the positions of the passages of each file that a question names, and the question without the names.

    A name counts with or without its folders.
    """
    question = normalize_name(question)
    folded = question.lower()
    mentions: dict[str, list[range]] = {}
    for block, start in zip(blocks, starts, strict=False):
        for (stored_name, span), base_name in zip(block.file_spans.items(), block.base_names, strict=True):
            if base_name not in folded:
                continue
            name = normalize_name(stored_name)
            if not _is_plain_word(name.rpartition("/")[2]):
                mentions.setdefault(base_name, []).append(range(start + span.start, start + span.stop))
            if "/" in name and name.lower() in folded:
                mentions.setdefault(name.lower(), []).append(range(start + span.start, start + span.stop))
    named: list[range] = []
    for mention in sorted(mentions, key=len, reverse=True):  # "2025/lease.pdf" is no mention of "lease.pdf"
        question, count = compile_name_pattern(mention).subn(" ", question)
        named += mentions[mention] if count else ()
    return named, question


def compile_name_pattern(name: str) -> re.Pattern[str]:
    """Return the pattern that finds a file's name where it is not a part of a longer one."""
    return re.compile(rf"(?<![A-Za-z0-9_.-]){re.escape(name)}(?![A-Za-z0-9_]|[.-]\w)", re.IGNORECASE)


def _is_plain_word(name: str) -> bool:
    """Return whether a name is like "notes", "Notes" or "2025", which a question has by chance; "README" is not."""
    return not any(map(str.isalpha, name)) or (name.isalpha() and not (len(name) > 1 and name.isupper()))


def _order_named(named: Sequence[range], scores: _Scores, ranks: Floats) -> Numbers:
    """Return the passages of named files: those that fit the rest of the question, then all from their beginnings, in turns."""
    positions = np.fromiter(chain(*named), np.intp)
    numbers = np.fromiter(chain(*(range(len(span)) for span in named)), np.intp)
    best = positions[top_k_positions(ranks[positions], CANDIDATES)]
    leading = positions[top_k_positions(scores.ranks[positions], LEADING)]
    is_question = len(best) and scores.fits[leading].max() >= FIT_MIN
    return np.concatenate([best if is_question else best[:0], positions[numbers.argsort(kind="stable")]])
