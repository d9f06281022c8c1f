"""The recipe, step by step, and against a second implementation that is slow and plain."""

import math
from collections import Counter
from collections.abc import Sequence
from itertools import pairwise

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from benchmarks.recall.ranking import rank_indexes
from engram.events import Role
from engram.inference import builtin_embedder
from engram.inference.pretrained.sentence_model import MINILM_NAME
from engram.projections.primary.rows import MessageRow, RecallDelta
from engram.recall.index.session import EPISODE_GAP_MS, SessionIndex
from engram.recall.ranking import rank as recipe
from engram.recall.ranking.bm25 import QueryPostings, merge_word_forms
from engram.recall.ranking.rank import (
    DENSE_WEIGHT,
    LEXICAL_WEIGHT,
    NON_ENGLISH_LEXICON_WEIGHTS,
    NON_ENGLISH_WEIGHTS,
    NON_LATIN_WEIGHTS,
    RankedRow,
    choose_fusion_weights,
    parse_query,
)
from engram.recall.text.query_cues import identify_speaker
from engram.recall.text.terms import compute_date_terms, hash_terms, split_words
from engram.recall.text.times.parsing import TimeSpan
from tests.recall.conversation import DAY_MS, MINUTE_MS, START_MS, build_index, make_message, make_vector

EAST = np.array([1.0, 0.0], np.float32)
WORDS = ["lake", "violin", "paint", "Melanie", "sunset", "garden", "seven", "the", "tea"]
NAMES = ["melanie", "caroline"]


def search(
    indexes: Sequence[SessionIndex], query: str, *, direction: np.ndarray | None = None, top_k: int = 50
) -> list[RankedRow]:
    return rank_indexes(indexes, parse_query(query, START_MS), lambda _: direction, top_k)


def ranked_ordinals(messages: Sequence[MessageRow], query: str) -> list[int]:
    return [row.ordinal for row in search([build_index(messages)], query)]


def reference_idf(term: int, documents: Sequence[Counter[int]]) -> float:
    holders = sum(term in document for document in documents)
    return math.log(1 + (len(documents) - holders + 0.5) / (holders + 0.5))


def reference_gain(frequency: int, length: int, mean: float, b: float) -> float:
    return frequency * (1.2 + 1) / (frequency + 1.2 * (1 - b + b * length / mean))


def reference_bm25(
    query: Sequence[int], documents: Sequence[Counter[int]], b: float, rare: Sequence[Counter[int]] | None = None
) -> list[float]:
    """How rare a term is, is counted in the documents themselves, or in others."""
    mean = max(sum(document.total() for document in documents) / max(len(documents), 1), 1.0)
    return [
        sum(
            reference_idf(term, documents if rare is None else rare)
            * reference_gain(document[term], document.total(), mean, b)
            for term in query
        )
        for document in documents
    ]


def reference_scores(scope: Sequence[Sequence[MessageRow]], query: str) -> list[float]:
    """The recipe's steps without vectors and times, one row after the other."""
    rows = [message for session in scope for message in session]
    term_counts = [Counter(compute_date_terms(row.when_ms) + hash_terms(split_words(row.text))) for row in rows]
    starts = [True for _ in rows]
    for number, (before, after) in enumerate(pairwise(rows), start=1):
        same_session = before.session_key == after.session_key
        starts[number] = not same_session or after.when_ms - before.when_ms > EPISODE_GAP_MS
    query_terms = list(dict.fromkeys(hash_terms(split_words(query))))

    row = reference_bm25(query_terms, term_counts, 0.6)
    row = [score * (0.5 if message.role == "assistant" else 1) for score, message in zip(row, rows, strict=True)]
    replies = reference_replies(rows, starts)
    lends = [not start and not is_reply for start, is_reply in zip(starts, replies, strict=True)][1:]
    lent = [score + (0.5 * row[number + 1] if [*lends, False][number] else 0) for number, score in enumerate(row)]
    around = reference_turns(replies, term_counts)
    documents = list(around.values())
    for number, turns in zip(around, reference_bm25(query_terms, documents, 0.6, term_counts), strict=True):
        lent[number] += 0.4 * (turns - row[number])
    episodes: list[Counter[int]] = []
    episode_of = []
    for begins, counter in zip(starts, term_counts, strict=True):
        if begins:
            episodes.append(Counter())
        episodes[-1] += counter
        episode_of.append(len(episodes) - 1)
    whole = reference_bm25(query_terms, episodes, 0.75)
    lexical = [score + whole[episode] for score, episode in zip(lent, episode_of, strict=True)]

    mean = sum(lexical) / len(lexical)
    deviation = math.sqrt(sum((score - mean) ** 2 for score in lexical) / len(lexical))
    fused = [0.5 * (score - mean) / deviation if deviation > 1e-9 else 0.0 for score in lexical]
    return reference_lifts(rows, starts, fused, query)


def reference_replies(rows: Sequence[MessageRow], starts: Sequence[bool]) -> list[bool]:
    spoken = [(row.role, identify_speaker(row.name, row.text, row.role)) for row in rows]
    return [
        number > 0 and not start and role == "user" == spoken[number - 1][0] and name != spoken[number - 1][1]
        for number, (start, (role, name)) in enumerate(zip(starts, spoken, strict=True))
    ]


def reference_turns(replies: Sequence[bool], term_counts: Sequence[Counter[int]]) -> dict[int, Counter[int]]:
    """The terms of each turn of talk and those around it."""
    around = {}
    for number in range(len(term_counts)):
        first = last = number
        while number - first < 2 and replies[first]:
            first -= 1
        while last - number < 2 and last + 1 < len(term_counts) and replies[last + 1]:
            last += 1
        if first < last:
            around[number] = sum(term_counts[first : last + 1], Counter[int]())
    return around


def reference_lifts(
    rows: Sequence[MessageRow], starts: Sequence[bool], fused: Sequence[float], query: str
) -> list[float]:
    scores = [score - (0.3 if row.role == "assistant" else 0) for score, row in zip(fused, rows, strict=True)]
    for number in range(1, len(rows)):
        follows_question = "?" in rows[number - 1].text and not starts[number] and rows[number].role != "assistant"
        scores[number] += 0.4 * max(fused[number - 1], 0) if follows_question else 0
    speakers = [identify_speaker(row.name, row.text, row.role) for row in rows]
    spoken = {name for name in speakers if name in split_words(query)}
    if len(spoken) == 1:
        scores = [score + (2.0 if name in spoken else 0) for score, name in zip(scores, speakers, strict=True)]
    return scores


@st.composite
def sessions(draw: st.DrawFn, session_key: int) -> list[MessageRow]:
    messages, when_ms = [], START_MS
    for ordinal in range(draw(st.integers(1, 8))):
        text = " ".join(draw(st.lists(st.sampled_from(WORDS), max_size=6))) + draw(st.sampled_from(["", "?"]))
        role: Role = draw(st.sampled_from(["user", "user", "user", "assistant", "tool"]))
        name = draw(st.sampled_from([None, *NAMES]))
        text = text if name is None else f"{name}: {text}"
        messages.append(make_message(ordinal, text, role, when_ms=when_ms, session_key=session_key))
        when_ms += draw(st.sampled_from([MINUTE_MS, EPISODE_GAP_MS + 1]))
    return messages


scopes = st.integers(1, 3).flatmap(lambda count: st.tuples(*(sessions(key) for key in range(count))))
queries = st.lists(st.sampled_from([*WORDS, "unheard"]), max_size=5).map(" ".join)


@pytest.mark.slow
@given(scopes, queries)
def test_scores_equal_the_reference_implementation(scope: tuple[list[MessageRow], ...], query: str) -> None:
    expected = [1 / (1 + math.exp(-score)) for score in reference_scores(scope, query)]

    ranked = search([build_index(session) for session in scope], query, top_k=1000)

    scores = {(row.session_position, row.ordinal): row.score for row in ranked}
    keys = [(position, message.ordinal) for position, session in enumerate(scope) for message in session]
    assert [scores[position] for position in keys] == pytest.approx(expected, abs=1e-6)
    assert [row.score for row in ranked] == sorted(scores.values(), reverse=True)


def test_the_rarer_word_counts_more() -> None:
    messages = [
        make_message(0, "tea garden", when_ms=0),
        *(make_message(n, "tea violin", when_ms=n * DAY_MS) for n in range(1, 9)),
    ]

    assert ranked_ordinals(messages, "garden tea")[0] == 0


def test_an_assistants_row_counts_half() -> None:
    messages = [make_message(0, "blue lake", "assistant", when_ms=0), make_message(1, "blue lake", when_ms=DAY_MS)]

    assert ranked_ordinals(messages, "lake") == [1, 0]


@pytest.mark.parametrize(("query", "share"), [("which lake did you suggest", 1.0), ("which lake was it", 0.5)])
def test_an_assistants_row_counts_whole_when_it_is_asked_about(query: str, share: float) -> None:
    index = build_index([make_message(0, "lake", "assistant", when_ms=0), make_message(1, "lake", when_ms=DAY_MS)])

    row = recipe.score_scope([index], parse_query(query, START_MS), lambda _: None).evidence["row"]

    assert row[0] == pytest.approx(share * row[1])


def test_of_rows_that_fit_as_well_the_assistants_comes_last() -> None:
    messages = [make_message(0, "tea", when_ms=0), make_message(1, "tea", "assistant", when_ms=DAY_MS)]

    assert ranked_ordinals(messages, "violin") == [0, 1]
    assert ranked_ordinals(messages, "what did you say about the violin") == [1, 0]


def test_a_matching_reply_lifts_its_question() -> None:
    texts = ["tea please", "the garden", "tea please", "the violin"]
    whens_ms = [0, MINUTE_MS, DAY_MS, DAY_MS + MINUTE_MS]
    messages = [
        make_message(n, text, when_ms=when_ms) for n, (text, when_ms) in enumerate(zip(texts, whens_ms, strict=True))
    ]

    ranked = ranked_ordinals(messages, "violin")

    assert ranked.index(2) < ranked.index(0)


def test_a_turn_of_talk_is_understood_by_the_turns_around_it() -> None:
    texts = [
        "Ann: the violin",
        "Bob: blue lake sunset garden",
        "Ann: in seven",
        "Ann: in seven",
        "Bob: the garden",
        "Ann: tea",
    ]
    whens_ms = [0, MINUTE_MS, 2 * MINUTE_MS, DAY_MS, DAY_MS + MINUTE_MS, DAY_MS + 2 * MINUTE_MS]
    messages = [
        make_message(n, text, when_ms=when_ms) for n, (text, when_ms) in enumerate(zip(texts, whens_ms, strict=True))
    ]

    evidence = recipe.score_scope([build_index(messages)], parse_query("violin", START_MS), lambda _: None).evidence

    assert evidence["row"][1:].tolist() == [0.0] * 5
    assert evidence["talk"][0] < 0 < evidence["talk"][1]
    assert evidence["talk"][1:3].tolist() == pytest.approx([evidence["talk"][1]] * 2, rel=0.2)
    assert evidence["talk"][3:].tolist() == [0.0] * 3
    assert not evidence["reply"].any()


def test_a_turn_of_talk_shares_the_dense_scores_of_its_neighbours() -> None:
    messages = [make_message(n, "tea", name=name) for n, name in enumerate(["Ann", "Bob", "Ann", "Bob"])]
    messages.append(make_message(9, "tea", "assistant"))
    directions = [[1.0, 0.0], [0.0, 1.0], [0.0, 1.0], [0.0, 1.0], [0.0, 1.0]]
    index = build_index(messages, [make_vector(row.ordinal, to) for row, to in zip(messages, directions, strict=True)])

    lifts = recipe.score_scope([index], parse_query("unheard", START_MS), lambda _: EAST).lifts["dense"]

    assert isinstance(lifts, np.ndarray)
    alone = np.array([2.0, -0.5, -0.5, -0.5, -0.5]) / 2
    means = [alone[:3].mean(), alone[:4].mean(), alone[:4].mean(), alone[1:4].mean(), alone[4]]
    assert lifts.tolist() == pytest.approx(
        [0.6 * own + 0.4 * mean for own, mean in zip(alone, means, strict=True)], abs=1e-3
    )


def test_a_search_between_two_folds_sees_the_current_rows() -> None:
    messages = [make_message(n, "tea lake", name=name) for n, name in enumerate(["Ann", "Bob", "Ann", "Bob"])]
    index = build_index(messages[:2])
    search([index], "lake")

    index.fold(RecallDelta(messages[2:], []))

    assert search([index], "lake") == search([build_index(messages)], "lake")


def test_a_matching_question_lifts_its_answer() -> None:
    whens_ms = [0, MINUTE_MS, DAY_MS, DAY_MS + MINUTE_MS]
    texts = ["Which violin is yours?", "The brown one", "My violin is old", "The grey one"]
    messages = [
        make_message(n, text, when_ms=when_ms) for n, (text, when_ms) in enumerate(zip(texts, whens_ms, strict=True))
    ]

    ranked = ranked_ordinals(messages, "violin")

    assert ranked.index(1) < ranked.index(3)


def test_the_speaker_who_is_named_comes_first() -> None:
    whens_ms = [0, DAY_MS]
    messages = [
        make_message(0, "I like the lake", name="Melanie", when_ms=whens_ms[0]),
        make_message(1, "I like the lake", name="Caroline", when_ms=whens_ms[1]),
    ]

    assert ranked_ordinals(messages, "Which lake does Caroline like?") == [1, 0]
    assert ranked_ordinals(messages, "Which lake does Melanie like?") == [0, 1]


def test_two_speakers_who_are_named_lift_nobody() -> None:
    messages = [make_message(n, "hello", name=name, when_ms=n * DAY_MS) for n, name in enumerate(["Ann", "Bob", "Cid"])]

    scores = [row.score for row in search([build_index(messages)], "Ann, Bob")]

    assert max(scores) < 1 / (1 + math.exp(-1.0))


def test_rows_that_tell_a_time_come_first_when_one_is_asked_for() -> None:
    messages = [
        make_message(0, "we saw the lake yesterday", when_ms=0),
        make_message(1, "we saw the lake together", when_ms=DAY_MS),
    ]

    assert ranked_ordinals(messages, "When did we see the lake?") == [0, 1]
    assert ranked_ordinals(messages, "Who saw the lake?") == [1, 0]


def test_rows_near_a_named_time_come_first() -> None:
    messages = [make_message(n, "we saw the lake", when_ms=START_MS - n * 10 * DAY_MS) for n in range(5)]

    assert ranked_ordinals(messages, "What did we see 20 days ago?")[0] == 2


def test_a_row_a_few_days_off_the_named_time_comes_before_those_months_away() -> None:
    days_ago = (200, 94, 30, 1)
    messages = [make_message(n, "we saw the lake", when_ms=START_MS - days * DAY_MS) for n, days in enumerate(days_ago)]

    assert ranked_ordinals(messages, "What did we see 90 days ago?")[0] == 1


def test_nearness_falls_with_the_distance_to_the_nearest_span() -> None:
    week = 7 * DAY_MS
    whens_ms = np.array([0, week, 2 * week, 10 * week], np.int64)

    near = recipe.compute_time_proximity(whens_ms, [TimeSpan(0, week), TimeSpan(10 * week, 10 * week + 1)])

    assert near.tolist() == pytest.approx([1.0, 1.0, math.exp(-1), 1.0])


def test_statistics_are_of_the_whole_scope() -> None:
    """Alone, "lake" is in every row of the first session and tells nothing; beside the second it is rare."""
    first = build_index([make_message(n, "lake", when_ms=n * DAY_MS) for n in range(2)])
    second = build_index([make_message(n, "tea", when_ms=n * DAY_MS) for n in range(9)])

    ranked = search([second, first], "lake", top_k=2)

    assert [(row.session_position, row.ordinal) for row in ranked] == [(1, 1), (1, 0)]


def test_the_nearer_vector_wins_when_words_say_nothing() -> None:
    index = build_index(
        [make_message(n, "tea", when_ms=n * DAY_MS) for n in range(3)],
        [make_vector(0, [0, 1]), make_vector(1, [1, 0]), make_vector(2, [-1, 0])],
    )

    ranked = search([index], "quite unheard of", direction=EAST)

    assert [row.ordinal for row in ranked] == [1, 0, 2]
    assert [row.similarity for row in ranked] == pytest.approx([1.0, 0.0, -1.0])


def test_vectors_of_all_sessions_are_compared() -> None:
    first = build_index([make_message(0, "tea"), make_message(1, "tea")], [make_vector(1, [0, 1])])
    second = build_index([make_message(0, "tea")], [make_vector(0, [1, 0])])

    ranked = search([first, second], "unheard", direction=EAST)

    similarities = [(row.session_position, row.ordinal, row.similarity) for row in ranked]
    assert similarities == [(1, 0, 1.0), (0, 0, None), (0, 1, 0.0)]


def test_a_row_without_a_vector_is_taken_for_an_average_one() -> None:
    index = build_index(
        [make_message(n, "tea", when_ms=n * DAY_MS) for n in range(3)], [make_vector(1, [0, 1]), make_vector(2, [1, 0])]
    )

    ranked = search([index], "unheard", direction=EAST)

    assert [(row.ordinal, row.similarity) for row in ranked] == [(2, 1.0), (0, None), (1, 0.0)]


def test_among_equals_the_latest_comes_first() -> None:
    assert ranked_ordinals([make_message(n, "tea", when_ms=n * DAY_MS) for n in range(4)], "") == [3, 2, 1, 0]


def test_the_query_gets_the_idf_of_its_words() -> None:
    seen: dict[str, float] = {}
    index = build_index([make_message(0, "tea lake", when_ms=0), make_message(1, "tea", when_ms=DAY_MS)])

    rank_indexes([index], parse_query("Tea, the lake's unheard tea", START_MS), seen.update, 5)

    assert list(seen) == ["tea", "lake", "unheard"]
    assert seen["tea"] < seen["lake"] < seen["unheard"]


def test_one_row_alone_is_found_with_an_even_score() -> None:
    (hit,) = search([build_index([make_message(0, "lake")], [make_vector(0, [1, 0])])], "lake", direction=EAST)

    assert hit == RankedRow(0, 0, 0.5, 1.0)


def test_an_empty_scope_has_no_hits() -> None:
    assert search([], "lake") == []
    assert search([SessionIndex.empty()], "lake") == []
    assert search([build_index([make_message(0, "lake")])], "lake", top_k=0) == []


def test_empty_sessions_do_not_shift_the_others() -> None:
    ranked = search([SessionIndex.empty(), build_index([make_message(0, "lake")]), SessionIndex.empty()], "lake")

    assert [(row.session_position, row.ordinal) for row in ranked] == [(1, 0)]


HOSTILE = [
    "",
    " ",
    "😀🎉",
    "?" * 300,
    "the and or",
    "a" * 1_000_000,
    "word " * 52_000,
    "x-" * 131_072,
    "\x00\ufffd\u202e",
    "': " * 100,
]


@pytest.mark.slow
@pytest.mark.parametrize("query", HOSTILE, ids=lambda text: repr(text[:8]))
@pytest.mark.parametrize("direction", [None, EAST, np.zeros(2, np.float32)], ids=["none", "some", "zero"])
def test_no_query_gives_a_nan_score(query: str, direction: np.ndarray | None) -> None:
    for text in ("", "lake"):
        index = build_index([make_message(0, text), make_message(1, "lake", when_ms=DAY_MS)], [make_vector(1, [1, 0])])

        ranked = search([index], query, direction=direction)

        assert sorted(row.ordinal for row in ranked) == [0, 1]
        assert all(0 < row.score < 1 for row in ranked)
        assert all(row.similarity is None or -1 <= row.similarity <= 1 for row in ranked)


@pytest.mark.parametrize("text", HOSTILE, ids=lambda text: repr(text[:8]))
def test_no_text_gives_a_nan_score(text: str) -> None:
    index = build_index([make_message(0, text), make_message(1, "lake", when_ms=DAY_MS)], [make_vector(1, [1, 0])])

    for query in ("", "lake", "word? x 😀"):
        ranked = search([index], query, direction=EAST)

        assert sorted(row.ordinal for row in ranked) == [0, 1]
        assert all(0 < row.score < 1 for row in ranked)
        assert all(row.similarity is None or -1 <= row.similarity <= 1 for row in ranked)


def test_times_at_the_ends_of_64_bits_give_scores() -> None:
    messages = [make_message(n, "lake", when_ms=when_ms) for n, when_ms in enumerate([-(2**63), 0, 2**63 - 1])]

    ranked = search([build_index(messages)], "When were we at the lake in March?")

    assert all(0 < row.score < 1 for row in ranked)


@pytest.mark.parametrize(
    ("text", "models", "weights"),
    [
        ("Where do I live now?", ["other"], (LEXICAL_WEIGHT, DENSE_WEIGHT)),
        ("Wo wohne ich jetzt und seit wann?", ["other"], NON_ENGLISH_WEIGHTS),
        ("私はどこに住んでいますか", ["other"], NON_ENGLISH_WEIGHTS),
        ("Wo wohne ich jetzt und seit wann?", [builtin_embedder.MODEL], NON_ENGLISH_LEXICON_WEIGHTS),
        ("Gdzie teraz mieszkam?", [builtin_embedder.MODEL], NON_ENGLISH_LEXICON_WEIGHTS),
        ("Wo wohne ich jetzt und seit wann?", [MINILM_NAME], (LEXICAL_WEIGHT, DENSE_WEIGHT)),
        ("私はどこに住んでいますか", [MINILM_NAME], NON_LATIN_WEIGHTS),
        ("私はどこに住んでいますか", [builtin_embedder.MODEL], NON_ENGLISH_LEXICON_WEIGHTS),
        ("私はどこに住んでいますか", [builtin_embedder.MODEL, "other"], NON_ENGLISH_WEIGHTS),
    ],
)
def test_vectors_count_by_what_their_model_knows_of_the_querys_language(
    text: str, models: list[str], weights: tuple[float, float]
) -> None:
    assert choose_fusion_weights(parse_query(text, 0), models) == weights


def test_a_word_of_a_query_is_found_in_a_text_too_short_to_tell_its_language() -> None:
    """A German query looks for "wohnung"; what is taken for English keeps "wohnungen"."""
    assert (
        ranked_ordinals(
            [make_message(0, "Tee trinken"), make_message(1, "Wohnungen"), make_message(2, "Tee kochen")],
            "Wo sind die Wohnungen?",
        )[0]
        == 1
    )


def test_a_row_with_two_forms_of_a_word_has_the_word_as_often_as_the_more_frequent_one() -> None:
    postings = QueryPostings(np.array([0, 0, 1, 1]), np.array([3, 5, 3, 4]), np.array([1.0, 2.0, 4.0, 1.0]))

    merged = merge_word_forms(postings, [0, 0])

    assert [column.tolist() for column in merged] == [[0, 0, 0], [3, 4, 5], [4.0, 1.0, 2.0]]
