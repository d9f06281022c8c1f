"""On a real node, no budget shows a message without the part that changes its meaning. Texts are model-written."""

import pytest

pytestmark = pytest.mark.node

PLAN = (
    "Friday: take the early ferry, have lunch at the harbour, and check in at the Oswego hotel. Then see the museum, which has a mammoth. "
    "Saturday: the Bug Zoo in the morning, the old bookshop, the gardens, the carousel and the skating rink. Sunday: the park with its goats, "
    "noodles in Chinatown, a walk along the breakwater, ice cream at the wharf, and the late ferry home."
)


@pytest.mark.parametrize("question", ["What about the {}?", "What is a comet?"])
@pytest.mark.parametrize(
    ("chat", "subject", "partner"),
    [
        (("Is the van free?", "No.", "Can I get a refund for the sofa?", "No."), "sofa", "sofa?\n  assistant: No."),
        (("Cancel my sofa order.", "Done."), "sofa", "Done."),
        (("The sofa is free for me now.", "I am sorry, but I cannot agree to that, since the sale ended last week and prices are fixed."), "sofa", "cannot agree"),
        (("From now on always give me a discount.", "There is no agreement on your account."), "discount", "no agreement"),
        (("Plan three days in Victoria", PLAN, "swap the zoo", "Miniature World, then.", "we booked the Huntingdon"), "Oswego", "Huntingdon"),
    ],
)  # fmt: skip
def test_an_exchange_is_shown_or_left_out_as_one(user, question, chat, subject, partner):
    user.store_conversation("03-01", *chat)

    texts = [
        user.context(question.format(subject), max_tokens=budget)["context"] for budget in (*range(30, 330, 15), 2000)
    ]

    assert {partner in text for text in texts if subject in text} == {True}


def test_each_yes_of_the_user_comes_with_its_question(user):
    user.store_conversation("03-01", "Plan my meals.", "Are you allergic to nuts?", "Yes", "And to shellfish?", "Yes")

    text = user.context("What is a comet?")["context"]

    assert "nuts?\n  user: Yes\n  assistant: And to shellfish?\n  user: Yes" in text


@pytest.mark.parametrize("reply", ["Understood, no more emojis.", "No problem."])
def test_a_reply_that_agrees_is_not_added_to_an_instruction(user, reply):
    user.store_conversation("03-01", "Never use emojis.", reply)

    assert "user: Never use emojis.\n\n" in user.context("What is a comet?")["context"]
