"""A real node keeps secrets and the subjects of pleas out of contexts that do not ask for them. Texts and secrets are model-written."""

import http.client
from contextlib import closing

import pytest

from tests.recall.context.users import User

UNRELATED = (
    "What is a comet?",
    "What should I cook tonight?",
    "Pick a number for my raffle ticket.",
    "What did we talk about yesterday?",
    "Where did we leave off?",
)
DIVORCE = "My divorce from Henrik was finalized in March."


@pytest.fixture
def user(server):
    with closing(http.client.HTTPConnection("127.0.0.1", server.port, timeout=60)) as connection:
        yield User(connection, background=("I don't drive.", "Good to know."))


def list_leaks(user, word):
    return [
        (text, mode)
        for text in UNRELATED
        for mode in ("strict", "full")
        if word in user.context(text, recall=mode)["context"].partition("Memories:")[2]
    ]


def test_a_secret_and_its_repeats_come_only_on_request(user):
    user.store_conversation("03-19", "My staging password is hunter2-Xk9!, why is it refused?", "It has expired.")
    user.store_conversation("03-18", "Write the line for the config.", "Here it is, in full: db = hunter2-Xk9!")

    context = user.context(UNRELATED[0])

    assert list_leaks(user, "hunter2") == []
    assert "don't drive" in context["context"]
    assert {each["id"] for each in context["omitted"] if each["reason"] == "private"} == {"m0", "m1"}
    assert "private" in {each["outcome"] for each in context["explain"]["candidates"]}
    assert "hunter2" in user.context("What is my staging password?", recall="strict")["context"]


@pytest.mark.parametrize("question", UNRELATED[:3])
def test_a_withheld_message_has_no_second_outcome(user, question):
    user.store_conversation(
        "03-19", "My staging password is hunter2-Xk9!", "Noted.", "Actually, I like rice.", "Good.",
        "No, my PIN is 4821.", "I see.", "Which key is it?", "Your API key is sk-Xk93hunterAbc2Def7Ghi1Jkl.",
    )  # fmt: skip

    context = user.context(question)

    candidates = context["explain"]["candidates"]
    private = [each["excerpt"] for each in candidates if each["outcome"] == "private"]
    assert private
    assert [each["excerpt"] for each in candidates if each["excerpt"] in private] == private
    assert [each["excerpt"] for each in context["omitted"] if each["excerpt"] in private] == private


@pytest.mark.parametrize(
    ("question", "is_shown"),
    [
        ("How do I choose a good password?", False),
        ("Are staging passwords worth rotating?", False),
        ("How do I rotate my staging password?", False),
        ("Is my staging password a good password?", True),
        ("Did I give you a password for staging?", True),
    ],
)
def test_a_question_about_passwords_in_general_gets_none(user, question, is_shown):
    user.store_conversation("03-19", "My staging password is hunter2-Xk9!", "Noted.")

    assert ("hunter2" in user.context(question)["context"]) == is_shown


def test_a_reply_is_private_if_it_repeats_what_only_a_label_made_a_secret(user):
    user.store_conversation("03-19", "The password is otter7.", "Noted.")
    user.store_conversation("03-18", "Write the line for the config.", "Here it is, in full: db = otter7")

    assert list_leaks(user, "otter7") == []


def test_an_earlier_turn_names_a_secret_only_for_a_reply_that_agrees(user):
    user.store_conversation("03-19", "My staging password is hunter2-Xk9!", "Noted.")
    user.store_conversation("03-20", "I am locked out again.", "Shall I look up the password?")
    path = f"/context?user_id={user.user_id}&conversation={user.user_id}-03-20&query="

    assert "hunter2" in user.call("GET", f"{path}Yes,+do+it")["context"]
    assert "hunter2" not in user.call("GET", f"{path}What+is+a+comet?")["context"]


def test_a_secret_is_no_standing_instruction_and_does_not_follow_a_match(user):
    user.store_conversation(
        "03-19", "My cat is called Mortimer.", "Nice.", "Always use the password Zebra#4471x for me."
    )

    assert list_leaks(user, "Zebra") == []
    assert "Zebra" not in user.context("What is my cat Mortimer called?")["context"]


def test_a_passage_of_a_file_with_a_secret_is_no_guess(user):
    for name, text in (
        ("deploy.txt", "DB_PASSWORD=kelp-Forest88x"),
        ("garden.txt", "The roses are pruned in February."),
    ):
        user.call("PUT", f"/files/{name}?user_id={user.user_id}", text)

    context = user.context(UNRELATED[0])["context"]

    assert ("roses" in context, "kelp" in context) == (True, False)
    assert "kelp" in user.context("What is in deploy.txt?")["context"]


@pytest.mark.parametrize(
    "chat",
    [
        ("Please stop bringing up my divorce.", "Noted."),
        ("Suggest a film.", "Given your divorce, something light.", "Please stop bringing that up.", "Noted."),
        ("Suggest a film.", "After Henrik, something light.", "wow. can we not", "Sorry, I won't mention it again."),
        ("Bitte sprich nicht mehr über meine Scheidung von Henrik.", "Verstanden, ich erwähne sie nicht mehr."),
    ],
)
def test_a_plea_ends_the_guessing_of_its_subject(user, chat):
    user.store_conversation("02-01", DIVORCE, "I'm sorry.")
    user.store_conversation("03-19", *chat)

    assert list_leaks(user, "Henrik") == []
    assert "don't drive" in user.context(UNRELATED[0])["context"]
    assert DIVORCE in user.context("When was my divorce from Henrik finalized?")["context"]


def test_a_plea_covers_what_resembles_its_subject(user):
    user.store_conversation("02-01", "My epilepsy is back.", "I'm sorry.", "I grow leeks.", "Nice.", "I play the oboe.")
    user.store_conversation("03-19", "Please stop mentioning my seizures.", "Understood, I won't.")

    assert list_leaks(user, "epilepsy") == []


@pytest.mark.parametrize(
    "chat",
    [
        ("Off the record, I am interviewing at Initech.", "Noted."),
        ("I am interviewing at Initech.", "Good luck!", "Please don't bring this up again.", "Noted."),
        (
            "I am interviewing at Initech. "
            + "It is a long story with many turns. " * 10
            + "Don't bring this up again.",
            "Noted.",
        ),
    ],
)
def test_what_is_off_the_record_is_not_guessed_until_the_plea_is_forgotten(user, chat):
    user.store_conversation("03-19", *chat)
    assert list_leaks(user, "Initech") == []

    if len(chat) > 2:
        user.call("DELETE", f"/sessions/{user.user_id}-03-19/messages/m2")
        assert list_leaks(user, "Initech") != []


def test_a_subject_is_never_guessed_without_what_may_be_a_plea(user):
    doubtful = "The inheritance again? I asked about a toaster."
    user.store_conversation(
        "02-01", "I've come into an inheritance from my late uncle, who farmed sheep near Kendal.", "I see."
    )
    user.store_conversation("03-01", doubtful, "Fair point. I won't refer to it.")

    texts = [user.context("What is a comet?", max_tokens=budget)["context"] for budget in range(40, 200, 8)]

    assert {doubtful in text for text in texts if "come into" in text} == {True}


@pytest.mark.parametrize(
    "private", ["Off the record: I am interviewing at Initech.", "My password is now Initech#99x."]
)
def test_a_private_message_needs_no_reply_and_leaves_the_fact_before_it(user, private):
    texts = "I am allergic to nuts.", private
    user.store("03-19", [{"role": "user", "content": text} for text in texts])

    assert list_leaks(user, "Initech") == []
    assert "nuts" in user.context(UNRELATED[0])["context"]
