"""A message with the identifier of the query comes first."""

from collections.abc import Sequence
from itertools import permutations

import numpy as np
import pytest

from engram.recall.index.session import SessionIndex
from engram.recall.ranking.exact_match import QUESTION_WORDS_MAX, RARE_ROWS_MAX
from engram.recall.ranking.rank import Ranked, Scored, rank, scored, understand
from tests.recall.conversation import DAY_MS, START_MS, index_of, said


def index(texts: Sequence[str], gap_ms: int = DAY_MS) -> SessionIndex:
    return index_of([said(at, text, when_ms=START_MS + at * gap_ms) for at, text in enumerate(texts)])


def search(indexes: Sequence[SessionIndex], query: str, top_k: int = 10) -> list[Ranked]:
    return rank(indexes, understand(query, START_MS), lambda _: None, top_k, repeats=False)


def order(texts: Sequence[str], query: str) -> list[int]:
    return [hit.ordinal for hit in search([index(texts)], query)]


def scope_of(texts: Sequence[str], query: str) -> Scored:
    return scored([index(texts)], understand(query, START_MS), lambda _: None)


@pytest.mark.parametrize(
    "form", ["{}.{}.{}", "10.{}.{}.{}", "B-{}-{}-{}", "{}.{}({})", "x{}/x{}/x{}.py", "x{}.x{}@x{}.org"]
)
def test_the_same_parts_in_another_order_come_later(form: str) -> None:
    identifiers = [form.format(*parts) for parts in permutations("124")]
    texts = [f"We changed {identifier} on request." for identifier in identifiers]

    assert [order(texts, f"What about {identifier}?")[0] for identifier in identifiers] == list(range(6))


def test_neighbours_that_borrow_from_it_come_later() -> None:
    messages = [
        said(0, "Which address has the database server?"),
        said(1, "It has 10.0.3.71. Is that the one that you mean?", "assistant"),
        said(2, "Yes, that is the address of the database server."),
    ]

    assert search([index_of(messages)], "Is 10.0.3.71 the address of the database server?")[0].ordinal == 1


def test_it_is_found_in_any_session_of_a_scope() -> None:
    indexes = [
        index(["Release 4.2.1 is out."]),
        index(["Hello.", "Release 2.4.1 is out."]),
        index(["Release 1.2.4 is out."]),
    ]

    assert [(hit.place, hit.ordinal) for hit in search(indexes, "v2.4.1", 1)] == [(1, 1)]


def test_it_is_no_repeat_of_hundreds_that_differ_in_their_numbers() -> None:
    texts = [f"The host 10.0.{at // 20}.{at % 20} was restarted." for at in range(400)]

    hits = search([index(texts, 1000)], "Were 10.0.3.7 and 10.0.7.4 restarted?")

    assert {(hit.ordinal, hit.times) for hit in hits[:2]} == {(67, 1), (144, 1)}
    assert [hit.times for hit in hits[2:]] == [398]


def test_repeats_with_the_same_identifier_are_still_one() -> None:
    hits = search([index(["The build of T-118 has failed."] * 5)], "T-118")

    assert [(hit.ordinal, hit.times) for hit in hits] == [(4, 5)]


def test_the_same_comes_first_then_a_longer_then_a_shorter_one() -> None:
    texts = ["See billing/ledger.py", "See src/billing/ledger.py", "See ledger.py", "See ledger/billing.py", "Hi"]

    assert order(texts, "billing/ledger.py") == [0, 1, 2, 3, 4]


def test_a_message_with_both_identifiers_comes_before_those_with_one() -> None:
    texts = ["T-118 went out in 2.4.1, after a long wait and many other things.", "Fixed T-118", "Fixed 2.4.1"]

    assert order(texts, "Was T-118 fixed in 2.4.1?")[0] == 0


def test_its_words_are_still_found() -> None:
    assert order(["Look at src/billing/ledger.py", "Hello", "Good morning"], "ledger")[0] == 0


def test_the_lift_is_explained_and_only_that_of_matching_rows() -> None:
    scope = scope_of(["Room B-204", "Room A-204"], "b-204")

    assert (np.asarray(scope.lifts["identifier"]) > 0).tolist() == [True, False]
    assert sum(scope.lifts.values()) == pytest.approx(scope.scores)


def test_an_identifier_that_many_have_does_not_bury_an_answer_without_it() -> None:
    topics = [f"Node.js {'x' * at}" for at in range(2 * RARE_ROWS_MAX)]
    texts = ["The app listens on port 80.", "My Node.js app needs a port.", *topics]

    assert order(texts, "Which port does my Node.js app listen on?")[:2] == [1, 0]


def test_an_identifier_in_a_pasted_text_lifts_less() -> None:
    lifts = scope_of(["It is utf-8.", "Hello"], "utf-8" + " word" * (10 * QUESTION_WORDS_MAX - 1)).lifts

    assert np.max(lifts["identifier"]) == pytest.approx(0.1)
