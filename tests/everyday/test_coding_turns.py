"""Whole turns are recalled for the prompts of coding work that need them, and seldom for others: the model-written `coding_turns.txt`."""

import random
from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import UTC, datetime, timedelta
from operator import contains
from pathlib import Path

import pytest

from engram.inference.pretrained.cross_encoder import MINILM
from tests.everyday.playing import NodeClient
from tests.inference.pretrained.hub import require_model
from tests.server_process import ServerProcess, find_free_port

pytestmark = pytest.mark.slow

OWNER = {"user_id": "me", "agent_id": "example.org/game"}
START = datetime(2026, 3, 2, 9, tzinfo=UTC)
TURNS_PER_SESSION = 5
ANSWER_CHARACTERS_MIN = 850


def read_lines() -> dict[str, list[tuple[str, int]]]:
    """Return the texts of each kind of line, with the number of the prompt above them."""
    lines: dict[str, list[tuple[str, int]]] = defaultdict(list)
    for line in Path(__file__).with_name("coding_turns.txt").read_text().splitlines():
        if line and not line.startswith("#"):
            kind, _, text = line.partition(": ")
            lines[kind].append((text, len(lines["prompt"]) - 1))
    return lines


LINES = read_lines()


def build_turns() -> list[tuple[str, str, str]]:
    """Return the id, prompt and answer of each turn, shuffled, with each routine turn three times."""
    rng, turns = random.Random(0), []
    for (prompt, _), (answer, number) in zip(LINES["prompt"], LINES["answer"], strict=True):
        paragraphs = [answer]
        for padding, _ in rng.sample(LINES["padding"], len(LINES["padding"])):
            if sum(map(len, paragraphs)) < ANSWER_CHARACTERS_MIN:
                paragraphs.append(padding)
        turns.append((str(number), prompt, "\n\n".join(paragraphs)))
    for number, (line, _) in enumerate(LINES["routine"] * 3):
        prompt, answer = line.split(" | ")
        turns.append((f"routine {number}", prompt, answer))
    rng.shuffle(turns)
    return turns


@contextmanager
def start_node(folder: Path, **environ: str) -> Iterator[NodeClient]:
    with (
        ServerProcess(folder, find_free_port(), environ) as server,
        closing(NodeClient(server)) as node,
    ):
        for position, (turn_id, prompt, answer) in enumerate(build_turns()):
            session = position // TURNS_PER_SESSION
            at = (START + timedelta(days=session, minutes=position)).isoformat()
            messages = [
                {"id": f"prompt {turn_id}", "role": "user", "content": prompt, "timestamp": at},
                {"id": f"answer {turn_id}", "role": "assistant", "content": answer, "timestamp": at},
            ]
            node.request("POST", f"/sessions/s{session}/messages", {"messages": messages, "session": OWNER})
        yield node


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeClient]:
    with start_node(tmp_path_factory.mktemp("node")) as node:
        yield node


def recall_ids(node: NodeClient, prompt: str, *, strict: bool, rerank: bool = True) -> list[str]:
    body = OWNER | {"query": prompt, "rerank": rerank, "max_tokens": 600, "turns": {"count": 4, "strict": strict}}
    _, context = node.request("POST", "/context", body)
    return [item["id"] for section in context["sections"] if section["name"] == "memories" for item in section["items"]]


NOT_REACHED = pytest.mark.xfail(
    reason="the aim: prompts that share no rare word with their turn are missed", strict=False
)


@pytest.mark.parametrize(
    ("strict", "found_min"),
    [(False, 25), (True, 20), pytest.param(False, 32, marks=NOT_REACHED), pytest.param(True, 30, marks=NOT_REACHED)],
)
def test_most_prompts_get_the_turn_that_they_need(node: NodeClient, *, strict: bool, found_min: int) -> None:
    found = [f"answer {number}" in recall_ids(node, prompt, strict=strict) for prompt, number in LINES["needs"]]

    assert len(found) == 40
    assert sum(found) >= found_min


@pytest.mark.parametrize(("strict", "noisy_max"), [(False, 24), (True, 9)])
def test_few_prompts_get_turns_that_they_do_not_need(node: NodeClient, *, strict: bool, noisy_max: int) -> None:
    noisy = [prompt for prompt, _ in LINES["nothing"] if recall_ids(node, prompt, strict=strict)]

    assert len(LINES["nothing"]) == 48
    assert len(noisy) <= noisy_max


@pytest.mark.long
def test_a_reranker_finds_more_with_as_little_noise_unless_it_is_declined(node: NodeClient, tmp_path: Path) -> None:
    require_model(MINILM)
    prompts, answers = zip(*((prompt, f"answer {number}") for prompt, number in LINES["needs"]), strict=True)
    plain = [recall_ids(node, prompt, strict=True) for prompt in prompts]

    with start_node(tmp_path, RERANKER="minilm") as reranking:
        reranked = [recall_ids(reranking, prompt, strict=True) for prompt in prompts]
        declined = [recall_ids(reranking, prompt, strict=True, rerank=False) for prompt in prompts]
        noisy = [prompt for prompt, _ in LINES["nothing"] if recall_ids(reranking, prompt, strict=True)]

    assert declined == plain
    assert sum(map(contains, reranked, answers, strict=True)) > sum(map(contains, plain, answers, strict=True))
    assert len(noisy) <= 10
