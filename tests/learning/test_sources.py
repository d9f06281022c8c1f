"""A note goes with every message that its words came from."""

import json

import pytest

from engram.events import LEARNED_COLLECTION, NOTES_COLLECTION, MessageDeleted, RecordPut
from tests.api.node import NOW_MS
from tests.learning.conftest import export_from, import_into, start_other_node
from tests.learning.test_imports import build_export

pytestmark = pytest.mark.slow

NOTE = {"text": "The user's psychiatrist is Zwolinski.", "kind": "health", "quote": "yes, he still is"}
OWN_NOTE = {"text": "The user eats no meat.", "kind": "diet", "quote": "I eat no meat"}
MESSAGES = [
    {"id": "a", "role": "assistant", "content": "Is Dr. Zwolinski still the psychiatrist that you see?"},
    {"id": "t", "role": "tool", "content": "42"},
    {"id": "u", "role": "user", "content": "yes, he still is. I eat no meat"},
]


async def write_note(api, node, written_by):
    """Give the user's message its two notes: by today's worker, or as the first release with learning stored them."""
    await api.say("s", *MESSAGES)
    if written_by == "worker":
        api.model.override = lambda _: json.dumps({"notes": [{"message": 1, **each} for each in (NOTE, OWN_NOTE)]})
        await api.learn()
        return
    values = {
        (LEARNED_COLLECTION, "u"): {"version": "old"},
        **{(NOTES_COLLECTION, each["kind"]): {**each, "prompt_version": "notes_v1"} for each in (NOTE, OWN_NOTE)},
    }
    await node.services().recorder.record([
        RecordPut(
            session_id="s", at_ms=NOW_MS, collection=collection, key=key, value=json.dumps(value), message_id="u",
            source_index=(await node.store.session("s", "default")).session_key,
        )
        for (collection, key), value in values.items()
    ])  # fmt: skip


async def list_kinds(api):
    return sorted(note["kind"] for note in await api.notes(query="history=true"))


@pytest.mark.parametrize("written_by", ["worker", "release"])
@pytest.mark.parametrize("is_corrected", [False, True])
async def test_note_goes_with_the_question_and_its_message_is_not_read_again(api, node, written_by, is_corrected):
    await write_note(api, node, written_by)
    [note] = await api.notes(query="kind=health")
    past = f"as_of={node.store.applied_index}"
    if is_corrected:
        await api.call("PATCH", f"/users/ann/notes/{note['id']}", {"text": "Sees a doctor."})
    assert "Zwolinski" in await api.context(query=past)
    calls = len(api.model.prompts)

    await api.call("DELETE", "/sessions/s/messages/a")
    await api.learn()

    assert (await list_kinds(api), len(api.model.prompts)) == (["diet"], calls)
    assert "Zwolinski" not in await api.context(query=past) + (await export_from(api)).decode()


@pytest.mark.parametrize("written_by", ["worker", "release"])
async def test_note_stays_when_a_message_goes_that_gave_it_no_words(api, node, written_by):
    await write_note(api, node, written_by)
    await api.say("s", {"id": "later", "role": "assistant", "content": "Greetings to Zwolinski."})

    for message_id in ("t", "later"):
        await api.call("DELETE", f"/sessions/s/messages/{message_id}")

    assert await list_kinds(api) == ["diet", "health"]


@pytest.mark.parametrize("written_by", ["worker", "release"])
@pytest.mark.parametrize("by_import", [False, True])
async def test_imported_note_goes_with_the_question_and_no_import_brings_it_back(
    api, node, tmp_path, written_by, by_import
):
    await write_note(api, node, written_by)
    exported = (await export_from(api)).splitlines()
    earlier = [
        json.loads(line.replace(b'"at_ms":%d' % NOW_MS, b'"at_ms":%d' % (NOW_MS - 1))) for line in exported[1:-1]
    ]
    exported = build_export(*(line["events"] for line in earlier))
    async with start_other_node(tmp_path / "other") as other:
        await import_into(other, exported)
        assert await list_kinds(other) == ["diet", "health"]

        if by_import:
            await import_into(other, build_export([MessageDeleted(session_id="s", at_ms=NOW_MS, message_id="a")]))
        else:
            await other.call("DELETE", "/sessions/s/messages/a")
        await import_into(other, exported)

        assert await list_kinds(other) == ["diet"]
        assert b"Zwolinski" not in await export_from(other)
