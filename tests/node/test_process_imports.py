"""A node's processes do not import large modules that they have no use for."""

import subprocess
import sys

import pytest

from engram.inference.pretrained.sentence_model import MINILM
from tests.inference.pretrained.hub import require_model

pytestmark = pytest.mark.node


def list_imports(code: str) -> set[str]:
    command = [sys.executable, "-c", f"{code}; import sys; print(*sys.modules)"]
    return set(subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.split())


@pytest.mark.parametrize("module", ["engram.node.feeds_main", "engram.node.recall_model_process"])
def test_a_background_process_imports_neither_ranking_nor_http(module: str) -> None:
    imports = list_imports(f"import {module}")

    assert imports & {module, "engram.recall.ranking.rank", "aiohttp", "tiktoken"} == {module}


def test_a_downloaded_recall_model_loads_without_the_client_of_the_hub() -> None:
    require_model(MINILM)

    imports = list_imports("from engram.inference.pretrained.recall_model import *; load_recall_model(downloads=False)")

    assert imports & {"huggingface_hub.constants", "huggingface_hub.file_download", "filelock"} == {
        "huggingface_hub.constants"
    }


@pytest.mark.linux("frontends run only there")
def test_what_frontends_preload_starts_no_thread_and_is_not_loaded_again() -> None:
    require_model(MINILM)
    code = """
import os
from engram.inference.pretrained.recall_model import load_recall_model
from engram.node.frontends.process import preload
preload("minilm")
print(len(os.listdir("/proc/self/task")), load_recall_model(downloads=False) is load_recall_model(downloads=False))
"""

    assert subprocess.check_output([sys.executable, "-c", code], text=True).split() == ["1", "True"]
