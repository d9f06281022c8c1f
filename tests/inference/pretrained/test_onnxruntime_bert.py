"""onnxruntime runs the real recall models as numpy does, without a copy of the weights and without telemetry."""

import os
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import numpy as np
import pytest
from huggingface_hub.constants import HF_HUB_CACHE

from engram.inference.pretrained.recall_model import RECALL_MODELS, load_recall_model
from engram.inference.pretrained.sentence_model import MINILM, SentenceModel
from tests.inference.pretrained.hub import require_model

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]
needs_onnxruntime = pytest.mark.skipif(
    not find_spec("onnxruntime"), reason="onnxruntime has no wheel for this platform"
)

SUBJECTS = ("My sister", "The neighbour's dog", "Unser Lehrer", "我的朋友", "Nobody in the office")
CLAIMS = ("is allergic to peanuts", "moved to Lisbon in May", "spielt Geige", "喜欢跑步", "paid $1,299.00 for it")
TEXTS = ["a", "It rained all week. " * 80, *(f"{subject} {claim}." for subject in SUBJECTS for claim in CLAIMS)]
QUESTIONS = ("What must I not cook?", "Wer macht Musik?", "谁搬家了", "price")

LOAD = """
import logging, sys
from engram.inference.pretrained.recall_model import load_recall_model
logging.basicConfig(level="INFO", stream=sys.stdout, format="%(message)s")
model = load_recall_model(downloads=False)
assert model.embed(["hello"]).any()
"""


def run_python(code: str, **environ: str) -> str:
    require_model(MINILM)
    command = [sys.executable, "-c", code]
    return subprocess.run(command, env=os.environ | environ, check=True, stdout=subprocess.PIPE, text=True).stdout


@pytest.fixture(scope="module", params=RECALL_MODELS)
def name(request: pytest.FixtureRequest) -> str:
    require_model(RECALL_MODELS[request.param].hub_name)
    return request.param


@pytest.fixture(scope="module")
def model(name: str) -> SentenceModel:
    return load_recall_model(name, downloads=True)


@needs_onnxruntime
def test_the_ranking_is_that_of_numpy(name: str, model: SentenceModel) -> None:
    def score(model: SentenceModel) -> np.ndarray:
        return np.array([model.encode_query(each).weighted_pool({}) for each in QUESTIONS]) @ model.embed(TEXTS).T

    expected = score(SentenceModel.load(RECALL_MODELS[name].hub_name))

    scores = score(model)

    assert 0 < np.abs(scores - expected).max() < 5e-5
    assert scores.argsort().tolist() == expected.argsort().tolist()


@needs_onnxruntime
def test_a_vector_does_not_depend_on_its_batch(model: SentenceModel) -> None:
    together = model.embed(TEXTS)

    assert together.tobytes() == b"".join(model.embed([text]).tobytes() for text in TEXTS)


@needs_onnxruntime
@pytest.mark.linux("it reads /proc")
def test_the_weights_are_read_from_their_file_and_can_be_given_back(model: SentenceModel) -> None:
    def read_mapped_kb() -> int:
        return int(Path("/proc/self/status").read_text().partition("RssFile:")[2].split()[0])

    model.release_memory()
    vector = model.embed(["hello"])
    before_kb = read_mapped_kb()

    model.release_memory()

    assert before_kb - read_mapped_kb() > 40_000
    assert np.array_equal(model.embed(["hello"]), vector)


@needs_onnxruntime
def test_telemetry_is_off_before_the_import(tmp_path: Path) -> None:
    # The hook stops the import, so that nothing is sent even when this test fails.
    hook = """
import os, sys
def check(event, arguments):
    if event == "import" and arguments[0] == "onnxruntime":
        assert os.environ["ORT_DISABLE_TELEMETRY"] == "1"
        print("telemetry is off")
sys.addaudithook(check)
"""
    folders = {"HOME": str(tmp_path), "XDG_CACHE_HOME": str(tmp_path), "HF_HUB_CACHE": HF_HUB_CACHE}

    output = run_python(hook + LOAD, ORT_DISABLE_TELEMETRY="0", **folders)

    assert output.splitlines() == ["telemetry is off", "the recall model minilm runs in onnxruntime"]
    assert not list(tmp_path.iterdir()), "telemetry would store a device id"


def test_numpy_runs_the_model_if_the_import_fails(tmp_path: Path) -> None:
    (tmp_path / "onnxruntime.py").write_text("raise ImportError('DLL load failed')")

    output = run_python(f"import sys; sys.path.insert(0, {str(tmp_path)!r}){LOAD}")

    assert output == "the recall model minilm runs in numpy, which is slower than onnxruntime: DLL load failed\n"
