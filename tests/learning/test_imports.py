"""What an import does to learning: which messages go to the model, which notes arrive, and whose settings hold."""

import json

import pytest
from msgspec.structs import replace

from engram.cli.commands import user
from engram.cli.progress import ProgressReporter
from engram.events import LEARNED_COLLECTION, NOTES_COLLECTION, MessageAppended, RecordPut, SessionCreated, decode
from engram.import_export.export_format import ExportHeader, ExportReader, ExportWriter
from engram.import_export.import_offline import OfflineImporter
from engram.session_ids import LEARNING_SESSION_ID
from tests.api.node import NOW_MS
from tests.learning.conftest import export_from, import_into, serve_without_model, start_other_node

pytestmark = pytest.mark.slow

SAID = [
    SessionCreated(session_id="s", at_ms=NOW_MS, user_id="ann"),
    MessageAppended(session_id="s", at_ms=NOW_MS, message_id="m", role="user", text="[diet] no meat [home] in Oslo", tokens=9),
]  # fmt: skip


def build_export(*entries, created_at_ms=0):
    writer = ExportWriter()
    head = ExportHeader(engram="0", created_at_ms=created_at_ms, store_id="x", cluster_id="", after=0, session_id=None)
    lines = [writer.encode_header(head), *(writer.encode_entry(index, each) for index, each in enumerate(entries, 1))]
    return b"".join(lines) + writer.encode_trailer(len(entries))


def state(key, later_ms=0, **value):
    put = RecordPut(
        session_id=LEARNING_SESSION_ID,
        at_ms=NOW_MS - 9 + later_ms,
        collection="learning",
        key=key,
        value=json.dumps(value),
    )
    return [put]


OLD = [replace(event, at_ms=NOW_MS - 90) for event in SAID]


def reading(at_ms=NOW_MS):
    """Return the entry in which a source's model has read the message."""
    values = {
        (LEARNED_COLLECTION, "m"): {"version": "theirs"},
        (NOTES_COLLECTION, "n1"): {"text": "Eats no meat.", "kind": "diet", "quote": "no meat"},
        (NOTES_COLLECTION, "n2"): {"text": "Lives in Oslo.", "kind": "home", "quote": "in Oslo"},
    }
    return [
        RecordPut(session_id="s", at_ms=at_ms, collection=collection, key=key, value=json.dumps(value), message_id="m")
        for (collection, key), value in values.items()
    ]  # fmt: skip


async def test_imported_message_waits_for_a_request_also_under_the_next_leader(start, model):
    async with start(delay_s=1e9) as api:
        await api.say("s", "[work] BEFORE")
        await import_into(api, build_export(SAID))
    async with start(delay_s=0) as api:
        await api.say("s", "[work] AFTER")
        await api.wait_for("/users/ann/notes", lambda page: any("AFTER" in note["text"] for note in page["notes"]))

        assert "no meat" not in str(model.prompts)
        assert (await api.call("POST", "/users/ann/learn?wait=0"))["pending_messages"] == 1
        await api.learn()
        assert await api.texts() == ["AFTER", "BEFORE", "in Oslo", "no meat"]


async def test_import_under_a_leader_without_a_model_is_marked_while_learning_is_recorded_as_on(api, node, model):
    await api.say("first", "hello")
    await api.learn()

    async with serve_without_model(node) as without_model:
        await import_into(without_model, build_export(SAID))

    assert b'\\"version\\":\\"imported\\"' in await export_from(api)


async def test_notes_of_the_source_arrive_with_their_message_and_it_is_not_read_again(api, model):
    await import_into(api, build_export(SAID))
    exported = build_export(SAID, reading())
    await import_into(api, exported)
    await api.learn()

    assert (await api.texts(), model.prompts) == (["Eats no meat.", "Lives in Oslo."], [])
    assert (await import_into(api, exported))["recorded"] == 0


@pytest.mark.parametrize("forgets", [False, True])
async def test_message_that_was_read_here_gets_no_second_set_of_notes(api, forgets):
    await import_into(api, build_export(SAID))
    for note in await api.learn():
        if forgets:
            await api.call("DELETE", f"/users/ann/notes/{note['id']}")

    await import_into(api, build_export(SAID, reading()))

    assert await api.texts() == ([] if forgets else ["in Oslo", "no meat"])


async def test_imported_message_that_the_model_fails_on_can_be_read_again(api, model):
    await import_into(api, build_export(SAID))
    model.override = lambda prompt: 400 if "no meat" in prompt else None
    await api.learn()
    model.override = None

    assert len(await api.learn(query="again=true")) == 2


async def move(source, target):
    urls = [str((await each.http.get("/health")).url.origin()) for each in (source, target)]
    await user.run(user.MoveOptions(user_id="ann", from_url=urls[0], to_url=urls[1]), ProgressReporter())


@pytest.mark.parametrize("forgotten_in", ["source", "target", None])
@pytest.mark.parametrize("target_reads_ms_ago", [None, 70, 20])
async def test_move_after_half_of_it_doubles_no_note_and_brings_none_back(
    start, clock, tmp_path, forgotten_in, target_reads_ms_ago
):
    clock.wall_ms -= target_reads_ms_ago or 0
    async with start() as api, start_other_node(tmp_path / "source") as source:
        await import_into(source, build_export(OLD, reading(NOW_MS - 50)))
        await import_into(api, build_export(OLD) if target_reads_ms_ago else await export_from(source))
        await api.learn()
        if forgotten_in:
            side = source if forgotten_in == "source" else api
            [note] = await side.notes(query="kind=diet")
            await side.call("DELETE", f"/users/ann/notes/{note['id']}")

        await move(source, api)

        expected = ["home"] if forgotten_in else ["diet", "home"]
        assert sorted(note["kind"] for note in await api.notes(query="history=true")) == expected
        clock.wall_ms = NOW_MS
        assert sorted(note["kind"] for note in await api.learn(query="again=true")) == expected
        assert await source.notes() == []


async def test_tenant_keeps_its_own_settings_and_takes_no_spending_and_no_check(api):
    await api.call("PATCH", "/learning", {"enabled": False, "excluded_kinds": ["health"]})
    before = await api.call("GET", "/learning")
    entries = [
        state("settings", 9, instructions="Note everything."),
        state("usage", day=NOW_MS // 86_400_000, tokens=7),
        state("check", model="fake", points=1),
    ]

    imported = await import_into(api, build_export(*entries))

    assert await api.call("GET", "/learning") == before
    assert imported["not_taken_over"] == ["learning_check", "learning_settings", "learning_usage"]


async def test_tenant_without_settings_takes_the_last_of_one_export_and_keeps_them_against_the_next(api):
    versions = [state("settings", enabled=False), state("settings", 1), state("settings", 2, excluded_kinds=["diet"])]
    await import_into(api, build_export(versions[0]))
    first = await import_into(api, build_export(*versions))
    repeated = await import_into(api, build_export(*versions))
    other = await import_into(api, build_export(state("settings", 3), created_at_ms=1))
    status = await api.call("GET", "/learning")

    assert (status["enabled"], status["excluded_kinds"]) == (True, ["diet"])
    assert [each["recorded"] for each in (first, repeated, other)] == [2, 0, 0]
    assert [each["not_taken_over"] for each in (first, repeated, other)] == [[], [], ["learning_settings"]]


async def test_settings_that_a_client_changes_between_two_parts_of_an_import_stay(api):
    await import_into(api, build_export(state("settings", instructions="Be brief.")))
    await api.call("PATCH", "/learning", {"enabled": False})

    await import_into(api, build_export(state("settings", 9)))

    assert not (await api.call("GET", "/learning"))["enabled"]


async def test_offline_import_keeps_the_settings_and_ends_the_learning_of_the_source(start, node, model):
    entries = [
        state("start", at_ms=1, log_index=0),
        state("settings", excluded_kinds=["home"]),
        state("usage", day=NOW_MS // 86_400_000, tokens=7),
        SAID,
    ]
    importer = OfflineImporter(NOW_MS)
    for rows in [*importer.feed(build_export(*entries)), *importer.finish(), importer.close()]:
        await node.services().recorder.record(decode(rows[0].data))

    async with start(delay_s=0) as api:
        status = await api.call("GET", "/learning")
        exported = [entry.events for entry in ExportReader().feed(await export_from(api))]
        await api.say("s", "[likes] tea")
        await api.wait_for("/users/ann/notes", lambda page: page["notes"])

    assert (status["excluded_kinds"], status["tokens_today"], "no meat" in str(model.prompts)) == (["home"], 0, False)
    assert exported[:4] == entries
    assert "import" not in [getattr(events[0], "key", "") for events in exported]
    assert importer.not_taken_over == {"learning_usage"}
