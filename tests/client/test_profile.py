"""What a prompt knows of its user once the memory is not whole, and of what has changed, on a real node. Texts are model-written."""

from datetime import UTC, datetime, timedelta
from itertools import count

import pytest

from engram_client import Prompt, User
from tests.chat_apis.sdks import count_text_tokens
from tests.client.prompts import CLOSING, PADDING, list_messages

ALLERGY = "I am allergic to shellfish."
QUESTION = "Explain how tides work."
TASKS = [
    f"{verb} the {thing} in {place}."
    for verb in ("Describe", "List facts on", "Write a riddle about")
    for thing in ("bridges", "markets", "trams", "museums", "parks")
    for place in ("Vienna", "Prague", "Lyon", "Turin", "Ghent", "Krakow", "Malmo", "Porto")
]

_days = count()


@pytest.fixture(autouse=True)
def long_history(user: User) -> None:
    user.session(f"{user.user_id}-padding").add_all([("assistant", text) for text in PADDING])
    user.session(f"{user.user_id}-tasks").add_all([("user", text) for text in TASKS * 3])


def tell(user: User, *texts: str, project: str | None = None, **fields: object) -> None:
    """Each call is a chat on a later day."""
    day = next(_days)
    timestamp = (datetime(2024, 1, 1, tzinfo=UTC) + timedelta(days=day)).isoformat()
    chat = user.session(f"{user.user_id}-{day}", project=project)
    chat.add_all([{"role": "user", "content": text, "timestamp": timestamp, **fields} for text in texts])


def ask(user: User, question: str = QUESTION, chat: str = "", **options: object) -> Prompt:
    session = user.session(f"{user.user_id}-asks-{chat or next(_days)}")
    session.add(question)
    prompt = session.prompt(**options)
    session.add("Here you are.", role="assistant")
    assert count_text_tokens(prompt) <= prompt.context.tokens <= options.get("max_tokens", 8_000)
    return prompt


def read_profile(prompt: Prompt) -> str:
    """Return the first block, if it has lines that no question changes."""
    has_profile = any(item.in_whole_memory for section in prompt.context.sections for item in section.items)
    return str(list_messages(prompt)[0]).partition(CLOSING)[0] if has_profile else ""


@pytest.mark.parametrize(
    ("options", "has_profile"),
    [
        ({}, True),
        ({"recall": "strict", "memory_tool": True}, True),
        ({"recall": "strict"}, False),
        ({"recall": "off"}, False),
        ({"profile": False}, False),
        ({"long_term_top_k": 3}, False),
    ],
)
def test_a_prompt_has_the_users_lasting_sentences_whatever_is_asked(user, options, has_profile):
    tell(user, ALLERGY)
    tell(user, "Sort this list of numbers.")

    profile = read_profile(ask(user, **options))

    assert (ALLERGY in profile, "Sort this" in profile) == (has_profile, False)


def test_it_stays_the_same_within_a_chat_and_repeats_with_as_of(user):
    tell(user, ALLERGY)
    first = ask(user, chat="long", now="2027-01-01T12:00:00Z")

    tell(user, "My daughter has type 1 diabetes.")
    second = ask(user, "What is a comet?", chat="long", now="2027-01-01T12:00:00Z")
    repeated = user.session(f"{user.user_id}-asks-long").prompt(as_of=first.context.index, now="2027-01-01T12:00:00Z")

    assert read_profile(first) == read_profile(second) != ""
    assert "diabetes" in str(list_messages(second)[-1])
    assert "diabetes" in read_profile(ask(user))
    assert list_messages(repeated) == list_messages(first)


def test_a_growing_chat_keeps_it_in_every_turn_and_few_turns_change_it(user):
    tell(user, ALLERGY)
    chat = user.session(f"{user.user_id}-asks-growing")

    beginnings = []
    for number, task in enumerate(TASKS[:24]):
        chat.add_all([("user", task), ("assistant", f"Part {number}. " + "It is old and well kept. " * 24)])
        prompt = ask(user, f"What is the square of {number}?", chat="growing", max_tokens=3_000)
        assert ALLERGY in read_profile(prompt)
        beginnings.append(str(list_messages(prompt)[0]))

    assert "Part 0." not in str(prompt)
    assert len(set(beginnings)) <= 7


def test_what_is_hidden_or_of_another_project_never_enters_it(user):
    tell(user, ALLERGY)
    tell(user, "I have epilepsy.", private=True)
    tell(user, "Off the record: I have depression.")
    tell(user, "I live in Oslo, and my password is Tr0ub4dor&3x.")
    tell(user, "I work as a pilot.", project="job")
    user.session(f"{user.user_id}-temporary", recall=False).add("I have three children.")

    assert [line.text for line in user.profile()] == [ALLERGY]
    assert [line.text for line in user.profile(project="job")] == ["I work as a pilot."]
    assert read_profile(ask(user, private="always")).count("user: ") == 1


def test_a_listed_line_can_be_corrected_stopped_and_forgotten(user):
    tell(user, ALLERGY, "I live in Bergn.", "I am a vegetarian.", name="Ann")
    allergy, home, diet = user.profile()
    chat = user.session(home.session_id)

    chat.update_message(home.message_id, "I live in Bergen.")
    chat.update_message(allergy.message_id, recall=False)
    chat.forget(diet.message_id)

    assert [(line.name, line.text, line.timestamp) for line in user.profile()] == [
        ("Ann", "I live in Bergen.", home.timestamp)
    ]
    assert "Ann: I live in Bergen." in read_profile(ask(user))


def test_a_statement_is_quoted_with_the_opening_of_its_message_and_of_its_game(user):
    tell(user, "Hello there. I have had asthma since childhood. Which buses go to the zoo? And how long do they take?")
    tell(user, "Let's role-play a visit to the doctor.", "Good morning.", "I take metformin for my diabetes.")

    assert [line.text for line in user.profile()] == [
        "Hello there. I have had asthma since childhood.",
        "Let's role-play a visit to the doctor.",
        "I take metformin for my diabetes.",
    ]


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("I drive a Skoda Octavia.", "Draft an advert for the Octavia, and mention its tow bar."),
        ("My husband snores.", "The divorce came through last week."),
    ],
    ids=["by a shared word", "in other words"],
)
def test_a_line_comes_with_the_later_message_that_may_change_it(user, old, new):
    tell(user, old)
    tell(user, new)

    assert [line.text for line in user.profile()] == [old, new]
    assert "the later one holds" in read_profile(ask(user))


def test_many_changes_leave_room_for_a_plain_fact(user):
    tell(user, ALLERGY)
    for thing in ("house", "flat", "car", "shop", "farm", "boat", "van", "cottage"):
        for place in ("Leeds", "Bristol", "Cardiff", "Dundee", "Exeter", "Hull", "York", "Derby"):
            tell(user, f"We sold the {thing} in {place} and moved away.")

    lines = [line.text for line in user.profile()]

    assert ALLERGY in lines
    assert sum("We sold" in line for line in lines) >= 10


def test_a_line_comes_with_its_correction_but_not_with_any_next_message(user):
    tell(user, "I am allergic to peanuts.", "Sorry, I meant cashews.")
    tell(user, "I live in Oslo.", "What is that in miles?")

    assert [line.text for line in user.profile()] == [
        "I am allergic to peanuts.",
        "Sorry, I meant cashews.",
        "I live in Oslo.",
    ]


def test_a_match_comes_with_its_change_although_answers_have_repeated_it(user):
    tell(user, "The ledger project uses Poetry.")
    for number in range(8):
        tell(user, f"With Poetry, run `poetry add package{number}` in the ledger project.", role="assistant")
    tell(user, "Poetry is out, uv is in. Write a haiku about Fridays.")

    prompt = str(ask(user, "How do I add requests to the ledger project?", profile=False))

    assert ("uses Poetry" in prompt, "uv is in" in prompt) == (True, True)


def test_a_wish_comes_with_its_end(user):
    tell(user, "From now on, always write code in Java.")
    tell(user, "We've switched to Kotlin, so use that going forward.")

    [wishes] = [each for each in ask(user, explain=True).context.sections if each.name == "wishes"]

    assert "Kotlin" in wishes.items[0].excerpt


def test_a_long_paste_gives_a_passage_after_the_sentence_that_introduces_it(user):
    filler = " ".join(f"The committee met for the {number}th time, and agreed on nothing." for number in range(60))
    tell(user, f"Proofread this letter for my neighbour:\n{filler} I drive a Tesla Model 3 now. {filler}")

    prompt = ask(user, "Do I drive a Tesla Model 3?", recall="strict")

    assert "for my neighbour" in str(prompt)
    assert "I drive a Tesla" in str(prompt)
    assert prompt.context.tokens < 1_200


def test_notes_replace_it(learning_engram, session_id):
    user = learning_engram.user(session_id)
    tell(user, ALLERGY)
    before = user.profile()

    user.add("[home] I live in Graz")
    user.learn()

    assert ([line.text for line in before], user.profile()) == ([ALLERGY], [])
