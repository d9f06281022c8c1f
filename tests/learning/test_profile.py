"""The profile in contexts."""

import pytest

from engram.projections.primary.note_queries import NoteOwner, notes_version

pytestmark = pytest.mark.slow


async def test_profile_is_in_every_context_of_its_user_and_no_other(api):
    await api.say("old", "[likes] jazz [home] in Oslo [health] wheelchair [other] party in May", day=1)
    await api.say("bob", "[diet] no fish", user="bob")
    await api.learn()
    await api.learn("bob")
    await api.say("new", "book a table")
    profile = "About the user:\n" + "".join(
        f"- [2026-03-01] Noted: {text}\n" for text in ("wheelchair", "in Oslo", "jazz")
    )

    text = await api.call("GET", "/sessions/new/context")
    prompt = await api.call("POST", "/sessions/new/prompt", {})

    assert text["context"] == f"{profile}\nConversation:\nuser: book a table"
    assert profile in prompt["arguments"]["messages"][0]["content"]
    assert "Noted" not in (await api.call("GET", "/sessions/new/context?profile=false"))["context"]
    assert "wheelchair" not in await api.context("bob")


@pytest.mark.parametrize("budget", [0, 20, 60, 150, 400, 8000])
async def test_profile_stays_within_the_budget_and_keeps_health_first(api, budget):
    await api.say(
        "old", "[health] wheelchair", *(f"[work] job {number} [likes] taste {number}" for number in range(150))
    )
    await api.learn()
    await api.say("new", "book a table")

    context = await api.call("GET", f"/sessions/new/context?max_tokens={budget}")

    tokens = {section["name"]: section["tokens"] for section in context["sections"]}
    assert sum(tokens.values()) == context["tokens"] <= budget
    assert tokens.get("profile", 0) <= 601
    assert ("wheelchair" in context["context"], "book a table" in context["context"]) == (budget > 0, budget > 0)


async def test_later_message_wins_whichever_is_read_first_and_forgetting_it_restores_the_earlier(api):
    [later] = await api.say("later", "[home] in Porto", day=9)
    await api.learn()
    await api.say("imported", "[home replaces Porto] in Oslo", day=1)
    await api.learn()

    assert await api.context() == "About the user:\n- [2026-03-09] Noted: in Porto"
    await api.call("DELETE", f"/sessions/later/messages/{later}")
    assert await api.context() == "About the user:\n- [2026-03-01] Noted: in Oslo"


async def test_wrong_links_do_not_hide_an_allergy(api):
    for day, text in enumerate(
        ("[health] nut allergy", "[other replaces allergy] a party", "[wish replaces party] be brief"), 1
    ):
        await api.say(f"s{day}", text, day=day)
        await api.learn()

    assert "(earlier: Noted: nut allergy)" in await api.context()


async def test_outdated_memory_comes_with_the_note_that_replaced_it(api):
    await api.say("a", "[other] the wedding is in June", day=1)
    await api.learn()
    await api.say("b", "[other replaces wedding] 11 July", day=2)
    await api.learn()

    assert "June [changed on 2026-03-02: Noted: 11 July]" in await api.context(query="query=when is the wedding")
    assert "- [2026-03-02] Noted: 11 July" in (await api.call("GET", "/sessions/a/context?query=wedding"))["context"]
    assert "Noted" not in await api.context(query="long_term_top_k=0")


async def test_standing_instruction_is_the_users_own_words_once_until_it_is_replaced(api):
    await api.say("a", "[wish] From now on always answer in French", "[wish] kürzer bitte", day=1)
    await api.learn()
    before = await api.context()
    await api.say("b", "[wish replaces French] English is fine", day=2)
    await api.learn()

    assert (
        before
        == "Standing wishes:\n- [2026-03-01] user: From now on always answer in French\n- [2026-03-01] user: kürzer bitte"
    )
    assert (
        await api.context()
        == "Standing wishes:\n- [2026-03-01] user: kürzer bitte\n- [2026-03-02] user: English is fine"
    )


async def test_context_as_of_an_earlier_index_has_the_notes_of_that_time(api):
    await api.say("a", "[home] in Oslo")
    [note] = await api.learn()
    await api.call("PATCH", f"/users/ann/notes/{note['id']}", {"text": "in Bergen"})

    contexts = [await api.context(query=f"as_of={note['index'] + step}") for step in (-1, 0, 1)]

    assert [context.partition("] ")[2] for context in contexts] == ["", "Noted: in Oslo", "in Bergen"]


async def test_check_for_changed_notes_does_not_read_those_of_other_users(api, node):
    def count_steps(connection):
        steps = []
        connection.set_progress_handler(lambda: steps.append(1), 1)
        notes_version(connection, NoteOwner("default", "ann"))
        connection.set_progress_handler(None, 0)
        return len(steps)

    await api.say("a", "[diet] no meat")
    await api.learn()
    alone = await node.store.run_query(count_steps)
    await api.say("b", *(f"[likes] taste {number}" for number in range(100)), user="bob")
    await api.learn("bob")

    assert await node.store.run_query(count_steps) < alone + 20
