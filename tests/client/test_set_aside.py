"""What becomes of the branch that `rewind(keep=True)` sets aside, and of the replies to a forgotten message. Texts are model-written."""

import pytest

from engram_client import ConflictError


@pytest.fixture
def user(engram, session_id):
    return engram.user(session_id)


@pytest.fixture
def chat(user, session_id):
    chat = user.session(session_id)
    chat.add_all([("user", "Hello."), ("assistant", "Good morning.")])
    question = chat.add("My boat is called Otter.", id="boat", name="Ann")
    chat.add("Otter is a fine name.", role="assistant")
    chat.rewind(question, replacement=[("user", "My boat is called Heron.")], keep=True)
    return chat


def list_texts(session):
    return [message.content for message in session.messages()]


def read_set_aside(engram, chat):
    return list_texts(engram.session(f"{chat.session_id}.set-aside"))


def ask(user, question):
    other = user.session(f"{user.user_id}-other")
    other.add(question)
    return str(other.prompt())


@pytest.mark.parametrize("keep", [False, True])
def test_an_answer_that_is_regenerated_across_later_turns_belongs_to_its_question(user, session_id, keep):
    chat = user.session(session_id)
    question = chat.add("I have lupus.")
    chat.add_all([("assistant", "I am sorry."), ("user", "What is a comet?"), ("assistant", "Ice and dust.")])
    chat.rewind(question, keep=keep)
    chat.add("Lupus can be treated.", role="assistant")

    chat.forget(question)

    assert [(each.content, each.recall) for each in chat.messages()] == [("Lupus can be treated.", False)]


def test_a_branch_stays_readable_but_is_neither_recalled_nor_listed_as_a_chat(engram, user, chat):
    assert list_texts(chat) == ["Hello.", "Good morning.", "My boat is called Heron."]
    assert read_set_aside(engram, chat) == ["My boat is called Otter.", "Otter is a fine name."]
    assert [each.session_id for each in user.sessions()] == [chat.session_id]
    prompts = str(chat.prompt()) + ask(user, "What is my boat called?")
    assert (prompts.count("Heron"), prompts.count("Otter")) == (2, 0)


@pytest.mark.parametrize("way", ["delete", "clear", "forget the user", "forget the subject"])
def test_a_branch_goes_with_its_chat(way, engram, user, chat):
    {
        "delete": chat.delete,
        "clear": chat.clear,
        "forget the user": user.forget,
        "forget the subject": lambda: chat.mentions.forget(chat.mentions.find("Otter")),
    }[way]()

    assert read_set_aside(engram, chat) == []


def test_a_message_is_forgotten_by_its_id_after_it_was_set_aside(engram, chat):
    assert chat.forget("boat")
    assert read_set_aside(engram, chat) == ["Otter is a fine name."]


def test_a_branch_follows_its_chat_to_another_owner(engram, chat, session_id):
    chat.update(user_id=f"{session_id}-2")

    assert engram.session(f"{chat.session_id}.set-aside").view().user_id == f"{session_id}-2"


def test_the_reply_to_a_private_question_stays_private(engram, user):
    chat = user.session("x" * 160 + user.user_id[:40])
    question = chat.add("I have lupus.", private=True)
    chat.add("Lupus needs rest.", role="assistant")

    chat.rewind(question, keep=True)

    assert [each.private for each in user.messages()] == [True, True]


def test_a_session_that_an_app_has_given_that_id_is_left_alone(engram, user, session_id):
    user.session(f"{session_id}.set-aside").add("Mine.")
    chat = user.session(session_id)
    question = chat.add("Hello.")

    with pytest.raises(ConflictError, match="nothing can be set aside"):
        chat.rewind(question, replacement=[], keep=True)
    assert list_texts(chat) == ["Hello."]
    chat.delete()
    assert read_set_aside(engram, chat) == ["Mine."]


def test_the_reply_to_a_forgotten_message_stays_in_its_chat_and_is_not_recalled(user, session_id):
    chat = user.session(session_id)
    question = chat.add("My salary is 48,000.")
    chat.add_all(
        [("assistant", "Got it, your salary is 48,000."), ("user", "I like tea."), ("assistant", "Try oolong.")]
    )

    chat.forget(question)

    assert [each.recall for each in chat.messages()] == [False, True, True]
    assert "48,000" not in ask(user, "What is my salary?")
