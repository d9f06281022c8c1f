"""The evidence for public questions gets into a context of 2 000 tokens, where the data is.

LoCoMo's first conversation stands for its others.
"""

import asyncio

import pytest

from benchmarks.recall import baselines
from benchmarks.recall.context_quality import AIM_TOKENS, AIMS, measure
from benchmarks.recall.datasets import FILES, load_conversations
from engram.inference.builtin_embedder import BuiltinEmbedder
from tests.recall.rows import TOKENS
from tools.public_data import CONVERSATIONS_DIR, HOW_TO_DOWNLOAD

pytestmark = pytest.mark.long

CONVERSATIONS_MAX = {"LoCoMo": 1}


@pytest.mark.slow
@pytest.mark.timeout(180)
@pytest.mark.parametrize(
    "name",
    ["LoCoMo", *(pytest.param(name, marks=pytest.mark.slow) for name in ("LongMemEval", "BEAM"))],
)
def test_the_evidence_is_shown(name: str) -> None:
    if not (CONVERSATIONS_DIR / FILES[name]).exists():
        pytest.skip(f"NOT CHECKED: no {FILES[name]} in {CONVERSATIONS_DIR}; {HOW_TO_DOWNLOAD}")
    talks = load_conversations(name, CONVERSATIONS_DIR)[: CONVERSATIONS_MAX.get(name)]

    [line] = asyncio.run(measure(name, talks, BuiltinEmbedder(), TOKENS, [AIM_TOKENS]))

    assert line.shown >= AIMS[name]
    shares = asyncio.run(baselines.measure(talks, AIM_TOKENS, BuiltinEmbedder(), TOKENS))
    assert shares["broad"] >= max(shares["newest"], shares["BM25"], shares["top-k"], shares["strict"])
