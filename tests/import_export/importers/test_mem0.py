from typing import Any

import pytest

from engram.import_export.importers import mem0
from engram.import_export.importers.conversation import ForeignConversation, ForeignMessage
from engram.import_export.importers.metadata import LOST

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
    assert mem0.knows(record)
    [conversation] = mem0.read(record)
    return conversation


def test_a_memory_is_a_message_in_the_session_of_its_user() -> None:
    said = ForeignMessage(
        message_id="9f0c",
        role="user",
        text="Rows on Sundays",
        at_ms=1_777_626_000_000,
        metadata={"categories": ("sport",), "place": "lake", "tags": ("boat", 2)},
    )

    assert read() == ForeignConversation(session_id="mem0", is_of_user=True, user_id="ann", messages=[said])


def test_a_memory_that_was_changed_since_is_another_message() -> None:
    changed = read(memory="Rows on Mondays", updated_at="2026-05-02T09:00:00Z").messages[0]

    assert changed.message_id == "9f0c-1777712400000"
    assert changed.at_ms == 1_777_712_400_000


def test_a_memory_of_an_agent_has_no_user() -> None:
    conversation = read(user_id=None, agent_id="cook")

    assert (conversation.session_id, conversation.owner, conversation.user_id) == ("mem0", "cook", None)


def test_metadata_that_cannot_be_stored_is_named() -> None:
    conversation = read(metadata={"place": "lake", "more": {"deep": 1}, "mixed": [1, {}], "": "x", "big": "x" * 20_000})

    assert conversation.messages[0].metadata == {"categories": ("sport",), "place": "lake"}
    assert conversation.left_out == {LOST: 4}


def test_how_things_are_related_is_told() -> None:
    relations = [{"source": "Ann", "relationship": "rows_on", "target": "the lake"}]
    assert mem0.knows({"relations": relations})

    [conversation] = mem0.read({"relations": relations})

    assert [message.text for message in conversation.messages] == ["Ann rows_on the lake"]


@pytest.mark.parametrize(("memories", "hints"), [(19, 0), (20, 1), (21, 0)])
def test_as_many_memories_as_a_page_has_are_noticed(memories: int, hints: int) -> None:
    found = mem0.read_all({**MEMORY, "id": str(number)} for number in range(memories))

    assert sum(1 for conversation in found if "top_k" in conversation.hint) == hints
