"""Notes and their cues lead to their messages, and outdated messages carry their change. The texts are model-written."""

import json
from urllib.parse import quote

import numpy as np
import pytest

from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.projections.primary.rows import EmbeddingSpace
from engram.recall.index.recall_vectors import ScopeMessages
from engram.recall.index.vectors import Similarities
from engram.recall.ranking.search_keys import KEY_SPACE, KeyedRows, KeyIndex, MessageKeys, SearchKey

pytestmark = pytest.mark.slow

SAID = "posted the boots back on monday"
PROMISE = "Thank you. 84 euros will be credited within two weeks."
OTHERS = [
    "Convert 5 miles to km.",
    "what do otters eat",
    "the tram was packed",
    "my pen leaked",
    "we had soup for lunch",
]


@pytest.fixture
async def note(api, model):
    fields = {"message": 1, "quote": SAID, "text": "The user sent the boots back.", "kind": "other"}
    answer = json.dumps({"notes": [{**fields, "cues": ["where is my refund", "did the parcel arrive"]}]})
    model.override = lambda prompt: answer if SAID in prompt else None
    await api.say("shop", SAID, {"role": "assistant", "content": PROMISE}, day=1, agent_id="shop")
    await api.say("chat", *OTHERS, day=2, agent_id="chat")
    return (await api.learn())[0]


async def find_best(api, query, path="/search", **body):
    body = {"query": query, "user_id": "ann", "explain": True, "relevant_only": True, **body}
    return next(iter((await api.call("POST", path, body))["results"]), None)


async def has_refund(api, path="/search"):
    hit = await find_best(api, "refund", path)
    return hit is not None and "key" in hit["explain"]


async def test_a_search_finds_a_message_by_a_cue_and_names_it(api, note):
    hit = await find_best(api, "any news on the refund?")

    assert (hit["text"], hit["explain"]["key"]) == (SAID, {"note_id": note["id"], "text": "where is my refund"})
    assert "key" not in (await find_best(api, "otters"))["explain"]


async def test_a_context_gets_the_exchange_and_never_the_cue(api, note):
    context = await api.call("GET", f"/context?user_id=ann&explain=true&query={quote('where is my refund')}")

    assert SAID in context["context"]
    assert "refund" not in context["context"]
    assert context["explain"]["candidates"][0]["search"]["key"]["text"] == "where is my refund"
    without_notes = await api.call("GET", "/context?user_id=ann&explain=true&profile=false&query=refund")
    assert all("key" not in each["search"] for each in without_notes["explain"]["candidates"])


async def test_a_noted_message_is_the_first_guess_for_a_request_that_resembles_nothing(api, model):
    fields = {"message": 1, "quote": "went well", "text": "It went well.", "kind": "other"}
    model.override = lambda prompt: json.dumps({"notes": [fields]}) if "went well" in prompt else None
    for day, text in enumerate(["went well", *(f"I heard that {each} on the long way home" for each in OTHERS)], 1):
        await api.say(f"chat-{day}", text, day=day)
    await api.learn()

    context = await api.context(query="query=jazz+quiz+xbox+fjj+zzz&recall=broad&max_tokens=70")

    assert "user: went well" in context
    assert sum(text in context for text in OTHERS) < len(OTHERS)


async def test_a_context_with_one_agent_has_the_notes_of_the_users_other_sessions(api, model):
    fields = {"message": 1, "quote": "I am allergic to nuts", "text": "The user is allergic to nuts.", "kind": "health"}
    model.override = lambda prompt: json.dumps({"notes": [fields]}) if fields["quote"] in prompt else None
    await api.say("shop", fields["quote"], day=1, agent_id="shop")
    await api.learn()

    context = await api.call("GET", "/context?user_id=ann&agent_id=chat&query=dinner")

    assert fields["text"] in context["context"]


async def test_keys_end_with_their_note_and_did_not_exist_before_it(api, note):
    assert await has_refund(api)
    assert not await has_refund(api, f"/search?as_of={note['index'] - 1}")

    await api.call("PATCH", f"/users/ann/notes/{note['id']}", {"text": "Returned a pair of wellingtons."})
    assert (await find_best(api, "wellingtons"))["text"] == SAID
    await api.call("DELETE", f"/users/ann/notes/{note['id']}")

    assert "key" not in (await find_best(api, "wellingtons", relevant_only=False))["explain"]


async def test_a_key_of_a_message_outside_the_scope_lifts_no_other(api, note):
    hits = await api.call("POST", "/sessions/chat/search", {"query": "refund", "explain": True})

    assert [hit["explain"].get("key") for hit in hits["results"]] == [None] * len(OTHERS)


def test_with_another_model_a_near_key_ranks_high_and_an_unrelated_one_does_not():
    embedder, other = BuiltinEmbedder(), EmbeddingSpace("crowded", 4)
    texts = {(1, 0): "my laptop is broken", (1, 1): "a recipe for plum cake"}
    keys = KeyIndex(MessageKeys("ann", {key: [SearchKey("n", text)] for key, text in texts.items()}), embedder, None)
    vectors = {KEY_SPACE: embedder.embed(["computer repair"])[0], other: np.ones(4, np.float32)}
    cosines = np.array([0.75, 0.75, 0.76, 0.77, 0.78, 0.79], np.float32)
    spaces = np.full(6, sorted(vectors).index(other), np.uint8)

    KeyedRows(keys, ScopeMessages(2**32 + np.arange(6)), 6).raise_cosines(
        Similarities(cosines, np.ones(6, bool), spaces), vectors
    )

    assert cosines[0] > 0.79 > cosines[1]


async def test_an_outdated_message_is_shown_only_with_its_change(api):
    await api.say("a", "[other] my desk is on the third floor", day=1)
    await api.learn()
    await api.say("b", "[other replaces desk] we sit in the annexe now", day=9)
    await api.learn()
    change = "third floor [changed on 2026-03-09: Noted: we sit in the annexe now]"

    contexts = [await api.context(query=f"query=third+floor+desk&max_tokens={tokens}") for tokens in range(5, 90, 3)]

    assert change in contexts[-1]
    assert all(change in context for context in contexts if "third floor" in context)


async def test_a_withdrawn_wish_is_no_memory_unless_its_message_says_more(api):
    await api.say("a", "[wish] answers as limericks suit me", day=1)
    await api.say("b", "[wish] haiku please [other] I have booked the ferry to Bergen for the whole family", day=2)
    await api.learn()
    await api.say("c", "[wish replaces limericks] plain prose", "[wish replaces haiku] no verses", day=3)
    await api.learn()

    assert "suit me" not in await api.context(query="query=answers+as+limericks")
    assert "family [changed on 2026-03-03: Noted: no verses]" in await api.context(query="query=ferry+to+Bergen")


async def test_a_reply_that_is_unclear_by_itself_is_shown_with_its_note(api, model):
    text = "The user reported a pothole on Mill Road to the council."
    note = {"message": 2, "quote": "done, ref 48213", "text": text, "kind": "other"}
    model.override = lambda prompt: json.dumps({"notes": [note]}) if "48213" in prompt else None
    await api.say(
        "a", "who fixes a pothole on Mill Road, the council?", "done, ref 48213", "[other] I sold the old canoe"
    )
    await api.learn()

    assert f"done, ref 48213 [note: {text}]" in await api.context(query="query=which+pothole+did+I+report")


async def test_a_clear_message_is_shown_without_its_note(api, note):
    assert "[note:" not in await api.context(query="query=boots")


async def test_one_word_of_greeting_gets_no_diagnosis_unless_it_answers_something(api):
    await api.say("a", "this morning the doctor said [health] gout")
    await api.learn()
    await api.say("greeting", "morning")
    await api.say("reply", {"role": "assistant", "content": "Shall I order the wine?"}, "ok")

    assert "gout" not in (await api.call("GET", "/sessions/greeting/context?scope=user"))["context"]
    assert "Noted: gout" in (await api.call("GET", "/sessions/reply/context?scope=user"))["context"]
