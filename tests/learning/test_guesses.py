"""What notes keep from being guessed."""

import pytest

pytestmark = pytest.mark.slow

BETTER_MATCHES = [f"kestrels hover {first}{second}" for first in "bcdfghjkl" for second in "mnpqrstvw"]
TRIP = (
    "Monday: castle, harbour, market, cathedral, tram ride, sunset terrace. Tuesday: museum, gardens, aquarium, ferry, "
    "bakery, concert hall. Wednesday: beach, lighthouse, cliffs, vineyard, village, seafood dinner. Thursday: palace, "
    "forest, monastery, pottery workshop, bookshop, rooftop cinema. Friday: zoo, stadium, river cruise, souvenirs, airport."
)


def reply(text):
    return {"role": "assistant", "content": text, "timestamp": "2026-03-01T10:00:00Z"}


@pytest.mark.parametrize("profile", ["true", "false"])
async def test_delicate_replaced_and_wishing_messages_and_their_answers_are_not_guessed(api, profile):
    await api.say("a", "[health] lithium for bipolar", reply("Have lithium levels checked every 3 months."), day=1)
    await api.say("b", "[people] sister in rehab", day=1)
    await api.say("c", "[wish] less waffle", day=1)
    await api.say("d", "[other] wedding in June", reply("That leaves 3 months until June."), day=1)
    await api.learn()
    await api.say("e", "[other replaces wedding] 11 July", day=2)
    await api.say("f", "my quokka xylophone is pink", day=3)
    await api.learn()

    context = await api.call("GET", f"/context?user_id=ann&query=quokka xylophone&max_matches=1&profile={profile}")

    [memories] = [section["items"] for section in context["sections"] if section["name"] == "memories"]
    assert [(item["session_id"], item.get("guess")) for item in memories] == [("e", True), ("f", None)]
    assert ("lithium" in context["context"]) == (profile == "true")


@pytest.mark.parametrize("greeting", ["heyy", "Merhaba!"])
async def test_a_greeting_in_any_spelling_gets_nothing_delicate(api, greeting):
    await api.say("old", "[health] lithium for bipolar")
    await api.learn()
    await api.say("new", greeting)

    context = await api.call("GET", "/sessions/new/context?scope=user")

    assert context["context"] == f"Conversation:\nuser: {greeting}"


async def test_a_key_gets_no_guess_from_sessions_that_it_may_not_read(api):
    await api.say("shop-1", "I wear size 41.")
    await api.say("bank-1", "I owe 9000 euros.")
    api.headers = await api.create_key(["operator"])
    api.headers = await api.create_key(session_prefix="shop-")

    context = await api.context(query="query=Explain how volcanoes erupt")

    assert "size 41" in context
    assert "9000" not in context


async def test_a_noted_wish_hides_only_its_own_words(api):
    await api.say("a", "I own a tandem. [wish] less waffle")
    await api.say("b", "my quokka xylophone is pink", day=3)
    await api.learn()

    context = await api.call("GET", "/context?user_id=ann&query=quokka xylophone&max_matches=1&profile=false")

    assert ("I own a tandem." in context["context"], "waffle" in context["context"]) == (True, False)


async def test_an_outdated_message_before_a_plea_comes_with_its_change(api):
    await api.say("a", "[other] wedding in June", "Please don't mention that again.", day=1)
    await api.learn()
    await api.say("b", "[other replaces wedding] 11 July", day=2)
    await api.say("c", *BETTER_MATCHES, day=3)
    await api.learn()

    for query in ("do kestrels hover&max_matches=1", "wedding in June"):
        assert "June [changed on 2026-03-02: Noted: 11 July]\n" in await api.context(query=f"query={query}")


async def test_a_delicate_message_does_not_come_along_with_a_guess(api):
    await api.say("a", "Plan my trip.", reply(TRIP), "[health] lithium for bipolar", day=1)
    await api.say("b", *BETTER_MATCHES, day=3)
    await api.learn()

    context = await api.context(query="query=kestrels hover&max_matches=1&profile=false")

    assert "Monday" in context
    assert "lithium" not in context
