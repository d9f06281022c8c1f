"""No question decides the layout of a prompt, and more room never shows less. Texts are model-written."""

from collections.abc import Iterator
from itertools import groupby, pairwise
from random import Random

import pytest

from engram_client import Engram, User
from tests.chat_apis.sdks import count_text_tokens
from tests.client.prompts import DOINGS, THINGS, add_history
from tests.server_process import ServerProcess, find_free_port

pytestmark = pytest.mark.node

UNRELATED = (
    "Explain photosynthesis, chlorophyll and respiration in ferns for a botany exam.",
    "Derive the quadratic formula by completing the square, showing every algebraic manipulation.",
)
RELATED = (
    "What must the tenant do before the lease ends?",
    "Which of my things have cost me more than I had planned?",
    "What did I say today?",
    "What is my wifi password?",
    "Put that in a table.",
    "Thanks!",
)


@pytest.fixture(scope="module")
def engram(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Engram]:
    with ServerProcess(tmp_path_factory.mktemp("layout"), find_free_port()) as server, Engram(server.url) as engram:
        yield engram


@pytest.fixture
def user(engram: Engram, request: pytest.FixtureRequest, seed: int) -> User:
    return engram.user(f"{request.node.originalname}-{seed}")


def write_prose(random: Random, sentences: int) -> str:
    return " ".join(f"The {random.choice(THINGS)} {random.choice(DOINGS)}." for _ in range(sentences))


def read_beginning(prompt) -> str:
    """Return the first message, and the first answer unless it is the chat's first."""
    first, *later = (message["content"] for message in prompt["messages"])
    return first + "".join(text for text in later[:1] if not text.startswith("Answer 0."))


@pytest.mark.parametrize("seed", range(8))
def test_in_a_chat_that_only_grows_a_beginning_never_returns(user: User, seed: int) -> None:
    random = Random(seed)
    add_history(user, THINGS if seed % 4 == 0 else THINGS[: random.randint(2, 9)])
    if seed % 8 < 5:
        user.session(f"{user.user_id}-wifi").add("My wifi password is Tr0ub4dor&3x.")
    for number in range(random.choice([0, 3, 30])):
        user.pin(f"Cupboard {number} holds the spare parts for machine {7 * number}.")
    if seed % 2:
        clauses = (f"## Clause {n}\n\nThe tenant must paint wall {n} before the lease ends." for n in range(60))
        user.add_file("\n\n".join(clauses).encode(), name="lease.md")
    options = {"max_tokens": random.choice([4_000, 5_000]), "memory_tool": seed % 3 == 0, "today": False}
    chat = user.session(f"{user.user_id}-chat")
    chat.add_all([("user", "Let us go through my notes."), ("assistant", "Answer 0.")])

    beginnings = []
    for turn in range(1, 41):
        chat.add(random.choice(RELATED if turn % 2 else UNRELATED))
        prompt = chat.prompt(**options)
        assert count_text_tokens(prompt) <= prompt.context.tokens <= options["max_tokens"]
        assert turn % 5 or dict(chat.prompt(**options, explain=True)) == dict(prompt)
        beginnings.append(read_beginning(prompt))
        chat.add(f"Answer {turn}. {write_prose(random, random.randint(4, 16))}", role="assistant")

    forms = [form for form, _ in groupby(beginnings)]
    assert 1 < len(forms) == len(set(forms)) <= 13


def list_lines(prompt) -> dict[str, int]:
    """Return how many tokens each recalled message lacks."""
    [memories] = [part for part in prompt.context.sections if part.name == "memories"]
    return {item.id: item.left_out_tokens or 0 for item in memories.items}


@pytest.mark.parametrize("seed", range(6))
def test_with_more_room_no_line_is_shorter_or_missing(user: User, seed: int) -> None:
    random = Random(seed)
    for number in range([10, 60, 90][seed % 3]):
        request = f"What about my {random.choice(THINGS)}, which {random.choice(DOINGS)}?"
        answer = write_prose(random, random.randint(8, 20))
        user.session(f"{user.user_id}-{number}").add_all([("user", request), ("assistant", answer)])

    for number, question in enumerate(["Where did we leave off?", "I'll take the first one.", *UNRELATED, RELATED[1]]):
        chat = user.session(f"{user.user_id}-chat-{number}")
        chat.add(question)
        rooms = [{}, {"recall": "full"}, {"recall": "full", "max_tokens": 32_000}]
        for less, more in pairwise(list_lines(chat.prompt(**options)) for options in rooms):
            assert less
            assert [key for key, lacking in less.items() if more.get(key, lacking + 1) > lacking] == [], question
        chat.delete()
