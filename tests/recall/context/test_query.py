"""What a message asks for besides its words: a period, the previous conversation, the turns before it."""

from datetime import UTC

import pytest

from engram.recall.context.selection.query import EARLY_MESSAGES, ContextQuery, build_context_query
from tests.recall.rows import NOON_MS, message

GREETING = ("Hi!", "Hello! How can I help you today?")
RICE = ("How long does basmati rice need?", "Twelve minutes. Shall I set a timer?")


def query_for_conversation(*texts: str) -> ContextQuery:
    """Return the question of a conversation in which user and assistant take turns."""
    messages = [message(n, text, "assistant" if n % 2 else "user") for n, text in enumerate(texts)]
    question = build_context_query(None, messages[-1:], messages, NOON_MS, UTC)
    assert question is not None
    return question


@pytest.mark.parametrize(
    "text",
    ["What did we do yesterday?", "recap our chat of monday", "what did I say today", "Was war gestern?", "昨天呢"],
)
def test_a_question_with_little_but_a_time_is_about_that_period(text: str) -> None:
    question = query_for_conversation(*GREETING, text)

    assert (len(question.period), question.text, question.may_resume) == (1, text, False)


def test_the_sentence_with_the_time_decides_whether_a_period_is_asked_for() -> None:
    assert len(query_for_conversation("My diary has fallen behind badly. What did we discuss on 7. April?").period) == 1


@pytest.mark.parametrize(
    "text",
    [
        "Which orchid fertilizer did I order yesterday?",
        "Where have I travelled this year?",
        "Summarize last week.",
        "Order what I had yesterday.",
        "What did I plan for Friday?",
        "What did April say?",
        "What did I do on the last day of my trip?",
        "What did I do between the move and last Monday?",
        "Yesterday.",
        "groceries so far this month",
        "my notes from last week",
        "I had an idea last week, find it",
        "Fasse diese Woche zusammen.",
    ],
)
def test_in_doubt_a_time_only_adds(text: str) -> None:
    question = query_for_conversation(*RICE, text)

    assert (len(question.period), question.is_only_about_period) == (1, False)


@pytest.mark.parametrize("text", ["i went running yesterday", "Ran 5 km by the canal today.", "What is on in 2090?"])
def test_an_answer_a_report_and_the_future_have_no_period(text: str) -> None:
    assert not query_for_conversation(*RICE, text).period


def test_of_a_pasted_text_only_the_times_of_its_question_count() -> None:
    pasted = "2020-03-01 12:00 ERROR disk full\n" * 20

    assert not query_for_conversation(f"{pasted}Why does this fail?").period
    assert len(query_for_conversation(f"{pasted}Did I see this last week?").period) == 1


@pytest.mark.parametrize(
    "texts",
    [
        ("ok lets carry on",),
        ("lets finish that", "The toast?", "yes add it"),
        (*GREETING, "can you make it more polite"),
        (*RICE, "Where did we leave off?"),
    ],
)
def test_a_vague_message_early_in_a_conversation_may_resume_the_previous_one(texts: tuple[str, ...]) -> None:
    assert query_for_conversation(*texts).may_resume


@pytest.mark.parametrize(
    "texts",
    [
        ("what is 20 + 20",),
        ("Explain quicksort.",),
        (*RICE, "go ahead"),
        (*RICE * (EARLY_MESSAGES // 2), "Where did we leave off?"),
    ],
)
def test_a_subject_a_reply_or_a_long_conversation_resumes_nothing(texts: tuple[str, ...]) -> None:
    assert not query_for_conversation(*texts).may_resume


@pytest.mark.parametrize(("query", "may_resume"), [("tea", False), ("go on", True)])
def test_a_keyword_of_a_client_resumes_nothing(query: str, *, may_resume: bool) -> None:
    question = build_context_query(query, [], [], NOON_MS, UTC)

    assert question is not None
    assert question.may_resume == may_resume


def test_a_short_reply_is_searched_for_with_its_turns_but_not_with_a_greeting() -> None:
    offer = "Hello! Shall I book the ramen restaurant again?"

    assert query_for_conversation(*RICE, "yes please").text == "\n".join([*RICE, "yes please"])
    assert query_for_conversation(*GREETING, "go on").text == "go on"
    assert query_for_conversation("Hi!", offer, "yes please").text == f"{offer}\nyes please"


def test_an_opening_pleasantry_is_not_searched_for() -> None:
    messages = [message(0, "morning!", "user")]

    assert build_context_query(None, messages, messages, NOON_MS, UTC) is None


@pytest.mark.parametrize(
    ("text", "is_profile_question"),
    [
        ("Tell me about myself", True),
        ("Who am I?", True),
        ("tell me everything you remember about me", True),
        ("Was weißt du über mich?", True),
        ("Who am I meeting?", False),
        ("What did Petra say about me?", False),
        ("What does my boss think about me?", False),
        ("Is that about me?", False),
    ],
)
def test_asking_about_oneself_means_the_same_late_in_a_conversation(text: str, *, is_profile_question: bool) -> None:
    assert query_for_conversation(*RICE * 8, text).is_profile_question == is_profile_question
