from typing import Any

import pytest

from engram.import_export.importers import mem0
from engram.import_export.importers.conversation import ForeignConversation, ForeignMessage
from engram.import_export.importers.metadata import DROPPED_METADATA_REASON

MEMORY = {
    "id": "9f0c",
    "memory": "Rows on Sundays",
    "user_id": "ann",
    "created_at": "2026-05-01T09:00:00Z",
    "updated_at": None,
    "metadata": {"place": "lake", "tags": ["boat", 2], "nothing": None},
    "categories": ["sport"],
}


def read(**changed: Any) -> ForeignConversation:
    record = {**MEMORY, **changed}
    assert mem0.matches_format(record)
    [conversation] = mem0.read_record(record)
    return conversation


def test_a_memory_is_a_message_in_the_session_of_its_user() -> None:
    expected = ForeignMessage(
        message_id="9f0c",
        role="user",
        text="Rows on Sundays",
        at_ms=1_777_626_000_000,
        metadata={"categories": ("sport",), "place": "lake", "tags": ("boat", 2)},
    )

    assert read() == ForeignConversation(session_id="mem0", is_of_user=True, user_id="ann", messages=[expected])


def test_a_memory_that_was_changed_since_is_another_message() -> None:
    changed = read(memory="Rows on Mondays", updated_at="2026-05-02T09:00:00Z").messages[0]

    assert changed.message_id == "9f0c-1777712400000"
    assert changed.at_ms == 1_777_712_400_000


def test_a_memory_of_an_agent_has_no_user() -> None:
    conversation = read(user_id=None, agent_id="cook")

    assert (conversation.session_id, conversation.owner, conversation.user_id) == ("mem0", "cook", None)


def test_unstorable_metadata_is_counted() -> None:
    conversation = read(metadata={"place": "lake", "more": {"deep": 1}, "mixed": [1, {}], "": "x", "big": "x" * 20_000})

    assert conversation.messages[0].metadata == {"categories": ("sport",), "place": "lake"}
    assert conversation.left_out == {DROPPED_METADATA_REASON: 4}


def test_relations_become_messages() -> None:
    relations = [{"source": "Ann", "relationship": "rows_on", "target": "the lake"}]
    assert mem0.matches_format({"relations": relations})

    [conversation] = mem0.read_record({"relations": relations})

    assert [message.text for message in conversation.messages] == ["Ann rows_on the lake"]


@pytest.mark.parametrize(("memories", "hints"), [(19, 0), (20, 1), (21, 0)])
def test_exactly_one_page_of_memories_gives_a_hint(memories: int, hints: int) -> None:
    conversations = mem0.read_records({**MEMORY, "id": str(number)} for number in range(memories))

    assert sum(1 for conversation in conversations if "top_k" in conversation.hint) == hints
