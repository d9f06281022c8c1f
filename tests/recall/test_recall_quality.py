"""The recipe's quality on public questions does not fall below what it is to reach, where the data is."""

from collections.abc import Sequence

import pytest

from benchmarks.quality.targets import AIMS
from benchmarks.recall.ablation import RANKING_MODULES, VARIANTS, mean_scores, override_constants
from benchmarks.recall.datasets import FILES, Conversation, load_conversations
from benchmarks.recall.search_quality import EngramSearch, compute_measures, measure
from engram.inference.builtin_embedder import BuiltinEmbedder
from tools.public_data import CONVERSATIONS_DIR, HOW_TO_DOWNLOAD

pytestmark = pytest.mark.long

EMBEDDER = BuiltinEmbedder()
MEASURE_OF = {"recall_any@5": "any@5", "recall_all@10": "all@10", "ndcg@10": "NDCG@10"}


def conversations(name: str) -> Sequence[Conversation]:
    if not (CONVERSATIONS_DIR / FILES[name]).exists():
        pytest.skip(f"NOT CHECKED: no {FILES[name]} in {CONVERSATIONS_DIR}; {HOW_TO_DOWNLOAD}")
    return load_conversations(name, CONVERSATIONS_DIR)


def test_measures_are_those_of_their_definitions() -> None:
    measured = compute_measures(["x", "a", "y", "z", "w", "b"], frozenset({"a", "b"}))

    assert measured == pytest.approx((1.0, 1.0, 0.0, 1.0, 0.5, (0.6309 + 0.3562) / (1 + 0.6309)), abs=1e-3)


def test_all_measures_are_zero_without_a_correct_hit() -> None:
    assert compute_measures(["x"], frozenset({"a"})) == (0.0, 0.0, 0.0, 0.0, 0.0, 0.0)


@pytest.mark.slow
@pytest.mark.timeout(180)
@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=() if name == "LoCoMo" else pytest.mark.slow) for name in FILES]
)
def test_the_recipe_reaches_its_aims(name: str) -> None:
    talks = conversations(name)

    means = mean_scores(talks, [EngramSearch(talk.messages, EMBEDDER) for talk in talks])

    measured = {aim: round(means[MEASURE_OF[aim.measure]], 3) for aim in AIMS[name]}
    assert {aim: value for aim, value in measured.items() if value < aim.minimum} == {}


@pytest.mark.slow
@pytest.mark.parametrize("name", ["LoCoMo", "BEAM"])
def test_the_recipe_finds_clearly_more_than_plain_methods(name: str) -> None:
    lines = measure(name, conversations(name)[:1], EMBEDDER)

    ndcg = {line.method: line.measures["NDCG@10"] for line in lines if line.level == "message"}
    assert ndcg["engram"] > max(ndcg["plain BM25"], ndcg["plain dense"]) + 0.05


def test_an_ablated_step_is_restored_afterwards() -> None:
    before = [dict(vars(step)) for step in RANKING_MODULES]

    for constants in VARIANTS.values():
        with override_constants(constants):
            now = {name: value for step in RANKING_MODULES for name, value in vars(step).items() if name in constants}
            assert now == constants

    assert [dict(vars(step)) for step in RANKING_MODULES] == before
