from typing import Any

from engram.import_export.importers import mcp_memory

ENTITY = {"type": "entity", "name": "Ann", "entityType": "person", "observations": ["rows on Sundays", "", "sings"]}
RELATION = {"type": "relation", "from": "Ann", "to": "Otter", "relationType": "owns"}


def told(record: dict[str, Any]) -> dict[str, str]:
    """Return texts by their ids."""
    assert mcp_memory.knows(record)
    [conversation] = mcp_memory.read(record)
    return {message.message_id: message.text for message in conversation.messages}


def test_observations_and_relations_are_sentences() -> None:
    assert [*told(ENTITY).values()] == ["Ann: rows on Sundays", "Ann: sings"]
    assert [*told(RELATION).values()] == ["Ann owns Otter"]


def test_a_graph_in_one_object_is_the_same_as_its_lines() -> None:
    assert told({"entities": [ENTITY], "relations": [RELATION]}) == told(ENTITY) | told(RELATION)


def test_what_kind_of_thing_an_entity_is_can_be_filtered_by() -> None:
    [conversation] = mcp_memory.read(ENTITY)

    assert conversation.messages[0].metadata == {"entity_type": "person"}


def test_observations_may_be_objects() -> None:
    assert [*told({**ENTITY, "observations": [{"content": "rows", "at": 5}]}).values()] == ["Ann: rows"]
