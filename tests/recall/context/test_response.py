"""What a client gets of a context that has summaries."""

import msgspec
import pytest

from engram.recall.context.inputs import ContextCandidates
from engram.recall.context.packing import pack
from engram.recall.context.response import Context, ContextFormat, answer
from tests.recall.rows import TOKENS, fact, hit, listed, message, summary


def answered(max_tokens: int, form: ContextFormat = "text") -> Context:
    material = ContextCandidates(
        listed=listed(
            [fact(1, "Lives in Oslo")],
            [summary(4, "a word " * 100, days=1), summary(5, "Ann moved.", days=2)],
        ),
        recent=[message(9, "What do I like?")],
        hits=[hit(message(1, "I like tea"))],
        asked=None,
        memories_max=10,
        similarity_threshold=None,
    )
    return answer(pack(material, max_tokens, TOKENS), "s1", max_tokens, 42, degraded=False, form=form)


def test_a_summary_says_of_which_messages_it_is() -> None:
    context = answered(100)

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


def test_a_summary_without_room_is_named_among_what_is_left_out() -> None:
    assert msgspec.to_builtins(answered(100).omitted) == [
        {"id": "s4", "section": "summaries", "tokens": TOKENS.count("a word " * 100), "reason": "budget"}
    ]


@pytest.mark.parametrize("form", ["openai", "anthropic"])
def test_a_model_is_told_summaries_beside_the_conversation(form: ContextFormat) -> None:
    context = answered(100, form)

    assert context.messages is not None
    system = context.messages[0].content if form == "openai" else context.system
    assert system == (
        "Core memories:\n- Lives in Oslo\n\n"
        "Summary:\n- [2026-05-01 to 2026-05-03] Ann moved.\n\n"
        "Memories:\n- [2026-05-01] user: I like tea"
    )
    assert context.context == f"{system}\n\nConversation:\nuser: What do I like?"
