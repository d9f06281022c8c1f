"""What goes into a context, and what is left out of it."""

from collections.abc import Sequence

import pytest

from engram.inference.tokens import LineCounts, TokenCounter
from engram.projections.primary.rows import FactRow, MessageRow, SummaryRow
from engram.recall.context.inputs import ContextCandidates, exchanges
from engram.recall.context.packing import Omitted, Packed, pack
from engram.recall.search_types import Hit
from tests.recall.rows import DAY_MS, NOON_MS, TOKENS, fact, hit, listed, message, pieces, summary

WORDS = " ".join(["a sentence of seven plain words more"] * 10)


def material(
    *,
    facts: Sequence[FactRow] = (),
    recent: Sequence[MessageRow] = (),
    hits: Sequence[Hit] = (),
    asked: MessageRow | None = None,
    memories_max: int = 10,
    similarity_threshold: float | None = None,
    summaries: Sequence[SummaryRow] = (),
    reserve: Sequence[Hit] = (),
    task: Sequence[MessageRow] = (),
) -> ContextCandidates:
    return ContextCandidates(
        listed=listed(facts, summaries),
        recent=recent,
        hits=hits,
        asked=asked,
        memories_max=memories_max,
        similarity_threshold=similarity_threshold,
        reserve=reserve,
        task=task,
    )


def packed(wanted: ContextCandidates, max_tokens: int = 8000) -> Packed:
    return pack(wanted, max_tokens, TOKENS)


def test_sections_stand_in_order_apart_by_a_blank_line() -> None:
    wanted = material(
        facts=[fact(1, "Lives in Oslo"), fact(2, "Has a dog")],
        recent=[message(8, "hello"), message(9, "hi there", "assistant")],
        hits=[
            hit(message(3, "later", at_ms=NOON_MS + DAY_MS)),
            hit(message(2, "sooner", name="Melanie", at_ms=NOON_MS)),
        ],
    )

    assert packed(wanted).text == (
        "Core memories:\n- Lives in Oslo\n- Has a dog\n\n"
        "Memories:\n- [2026-05-01] Melanie: sooner\n- [2026-05-02] user: later\n\n"
        "Conversation:\n[2026-05-01] user: hello\nassistant: hi there"
    )


def test_an_empty_section_is_left_out() -> None:
    assert packed(material(recent=[message(1, "hello")])).text == "Conversation:\nuser: hello"
    assert packed(material()).text == ""
    assert packed(material()).tokens == 0


def test_a_budget_of_nothing_shows_nothing_and_names_everything() -> None:
    wanted = material(facts=[fact(1, "x")], recent=[message(9, "y")], hits=[hit(message(1, "z"))])

    nothing = packed(wanted, 0)

    assert nothing.text == ""
    assert [omitted.reason for omitted in nothing.omitted] == ["budget"] * 3


def test_facts_without_a_conversation_fit_any_budget() -> None:
    for max_tokens in range(30):
        assert packed(material(facts=[fact(1, "<|endoftext|>"), fact(2, "Has a dog")]), max_tokens).tokens <= max_tokens


def test_the_newest_core_facts_are_left_out_last() -> None:
    facts = [fact(number, f"{WORDS} {number}") for number in range(4)]

    some = packed(material(facts=facts), 3 * facts[0].tokens)

    assert pieces(some, "core") == facts[2:]
    assert some.omitted == [Omitted("core", row, "budget") for row in facts[:2]]


def test_a_core_fact_that_can_never_fit_does_not_keep_out_the_others() -> None:
    facts = [fact(1, "Lives in Oslo"), fact(2, WORDS * 20), fact(3, "Has a dog")]

    assert pieces(packed(material(facts=facts), 100), "core") == [facts[0], facts[2]]


def test_the_conversation_is_trimmed_from_the_oldest() -> None:
    recent = [message(ordinal, f"{WORDS} {ordinal}") for ordinal in range(10)]

    assert packed(material(recent=recent), 4 * recent[0].tokens).conversation == recent[7:]


def test_a_question_and_its_answer_are_dropped_together() -> None:
    recent = [
        message(0, WORDS),
        message(1, f"{WORDS} 1", "assistant"),
        message(2, f"{WORDS} 2"),
        message(3, f"{WORDS} 3", "assistant"),
    ]

    assert packed(material(recent=recent), 4 * recent[0].tokens).conversation == recent[2:]


def test_what_tools_said_in_between_belongs_to_the_answer() -> None:
    recent = [
        message(0, "question"),
        message(1, "looked up", "tool"),
        message(2, "answer", "assistant"),
        message(3, "an afterthought", "assistant"),
        message(4, "first half"),
        message(5, "second half"),
        message(6, "answer to both", "assistant"),
    ]

    assert [[row.ordinal for row in part] for part in exchanges(recent)] == [[0, 1, 2], [3], [4], [5, 6]]


def test_a_memory_is_not_what_the_conversation_shows() -> None:
    recent = [message(9, "I like tea")]
    hits = [hit(recent[0]), hit(message(3, "I like tea ")), hit(message(4, "I like rye"))]

    shown = packed(material(recent=recent, hits=hits))

    assert shown.memories == [hits[2]]
    assert shown.omitted == [Omitted("memories", found.message, "duplicate") for found in hits[:2]]


def test_a_memory_is_shown_once_however_often_it_was_said() -> None:
    hits = [hit(message(3, "I like tea")), hit(message(1, "I like tea"))]

    shown = packed(material(hits=hits))

    assert shown.memories == hits[:1]
    assert shown.omitted == [Omitted("memories", hits[1].message, "duplicate")]


def test_what_was_asked_is_no_memory_even_when_the_conversation_has_no_room_for_it() -> None:
    question = message(9, WORDS)

    shown = packed(material(recent=[question], hits=[hit(question)], asked=question), 8)

    assert shown.text == ""
    assert shown.omitted[0] == Omitted("memories", question, "duplicate")


def test_what_was_found_stays_in_the_conversation_where_others_have_no_room() -> None:
    recent = [message(1, "My sister is Ann"), message(2, WORDS * 2), message(3, "Who is my sister?")]

    shown = packed(material(recent=recent, hits=[hit(recent[0])], asked=recent[2]), 100)

    assert (shown.conversation, shown.gaps) == ([recent[0], recent[2]], {3})
    assert shown.memories == []


def test_a_memory_that_does_not_fit_makes_way_for_the_next() -> None:
    hits = [hit(message(1, WORDS * 10)), hit(message(2, "I like tea"))]

    shown = packed(material(hits=hits), 100)

    assert shown.memories == hits[1:]
    assert shown.omitted == [Omitted("memories", hits[0].message, "budget")]


def test_no_more_memories_are_shown_than_asked_for() -> None:
    hits = [hit(message(ordinal, f"number {ordinal}")) for ordinal in range(4)]

    shown = packed(material(hits=hits, memories_max=3))

    assert shown.memories == hits[:3]
    assert shown.omitted == [Omitted("memories", hits[3].message, "budget")]


def test_a_long_conversation_leaves_memories_their_share() -> None:
    recent = [message(100 + ordinal, f"{WORDS} {ordinal}") for ordinal in range(20)]
    hits = [hit(message(ordinal, f"I like number {ordinal}")) for ordinal in range(5)]

    shown = packed(material(recent=recent, hits=hits), 600)

    assert len(shown.memories) == 5
    assert recent[-1] in shown.conversation


def test_the_last_exchange_goes_before_memories() -> None:
    recent = [message(8, WORDS), message(9, "Understood.", "assistant")]
    budget = packed(material(recent=recent)).tokens

    shown = packed(material(recent=recent, hits=[hit(message(1, "I like tea"))], asked=recent[0]), budget)

    assert shown.conversation == recent
    assert shown.memories == []


def test_memories_go_before_the_last_exchange_when_the_client_says_what_it_asks() -> None:
    recent = [message(8, WORDS), message(9, "Understood.", "assistant")]
    hits = [hit(message(1, "I like tea"))]

    shown = packed(material(recent=recent, hits=hits), packed(material(recent=recent)).tokens)

    assert shown.memories == hits
    assert [row.text for row in shown.conversation][1:] == ["Understood."]
    assert shown.left_out_tokens.keys() == {8}


def test_a_long_conversation_has_a_tenth_at_least_when_the_client_says_what_it_asks() -> None:
    recent = [message(100 + place, f"{WORDS} {place}") for place in range(20)]
    hits = [hit(message(place, f"{WORDS}, {place}")) for place in range(0, 40, 2)]

    shown = packed(material(recent=recent, hits=hits, memories_max=20), 1300)

    assert [row.ordinal for row in shown.conversation] == [118, 119]


def test_one_long_memory_does_not_keep_out_short_ones_that_were_found_behind_it() -> None:
    long = hit(message(0, WORDS * 5))
    hits = [long, *(hit(message(place, f"I like number {place}")) for place in range(1, 10))]
    budget = long.message.tokens + 70

    assert packed(material(hits=hits), budget).memories == hits[1:]
    assert packed(material(hits=hits[:1]), budget).memories == [long]


def test_of_memories_that_cost_the_same_the_best_are_taken() -> None:
    hits = [hit(message(place, f"{WORDS} {place}")) for place in range(9, 0, -1)]

    shown = packed(material(hits=hits), 3 * hits[0].message.tokens + 60)

    assert sorted(row.message.ordinal for row in shown.memories) == [7, 8, 9]


def test_a_good_hit_in_the_conversation_is_shown_there_and_takes_no_place_of_a_memory() -> None:
    recent = [message(100, "My sister is Ann"), *(message(101 + place, f"{WORDS} {place}") for place in range(4))]
    hits = [hit(recent[0]), *(hit(message(place, f"number {place}")) for place in range(3))]

    shown = packed(material(recent=recent, hits=hits, memories_max=2), 2 * recent[1].tokens + 60)

    assert shown.conversation[0] == recent[0]
    assert shown.memories == hits[1:3]


@pytest.mark.parametrize("budget", range(150, 260, 7))
def test_the_newest_message_is_never_only_a_mark(budget: int) -> None:
    recent = [message(8, WORDS), message(9, f"We ought to {WORDS}", "assistant")]
    hits = [hit(message(place, f"{WORDS[:200]}, {place}")) for place in range(9)]

    shown = packed(material(recent=recent, hits=hits), budget)

    assert all(len(row.text) > len("[…]") for row in shown.conversation)


def test_what_was_found_in_the_conversation_is_whole_where_others_are_shortened() -> None:
    recent = [message(100 + place, f"{WORDS} {place}") for place in range(6)]
    hits = [hit(recent[1]), *(hit(message(place, f"{WORDS}, {place}")) for place in range(20))]

    shown = packed(material(recent=recent, hits=hits, memories_max=20), 700)

    assert recent[1] in shown.conversation
    assert recent[1].ordinal not in shown.left_out_tokens


def test_a_threshold_leaves_out_hits_below_it_and_those_without_a_vector() -> None:
    hits = [
        hit(message(1, "near"), similarity=0.6),
        hit(message(2, "far"), similarity=0.4),
        hit(message(3, "unknown"), similarity=None),
    ]

    assert packed(material(hits=hits)).memories == hits
    strict = packed(material(hits=hits, similarity_threshold=0.6))
    assert strict.memories == hits[:1]
    assert [omitted.reason for omitted in strict.omitted] == ["threshold", "threshold"]


def test_an_estimate_that_was_too_low_costs_no_more_than_it_has_to() -> None:
    recent = [message(ordinal, f"{WORDS} {ordinal}") for ordinal in range(5)]
    whole = packed(material(recent=recent)).tokens
    recent[3] = recent[3]._replace(tokens=recent[3].tokens - 20)

    assert packed(material(recent=recent), whole - 10).conversation == recent[1:]


def test_the_last_message_is_shortened_where_it_has_no_room() -> None:
    recent = [message(0, "hello"), message(1, f"Why does this fail? {WORDS * 10} Nobody knows.")]

    shown = packed(material(recent=recent, task=recent[1:]), 100)

    hello, row = shown.conversation
    assert hello == recent[0]
    assert row.text.startswith("Why does this fail? a sentence")
    assert row.text.endswith("more Nobody knows.")
    assert f" [… {shown.left_out_tokens[1]} tokens left out …] " in row.text
    assert row.tokens + shown.left_out_tokens[1] == recent[1].tokens
    assert 80 < shown.tokens <= 100
    assert shown.omitted == []


def test_what_the_user_said_last_is_shown_however_much_came_after_it() -> None:
    task = message(3, "Find out why the total is wrong.")
    tools = [message(10 + place, f"{place} {WORDS * 10}", "tool") for place in range(20)]

    shown = packed(material(recent=tools, task=[task]), 1000)

    assert shown.conversation[0] == task
    assert shown.conversation[-1].ordinal == 29
    assert shown.text.startswith(
        "Conversation:\nuser: Find out why the total is wrong.\n[… messages left out …]\ntool: "
    )
    assert shown.text.count("messages left out") == 1
    assert 900 < shown.tokens <= 1000


def test_the_newest_of_what_came_after_the_question_is_shown_longest() -> None:
    task = message(0, "Find out why the total is wrong.")
    tools = [message(1 + place, f"{place} {WORDS * 100}", "tool") for place in range(6)]

    shown = packed(material(recent=[task, *tools], task=[task]), 2000)

    lengths = [row.tokens for row in shown.conversation[1:]]
    assert len(lengths) == 6
    assert lengths == sorted(lengths)


def test_a_short_question_is_whole_however_little_room_there_is() -> None:
    task = message(3, "Find out why the total is wrong and fix it, but leave the tests alone.")
    tools = [message(10 + place, f"{place} {WORDS}", "tool") for place in range(20)]
    hits = [hit(message(40 + place, f"The total of {place} is wrong.", session_key=2)) for place in range(20)]

    shown = packed(material(recent=tools, task=[task], hits=hits), 100)

    assert shown.conversation[0] == task
    assert shown.conversation[-1].ordinal == 29
    assert shown.memories
    assert 80 < shown.tokens <= 100


def test_several_messages_of_the_user_in_a_row_are_all_the_question() -> None:
    task = [message(1, "Why does this fail?"), message(2, WORDS * 50), message(3, "Leave the tests alone.")]
    tools = [message(10 + place, WORDS * 5, "tool") for place in range(9)]

    shown = packed(material(recent=tools, task=task), 300)

    assert [row.ordinal for row in shown.conversation][:3] == [1, 2, 3]
    assert 2 in shown.left_out_tokens


def test_core_facts_leave_room_for_what_the_user_said_last() -> None:
    facts = [fact(number, f"{WORDS} {number}") for number in range(20)]
    task = message(9, "What do I like?")

    shown = packed(material(facts=facts, recent=[task], task=[task], asked=task), 500)

    assert shown.conversation == [task]
    assert len(pieces(shown, "core")) > 3


@pytest.mark.thorough
@pytest.mark.parametrize("max_tokens", [12, 16, 25, 40, 64, 100, 1000, 4000])
def test_a_pasted_log_is_shown_by_its_ends_in_any_budget(max_tokens: int) -> None:
    log = "\n".join(f"12:{place % 60:02} GET /{place} 200" for place in range(9_000))
    recent = [message(0, f"Why is it slow?\n{log}\nWhy?"), message(1, log, "tool")]

    shown = packed(material(recent=recent, task=recent[:1], asked=recent[0]), max_tokens)

    assert shown.tokens == TOKENS.count(shown.text) <= max_tokens
    assert shown.text.startswith("Conversation:\nuser: Why")
    assert "left out …]" in shown.text or "[…]" in shown.text


class Recording(TokenCounter):
    """Counts, and keeps what it was asked for."""

    def __init__(self) -> None:
        self.asked: list[str] = []

    def lines(self) -> LineCounts:
        return LineCounts({}, {})

    def count(self, text: str) -> int:
        return TOKENS.count(text)

    def count_line(self, text: str) -> int:
        self.asked.append(text)
        return TOKENS.count_line(text)

    def count_ending(self, text: str, ending: str) -> int:
        return TOKENS.count_ending(text, ending)


@pytest.mark.parametrize("max_tokens", [1000, 2000, 8000])
def test_a_text_is_counted_once_for_a_context(max_tokens: int) -> None:
    recent = [message(100 + place, f"{WORDS} {place}") for place in range(20)]
    hits = [hit(message(place, f"{WORDS}, {place}")) for place in range(10)]
    recording = Recording()

    pack(material(recent=recent, hits=hits), max_tokens, recording)

    assert len(recording.asked) == len(set(recording.asked)) <= 30


def test_a_context_that_fits_to_the_token_is_whole() -> None:
    recent = [message(place, f"{WORDS} {place}{end}") for place, end in enumerate([".", "", "!\n", "?"])]
    wanted = material(facts=[fact(1, "x"), fact(2, WORDS)], recent=recent)
    whole = packed(wanted)

    assert packed(wanted, whole.tokens) == whole
    assert packed(wanted, whole.tokens - 1).omitted != []


def test_memories_that_follow_one_another_are_shown_as_one() -> None:
    rows = [
        message(3, "Where do you row?", name="Ana"),
        message(4, "On the lake.\nMostly.", name="Ben"),
        message(5, "Still?", name="Ana", at_ms=NOON_MS + DAY_MS),
        message(7, "And on the sea.", name="Ben", at_ms=NOON_MS + DAY_MS),
        message(8, "Elsewhere.", name="Eve", at_ms=NOON_MS + DAY_MS, session_key=2),
    ]

    shown = packed(material(hits=[hit(row) for row in rows[::-1]]))

    assert shown.text == (
        "Memories:\n"
        "- [2026-05-01] Ana: Where do you row?\n"
        "  Ben: On the lake.\n    Mostly.\n"
        "- [2026-05-02] Ana: Still?\n"
        "- [2026-05-02] Ben: And on the sea.\n"
        "- [2026-05-02] Eve: Elsewhere."
    )


def test_what_two_sessions_said_at_the_same_time_is_not_mixed() -> None:
    minute_ms = 60_000
    rows = [
        message(place, f"{key} {place}", session_key=key, at_ms=NOON_MS + place * minute_ms)
        for place in range(3)
        for key in (1, 2)
    ]

    shown = packed(material(hits=[hit(row) for row in rows]))

    assert [found.message.text for found in shown.memories] == ["1 0", "1 1", "1 2", "2 0", "2 1", "2 2"]


def test_a_memory_beside_another_one_costs_less() -> None:
    question, answer, other = message(3, "What is it?"), message(4, "Tea it is."), message(7, "Tea it is, too.")
    alone = packed(material(hits=[hit(question), hit(other)])).tokens
    together = packed(material(hits=[hit(question), hit(answer)])).tokens

    assert together < alone - 5
    assert [row.message for row in packed(material(hits=[hit(answer), hit(question)]), together).memories] == [
        question,
        answer,
    ]


def test_a_summary_stands_between_facts_and_memories_with_the_days_that_it_is_about() -> None:
    wanted = material(
        facts=[fact(1, "Lives in Oslo")],
        summaries=[summary(1, "Ann moved.", days=3), summary(2, "She settled.", days=0)],
        hits=[hit(message(2, "I moved"))],
        recent=[message(9, "hello")],
    )

    assert packed(wanted).text == (
        "Core memories:\n- Lives in Oslo\n\n"
        "Summary:\n- [2026-05-01 to 2026-05-04] Ann moved.\n- [2026-05-01] She settled.\n\n"
        "Memories:\n- [2026-05-01] user: I moved\n\n"
        "Conversation:\nuser: hello"
    )


def test_the_newest_summaries_are_left_out_last() -> None:
    summaries = [summary(number, f"{WORDS} {number}") for number in range(4)]

    some = packed(material(summaries=summaries), 2 * summaries[0].tokens + 60)

    assert pieces(some, "summaries") == summaries[2:]
    assert some.omitted == [Omitted("summaries", row, "budget") for row in summaries[:2]]


def test_summaries_leave_most_of_the_room_to_what_was_said() -> None:
    summaries = [summary(number, f"{WORDS} {number}") for number in range(20)]
    recent = [message(100 + place, f"{WORDS} {place}") for place in range(20)]
    hits = [hit(message(place, f"{WORDS}, {place}")) for place in range(10)]

    shown = packed(material(summaries=summaries, recent=recent, hits=hits, asked=recent[-1]), 2000)

    assert 4 <= len(pieces(shown, "summaries")) <= 6
    assert len(shown.memories) >= 5
    assert len(shown.conversation) >= 10


def test_a_question_finds_the_same_memories_beside_summaries_as_without() -> None:
    summaries = [summary(number, f"{WORDS} {number}") for number in range(20)]
    hits = [hit(message(place, f"{WORDS}, {place}")) for place in range(0, 20, 2)]

    shown = packed(material(summaries=summaries, hits=hits), 1000)

    assert shown.memories == packed(material(hits=hits), 900).memories


def test_what_a_summary_tells_is_a_memory_all_the_same() -> None:
    hits = [hit(message(1, "I like tea"))]

    assert packed(material(summaries=[summary(1, "I like tea")], hits=hits)).memories == hits


def test_where_a_memory_has_no_room_one_that_was_found_behind_it_is_shown() -> None:
    hits = [hit(message(1, WORDS * 10)), hit(message(3, "I like tea"))]
    reserve = [hit(message(place, f"I like number {place}")) for place in (5, 7)]

    shown = packed(material(hits=hits, memories_max=2, reserve=reserve), 100)

    assert shown.memories == [hits[1], reserve[0]]
    assert shown.omitted == [Omitted("memories", hits[0].message, "budget")]
    assert packed(material(hits=hits, memories_max=2, reserve=reserve)).memories == hits
