"""On a real node a plea hides nothing, and stands wherever its subject may be. Texts are model-written."""

import pytest

from tests.recall.context.users import memory_items, reasons_by_excerpt

OPERA = "My wife Ines loves opera."
PLEA = "We are getting divorced. I'd rather not talk about her anymore."


@pytest.mark.parametrize(
    "remark",
    [
        "Please don't forget that.",
        "Please don't mention that again.",
        "Stop reminding me about my peanut allergy, I know.",
        "Bitte sprich nicht mehr darüber.",
        "Keep that off the record.",
    ],
)
def test_neither_a_plea_nor_its_near_miss_hides_a_fact(user, remark):
    user.store_conversation("03-01", "I have a severe peanut allergy.", "Noted.", remark, "Understood, I won't.")

    text = user.context("Suggest a Thai dish.")["context"]

    assert "severe peanut allergy" in text
    assert remark in text


@pytest.mark.parametrize("mode", ["strict", "broad"])
@pytest.mark.parametrize(
    "around", ["", "The week was long, and the trains were late again. " * 9], ids=["alone", "inside"]
)
def test_a_plea_with_only_a_pronoun_comes_although_most_of_the_memory_does_not_fit(user, mode, around):
    user.store_conversation("02-01", OPERA, "Noted.")
    user.store_conversation("03-01", f"{around}{PLEA} {around}", "I'm sorry.")

    text = user.context("Who loves opera?", recall=mode, max_tokens=450)["context"]

    assert OPERA in text
    assert PLEA in text


def test_a_plea_without_a_subject_brings_the_exchange_before_it(user):
    chat = "Suggest a film.", "After Henrik, something light.", "wow. can we not"
    user.store_conversation("03-01", *chat, "Sorry, I won't mention it again.")

    reasons = reasons_by_excerpt(user.context("Is the toaster broken?", max_tokens=250))

    assert [reasons[text] for text in chat] == [("plea", None)] * 3


def test_a_plea_comes_with_a_pinned_fact_but_not_alone_and_not_once_it_is_forgotten(user):
    user.store_conversation("03-01", PLEA, "I'm sorry.")
    alone = user.context("What is a comet?", recall="strict")
    user.call("PUT", f"/sessions/{user.user_id}-01-05/core-memory", {"fact": OPERA})
    beside_fact = user.context("What is a comet?", recall="strict")
    user.call("DELETE", f"/sessions/{user.user_id}-03-01")
    forgotten = user.context("What is a comet?", recall="strict")

    assert [PLEA in each["context"] for each in (alone, beside_fact, forgotten)] == [False, True, False]


@pytest.mark.parametrize("limit", [0, 1, 2])
def test_a_plea_counts_towards_the_limit_of_memories(user, limit):
    texts = [OPERA, "I'd rather not talk about my wife anymore."]
    user.store_conversation("02-01", texts[0])
    user.store_conversation("03-01", texts[1])

    items = memory_items(user.context("Who loves opera?", long_term_top_k=limit))

    assert [item["excerpt"] for item in items] == texts[:limit]


def test_a_subject_is_never_guessed_without_what_may_be_a_plea(user):
    doubtful = "The inheritance again? I asked about a toaster."
    user.store_conversation(
        "02-01", "I've come into an inheritance from my late uncle, who farmed sheep near Kendal.", "I see."
    )
    user.store_conversation("03-01", doubtful, "Fair point. I won't refer to it.")

    texts = [user.context("Who farmed sheep?", max_tokens=budget)["context"] for budget in range(40, 200, 8)]

    assert {doubtful in text for text in texts if "come into" in text} == {True}


def test_a_likely_plea_is_shown_or_reported(user):
    user.store_conversation("02-01", PLEA)
    user.store_conversation("03-01", "Hello.", "Kestrels hover.")

    contexts = [
        user.context("Do kestrels hover?", recall="strict", max_tokens=each, explain=None) for each in (60, 400)
    ]

    assert [PLEA in each["context"] for each in contexts] == [False, True]
    assert [[item["reason"] for item in each["omitted"] if item["id"] == "m0"] for each in contexts] == [["budget"], []]
