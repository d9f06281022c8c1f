"""What a client gets of a context that has summaries."""

import msgspec

from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.packing.packing import pack_context
from engram.recall.context.packing.response import Context, build_context_response
from tests.recall.rows import TOKENS, fact, hit, list_sections, message, summary


def make_response(max_tokens: int) -> Context:
    candidates = ContextCandidates(
        sections=list_sections(
            [fact(1, "Lives in Oslo")],
            [summary(4, "a word " * 100, days=1), summary(5, "Ann moved.", days=2)],
        ),
        recent=[message(9, "What do I like?")],
        hits=[hit(message(1, "I like tea"))],
        question_message=None,
        memories_max=10,
        similarity_threshold=None,
    )
    return build_context_response(
        pack_context(candidates, max_tokens, TOKENS), "s1", max_tokens, 42, degraded=False, context_format="text"
    )


def test_a_summary_item_has_the_time_range_of_its_messages() -> None:
    context = make_response(100)

    assert [part.name for part in context.sections] == ["core", "summaries", "memories", "conversation"]
    assert msgspec.to_builtins(context.sections[1].items) == [
        {
            "id": "s5",
            "tokens": 3,
            "session_id": "s1",
            "index": 5,
            "since": "2026-05-01T12:00:00.000Z",
            "timestamp": "2026-05-03T12:00:00.000Z",
        }
    ]
    assert context.tokens == TOKENS.count(context.context) == sum(part.tokens for part in context.sections)


def test_a_summary_that_does_not_fit_is_listed_as_omitted() -> None:
    assert msgspec.to_builtins(make_response(100).omitted) == [
        {"id": "s4", "section": "summaries", "tokens": TOKENS.count("a word " * 100), "reason": "budget"}
    ]
