"""Naming a period, and one more entry in a log, take nothing from a prompt that was asked for. Texts are model-written."""

from datetime import UTC, datetime, timedelta
from random import Random

import pytest
from hypothesis import settings

from engram_client import Engram
from tests.client.prompts import DOINGS, THINGS
from tests.server_process import ServerProcess, find_free_port

pytestmark = pytest.mark.slow

SEEDS = range(max(settings().max_examples // 8, 6))
NOW = datetime(2026, 12, 14, 12, tzinfo=UTC)
SUBJECTS = {
    "I spent": "What have I spent",
    "I bought a case, and paid": "What have I bought",
    "I hired a podiatrist for": "How often have I hired a podiatrist",
}
LOGS = (
    ("The taxi to customer {number} was ${value}.", "Which rides cost exactly ${value}?"),
    ("Workout {number}: I ran {value} km on the track.", "When did I run {value} km?"),
)


@pytest.fixture(scope="module")
def engram(tmp_path_factory):
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port()) as node, Engram(node.url) as engram:
        yield engram


def store(engram, user, chat, entries):
    messages = [{"role": "user", "content": text, "timestamp": time.isoformat()} for time, text in entries]
    engram.session(f"{user}-{chat}", user_id=user).add_all(messages)


def ask(engram, user, question, **options):
    store(engram, user, "question", [(NOW, question)])
    chat = engram.session(f"{user}-question", user_id=user)
    text = str(chat.prompt(now=NOW, **options))
    chat.delete()
    return text


def name_period(random):
    """Return its words, and how many days ago it begins and ends."""
    first = random.randint(20, 200)
    last = random.randint(1, first - 10)
    start, end = (f"{day.day} {day:%B}" for day in (NOW - timedelta(first), NOW - timedelta(last)))
    return random.choice(
        [
            (f"since {start}", first, 0),
            (f"from {start} to {end}", first, last),
            (f"between {start} and {end}", first, last),
            (f"before {end}", 330, last + 1),
            (f"in the last {first} days", first, 0),
        ]
    )


@pytest.mark.parametrize("seed", SEEDS)
def test_adding_a_period_never_removes_a_clear_match_of_that_period(engram, seed):
    random, user = Random(seed), f"diary{seed}"
    diary = {
        NOW
        - timedelta(
            days, hours=hours
        ): f"The {random.choice(THINGS)} {random.choice(DOINGS)}, and the {random.choice(THINGS)} too."
        for days in range(330, 0, -1)
        for hours in (5, 4)
    }
    for time in random.sample(list(diary), 40):
        diary[time] = (
            f"{random.choice(list(SUBJECTS))} {random.randint(32, 99)} euros near the {random.choice(THINGS)}."
        )
    entries = list(diary.items())
    for start in range(0, len(entries), 60):
        store(engram, user, start, entries[start : start + 60])
    compared = 0

    for subject, question in SUBJECTS.items():
        words, first, last = name_period(random)
        options = random.choice([{}, {"max_tokens": 1200}, {"recall": "strict"}, {"memory_tool": True}])
        plain, dated = (ask(engram, user, f"{question}{each}?", **options) for each in ("", f" {words}"))
        matches = [
            text for time, text in entries if subject in text and last <= (NOW - time).days <= first and text in plain
        ]
        compared += len(matches)

        assert [text for text in matches if text not in dated] == [], (subject, words, options)
    assert compared


@pytest.mark.parametrize("seed", SEEDS)
def test_a_log_that_grows_by_one_entry_keeps_the_entries_with_the_asked_value(engram, seed):
    random, user = Random(seed), f"log{seed}"
    entry, question = random.choice(LOGS)
    value, count = random.randint(10, 49), random.randint(400, 600)
    texts = [entry.format(number=100 + number, value=random.randint(10, 49)) for number in range(count + 12)]
    for position in range(count, len(texts), 2):  # so that their number crosses that from which entries are folded
        texts[position] = entry.format(number=100 + position, value=value)
    entries = [(NOW - timedelta(hours=12 * (len(texts) - n)), text) for n, text in enumerate(texts)]
    store(engram, user, "log", entries[:count])

    for size in range(count + 1, len(entries) + 1):
        store(engram, user, "log", entries[size - 1 : size])
        prompt = ask(engram, user, question.format(value=value))
        asked = [text for n, text in enumerate(texts[:size]) if text == entry.format(number=100 + n, value=value)]

        assert [text for text in asked if text not in prompt] == [], size
