"""When a real node shows a long answer whole. Texts are model-written."""

import http.client
from contextlib import closing

import pytest

from tests.client.prompts import THINGS
from tests.recall.context.users import User, memory_items
from tests.recall.rows import TOKENS

QUESTION = "I need the watering rota for the allotment again"
FIRST = " ".join(f"On day {day} Maria fills {day + 3} cans for bed {day % 7}." for day in range(1, 51))
REVISED = FIRST.replace("Maria", "Tom")


@pytest.fixture
def user(server):
    with closing(http.client.HTTPConnection("127.0.0.1", server.port, timeout=60)) as connection:
        user = User(connection)
        user.store_conversation(
            "03-02", "Write a watering rota for our allotment", FIRST, "She is away, redo it", REVISED
        )
        yield user


def test_an_answer_and_its_revision_are_whole_unless_the_mode_is_strict(user):
    strict, broad = user.context(QUESTION, recall="strict"), user.context(QUESTION)

    assert [text in strict["context"] for text in (FIRST, REVISED)] == [False, False]
    assert [text in broad["context"] for text in (FIRST, REVISED)] == [True, True]
    assert not any("left_out_tokens" in item for item in memory_items(broad))
    explained = {each["excerpt"]: each["tokens"] for each in broad["explain"]["candidates"]}
    assert all(explained[item["excerpt"]] > item["tokens"] for item in memory_items(broad))


def test_the_revision_gets_room_before_the_first_answer(user):
    text = user.context(QUESTION, max_tokens=1100)["context"]

    assert (FIRST in text, REVISED in text, "She is away" in text) == (False, True, True)


def test_a_long_answer_displaces_weak_matches_within_the_budget(user):
    for day in range(10, 28):
        user.store_conversation(f"02-{day}", f"The allotment needs work: {FIRST[day * 20 :][:250]}")

    shown = set()
    for budget in range(100, 2000, 97):
        strict, broad = (user.context(QUESTION, max_tokens=budget, recall=mode) for mode in ("strict", "broad"))

        assert broad["tokens"] == TOKENS.count(broad["context"]) <= budget
        shown.add((REVISED in broad["context"], strict["tokens"] + TOKENS.count(REVISED) > budget))
    assert (True, True) in shown


def test_an_unrelated_question_gets_no_whole_answer_and_a_period_only_its_own(user):
    texts = [
        user.context(each)["context"]
        for each in ("Is the toaster broken?", "What did I ask about the allotment yesterday?")
    ]
    of_its_day = user.context("What did I ask about the allotment yesterday?", now="2026-03-03T11:00:00Z")["context"]

    assert [REVISED in text for text in (*texts, of_its_day)] == [False, False, True]


def test_what_the_caller_has_is_not_restored(user):
    body = {"user_id": user.user_id, "query": QUESTION}
    without = {"messages": [{"session_id": f"{user.user_id}-03-02", "id": each} for each in ("m1", "m3")]}

    assert "cans" not in user.call("POST", "/context", body | {"without": without})["context"]


def test_a_bare_question_about_a_fact_keeps_all_its_matches(user):
    for day in range(10, 28):
        user.store_conversation(f"02-{day}", f"I weeded the allotment: {FIRST[day * 20 :][:250]}")
    question = "How often did I weed and water the allotment?"

    for budget in range(800, 1600, 200):
        strict, broad = (user.context(question, max_tokens=budget, recall=mode) for mode in ("strict", "broad"))

        assert broad["context"].count("I weeded") >= strict["context"].count("I weeded") > 5


def test_only_a_request_for_it_gets_an_answer_beyond_the_limit(user):
    log = "The weather stayed calm all day. " * 400 + "The spinnaker tore near Bornholm."
    user.store_conversation("03-03", "Write the log of the day on which the spinnaker tore.", log)
    questions = "Where did my spinnaker tear?", "Send me the log about the spinnaker again"

    assert [log in user.context(each, max_tokens=8000)["context"] for each in questions] == [False, True]


def test_the_best_match_brings_its_revision_although_it_is_weak(user):
    revision = " ".join(f"Samira solves {day + 3} sums before breakfast, and waters orchid {day}." for day in range(8))
    draft = revision.replace("solves", "checks").replace("orchid", "cactus")
    user.store_conversation(
        "03-03", "Write me a toast. She taught maths for years.", draft, "Make it funnier.", revision
    )
    for day in range(1, 28):
        user.store_conversation(f"02-{day:02}", f"Is {THINGS[day % len(THINGS)]} heavy?", FIRST[day * 20 :][:600])

    context = user.context("What was my speech about?", max_tokens=700)["context"]

    assert revision in context
