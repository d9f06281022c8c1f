"""What goes into a context, and what is left out of it."""

from collections.abc import Sequence

import pytest

from engram.inference.tokens import LineCounts, TokenCounter
from engram.projections.primary.rows import FactRow, MessageRow, SummaryRow
from engram.recall.context.packing.candidates import ContextCandidates, split_into_exchanges
from engram.recall.context.packing.packing import OmittedPiece, PackedContext, pack_context
from engram.recall.hits.search_types import SearchHit
from tests.recall.rows import DAY_MS, NOON_MS, TOKENS, fact, hit, list_sections, message, section_pieces, summary

WORDS = " ".join(["a sentence of seven plain words more"] * 10)


def make_candidates(
    *,
    facts: Sequence[FactRow] = (),
    recent: Sequence[MessageRow] = (),
    hits: Sequence[SearchHit] = (),
    question_message: MessageRow | None = None,
    memories_max: int = 10,
    similarity_threshold: float | None = None,
    summaries: Sequence[SummaryRow] = (),
    reserve: Sequence[SearchHit] = (),
    task: Sequence[MessageRow] = (),
) -> ContextCandidates:
    return ContextCandidates(
        sections=list_sections(facts, summaries),
        recent=recent,
        hits=hits,
        question_message=question_message,
        memories_max=memories_max,
        similarity_threshold=similarity_threshold,
        reserve=reserve,
        task=task,
    )


def pack_candidates(candidates: ContextCandidates, max_tokens: int = 8000) -> PackedContext:
    return pack_context(candidates, max_tokens, TOKENS)


def test_sections_are_in_order_and_separated_by_a_blank_line() -> None:
    candidates = make_candidates(
        facts=[fact(1, "Lives in Oslo"), fact(2, "Has a dog")],
        recent=[message(8, "hello"), message(9, "hi there", "assistant")],
        hits=[
            hit(message(3, "later", at_ms=NOON_MS + DAY_MS)),
            hit(message(2, "sooner", name="Melanie", at_ms=NOON_MS)),
        ],
    )

    assert pack_candidates(candidates).text == (
        "Core memories:\n- Lives in Oslo\n- Has a dog\n\n"
        "Memories:\n- [2026-05-01] Melanie: sooner\n- [2026-05-02] user: later\n\n"
        "Conversation:\n[2026-05-01] user: hello\nassistant: hi there"
    )


def test_an_empty_section_is_left_out() -> None:
    assert pack_candidates(make_candidates(recent=[message(1, "hello")])).text == "Conversation:\nuser: hello"
    assert pack_candidates(make_candidates()).text == ""
    assert pack_candidates(make_candidates()).tokens == 0


def test_a_zero_budget_includes_nothing_and_lists_everything_as_omitted() -> None:
    candidates = make_candidates(facts=[fact(1, "x")], recent=[message(9, "y")], hits=[hit(message(1, "z"))])

    nothing = pack_candidates(candidates, 0)

    assert nothing.text == ""
    assert [omitted.reason for omitted in nothing.omitted] == ["budget"] * 3


def test_facts_without_a_conversation_fit_any_budget() -> None:
    for max_tokens in range(30):
        assert (
            pack_candidates(make_candidates(facts=[fact(1, "<|endoftext|>"), fact(2, "Has a dog")]), max_tokens).tokens
            <= max_tokens
        )


def test_the_newest_core_facts_are_left_out_last() -> None:
    facts = [fact(number, f"{WORDS} {number}") for number in range(4)]

    some = pack_candidates(make_candidates(facts=facts), 3 * facts[0].tokens)

    assert section_pieces(some, "core") == facts[2:]
    assert some.omitted == [OmittedPiece("core", row, "budget") for row in facts[:2]]


def test_a_core_fact_that_can_never_fit_does_not_keep_out_the_others() -> None:
    facts = [fact(1, "Lives in Oslo"), fact(2, WORDS * 20), fact(3, "Has a dog")]

    assert section_pieces(pack_candidates(make_candidates(facts=facts), 100), "core") == [facts[0], facts[2]]


def test_the_conversation_is_trimmed_from_the_oldest() -> None:
    recent = [message(ordinal, f"{WORDS} {ordinal}") for ordinal in range(10)]

    assert pack_candidates(make_candidates(recent=recent), 4 * recent[0].tokens).conversation == recent[7:]


def test_a_question_and_its_answer_are_dropped_together() -> None:
    recent = [
        message(0, WORDS),
        message(1, f"{WORDS} 1", "assistant"),
        message(2, f"{WORDS} 2"),
        message(3, f"{WORDS} 3", "assistant"),
    ]

    assert pack_candidates(make_candidates(recent=recent), 4 * recent[0].tokens).conversation == recent[2:]


def test_tool_messages_between_question_and_answer_belong_to_the_exchange() -> None:
    recent = [
        message(0, "question"),
        message(1, "looked up", "tool"),
        message(2, "answer", "assistant"),
        message(3, "an afterthought", "assistant"),
        message(4, "first half"),
        message(5, "second half"),
        message(6, "answer to both", "assistant"),
    ]

    assert [[row.ordinal for row in part] for part in split_into_exchanges(recent)] == [[0, 1, 2], [3], [4], [5, 6]]


def test_a_message_in_the_conversation_is_not_repeated_as_a_memory() -> None:
    recent = [message(9, "I like tea")]
    hits = [hit(recent[0]), hit(message(3, "I like tea ")), hit(message(4, "I like rye"))]

    context = pack_candidates(make_candidates(recent=recent, hits=hits))

    assert context.memories == hits[1:]
    assert context.omitted == [OmittedPiece("memories", recent[0], "duplicate")]


def test_a_memory_is_shown_as_often_as_it_was_said() -> None:
    hits = [hit(message(3, "I like tea")), hit(message(1, "I like tea"))]

    context = pack_candidates(make_candidates(hits=hits))

    assert context.memories == hits[::-1]
    assert context.omitted == []


def test_the_question_is_never_a_memory_even_if_the_conversation_omits_it() -> None:
    question = message(9, WORDS)

    context = pack_candidates(make_candidates(recent=[question], hits=[hit(question)], question_message=question), 8)

    assert context.text == ""
    assert context.omitted[0] == OmittedPiece("memories", question, "duplicate")


def test_a_hit_stays_in_the_conversation_when_other_messages_are_dropped() -> None:
    recent = [message(1, "My sister is Ann"), message(2, WORDS * 2), message(3, "Who is my sister?")]

    context = pack_candidates(make_candidates(recent=recent, hits=[hit(recent[0])], question_message=recent[2]), 100)

    assert (context.conversation, context.gaps) == ([recent[0], recent[2]], {3})
    assert context.memories == []


def test_a_memory_that_does_not_fit_makes_way_for_the_next() -> None:
    hits = [hit(message(1, WORDS * 10)), hit(message(2, "I like tea"))]

    context = pack_candidates(make_candidates(hits=hits), 100)

    assert context.memories == hits[1:]
    assert context.omitted == [OmittedPiece("memories", hits[0].message, "budget")]


def test_no_more_memories_are_shown_than_asked_for() -> None:
    hits = [hit(message(ordinal, f"number {ordinal}")) for ordinal in range(4)]

    context = pack_candidates(make_candidates(hits=hits, memories_max=3))

    assert context.memories == hits[:3]
    assert context.omitted == [OmittedPiece("memories", hits[3].message, "budget")]


def test_a_long_conversation_leaves_memories_their_share() -> None:
    recent = [message(100 + ordinal, f"{WORDS} {ordinal}") for ordinal in range(20)]
    hits = [hit(message(ordinal, f"I like number {ordinal}")) for ordinal in range(5)]

    context = pack_candidates(make_candidates(recent=recent, hits=hits), 600)

    assert len(context.memories) == 5
    assert recent[-1] in context.conversation


def test_the_last_exchange_goes_before_memories() -> None:
    recent = [message(8, WORDS), message(9, "Understood.", "assistant")]
    budget = pack_candidates(make_candidates(recent=recent)).tokens

    context = pack_candidates(
        make_candidates(recent=recent, hits=[hit(message(1, "I like tea"))], question_message=recent[0]), budget
    )

    assert context.conversation == recent
    assert context.memories == []


def test_memories_go_before_the_last_exchange_with_an_explicit_query() -> None:
    recent = [message(8, WORDS), message(9, "Understood.", "assistant")]
    hits = [hit(message(1, "I like tea"))]

    context = pack_candidates(
        make_candidates(recent=recent, hits=hits), pack_candidates(make_candidates(recent=recent)).tokens
    )

    assert context.memories == hits
    assert [row.text for row in context.conversation][1:] == ["Understood."]
    assert context.left_out_tokens.keys() == {8}


def test_a_long_conversation_keeps_a_tenth_of_the_budget_with_an_explicit_query() -> None:
    recent = [message(100 + number, f"{WORDS} {number}") for number in range(20)]
    hits = [hit(message(number, f"{WORDS}, {number}")) for number in range(0, 40, 2)]

    context = pack_candidates(make_candidates(recent=recent, hits=hits, memories_max=20), 1300)

    assert [row.ordinal for row in context.conversation] == [118, 119]


def test_one_long_memory_does_not_keep_out_short_lower_ranked_ones() -> None:
    long = hit(message(0, WORDS * 5))
    hits = [long, *(hit(message(number, f"I like number {number}")) for number in range(1, 10))]
    budget = long.message.tokens + 70

    assert pack_candidates(make_candidates(hits=hits), budget).memories == hits[1:]
    assert pack_candidates(make_candidates(hits=hits[:1]), budget).memories == [long]


def test_of_memories_that_cost_the_same_the_best_are_taken() -> None:
    hits = [hit(message(number, f"{WORDS} {number}")) for number in range(9, 0, -1)]

    context = pack_candidates(make_candidates(hits=hits), 3 * hits[0].message.tokens + 60)

    assert sorted(row.message.ordinal for row in context.memories) == [7, 8, 9]


def test_a_hit_in_the_conversation_does_not_count_as_a_memory() -> None:
    recent = [message(100, "My sister is Ann"), *(message(101 + number, f"{WORDS} {number}") for number in range(4))]
    hits = [hit(recent[0]), *(hit(message(number, f"number {number}")) for number in range(3))]

    context = pack_candidates(make_candidates(recent=recent, hits=hits, memories_max=2), 2 * recent[1].tokens + 60)

    assert context.conversation[0] == recent[0]
    assert context.memories == hits[1:3]


@pytest.mark.parametrize("budget", range(150, 260, 7))
def test_the_newest_message_is_never_only_a_mark(budget: int) -> None:
    recent = [message(8, WORDS), message(9, f"We ought to {WORDS}", "assistant")]
    hits = [hit(message(number, f"{WORDS[:200]}, {number}")) for number in range(9)]

    context = pack_candidates(make_candidates(recent=recent, hits=hits), budget)

    assert all(len(row.text) > len("[…]") for row in context.conversation)


def test_a_hit_in_the_conversation_stays_whole_when_others_are_shortened() -> None:
    recent = [message(100 + number, f"{WORDS} {number}") for number in range(6)]
    hits = [hit(recent[1]), *(hit(message(number, f"{WORDS}, {number}")) for number in range(20))]

    context = pack_candidates(make_candidates(recent=recent, hits=hits, memories_max=20), 700)

    assert recent[1] in context.conversation
    assert recent[1].ordinal not in context.left_out_tokens


def test_a_threshold_leaves_out_hits_below_it_and_those_without_a_vector() -> None:
    hits = [
        hit(message(1, "near"), similarity=0.6),
        hit(message(2, "far"), similarity=0.4),
        hit(message(3, "unknown"), similarity=None),
    ]

    assert pack_candidates(make_candidates(hits=hits)).memories == hits
    strict = pack_candidates(make_candidates(hits=hits, similarity_threshold=0.6))
    assert strict.memories == hits[:1]
    assert [omitted.reason for omitted in strict.omitted] == ["threshold", "threshold"]


def test_an_estimate_that_was_too_low_costs_no_more_than_it_has_to() -> None:
    recent = [message(ordinal, f"{WORDS} {ordinal}") for ordinal in range(5)]
    whole = pack_candidates(make_candidates(recent=recent)).tokens
    recent[3] = recent[3]._replace(tokens=recent[3].tokens - 20)

    assert pack_candidates(make_candidates(recent=recent), whole - 10).conversation == recent[1:]


def test_the_last_message_is_shortened_when_it_does_not_fit() -> None:
    recent = [message(0, "hello"), message(1, f"Why does this fail? {WORDS * 10} Nobody knows.")]

    context = pack_candidates(make_candidates(recent=recent, task=recent[1:]), 100)

    hello, row = context.conversation
    assert hello == recent[0]
    assert row.text.startswith("Why does this fail? a sentence")
    assert row.text.endswith("more Nobody knows.")
    assert f" [… {context.left_out_tokens[1]} tokens left out …] " in row.text
    assert row.tokens + context.left_out_tokens[1] == recent[1].tokens
    assert 80 < context.tokens <= 100
    assert context.omitted == []


def test_what_the_user_said_last_is_shown_however_much_came_after_it() -> None:
    task = message(3, "Find out why the total is wrong.")
    tools = [message(10 + number, f"{number} {WORDS * 10}", "tool") for number in range(20)]

    context = pack_candidates(make_candidates(recent=tools, task=[task]), 1000)

    assert context.conversation[0] == task
    assert context.conversation[-1].ordinal == 29
    assert context.text.startswith(
        "Conversation:\nuser: Find out why the total is wrong.\n[… messages left out …]\ntool: "
    )
    assert context.text.count("messages left out") == 1
    assert 900 < context.tokens <= 1000


def test_the_newest_message_after_the_question_is_shortened_least() -> None:
    task = message(0, "Find out why the total is wrong.")
    tools = [message(1 + number, f"{number} {WORDS * 100}", "tool") for number in range(6)]

    context = pack_candidates(make_candidates(recent=[task, *tools], task=[task]), 2000)

    lengths = [row.tokens for row in context.conversation[1:]]
    assert len(lengths) == 6
    assert lengths == sorted(lengths)


def test_a_short_question_stays_whole_in_a_small_budget() -> None:
    task = message(3, "Find out why the total is wrong and fix it, but leave the tests alone.")
    tools = [message(10 + number, f"{number} {WORDS}", "tool") for number in range(20)]
    hits = [hit(message(40 + number, f"The total of {number} is wrong.", session_key=2)) for number in range(20)]

    context = pack_candidates(make_candidates(recent=tools, task=[task], hits=hits), 100)

    assert context.conversation[0] == task
    assert context.conversation[-1].ordinal == 29
    assert context.memories
    assert 80 < context.tokens <= 100


def test_several_messages_of_the_user_in_a_row_are_all_the_question() -> None:
    task = [message(1, "Why does this fail?"), message(2, WORDS * 50), message(3, "Leave the tests alone.")]
    tools = [message(10 + number, WORDS * 5, "tool") for number in range(9)]

    context = pack_candidates(make_candidates(recent=tools, task=task), 300)

    assert [row.ordinal for row in context.conversation][:3] == [1, 2, 3]
    assert 2 in context.left_out_tokens


def test_core_facts_leave_budget_for_the_users_last_message() -> None:
    facts = [fact(number, f"{WORDS} {number}") for number in range(20)]
    task = message(9, "What do I like?")

    context = pack_candidates(make_candidates(facts=facts, recent=[task], task=[task], question_message=task), 500)

    assert context.conversation == [task]
    assert len(section_pieces(context, "core")) > 3


@pytest.mark.slow
@pytest.mark.parametrize("max_tokens", [12, 16, 25, 40, 64, 100, 1000, 4000])
def test_a_pasted_log_is_shown_by_its_ends_in_any_budget(max_tokens: int) -> None:
    log = "\n".join(f"12:{number % 60:02} GET /{number} 200" for number in range(9_000))
    recent = [message(0, f"Why is it slow?\n{log}\nWhy?"), message(1, log, "tool")]

    context = pack_candidates(make_candidates(recent=recent, task=recent[:1], question_message=recent[0]), max_tokens)

    assert context.tokens == TOKENS.count(context.text) <= max_tokens
    assert context.text.startswith("Conversation:\nuser: Why")
    assert "left out …]" in context.text or "[…]" in context.text


class RecordingTokenCounter(TokenCounter):
    """Counts, and keeps what it was asked for."""

    def __init__(self) -> None:
        self.counted_texts: list[str] = []

    def line_cache(self) -> LineCounts:
        return LineCounts({}, {})

    def count(self, text: str) -> int:
        return TOKENS.count(text)

    def count_line(self, text: str) -> int:
        self.counted_texts.append(text)
        return TOKENS.count_line(text)

    def count_ending_delta(self, text: str, ending: str) -> int:
        return TOKENS.count_ending_delta(text, ending)


@pytest.mark.parametrize("max_tokens", [1000, 2000, 8000])
def test_a_text_is_counted_once_for_a_context(max_tokens: int) -> None:
    recent = [message(100 + number, f"{WORDS} {number}") for number in range(20)]
    hits = [hit(message(number, f"{WORDS}, {number}")) for number in range(10)]
    recording = RecordingTokenCounter()

    pack_context(make_candidates(recent=recent, hits=hits), max_tokens, recording)

    assert len(recording.counted_texts) == len(set(recording.counted_texts)) <= 30


def test_a_context_that_fits_to_the_token_is_whole() -> None:
    recent = [message(number, f"{WORDS} {number}{end}") for number, end in enumerate([".", "", "!\n", "?"])]
    candidates = make_candidates(facts=[fact(1, "x"), fact(2, WORDS)], recent=recent)
    whole = pack_candidates(candidates)

    assert pack_candidates(candidates, whole.tokens) == whole
    assert pack_candidates(candidates, whole.tokens - 1).omitted != []


def test_memories_that_follow_one_another_are_shown_as_one() -> None:
    rows = [
        message(3, "Where do you row?", name="Ana"),
        message(4, "On the lake.\nMostly.", name="Ben"),
        message(5, "Still?", name="Ana", at_ms=NOON_MS + DAY_MS),
        message(7, "And on the sea.", name="Ben", at_ms=NOON_MS + DAY_MS),
        message(8, "Elsewhere.", name="Eve", at_ms=NOON_MS + DAY_MS, session_key=2),
    ]

    context = pack_candidates(make_candidates(hits=[hit(row) for row in rows[::-1]]))

    assert context.text == (
        "Memories:\n"
        "- [2026-05-01] Ana: Where do you row?\n"
        "  Ben: On the lake.\n    Mostly.\n"
        "- [2026-05-02] Ana: Still?\n"
        "- [2026-05-02] Ben: And on the sea.\n"
        "- [2026-05-02] Eve: Elsewhere."
    )


def test_simultaneous_messages_of_two_sessions_are_not_interleaved() -> None:
    minute_ms = 60_000
    rows = [
        message(number, f"{key} {number}", session_key=key, at_ms=NOON_MS + number * minute_ms)
        for number in range(3)
        for key in (1, 2)
    ]

    context = pack_candidates(make_candidates(hits=[hit(row) for row in rows]))

    assert [each.message.text for each in context.memories] == ["1 0", "1 1", "1 2", "2 0", "2 1", "2 2"]


def test_a_memory_beside_another_one_costs_less() -> None:
    question, answer, other = message(3, "What is it?"), message(4, "Tea it is."), message(7, "Tea it is, too.")
    alone = pack_candidates(make_candidates(hits=[hit(question), hit(other)])).tokens
    together = pack_candidates(make_candidates(hits=[hit(question), hit(answer)])).tokens

    assert together < alone - 5
    assert [
        row.message for row in pack_candidates(make_candidates(hits=[hit(answer), hit(question)]), together).memories
    ] == [
        question,
        answer,
    ]


def test_a_summary_stands_between_facts_and_memories_with_the_days_that_it_is_about() -> None:
    candidates = make_candidates(
        facts=[fact(1, "Lives in Oslo")],
        summaries=[summary(1, "Ann moved.", days=3), summary(2, "She settled.", days=0)],
        hits=[hit(message(2, "I moved"))],
        recent=[message(9, "hello")],
    )

    assert pack_candidates(candidates).text == (
        "Core memories:\n- Lives in Oslo\n\n"
        "Summary:\n- [2026-05-01 to 2026-05-04] Ann moved.\n- [2026-05-01] She settled.\n\n"
        "Memories:\n- [2026-05-01] user: I moved\n\n"
        "Conversation:\nuser: hello"
    )


def test_the_newest_summaries_are_left_out_last() -> None:
    summaries = [summary(number, f"{WORDS} {number}") for number in range(4)]

    some = pack_candidates(make_candidates(summaries=summaries), 2 * summaries[0].tokens + 60)

    assert section_pieces(some, "summaries") == summaries[2:]
    assert some.omitted == [OmittedPiece("summaries", row, "budget") for row in summaries[:2]]


def test_summaries_leave_most_of_the_budget_to_messages() -> None:
    summaries = [summary(number, f"{WORDS} {number}") for number in range(20)]
    recent = [message(100 + position, f"{WORDS} {position}") for position in range(20)]
    hits = [hit(message(position, f"{WORDS}, {position}")) for position in range(10)]

    context = pack_candidates(
        make_candidates(summaries=summaries, recent=recent, hits=hits, question_message=recent[-1]), 2000
    )

    assert 4 <= len(section_pieces(context, "summaries")) <= 6
    assert len(context.memories) >= 5
    assert len(context.conversation) >= 10


def test_a_question_finds_the_same_memories_beside_summaries_as_without() -> None:
    summaries = [summary(number, f"{WORDS} {number}") for number in range(20)]
    hits = [hit(message(position, f"{WORDS}, {position}")) for position in range(0, 20, 2)]

    context = pack_candidates(make_candidates(summaries=summaries, hits=hits), 1000)

    assert context.memories == pack_candidates(make_candidates(hits=hits), 900).memories


def test_a_summarized_message_can_still_be_a_memory() -> None:
    hits = [hit(message(1, "I like tea"))]

    assert pack_candidates(make_candidates(summaries=[summary(1, "I like tea")], hits=hits)).memories == hits


def test_a_reserve_hit_replaces_a_memory_that_does_not_fit() -> None:
    hits = [hit(message(1, WORDS * 10)), hit(message(3, "I like tea"))]
    reserve = [hit(message(number, f"I like number {number}")) for number in (5, 7)]

    context = pack_candidates(make_candidates(hits=hits, memories_max=2, reserve=reserve), 100)

    assert context.memories == [hits[1], reserve[0]]
    assert context.omitted == [OmittedPiece("memories", hits[0].message, "budget")]
    assert pack_candidates(make_candidates(hits=hits, memories_max=2, reserve=reserve)).memories == hits
