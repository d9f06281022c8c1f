"""What of the evidence is in a context is counted as it is, whatever the server tells of the messages in it."""

from dataclasses import dataclass

import pytest

from benchmarks.quality.client import Context
from benchmarks.quality.contexts import coverage_by_budget, measure_context, select_evidence
from benchmarks.quality.data import BenchmarkQuestion, Turn
from benchmarks.quality.results import ContextResult, Evidence

TURNS = [Turn(f"t{place}", "user", f"text {place}", None, f"s{place // 2}") for place in range(6)]


def make_question(*, turns: set[str] | None = None, sessions: set[str] | None = None) -> BenchmarkQuestion:
    return BenchmarkQuestion("q", "kind", "What?", "", None, frozenset(turns or ()), frozenset(sessions or ()))


@dataclass
class FixedContextSource:
    """A memory that has one context."""

    fixed_context: Context

    def context(self, session_id: str, query: str, max_tokens: int, now: str | None) -> Context:
        return self.fixed_context


def make_context_result(
    *, tokens: int = 2_000, included: list[str], whole: list[str] | None = None, ms: float = 1.0, memories: int = 0
) -> ContextResult:
    return ContextResult(
        max_tokens=tokens,
        tokens=9,
        context_ms=ms,
        shown_turn_ids=included,
        whole_turn_ids=whole or [],
        memories_tokens=memories,
    )


def test_evidence_is_found_when_it_is_among_the_first_ten_hits() -> None:
    hits = [[0], *[[]] * 8, [3], [5]]

    result = select_evidence(make_question(turns={"t0", "t3", "t5"}), TURNS, hits)

    assert (result.turn_ids, result.found_ids) == (["t0", "t3", "t5"], ["t0", "t3"])


def test_where_only_sessions_are_named_evidence_is_the_best_hit_in_each() -> None:
    hits = [[4], [1], [0], [5]]

    result = select_evidence(make_question(sessions={"s0", "s1", "s2"}), TURNS, hits)

    assert (result.turn_ids, result.found_ids) == (["t1", "t4"], ["t1", "t4"])


def test_a_question_without_an_answer_has_no_evidence() -> None:
    result = select_evidence(make_question(turns={"t0"})._replace(is_abstention=True), TURNS, [[0]])

    assert (result.turn_ids, result.found_ids) == ([], [])


@pytest.mark.parametrize(
    ("ids", "included"),
    [(frozenset({"m1-2"}), ["t1"]), (frozenset({"m2-1", "m9"}), ["t2"]), (frozenset[str](), []), (None, ["t1", "t2"])],
    ids=["one part", "other", "none", "no ids"],
)
def test_a_turn_is_shown_by_the_ids_of_its_messages_or_by_their_texts(
    ids: frozenset[str] | None, included: list[str]
) -> None:
    memory = FixedContextSource(Context("- user: first\n- user: all of it", ids, 7))
    parts = {"t1": {"m1-1": "first", "m1-2": "second"}, "t2": {"m2-1": "all of it"}, "t3": {"m3-1": "else"}}

    result = measure_context(memory, "s", "What?", None, 2_000, parts)

    assert (result.max_tokens, result.tokens, result.shown_turn_ids, result.whole_turn_ids) == (
        2_000,
        7,
        included,
        ["t2"],
    )


def test_a_text_of_several_lines_is_whole_where_its_lines_are_indented() -> None:
    memory = FixedContextSource(Context("- user: a list:\n    1. tea\n    2. rum", frozenset({"m1"}), 9))

    result = measure_context(memory, "s", "What?", None, 2_000, {"t1": {"m1": "a list:\n1. tea\n2. rum"}})

    assert result.whole_turn_ids == ["t1"]


def test_shares_are_of_the_turns_of_all_questions_by_budget() -> None:
    two = Evidence(turn_ids=["a", "b"], found_ids=["a"])
    one = Evidence(turn_ids=["c", "d"], found_ids=["c", "d"])
    nothing = Evidence(turn_ids=[], found_ids=[])
    small = [
        make_context_result(tokens=1_000, included=["b"]),
        make_context_result(tokens=1_000, included=[], ms=5.0),
        make_context_result(tokens=1_000, included=[]),
    ]
    large = [
        make_context_result(included=["a", "b"], whole=["a"]),
        make_context_result(included=["d"], whole=["d"]),
        make_context_result(included=[], ms=8.0, memories=70),
    ]

    first, second = coverage_by_budget(list(zip((two, one, nothing), zip(small, large, strict=True), strict=True)))

    assert (first.max_tokens, first.shown, first.found_shown, first.p50_ms, first.p99_ms) == (
        1_000,
        0.25,
        0.0,
        1.0,
        5.0,
    )
    assert (second.max_tokens, second.questions, second.evidence, second.found) == (2_000, 2, 4, 3)
    assert (second.shown, second.found_shown, second.found_whole) == (0.75, 0.6667, 0.6667)
    assert (first.unanswered_tokens, second.unanswered_tokens) == (0.0, 70.0)
