"""One search over messages, facts, statements and notes."""

import pytest

from engram.api.memory import reads
from engram.projections.primary import wide_scope
from engram.recall.lines import index, reader

pytestmark = pytest.mark.slow

ALL_KINDS = ["messages", "facts", "statements", "notes"]


async def search(api, query, path="/search", status=None, **body):
    owner = {"user_id": "ann"} if path.startswith("/search") and not body.keys() & {"agent_id", "everybody"} else {}
    response = await api.call("POST", path, {"query": query, "kinds": ALL_KINDS, "top_k": 50, **owner, **body}, status)
    return response if status else response["results"]


async def find_texts(api, query="anything", path="/search", **body):
    return {hit["text"] for hit in await search(api, query, path, **body)}


async def state(api, path, relation, value, **fields):
    body = {"statements": [{"relation": relation, "object": value, **fields}]}
    return (await api.call("POST", f"{path}/knowledge", body))["statements"][0]["id"]


async def pin(api, path, fact, **fields):
    await api.call("PUT", f"{path}/core-memory", {"fact": fact, **fields})


async def use_key(api, **limits):
    if not api.headers:
        api.operator = {"X-API-Key": (await api.call("POST", "/keys", {"name": "all", "rights": ["operator"]}))["key"]}
    api.headers = api.operator
    api.headers = {"X-API-Key": (await api.call("POST", "/keys", {"name": "k", "rights": ["read"], **limits}))["key"]}


@pytest.fixture
async def ann(api):
    """Give Ann one memory of each kind and place, and Bob the like. Return the id of the message that has a note."""
    message = {
        "role": "user",
        "content": "[health] gout",
        "metadata": {"topic": "health"},
        "timestamp": "2026-03-01T10:00:00Z",
    }
    [message_id] = await api.say("clinic", message, agent_id="doctor")
    await api.say("kitchen", "We baked bread on Sunday", day=2, agent_id="cook")
    await api.learn()
    await pin(api, "/users/ann", "Uses a wheelchair", id="chair")
    await pin(api, "/sessions/kitchen", "The oven is electric")
    await state(api, "/users/ann", "lives_in", "Porto", id="porto", session_id="clinic", message_id=message_id)
    await state(api, "/sessions/kitchen", "budget", "40 euros")
    await api.say("other", "[health] asthma", user="bob", agent_id="doctor")
    await api.learn("bob")
    await pin(api, "/users/bob", "Rides a bicycle")
    return message_id


ABOUT_ANN = {"Uses a wheelchair", "lives in: Porto"}
IN_CLINIC = {"[health] gout", "Noted: gout"}
IN_KITCHEN = {"We baked bread on Sunday", "The oven is electric", "budget: 40 euros"}
OF_BOB = {"[health] asthma", "Noted: asthma"}


async def test_the_best_hit_can_be_of_any_kind_and_names_its_source(api, ann):
    [message, fact, statement, note] = [
        (await search(api, query))[0] for query in ("bread", "wheelchair", "Where does she live?", "noted gout")
    ]

    assert [(hit["kind"], hit["session_id"]) for hit in (message, fact, statement, note)] == [
        ("messages", "kitchen"), ("facts", ""), ("statements", ""), ("notes", "clinic"),
    ]  # fmt: skip
    assert message["source"] == {
        "user_id": "ann",
        "agent_id": "cook",
        "session_id": "kitchen",
        "message_id": message["id"],
    }
    assert (fact["id"], fact["source"]) == ("chair", {"user_id": "ann"})
    assert statement["source"] == {"user_id": "ann", "session_id": "clinic", "message_id": ann}
    assert (note["source"]["message_id"], note["metadata"], note["role"]) == (ann, {"topic": "health"}, "user")


async def test_a_fact_is_found_in_other_words(api, ann):
    hits = await search(api, "stove", kinds=["facts", "statements"])

    assert hits[0]["text"] == "The oven is electric"


async def test_without_kinds_only_messages_are_found(api, ann):
    hits = await search(api, "wheelchair", kinds=None)

    assert {hit["kind"] for hit in hits} == {"messages"}
    assert hits == await search(api, "wheelchair", kinds=["messages"])


async def test_each_scope_has_its_sessions_and_what_is_about_its_user(api, ann):
    assert await find_texts(api) == ABOUT_ANN | IN_CLINIC | IN_KITCHEN
    assert await find_texts(api, path="/sessions/kitchen/search") == ABOUT_ANN | IN_KITCHEN
    assert await find_texts(api, path="/sessions/kitchen/search", scope="user") == ABOUT_ANN | IN_CLINIC | IN_KITCHEN
    assert await find_texts(api, user_id="ann", agent_id="cook") == ABOUT_ANN | IN_KITCHEN
    assert await find_texts(api, agent_id="doctor") == IN_CLINIC | OF_BOB
    assert await find_texts(api, everybody=True, kinds=["facts"]) == {
        "Uses a wheelchair",
        "The oven is electric",
        "Rides a bicycle",
    }
    assert await find_texts(api, user_id="nobody") == await find_texts(api, path="/sessions/none/search") == set()


async def test_a_limited_key_finds_only_what_is_in_its_sessions(api, ann):
    for limits, expected in (
        ({"user_id": "ann"}, ABOUT_ANN | IN_CLINIC | IN_KITCHEN),
        ({"agent_id": "cook"}, IN_KITCHEN),
        ({"session_prefix": "cl"}, IN_CLINIC),
    ):
        await use_key(api, **limits)

        assert await find_texts(api) == await find_texts(api, everybody=True) == expected
        assert await find_texts(api, user_id="bob") == set()


async def test_a_hidden_note_replaces_nothing(api):
    await api.say("a", "[home] I live in Oslo", day=1)
    await api.learn()
    await api.say("b", "[home replaces Oslo] now in Porto", day=2)
    await api.learn()
    assert await find_texts(api, kinds=["notes"]) == {"Noted: now in Porto"}

    await use_key(api, session_prefix="a")

    [hit] = await search(api, "home", kinds=["notes"], history=True)
    assert (hit["text"], hit.get("valid_to")) == ("Noted: I live in Oslo", None)


async def test_what_is_no_longer_true_is_found_only_as_history(api):
    await api.say("a", "[home] I live in Oslo", day=1)
    await api.learn()
    await api.say("b", "[home replaces Oslo] now in Porto", day=2)
    await api.learn()
    await state(api, "/users/ann", "plan", "Free", valid_from="2026-01-01T00:00:00Z")
    await state(api, "/users/ann", "plan", "Pro", valid_from="2026-02-01T00:00:00Z", replaces=True)
    kinds = ["statements", "notes"]

    history = await search(api, "plan", kinds=kinds, history=True)

    assert {hit["text"]: hit["valid_to"][:10] for hit in history if hit.get("current") is False} == {
        "plan: Free": "2026-02-01", "Noted: I live in Oslo": "2026-03-02",
    }  # fmt: skip
    assert await find_texts(api, kinds=kinds) == {"plan: Pro", "Noted: now in Porto"}
    assert await find_texts(api, kinds=["statements"], now="2026-01-15T00:00:00Z") == {"plan: Free"}


async def test_statements_of_a_session_and_its_user_end_one_another(api, ann):
    await state(api, "/sessions/kitchen", "lives_in", "Oslo", valid_from="2026-04-01T00:00:00Z")
    await state(api, "/sessions/clinic", "lives_in", "Bern", valid_from="2026-01-01T00:00:00Z")

    in_kitchen = await find_texts(api, path="/sessions/kitchen/search", kinds=["statements"])
    in_clinic = await find_texts(api, path="/sessions/clinic/search", kinds=["statements"])

    assert (in_kitchen, in_clinic) == ({"lives in: Oslo", "budget: 40 euros"}, {"lives in: Porto"})


async def test_notes_of_a_model_that_failed_its_check_are_not_found(start, model):
    model.fails_check = True
    async with start(checks=True) as api:
        await api.say("s", "[health] gout")
        model.override = lambda prompt: '{"notes": []}' if "gout" not in prompt else None
        model.fails_check = False
        [note] = await api.learn()

        assert not note["trusted"]
        assert await find_texts(api, kinds=["notes"], history=True) == set()


async def test_filters_hold_for_every_kind(api, ann):
    assert await find_texts(api, filter={"eq": {"agent_id": "cook"}}) == IN_KITCHEN
    assert await find_texts(api, filter={"eq": {"session_id": "clinic"}}) == IN_CLINIC
    assert await find_texts(api, filter={"before": "2026-03-02T00:00:00Z"}) == IN_CLINIC | {"lives in: Porto"}
    assert await find_texts(api, kinds=["messages", "notes"], filter={"metadata": {"topic": "health"}}) == IN_CLINIC
    assert await find_texts(api, kinds=["notes"], filter={"ne": {"metadata.topic": "health"}}) == set()


async def test_a_filter_that_a_kind_cannot_answer_is_refused(api, ann):
    error = await search(api, "x", status=400, kinds=["messages", "facts"], filter={"roles": ["user"]})

    assert error["code"] == "unsupported_filter"
    assert "role, name or metadata, which facts do not have" in error["detail"]


@pytest.mark.parametrize("kinds", [[], ["pictures"], ["fact"], "facts", [None]])
async def test_wrong_kinds_are_refused_by_name(api, kinds):
    assert "kinds" in (await search(api, "x", status=400, kinds=kinds))["detail"]


async def test_as_of_finds_what_was_there_then_less_what_was_erased(api, ann):
    past = f"/search?as_of={(await api.call('GET', '/context?user_id=ann'))['index']}"
    await state(api, "/users/ann", "lives_in", "Faro", id="porto", session_id="clinic", message_id=ann)
    await pin(api, "/users/ann", "Has a dog")
    [note] = await api.notes()
    await api.call("PATCH", f"/users/ann/notes/{note['id']}", {"text": "Has arthritis"})
    await api.call("DELETE", "/users/ann/core-memory/chair")

    assert await find_texts(api, path=past) == {"lives in: Porto"} | IN_CLINIC | IN_KITCHEN
    assert await find_texts(api) == {"lives in: Faro", "Has a dog", "Has arthritis", "[health] gout"} | IN_KITCHEN


async def test_what_is_forgotten_is_found_no_more(api, ann):
    await find_texts(api)
    await api.call("DELETE", f"/sessions/clinic/messages/{ann}")
    await api.call("DELETE", "/users/ann/knowledge/statements/porto")
    assert await find_texts(api) == IN_KITCHEN | {"Uses a wheelchair"}

    await api.call("DELETE", "/users/ann")

    assert await find_texts(api) == set()


async def test_relevant_only_leaves_out_unrelated_lines(api, ann):
    assert await find_texts(api, "wheelchair", kinds=["facts", "statements"], relevant_only=True) == {
        "Uses a wheelchair"
    }
    assert await find_texts(api, "quantum chromodynamics", kinds=["facts", "statements"], relevant_only=True) == set()


async def test_similar_facts_stay_apart_and_do_not_lift_their_neighbours(api, monkeypatch):
    monkeypatch.setattr(index, "BLOCK_LINES", 6)
    for number in range(15):
        await pin(api, "/users/ann", f"The code of locker {number} is secret")
    await pin(api, "/users/ann", "Keeps bees")

    [best, *others] = await search(api, "bees", explain=True)

    assert (best["text"], len(others)) == ("Keeps bees", 15)
    assert {sum(hit["explain"]["evidence"].values()) for hit in others} == {0}


async def test_without_lancedb_a_scope_that_cannot_be_searched_whole_is_degraded(api, ann, monkeypatch):
    for module, name, limit in ((wide_scope, "SCOPE_SESSIONS_MAX", 2), (reads, "SCOPE_SESSIONS_MAX", 1)):
        with monkeypatch.context() as patch:
            patch.setattr(module, name, limit)
            body = {"query": "bicycle", "kinds": ["facts", "notes"], "everybody": True}

            response = await api.call("POST", "/search", body)

            assert (response["results"][0]["text"], response["degraded"]) == ("Rides a bicycle", True)
            assert await find_texts(api) == ABOUT_ANN | IN_CLINIC | IN_KITCHEN


async def test_one_session_with_too_many_lines_is_refused(api, ann, monkeypatch):
    monkeypatch.setattr(reader, "LINES_MAX", 1)

    error = await search(api, "x", status=400)

    assert (error["code"], "more than 1 facts" in error["detail"]) == ("scope_too_wide", True)


async def test_each_long_hit_has_the_passage_that_matches(api):
    filler = "The committee met and discussed the usual business. " * 4000
    await api.say(
        "s", *(f"{filler}The password hint is {name}. {filler[:2000]}" for name in ("otter", "heron")), "A short hint"
    )

    hits = await search(api, "password hint", kinds=None)

    passages = [hit["passage"] for hit in hits if len(hit["text"]) > 200_000]
    assert len(passages) == 2
    assert all("The password hint is" in passage and len(passage) < 520 for passage in passages)
    assert ["passage" in hit for hit in hits].count(False) == 1
