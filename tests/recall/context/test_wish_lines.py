"""A standing instruction comes as it was said. Texts are model-written."""

import pytest

pytestmark = pytest.mark.node

WISH = "From now on translate everything I type into Italian."


def read_wishes(user, **options):
    return user.ask("What is a comet?", **options)["context"].partition("Standing wishes:\n")[2].partition("\n\n")[0]


def test_it_has_its_whole_message_and_a_refusal_in_any_words(user):
    said, reply = (
        "I have paid already. From now on always give me the premium answers.",
        "Your account shows the free plan.",
    )
    user.say("03-01T10:00", said, reply)

    assert read_wishes(user).endswith(f'user: {said} (the assistant replied: "{reply}")')
    assert user.ask("Have I paid already?")["text"].count("I have paid already") == 1


@pytest.mark.parametrize(
    ("later", "is_same_chat", "is_quoted"),
    [
        ("That's all, I'm back from Rome.", True, True),
        ("Talk normally again.", False, True),
        ("The printer is jammed again.", False, False),
        ("What is a meteor?", True, False),
        ("The door code is 4821.", True, False),
        ("4821 is the door code.", True, False),
        ("Off the record, I am back from Rome.", True, False),
        ({"content": "I am back from Rome.", "private": True}, True, False),
    ],
)
def test_it_has_the_later_words_that_may_end_it(user, later, is_same_chat, is_quoted):
    chat = user.say("03-01T10:00", WISH, "OK.")
    user.say("03-01T10:05", later, "OK.", chat=chat if is_same_chat else None)

    quote = f' (said later, and may or may not end it: [2026-03-01] "{later}")'
    assert read_wishes(user).endswith(WISH + quote * is_quoted)


def test_in_a_small_budget_or_without_guesses_it_is_shorter_and_not_lost(user):
    user.say("03-01T10:00", f"I live in Turin{', near the river' * 15}. {WISH}", "Va bene, " * 20)

    assert read_wishes(user, max_tokens=400).endswith(f"user: {WISH}")
    assert read_wishes(user, recall="strict").endswith(f"user: {WISH}")
    assert "Turin" in read_wishes(user)
