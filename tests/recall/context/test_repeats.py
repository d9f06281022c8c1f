"""What is said twice counts twice, and a prompt says what it lacks. Texts are model-written."""

from itertools import product

import pytest

from engram.recall.context.layout.folding import describe_repeats
from engram.util.clock import DAY_MS
from tests.recall.context.users import TRIPS, memory_items

pytestmark = pytest.mark.node

INCOMPLETE = "a list or total may be incomplete"
WEIGHTS = [f"Weight today {88 - day * 0.3:.1f} kg" for day in range(24)]
QUESTION = "How much weight have I lost?"
EXPENSES = [
    f"I spent {3 + n}.50 euros on {food} at the {place}."
    for n, (food, place) in enumerate(
        product(
            ("soup", "bread", "pizza", "salad", "sushi", "cake", "tea", "rice", "pasta", "fruit", "cheese", "fish"),
            ("station", "market", "office", "harbour", "mall", "airport", "beach", "kiosk", "canteen", "stadium"),
        )
    )
]


@pytest.fixture
def user(user):
    user.trips = user.say("01-10T10:00", *({"role": "user", "content": text} for text in TRIPS))
    return user


def log_weights(user):
    for day, text in enumerate(WEIGHTS, 1):
        user.say(f"02-{day:02}T07:00", text, "Logged.")


def list_folded(prompt):
    return [each["excerpt"] for each in prompt["explain"]["candidates"] if "folded" in each["rules"]]


@pytest.mark.parametrize("question", [QUESTION, "Plot my weight", "Weight today 80 kg"])
@pytest.mark.parametrize("recall", ["strict", "broad"])
def test_a_log_that_fits_is_whole(user, question, recall):
    log_weights(user)

    prompt = user.ask(question, recall=recall)

    assert [prompt["text"].count(f"[2026-02-{day:02}] user: {text}\n") for day, text in enumerate(WEIGHTS, 1)] == [
        1
    ] * 24
    assert list_folded(prompt) == []


@pytest.mark.parametrize("limit", [{"max_tokens": 400}, {"long_term_top_k": 3}])
def test_a_folded_line_has_the_days_and_both_ends_but_nothing_private(user, limit):
    log_weights(user)
    for day in ("01-20", "03-01"):
        user.say(f"{day}T07:00", {"content": "Weight today 99.9 kg", "private": True})

    prompt = user.ask(QUESTION, private="never", **limit)

    [line] = list_folded(prompt)
    assert f'(one of 24 similar messages from 2026-02-01 to 2026-02-24; the first: "{WEIGHTS[0]}"' in line
    assert WEIGHTS[-1] in line
    assert "99.9" not in prompt["text"]
    assert len(memory_items(prompt)) <= limit.get("long_term_top_k", 20)


def test_a_folded_line_quotes_no_secret(user):
    for day in range(1, 29):
        user.say(f"02-{day:02}T07:00", f"Today the code of the gate is {4821 + day}", "Noted.")

    prompt = user.ask("How do I choose a good code for a gate?", max_tokens=400)

    assert list_folded(prompt)
    assert "48" not in prompt["text"]


def test_a_period_is_taken_out_of_a_long_log(user):
    for month, day in product(("01", "02", "03"), range(1, 20)):
        user.say(f"{month}-{day:02}T07:00", "I had a migraine today.")

    prompt = user.ask("How many migraines did I have in February?", max_tokens=900)

    assert prompt["text"].count("- [2026-02-") == 19


@pytest.mark.parametrize(
    ("days", "description"),
    [
        ([0, 0, 0, 0], "of that day"),
        ([0, 0, 0, 4], "from 1970-01-01 to 1970-01-05: 3 on 1970-01-01, 1 on 1970-01-05"),
        (range(40), "from 1970-01-01 to 1970-02-09: 31 in 1970-01, 9 in 1970-02"),
        (range(365), "from 1970-01-01 to 1970-12-31"),
    ],
)
def test_a_note_counts_by_the_shortest_period_that_keeps_it_short(days, description):
    note = describe_repeats("b", "b", "c", [day * DAY_MS for day in days])

    assert note == f' (one of {len(days)} similar messages {description}; the last: "c")'


@pytest.mark.parametrize(("max_tokens", "is_complete"), [(8000, True), (1500, False)])
def test_matches_take_the_free_budget_and_the_block_says_if_that_is_not_enough(user, max_tokens, is_complete):
    for n, text in enumerate(EXPENSES):
        user.say(
            f"03-{16 + n % 4}T{8 + n % 12:02}:00", "Lovely weather for a stroll, is it not?", "It is.", text, "Noted."
        )

    text = user.ask("How many euros have I spent this week?", max_tokens=max_tokens)["text"]

    assert all(each in text for each in EXPENSES) == is_complete
    assert is_complete or INCOMPLETE in text


def test_an_answer_that_all_users_got_brings_none_of_their_requests(user):
    for name in ("ann", "ben", "cy", "dee", "eli"):
        messages = [
            {"role": "user", "content": f"Where is the parcel of {name}?"},
            {"role": "assistant", "content": "It arrives within 3 days."},
        ]
        body = {"messages": messages, "session": {"user_id": name, "agent_id": "shop"}}
        user.call("POST", f"/sessions/{name}/messages", body)
    user.call("POST", "/sessions/new/messages", {**body, "messages": [{"role": "user", "content": "What is a comet?"}]})

    text = user.call("GET", "/sessions/new/context?scope=agent")["context"]

    assert (text.count("parcel of"), "parcel of eli" in text, "similar" in text) == (1, True, False)


def log_runs(user, count):
    """Return entries that share no word with a question about runs."""
    feelings = ["felt easy", "legs heavy", "rain all the way", "with the club", "hill repeats", "along the canal"]
    entries = [f"Ran {4 + n / 16:.2f} km this morning, {feelings[n % 6]}." for n in range(count)]
    for n, entry in enumerate(entries):
        user.say(f"02-{1 + n % 28:02}T{6 + n // 28:02}:00", entry, "Logged.")
    return entries


@pytest.mark.parametrize(
    ("count", "options", "is_complete"),
    [
        (10, {}, True),
        (60, {"max_tokens": 1_000}, False),
        (200, {}, False),
        (200, {"memory_tool": True}, False),
        (200, {"recall": "strict"}, False),
        (200, {"recall": "full", "max_tokens": 32_000}, True),
    ],
)
def test_the_block_says_if_it_has_only_a_part_of_a_period(user, count, options, is_complete):
    entries = log_runs(user, count)

    text = user.ask("What did I do in February?", **options)["text"]

    assert all(entry in text for entry in entries) == is_complete
    assert (INCOMPLETE in text) != is_complete


@pytest.mark.parametrize("withheld", [{"content": "I sold the ring.", "private": True}, "Off the record, I quit."])
@pytest.mark.parametrize("max_tokens", [1_000, 8_000])
def test_no_notice_tells_of_a_withheld_message_of_the_period(user, withheld, max_tokens):
    entries = log_runs(user, 16)
    user.say("02-01T05:00", withheld)
    user.say("02-01T04:00", "Thanks!")

    text = user.ask("What did I do in February?", max_tokens=max_tokens)["text"]

    assert all(entry in text for entry in entries)
    assert INCOMPLETE not in text


def test_the_note_on_unrelated_repeats_is_only_a_count(user):
    log_weights(user)
    user.call("DELETE", user.trips)

    [line] = list_folded(user.ask("What is a comet?", max_tokens=600))

    assert line.endswith(" kg (one of 24 similar messages)")


@pytest.mark.parametrize("is_same_question", [True, False])
def test_a_short_reply_repeats_only_those_to_the_same_question(user, is_same_question):
    for day, word in enumerate(["calle", "perro", "mesa", "queso", "lluvia", "puente"], 1):
        question = f"What does {'calle' if is_same_question else word} mean?"
        user.say(f"02-{day:02}T07:00", "Quiz me on a word of Spanish.", question, "keine Ahnung")

    prompt = user.ask("When did I say keine Ahnung?", long_term_top_k=2)

    assert "keine Ahnung" in prompt["text"]
    assert ("keine Ahnung (one of 6" in prompt["text"]) == is_same_question


def test_an_agents_context_folds_no_short_replies_across_users(user):
    question = "When did I say keine Ahnung?"
    agent = f"tutor-of-{user.user_id}"
    turns = [
        ("user", "Quiz me on a word of Spanish."),
        ("assistant", "What does calle mean?"),
        ("user", "keine Ahnung"),
    ]
    for number in range(6):
        owner = {"user_id": f"{user.user_id}-{number}", "agent_id": agent}
        messages = [{"role": role, "content": content} for role, content in turns]
        messages += [{"role": "user", "content": trip} for trip in TRIPS[20 * number : 20 * number + 20]]
        user.call("POST", f"/sessions/{agent}-{number}/messages", {"messages": messages, "session": owner})

    context = user.call("POST", "/context", {"agent_id": agent, "query": question, "long_term_top_k": 2})

    assert "keine Ahnung" in context["context"]
    assert "similar messages" not in context["context"]
