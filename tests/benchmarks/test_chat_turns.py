"""The parts of the benchmarks of chat turns."""

import json
import lzma
from contextlib import closing
from pathlib import Path

import pytest

from benchmarks.recall.datasets import FILES
from benchmarks.speed.exchanges import load_exchanges
from benchmarks.speed.plain_hybrid import PlainHybridStore
from benchmarks.speed.sustained_rate import SAMPLES, Trial, find_highest_rate
from engram.inference.builtin_embedder import get_builtin_embedder
from tests.benchmarks import quality_sets

TIMES_S = range(SAMPLES)


@pytest.mark.parametrize(
    ("served_rate", "pending_counts", "keeps_up"),
    [
        pytest.param(10, [min(20 * time_s, 60) for time_s in TIMES_S], True, id="the backlog levels off"),
        pytest.param(10, [20 * (time_s % 2) for time_s in TIMES_S], True, id="it swings"),
        pytest.param(10, [2 * time_s for time_s in TIMES_S], False, id="a tenth of the messages stay"),
        pytest.param(9, [0] * SAMPLES, False, id="a tenth of the turns are late"),
    ],
)
def test_a_node_keeps_up_if_it_serves_the_turns_without_a_growing_backlog(
    served_rate, pending_counts, keeps_up
) -> None:
    assert Trial(10, served_rate, TIMES_S, pending_counts).keeps_up == keeps_up


@pytest.mark.parametrize(("model_rate", "expected"), [(0, 0), (11, 11), (100, 31)])
async def test_the_highest_rate_is_one_that_passed(model_rate: int, expected: int) -> None:
    async def run(rate: float) -> Trial:
        return Trial(rate, rate, TIMES_S, [2 * max(rate - model_rate, 0) * time_s for time_s in TIMES_S])

    assert await find_highest_rate(run, rate_max=32, trial_count=5) == expected


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("puppy", "I walk my dog."),
        ('Is "kittens" AND 4711 there?', "The old invoice for the roof has the number 4711."),
    ],
)
def test_the_plain_hybrid_finds_by_meaning_and_by_words(tmp_path: Path, query: str, expected: str) -> None:
    embedder = get_builtin_embedder()
    with closing(PlainHybridStore(tmp_path, embedder.embed, embedder.dimension, top_k=1)) as store:
        for note in ("Cats: 1147.", "I walk my dog.", "The old invoice for the roof has the number 4711."):
            store.add(note)

        assert store.search(query) == [expected]


def test_short_exchanges_have_no_names_and_no_request_twice(tmp_path: Path) -> None:
    [entry] = quality_sets.locomo()
    (tmp_path / FILES["LoCoMo"]).write_bytes(lzma.compress(json.dumps([entry, entry]).encode()))

    requests = [each.request for each in load_exchanges("short", tmp_path)]

    assert requests.count(entry["conversation"]["session_1"][0]["text"]) == 1
