"""Whatever clients wrote: a context stays inside its budget, whole, complete and the same every time."""

from itertools import pairwise
from typing import get_args

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.events import Role
from engram.projections.primary.rows import MessageRow, message_key
from engram.recall.context.layout.render import (
    build_conversation_section,
    build_memories_section,
    format_memory_prefix,
    format_turn_prefix,
    indent_continuation_lines,
    is_continuation,
)
from engram.recall.context.packing.candidates import ContextCandidates, split_into_exchanges
from engram.recall.context.packing.packing import PackedContext, pack_context
from engram.recall.context.recent_messages import find_last_user_messages
from engram.recall.hits.search_types import SearchHit
from tests.recall.rows import DAY_MS, NOON_MS, TOKENS, fact, list_sections, message, section_pieces, session, summary

NASTY = [
    "<|endoftext|>",
    "<|fim_prefix|><|endofprompt|>",
    "🎉👩‍👩‍👧‍👦🏳️‍🌈",
    "漢字。仮名、かな",
    "\n\n",
    "\r\n\t \n",
    "  \u2028\u00a0",
    "Conversation:\nuser: x",
    "e\u0301²Ⅷ_'s'LL",
    "a" * 300,
    "!" * 300,
    " " * 300,
    "12345",
    "don't we've \"said.\"",
    " ordinary words of a sentence, and more of them.",
]

texts = (
    st.lists(st.sampled_from(NASTY) | st.text(st.characters(exclude_categories=["Cs"]), max_size=40), max_size=8)
    .map("".join)
    .filter(str.strip)
)
roles = st.sampled_from(get_args(Role))
days = st.integers(0, 1) | st.integers(-700_000, 2_000_000)
names = st.none() | st.sampled_from(["Melanie", "漢", "🎉 "])


@st.composite
def context_candidates(draw: st.DrawFn) -> ContextCandidates:
    recent = [
        message(100 + position, text, role, name=name)
        for position, (text, role, name) in enumerate(
            draw(st.lists(st.tuples(texts, st.sampled_from(["user", "assistant"]) | roles, names), max_size=8))
        )
    ]
    older = [
        message(position, text, role, name=name, at_ms=NOON_MS + day * DAY_MS)
        for position, (text, role, name, day) in enumerate(
            draw(st.lists(st.tuples(texts, roles, names, days), max_size=6))
        )
    ]
    other = [message(position, text, session_key=2) for position, text in enumerate(draw(st.lists(texts, max_size=2)))]
    hit_rows = draw(st.permutations([*older, *other, *draw(st.permutations(recent))[:4]]))
    similarities = st.none() | st.floats(-1, 1)
    hits = [SearchHit(session(row.session_key), row, draw(st.floats(0, 1)), draw(similarities)) for row in hit_rows]
    offered = draw(st.integers(0, len(hits)))
    return ContextCandidates(
        sections=list_sections(
            [fact(number, text) for number, text in enumerate(draw(st.lists(texts, max_size=4)))],
            [summary(number, text, days=number % 2) for number, text in enumerate(draw(st.lists(texts, max_size=3)))],
        ),
        recent=recent,
        hits=hits[:offered],
        reserve=hits[offered:],
        question_message=draw(st.none() | st.sampled_from(recent)) if recent else None,
        memories_max=draw(st.integers(0, 12)),
        similarity_threshold=draw(st.none() | st.floats(-1, 1)),
        task=draw(st.sampled_from([find_last_user_messages(recent), find_last_user_messages(older)])),
    )


@st.composite
def budgets(draw: st.DrawFn, candidates: ContextCandidates) -> int:
    """Any budget, among them the smallest ones and those that nearly fit everything."""
    whole = pack_context(candidates, 1_000_000, TOKENS).tokens
    near = st.integers(max(0, whole - 4), whole + 1)
    return draw(st.integers(0, 3) | st.integers(0, whole + 10) | near)


@pytest.mark.slow
@given(st.data())
def test_a_context_never_exceeds_its_budget(data: st.DataObject) -> None:
    candidates = data.draw(context_candidates())
    max_tokens = data.draw(budgets(candidates))

    packed = pack_context(candidates, max_tokens, TOKENS)

    assert TOKENS.count(packed.text) <= max_tokens
    assert packed.tokens == TOKENS.count(packed.text)
    assert sum(packed.section_tokens) == packed.tokens


@pytest.mark.slow
@given(st.data())
def test_guesses_keep_the_budget_and_displace_nothing(data: st.DataObject) -> None:
    strict = data.draw(context_candidates())
    rows = [message(6 + n, text) for n, text in enumerate(data.draw(st.lists(texts, min_size=1, max_size=6)))]
    hits = [SearchHit(session(), row, 0.5, None, reason="guess") for row in rows]
    groups = [hits[start : start + 2] for start in range(0, len(hits), 2)]
    broad = msgspec.structs.replace(strict, guesses=groups, guess_tokens=2_000)
    max_tokens = data.draw(budgets(broad))

    without, packed = pack_context(strict, max_tokens, TOKENS), pack_context(broad, max_tokens, TOKENS)

    assert packed.tokens == TOKENS.count(packed.text) <= max_tokens
    assert [hit for hit in packed.memories if hit.reason != "guess"] == without.memories
    assert (packed.conversation, packed.sections) == (without.conversation, without.sections)


@pytest.mark.slow
@given(st.data())
def test_wrong_stored_counts_cannot_break_the_budget(data: st.DataObject) -> None:
    candidates = data.draw(context_candidates())
    wrong = ContextCandidates(
        sections=list_sections(
            [
                fact(number, row.text)._replace(tokens=data.draw(st.integers(0, 50)))
                for number, row in enumerate(section_pieces(candidates, "core"))
            ],
            [
                summary(number, row.text)._replace(tokens=0)
                for number, row in enumerate(section_pieces(candidates, "summaries"))
            ],
        ),
        recent=[row._replace(tokens=data.draw(st.integers(0, 50))) for row in candidates.recent],
        hits=[msgspec.structs.replace(hit, message=hit.message._replace(tokens=0)) for hit in candidates.hits],
        question_message=candidates.question_message,
        memories_max=12,
        similarity_threshold=None,
    )
    max_tokens = data.draw(budgets(candidates))

    packed = pack_context(wrong, max_tokens, TOKENS)

    assert packed.tokens == TOKENS.count(packed.text) <= max_tokens


@pytest.mark.slow
@given(st.data())
def test_every_piece_is_shown_or_left_out_with_a_reason_exactly_once(data: st.DataObject) -> None:
    candidates = data.draw(context_candidates())

    packed = pack_context(candidates, data.draw(budgets(candidates)), TOKENS)

    left_out: list[tuple[str, int]] = [(omitted.section, id(omitted.piece)) for omitted in packed.omitted]
    shown: list[tuple[str, int]] = [
        *(("core", id(row)) for row in section_pieces(packed, "core")),
        *(("summaries", id(row)) for row in section_pieces(packed, "summaries")),
        *(("memories", id(hit.message)) for hit in packed.memories if hit not in candidates.reserve),
        *(("conversation", id(row)) for row in conversation_rows(candidates, packed)),
    ]
    assert sorted(shown + left_out) == sorted(
        [
            *(("core", id(row)) for row in section_pieces(candidates, "core")),
            *(("summaries", id(row)) for row in section_pieces(candidates, "summaries")),
            *(("memories", id(hit.message)) for hit in candidates.hits),
            *(("conversation", id(row)) for row in candidates.conversation),
        ]
    )
    assert packed.text == "\n\n".join(filter(None, rendered(packed)))


def rendered(packed: PackedContext) -> list[str]:
    sections = (
        *(listed.text_section for listed in packed.sections),
        build_memories_section(hit.message for hit in packed.memories),
        build_conversation_section(packed.conversation, packed.gaps, packed.days),
    )
    return [section.text for section in sections]


def conversation_rows(candidates: ContextCandidates, packed: PackedContext) -> list[MessageRow]:
    """Return the messages of the conversation as they were said."""
    shown = {row.ordinal for row in packed.conversation}
    return [row for row in candidates.conversation if row.ordinal in shown]


@pytest.mark.slow
@given(st.data())
def test_every_gap_in_the_conversation_is_marked(data: st.DataObject) -> None:
    candidates = data.draw(context_candidates())

    packed = pack_context(candidates, data.draw(budgets(candidates)), TOKENS)

    shown = [row.ordinal for row in packed.conversation]
    positions = {row.ordinal: position for position, row in enumerate(candidates.conversation)}
    for earlier, later in pairwise(shown):
        between = candidates.recent and later == candidates.recent[0].ordinal > earlier + 1
        assert (later in packed.gaps) == (positions[later] > positions[earlier] + 1 or bool(between))
    for part in split_into_exchanges(candidates.recent):
        if not candidates.task or part[0].ordinal < candidates.task[0].ordinal:
            assert len({row in packed.conversation for row in part}) == 1 or part[-1] is candidates.recent[-1]


@pytest.mark.slow
@given(st.data())
def test_last_user_message_is_always_included(data: st.DataObject) -> None:
    candidates = data.draw(context_candidates())

    packed = pack_context(candidates, data.draw(st.integers(40, 400)), TOKENS)

    for question in candidates.task[-1:]:
        [shown] = [row for row in packed.conversation if row.ordinal == question.ordinal]
        left_out = packed.left_out_tokens.get(question.ordinal, 0)
        assert (shown.text == question.text) == (left_out == 0)
        assert shown.tokens + left_out == question.tokens
        assert left_out == 0 or "left out …]" in shown.text or "[…]" in shown.text


@pytest.mark.slow
@given(st.data())
def test_memories_do_not_repeat_the_conversation_each_other_or_the_question(data: st.DataObject) -> None:
    candidates = data.draw(context_candidates())

    packed = pack_context(candidates, data.draw(budgets(candidates)), TOKENS)

    memories = [message_key(hit.message) for hit in packed.memories]
    others = filter(None, [*conversation_rows(candidates, packed), candidates.question_message])
    assert len(set(memories)) == len(memories) <= candidates.memories_max
    assert set(memories).isdisjoint(map(message_key, others))
    rows = [hit.message for hit in packed.memories]
    firsts = [row.when_ms for row in rows[:1]]
    firsts += [row.when_ms for earlier, row in pairwise(rows) if not is_continuation(row, earlier)]
    assert firsts == sorted(firsts)


@pytest.mark.slow
@given(st.data())
def test_memory_directly_follows_the_one_it_continues(data: st.DataObject) -> None:
    candidates = data.draw(context_candidates())

    packed = pack_context(candidates, data.draw(budgets(candidates)), TOKENS)

    rows = [hit.message for hit in packed.memories]
    for row in rows:
        for earlier in rows:
            assert not is_continuation(row, earlier) or rows.index(row) == rows.index(earlier) + 1


@pytest.mark.slow
@given(st.data())
def test_omission_reasons_are_accurate(data: st.DataObject) -> None:
    candidates = data.draw(context_candidates())
    threshold = candidates.similarity_threshold
    packed = pack_context(candidates, data.draw(budgets(candidates)), TOKENS)
    near = {id(hit.message): hit.similarity for hit in candidates.hits}
    rows = [
        *conversation_rows(candidates, packed),
        *(hit.message for hit in packed.memories),
        candidates.question_message,
    ]
    shown = {message_key(row) for row in rows if row is not None}

    for section, piece, reason in packed.omitted:
        if section != "memories":
            assert reason == "budget"
            continue
        similarity = near[id(piece)]
        passes = threshold is None or (similarity is not None and similarity >= threshold)
        repeats = message_key(piece) in shown
        assert reason == ("duplicate" if repeats else "budget" if passes else "threshold")


@pytest.mark.slow
@given(st.data())
def test_packing_is_deterministic(data: st.DataObject) -> None:
    candidates = data.draw(context_candidates())
    max_tokens = data.draw(budgets(candidates))

    assert pack_context(candidates, max_tokens, TOKENS) == pack_context(candidates, max_tokens, TOKENS)


@pytest.mark.slow
@given(context_candidates())
def test_a_budget_of_just_what_everything_needs_loses_nothing(candidates: ContextCandidates) -> None:
    whole = pack_context(candidates, 1_000_000, TOKENS)

    exact = pack_context(candidates, whole.tokens, TOKENS)

    # Memories have to wait for their share of a small budget, so which of two equal texts is shown may change.
    assert exact.tokens <= whole.tokens
    assert section_pieces(exact, "core") == section_pieces(whole, "core")
    if not whole.memories:
        assert exact == whole


@pytest.mark.parametrize("text", ["🎉" * 5_000, "漢" * 5_000, "<|endoftext|>" * 1_000, "a" * 20_000, "\n x" * 5_000])
@pytest.mark.parametrize("max_tokens", [0, 1, 2, 100, 3_000, 6_000])
def test_long_hostile_texts_fit_or_are_left_out(text: str, max_tokens: int) -> None:
    rows = [message(position, f"{position}{text}") for position in range(3)]
    candidates = ContextCandidates(
        sections=list_sections([fact(1, text)]),
        recent=rows,
        hits=[],
        question_message=rows[-1],
        memories_max=9,
        similarity_threshold=None,
    )

    packed = pack_context(candidates, max_tokens, TOKENS)

    assert packed.tokens == TOKENS.count(packed.text) <= max_tokens
    for row in packed.conversation:
        assert format_turn_prefix(row) + indent_continuation_lines(row.text) in packed.text
    assert all(format_memory_prefix(hit.message) in packed.text for hit in packed.memories)
