from typing import Any

from engram.import_export.importers import mcp_memory

ENTITY = {"type": "entity", "name": "Ann", "entityType": "person", "observations": ["rows on Sundays", "", "sings"]}
RELATION = {"type": "relation", "from": "Ann", "to": "Otter", "relationType": "owns"}


def texts_by_id(record: dict[str, Any]) -> dict[str, str]:
    """Return texts by their ids."""
    assert mcp_memory.matches_format(record)
    [conversation] = mcp_memory.read_record(record)
    return {message.message_id: message.text for message in conversation.messages}


def test_observations_and_relations_are_sentences() -> None:
    assert [*texts_by_id(ENTITY).values()] == ["Ann: rows on Sundays", "Ann: sings"]
    assert [*texts_by_id(RELATION).values()] == ["Ann owns Otter"]


def test_a_graph_in_one_object_is_the_same_as_its_lines() -> None:
    assert texts_by_id({"entities": [ENTITY], "relations": [RELATION]}) == texts_by_id(ENTITY) | texts_by_id(RELATION)


def test_entity_type_is_stored_as_metadata() -> None:
    [conversation] = mcp_memory.read_record(ENTITY)

    assert conversation.messages[0].metadata == {"entity_type": "person"}


def test_observations_may_be_objects() -> None:
    assert [*texts_by_id({**ENTITY, "observations": [{"content": "rows", "at": 5}]}).values()] == ["Ann: rows"]
