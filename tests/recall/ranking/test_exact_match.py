"""A message with the identifier of the query comes first."""

from collections.abc import Sequence
from itertools import permutations

import numpy as np
import pytest

from benchmarks.recall.ranking import rank_indexes
from engram.recall.index.session import SessionIndex
from engram.recall.ranking.exact_match import QUESTION_WORDS_MAX, RARE_ROWS_MAX
from engram.recall.ranking.rank import RankedRow, ScoredScope, parse_query, score_scope
from tests.recall.conversation import DAY_MS, START_MS, build_index, make_message


def index_texts(texts: Sequence[str], gap_ms: int = DAY_MS) -> SessionIndex:
    return build_index([make_message(at, text, when_ms=START_MS + at * gap_ms) for at, text in enumerate(texts)])


def search(indexes: Sequence[SessionIndex], query: str, top_k: int = 10) -> list[RankedRow]:
    return rank_indexes(indexes, parse_query(query, START_MS), lambda _: None, top_k, repeats=False)


def ranked_ordinals(texts: Sequence[str], query: str) -> list[int]:
    return [hit.ordinal for hit in search([index_texts(texts)], query)]


def score_texts(texts: Sequence[str], query: str) -> ScoredScope:
    return score_scope([index_texts(texts)], parse_query(query, START_MS), lambda _: None)


@pytest.mark.parametrize(
    "form", ["{}.{}.{}", "10.{}.{}.{}", "B-{}-{}-{}", "{}.{}({})", "x{}/x{}/x{}.py", "x{}.x{}@x{}.org"]
)
def test_the_same_parts_in_another_order_come_later(form: str) -> None:
    identifiers = [form.format(*parts) for parts in permutations("124")]
    texts = [f"We changed {identifier} on request." for identifier in identifiers]

    assert [ranked_ordinals(texts, f"What about {identifier}?")[0] for identifier in identifiers] == list(range(6))


def test_neighbours_rank_below_the_row_with_the_identifier() -> None:
    messages = [
        make_message(0, "Which address has the database server?"),
        make_message(1, "It has 10.0.3.71. Is that the one that you mean?", "assistant"),
        make_message(2, "Yes, that is the address of the database server."),
    ]

    assert search([build_index(messages)], "Is 10.0.3.71 the address of the database server?")[0].ordinal == 1


def test_an_identifier_is_found_in_any_session_of_a_scope() -> None:
    indexes = [
        index_texts(["Release 4.2.1 is out."]),
        index_texts(["Hello.", "Release 2.4.1 is out."]),
        index_texts(["Release 1.2.4 is out."]),
    ]

    assert [(hit.session_position, hit.ordinal) for hit in search(indexes, "v2.4.1", 1)] == [(1, 1)]


def test_an_identifier_match_is_not_collapsed_with_numeric_variants() -> None:
    texts = [f"The host 10.0.{at // 20}.{at % 20} was restarted." for at in range(400)]

    hits = search([index_texts(texts, 1000)], "Were 10.0.3.7 and 10.0.7.4 restarted?")

    assert {(hit.ordinal, hit.repeat_count) for hit in hits[:2]} == {(67, 1), (144, 1)}
    assert [hit.repeat_count for hit in hits[2:]] == [398]


def test_repeats_with_the_same_identifier_are_still_one() -> None:
    hits = search([index_texts(["The build of T-118 has failed."] * 5)], "T-118")

    assert [(hit.ordinal, hit.repeat_count) for hit in hits] == [(4, 5)]


def test_the_same_identifier_ranks_before_a_longer_and_a_shorter_one() -> None:
    texts = ["See billing/ledger.py", "See src/billing/ledger.py", "See ledger.py", "See ledger/billing.py", "Hi"]

    assert ranked_ordinals(texts, "billing/ledger.py") == [0, 1, 2, 3, 4]


def test_a_message_with_both_identifiers_comes_before_those_with_one() -> None:
    texts = ["T-118 went out in 2.4.1, after a long wait and many other things.", "Fixed T-118", "Fixed 2.4.1"]

    assert ranked_ordinals(texts, "Was T-118 fixed in 2.4.1?")[0] == 0


def test_the_words_of_an_identifier_are_still_found() -> None:
    assert ranked_ordinals(["Look at src/billing/ledger.py", "Hello", "Good morning"], "ledger")[0] == 0


def test_the_lift_is_explained_and_only_that_of_matching_rows() -> None:
    scope = score_texts(["Room B-204", "Room A-204"], "b-204")

    assert (np.asarray(scope.lifts["identifier"]) > 0).tolist() == [True, False]
    assert sum(scope.lifts.values()) == pytest.approx(scope.scores)


def test_an_identifier_that_many_have_does_not_bury_an_answer_without_it() -> None:
    topics = [f"Node.js {'x' * at}" for at in range(2 * RARE_ROWS_MAX)]
    texts = ["The app listens on port 80.", "My Node.js app needs a port.", *topics]

    assert ranked_ordinals(texts, "Which port does my Node.js app listen on?")[:2] == [1, 0]


def test_an_identifier_in_a_pasted_text_lifts_less() -> None:
    lifts = score_texts(["It is utf-8.", "Hello"], "utf-8" + " word" * (10 * QUESTION_WORDS_MAX - 1)).lifts

    assert np.max(lifts["identifier"]) == pytest.approx(0.1)
