"""Beside a plain scan: a look-up's count is the true one, and its pages have each occurrence once, or name where it is."""

import re
import unicodedata
from collections import Counter
from collections.abc import Iterator
from datetime import UTC, date, datetime, timedelta
from random import Random
from typing import NamedTuple

import pytest
from hypothesis import settings

from engram_client import Engram, User
from tests.client.agent_runs import read_page, write_step
from tests.client.memory_tool_calls import look_up
from tests.server_process import ServerProcess, find_free_port

pytestmark = pytest.mark.node

SEEDS = range(max(settings().max_examples // 25, 3))
FIRST_DAY = date(2026, 3, 1)
DAYS = 12
WORDS = [
    "José",
    "jose",
    "Jose\u0301",
    "İstanbul",
    "ISTANBUL",
    "Ann",
    "planning",
    "$12",
    "US$5",
    "50%",
    "猫",
    "crème brûlée",
]
FILLERS = ["the", "ferry", "was", "late", "and", "nobody", "at", "the", "harbour", "could", "tell", "us", "why"]
EXACTS = ["jose", "JOSÉ", "istanbul", "ann", "$", "%", "猫", "creme brulee", "harbour could", "zeppelin"]
OPTIONS = {"recall": "strict", "max_tokens": 200_000, "time_zone": "UTC"}

LINE = re.compile(r"^(#\d+:\d+) \w+: (.*?)(?: \((\d+) more in this text: read \1\))?$", re.MULTILINE)


class Said(NamedTuple):
    role: str
    day: date
    text: str


def fold(text: str) -> str:
    return "".join(each for each in unicodedata.normalize("NFD", text) if not unicodedata.combining(each)).lower()


def count_occurrences(exact: str, text: str) -> int:
    start = "(?<![a-z])" if fold(exact)[0] in "abcdefghijklmnopqrstuvwxyz" else ""
    return len(re.findall(start + re.escape(fold(exact)), fold(text)))


def write_text(random: Random) -> str:
    length = random.choice([3, 8, 8, 30, 200, 900])
    share = random.choice([0, 0.02, 0.3])
    return " ".join(random.choice(WORDS if random.random() < share else FILLERS) for _ in range(length)) + "."


def store_history(user: User, random: Random) -> list[Said]:
    """Return the messages that a look-up may find. Private chats and masked passwords have the same words."""
    history, private_chats = [], {}
    for number in range(random.choice([3, 25])):
        day = FIRST_DAY + timedelta(random.randrange(DAYS))
        chat = [
            Said(random.choice(["user", "assistant"]), day, write_text(random)) for _ in range(random.randint(1, 9))
        ]
        at = datetime(day.year, day.month, day.day, random.choice([0, 23]), random.choice([0, 59]), tzinfo=UTC)
        is_private = random.random() < 0.15
        messages = [{"role": each.role, "content": each.text, "timestamp": at.isoformat()} for each in chat]
        if is_private:
            private_chats[f"{user.user_id}-{number}"] = messages
        else:
            user.session(f"{user.user_id}-{number}").add_all(messages)
            history += chat
    for (
        session_id,
        messages,
    ) in private_chats.items():  # last, or the answers that have their words would be private, too
        user.session(session_id).add_all(messages, private=True)
    user.session(f"{user.user_id}-secret").add("My password is Xk9-jose$ann-7", at=at)
    return history


def choose_arguments(random: Random) -> dict:
    since, until = sorted(FIRST_DAY + timedelta(random.randrange(DAYS)) for _ in range(2))
    filters = {"speaker": random.choice(["user", "assistant"]), "since": str(since), "until": str(until), "brief": True}
    return {"exact": random.choice(EXACTS), **{name: each for name, each in filters.items() if random.random() < 0.4}}


def is_eligible(said: Said, arguments: dict) -> bool:
    is_of_days = arguments.get("since", "") <= str(said.day) <= arguments.get("until", "9")
    return is_of_days and arguments.get("speaker", said.role) == said.role


@pytest.fixture(scope="module")
def engram(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Engram]:
    with ServerProcess(tmp_path_factory.mktemp("counts"), find_free_port()) as server, Engram(server.url) as engram:
        yield engram


def read_in_prompts(user: User, arguments: dict) -> list[str]:
    """Return the pages as a model gets them. A call of the app's own tool lifts the limit of look-ups in a row."""
    chat = user.session(f"{user.user_id}-today")
    chat.add("Hello!")
    pages = [look_up(chat, OPTIONS, **arguments)]
    while offset := re.search(r"with offset=(\d+)", pages[-1]):
        chat.add_all(write_step("openai", [read_page(len(pages), 1)]))
        pages.append(look_up(chat, OPTIONS, **arguments, offset=int(offset[1])))
    chat.delete()
    return pages


def read_by_itself(user: User, arguments: dict) -> list[str]:
    results = [user.look_up(**arguments, time_zone="UTC")]
    while results[-1].next_offset is not None:
        results.append(user.look_up(**arguments, time_zone="UTC", offset=results[-1].next_offset))
    return [result.text for result in results]


@pytest.mark.parametrize("read_pages", [read_in_prompts, read_by_itself])
@pytest.mark.parametrize("seed", SEEDS)
def test_the_count_and_the_pages_agree_with_a_plain_scan(engram: Engram, seed: int, read_pages) -> None:
    random = Random(seed)
    user = engram.user(f"{read_pages.__name__}-{seed}")
    history = store_history(user, random)
    for _ in range(8):
        arguments = choose_arguments(random)
        exact = arguments["exact"]
        expected = Counter(count_occurrences(exact, each.text) for each in history if is_eligible(each, arguments))
        del expected[0]

        pages = read_pages(user, arguments)

        lines = [line for page in pages for line in LINE.finditer(page)]
        role = arguments.get("speaker", "")  # a match brings its request or its correction, whoever said that
        found = {
            (line[1], count_occurrences(exact, line[2]) + int(line[3] or 0))
            for line in lines
            if line[0].startswith(f"{line[1]} {role}")
        }
        assert Counter(count for _, count in found if count) == expected, arguments
        assert pages[0].startswith(f"Found {expected.total() or 'no'} matching message"), arguments
        # In a prompt, a match that came as an excerpt beside another may come again with more of its text.
        identities = [line[0] if read_pages is read_in_prompts else line[1] for line in lines]
        assert len(set(identities)) == len(lines), arguments
