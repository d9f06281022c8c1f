"""The real MiniLM, from the hub: what its vectors mean, and that those of earlier versions can be compared with them."""

import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest

from engram.inference.pretrained.sentence_model import CHUNK_BYTES_MAX, MINILM_DIMENSION, MINILM_NAME, SentenceModel
from tests.inference.pretrained.hub import minilm, require_model

pytestmark = pytest.mark.node

EARLIER = Path(__file__).parents[2] / "golden" / "minilm.npy"
"""What version 0.1.0 made of the texts below, with rounded weights out of another's package."""

E5 = "intfloat/e5-small-v2"

TEXTS = [
    "I moved to Hamburg last May, and Ada came with me.",
    "lake",
    "Der Zug nach Hamburg war verspätet",
    "def add(a, b):\n    return a + b  # [SEP] of 3",
    "😀 湖のほとりで絵を描いた",
    "The committee discussed the annual budget of the harbour. " * 13,
    "What's O'Brien's favourite restaurant near the old station?",
    "ok",
    "Please remember: my blood type is 0 negative, and I'm allergic to penicillin.",
    "Quarterly taxes are due on 2026-05-01; call +49 40 123456.",
    "¿Dónde está la biblioteca?",
    "She said that the physician had prescribed a new medication for her knee, which hurts whenever it rains.",
]


@pytest.fixture(scope="module")
def model() -> SentenceModel:
    return minilm()


def test_vectors_of_earlier_versions_stay_comparable(model: SentenceModel) -> None:
    cosines = np.einsum("ij,ij->i", model.embed(TEXTS), np.load(EARLIER).astype(np.float32))

    assert (model.name, model.dimension, model.chunk_bytes_max) == (MINILM_NAME, MINILM_DIMENSION, CHUNK_BYTES_MAX)
    assert model.name == "all-MiniLM-L6-v2-int8"
    assert cosines.min() > 0.996
    assert np.median(cosines) > 0.999


def test_texts_that_share_no_word_but_a_meaning_are_near(model: SentenceModel) -> None:
    doctor, physician, train = model.embed(
        ["The doctor prescribed pills", "A physician gave her medication", "The train to Hamburg was late"]
    )

    assert doctor @ physician > 0.5
    assert doctor @ train < 0.2


def test_a_word_of_a_query_pulls_towards_what_it_means(model: SentenceModel) -> None:
    query = model.encode_query("violin or lake")
    violin, lake = model.embed(["violin", "lake"])

    towards_violin, towards_lake = (
        query.weighted_pool({"violin": 5.0, "lake": 1.0}),
        query.weighted_pool({"violin": 1.0, "lake": 5.0}),
    )

    assert towards_violin @ violin > towards_lake @ violin
    assert towards_lake @ lake > towards_violin @ lake


@pytest.mark.parametrize("text", ["lake " * 20_000, "a" * 262_144, "!" * 262_144, "湖" * 80_000])
def test_the_longest_message_has_a_vector(model: SentenceModel, text: str) -> None:
    (vector,) = model.embed([text])

    assert np.linalg.norm(vector) == pytest.approx(1.0, abs=1e-4)


def test_a_chunk_of_english_is_read_to_its_end(model: SentenceModel) -> None:
    text = ("The committee discussed the annual budget of the harbour. " * 20)[: CHUNK_BYTES_MAX - 8]

    assert not np.allclose(model.embed([text + " violin"]), model.embed([text + " tractor"]), atol=1e-4)


def test_another_model_of_the_family_works_too() -> None:
    require_model(E5)
    model = SentenceModel.load(E5)

    query = model.encode_query("Which pills did the doctor prescribe?").weighted_pool({})

    near, far = model.embed(["A physician gave her medication", "The train to Hamburg was late"])
    assert query @ near > query @ far + 0.05


def test_hub_client_is_not_imported_without_a_pretrained_model() -> None:
    program = "import engram.node.server, sys; print('huggingface_hub' in sys.modules)"

    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)

    assert done.stdout.strip() == "False"
