"""Notes over the years: repeats, changes, and messages that are read again."""

import json

import pytest

from tests.learning.conftest import export_from, import_into, start_other_node

pytestmark = pytest.mark.slow


async def tell(api, *texts, first_day=1):
    """Say each text on a day and in a session of its own, and have it read."""
    for day, text in enumerate(texts, first_day):
        await api.say(f"s{day}", text, day=day)
        await api.learn()


async def test_change_ends_all_notes_that_it_contradicts(api):
    await tell(api, "[home] flat in Leeds [work] cycles across Leeds", "[home replaces Leeds] in York")

    assert await api.texts() == ["in York"]


SHOP = ["owns the shop", "works at the shop"]


@pytest.fixture
async def sold(api):
    """Return the note of a change that has ended two notes."""
    await tell(api, f"[other] {SHOP[0]}", f"[work] {SHOP[1]}", "[ended replaces shop] we sold it")
    [note] = await api.notes()
    return note


async def test_notes_that_one_change_ended_were_current_before_it_and_return_when_it_is_forgotten(api, sold):
    assert len(sold["replaces"]) == 2
    assert await api.texts(query=f"as_of={sold['index'] - 1}") == SHOP
    await api.call("DELETE", f"/users/ann/notes/{sold['id']}")
    assert await api.texts() == SHOP


@pytest.mark.parametrize("session_id", ["s1", "s2"])
async def test_erasing_one_of_the_ended_notes_does_not_revive_the_other(api, sold, session_id):
    await api.call("DELETE", f"/sessions/{session_id}")

    assert [(note["id"], len(note["replaces"])) for note in await api.notes()] == [(sold["id"], 1)]


async def test_an_import_keeps_all_ends_of_a_change(api, sold, tmp_path):
    async with start_other_node(tmp_path / "other") as other:
        await import_into(other, await export_from(api))

        assert [note["replaces"] for note in await other.notes()] == [sold["replaces"]]


async def test_a_client_can_name_several_notes_that_one_replaces(api, sold):
    path, ids = f"/users/ann/notes/{sold['id']}", [each["id"] for each in sold["replaces"]]

    await api.call("PATCH", path, {"replaces": []})
    await api.call("PATCH", path, {"replaces": [*ids, "unknown"]}, status=404)
    assert await api.texts() == [SHOP[0], "we sold it", SHOP[1]]
    await api.call("PATCH", path, {"replaces": ids})
    assert await api.texts() == ["we sold it"]


async def test_a_change_that_the_model_writes_once_for_each_note_ends_them_all(api, model):
    await tell(api, f"[other] {SHOP[0]}", f"[work] {SHOP[1]}")
    note = {"message": 1, "quote": "we sold the shop", "text": "The user sold the shop.", "kind": "ended"}
    model.override = lambda _: json.dumps({"notes": [note | {"replaces": [1]}, note | {"replaces": [2]}]})

    await tell(api, "we sold the shop", first_day=3)

    assert await api.texts() == ["The user sold the shop."]


async def test_a_change_that_also_ends_a_wish_is_filed_under_the_other_note(api):
    await tell(api, "[wish] sign as the shop", f"[work] {SHOP[1]}", "[ended replaces shop] we sold it")

    assert [note["kind"] for note in await api.notes()] == ["work"]


async def test_deleting_the_middle_of_three_changes_revives_nothing(api):
    await tell(api, "[home] in Berlin", "[home replaces Berlin] in Paris", "[home replaces Paris] in Lisbon")

    await api.call("DELETE", "/sessions/s2")
    assert await api.texts() == ["in Lisbon"]
    await api.call("DELETE", "/sessions/s3")
    assert await api.texts() == ["in Berlin"]


async def test_link_that_a_client_removed_is_not_kept_by_a_later_change(api):
    await tell(api, "[home] in Berlin", "[home replaces Berlin] in Paris", "[home replaces Paris] in Lisbon")
    [paris] = await api.notes(query="history=true&query=Paris")

    await api.call("PATCH", f"/users/ann/notes/{paris['id']}", {"replaces": None})

    assert await api.texts() == ["in Berlin", "in Lisbon"]


async def test_repeat_renews_a_note_outlives_its_message_and_stays_replaced(api):
    await tell(api, "[likes] jazz", "[likes] opera", "[likes] jazz")
    context = await api.context()

    assert (await api.texts(), context.index("jazz") < context.index("opera")) == (["jazz", "opera"], True)
    await tell(api, "[likes replaces jazz] silence", first_day=4)
    await api.call("DELETE", "/sessions/s1")
    assert await api.texts() == ["opera", "silence"]
    await api.call("DELETE", "/sessions/s4")
    assert await api.texts() == ["jazz", "opera"]


async def test_forgotten_note_takes_its_repeats_along(api):
    await tell(api, "[likes] jazz", "[likes] jazz")
    [note] = await api.notes()

    await api.call("DELETE", f"/users/ann/notes/{note['id']}")

    assert await api.notes() == []


async def test_old_notes_rank_and_can_be_replaced_among_hundreds(api, model):
    await tell(api, "[home] I live in Leeds [likes] strong coffee [event] bought a bicycle")
    await api.say("many", *(f"[work] tool {n} [people] friend {n} [event] errand {n}" for n in range(70)), day=2)
    await api.learn()

    assert "Leeds" in await api.context()
    await tell(api, "[likes replaces coffee] no espresso for me", "[event replaces bicycle] bike stolen", first_day=3)
    assert await api.notes(query="query=coffee") == await api.notes(query="query=bicycle") == []


async def test_corrected_dose_is_shown_without_the_wrong_one(api):
    await tell(api, "[health] 25 mg of bisoprolol", "[health replaces bisoprolol] 2.5 mg of bisoprolol")

    assert await api.context() == "About the user:\n- [2026-03-02] Noted: 2.5 mg of bisoprolol"


async def test_withdrawal_disappears_with_its_wish(api):
    await tell(api, "[wish] Always answer in French", "[ended replaces French] From now on never mind the French")

    assert await api.context() == ""


@pytest.mark.parametrize("kind", ["wish", "ended"])
@pytest.mark.parametrize(
    ("answer", "reply", "stays"),
    [
        ("Voilà.", "Perfect, keep it that way.", True),
        ("Voilà.", "Great, now make it German.", False),
        ("Shall I go back to English?", "Yes, that is better.", False),
    ],
)
async def test_a_model_cannot_end_a_wish_because_of_praise_alone(api, model, kind, answer, reply, stays):
    await tell(api, "[wish] French please")
    note = {"message": 1, "quote": reply, "text": "The user wants it like this.", "kind": kind, "replaces": [1]}
    model.override = lambda _: json.dumps({"notes": [note]})
    await api.say("s1", {"role": "assistant", "content": answer}, reply)
    await api.learn()

    assert ("French please" in await api.context()) == stays


async def test_agreed_wish_is_shown_with_its_question(api, model):
    note = {"message": 1, "quote": "Yes please", "text": "The user wants answers in French.", "kind": "wish"}
    model.override = lambda _: json.dumps({"notes": [note]})
    await api.say("s", {"role": "assistant", "content": "Done. Shall I answer in French?"}, "Yes please")
    await api.learn()

    assert (await api.context()).endswith('user: Yes please (in reply to "Shall I answer in French?")')


@pytest.mark.parametrize(
    ("said", "is_greeting"), [(["good morning!"], True), (["book a table", "thanks"], False), ([], False)]
)
async def test_greeting_gets_only_the_name_and_wishes(api, said, is_greeting):
    await tell(api, "[identity] called Wren [identity] is Muslim [health] lithium", "[wish] be brief")
    await api.say("new", {"role": "system", "content": "Help."}, *said)

    context = (await api.call("GET", "/sessions/new/context"))["context"]

    shown = [word for word in ("Wren", "brief", "lithium", "Muslim") if word in context]
    assert shown == ["Wren", "brief"] + ["lithium", "Muslim"] * (not is_greeting)


async def test_tenant_can_turn_notes_of_events_off(api, model):
    status = await api.call("PATCH", "/learning", {"events": False})

    await tell(api, "[event] lent a drill [other] induction hob")

    assert (status["events"], await api.texts()) == (False, ["induction hob"])
    assert "lent, booked" not in model.requests[-1]["messages"][0]["content"]


async def test_notes_of_a_session_go_when_a_second_person_speaks(api):
    for name in ("Al", "Bo"):
        await api.say("group", {"role": "user", "name": name, "content": f"[work] job of {name}"})
        await api.learn()

    assert await api.notes() == []


def say_as(name, text):
    return {"role": "user", "name": name, "content": text}


@pytest.mark.parametrize("reads_between", [False, True])
@pytest.mark.parametrize("guest_first", [False, True])
async def test_what_a_named_guest_says_is_no_note_about_a_user_without_a_name(api, model, guest_first, reads_between):
    messages = ["[diet] no meat", say_as("Bo", "[health] I have gout [diet] no meat")]
    for message in reversed(messages) if guest_first else messages:
        await api.say("s", message)
        if reads_between:
            await api.learn()

    assert [(note["text"], note["quote"]) for note in await api.learn()] == [("Noted: no meat", "no meat")]
    assert "gout" not in model.prompts[-1]
    assert (await api.call("GET", "/learning"))["dropped_by_reason"]["group"] > 0


@pytest.mark.parametrize(
    ("name", "other"),
    [
        ("Ann", {"role": "user", "content": "hello"}),
        ("Annie", {"role": "user", "content": [{"type": "tool_result", "tool_use_id": "t", "content": "done"}]}),
    ],
)
async def test_neither_the_users_id_nor_a_name_beside_tool_results_is_a_guest(api, name, other):
    await api.say("s", say_as(name, "[diet] no meat"), other)

    assert len(await api.learn()) == 1


async def test_second_home_without_a_link_ends_no_edge(api):
    await tell(api, "[home] I live in Oslo", "[home] and in Bergen")

    edges = (await api.call("GET", "/users/ann/knowledge"))["edges"]

    assert len(edges) == 2


async def test_key_with_a_prefix_keeps_other_notes_from_the_model(api, model):
    await tell(api, "[diet] no meat")
    operator = await api.call("POST", "/keys", {"name": "all", "rights": ["operator"]})
    api.headers = {"Authorization": f"Bearer {operator['key']}", "Engram-Tenant": "default"}
    await api.call("POST", "/keys", {"name": "shop", "rights": ["read"], "session_prefix": "shop-"})
    await api.say("shop-1", "[diet] no meat")

    assert len(await api.learn()) == 2
    assert model.prompts[-1].startswith("Known notes: none")


@pytest.mark.parametrize("skipped", ["nothing", "Paris"])
async def test_reading_again_adds_cues_and_keeps_the_order_of_changes(start, model, skipped):
    def answer_without_links(prompt):
        notes = [
            note | {"replaces": [], "cues": ["find a dentist"]} for note in json.loads(model.answer(prompt))["notes"]
        ]
        return json.dumps(
            {"notes": [note | {"text": f"Now {note['quote']}"} for note in notes if skipped not in note["quote"]]}
        )

    async with start(name="old") as api:
        await tell(api, "[home] in Berlin", "[home replaces Berlin] in Paris", "[home replaces Paris] in Lisbon")
    model.override = answer_without_links
    async with start(name="new") as api:
        [note] = await api.learn(query="again=true")

        assert (note["text"], note["cues"]) == ("Now in Lisbon", ["find a dentist"])
        assert len(await api.notes(query="history=true")) == 3
