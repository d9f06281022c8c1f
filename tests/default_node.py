"""For tests of a node as it is shipped: with the recall model and with frontends, which other test nodes lack."""

import os
from pathlib import Path

from tests.deadlines import DEADLINE_S
from tests.inference.pretrained.hub import minilm
from tests.server_process import PROJECT
from tests.test_recall_model_node import CHORES, FACT

HISTORY = [{"role": "user", "content": text} for text in (*CHORES[:35], FACT, *CHORES[35:70])]
"""Just long enough for the recall model."""

PATIENT_QUERIES = f"""
from engram.recall.ranking import query_vectors
query_vectors.QUERY_EMBEDDING_TIMEOUT_S = {DEADLINE_S}
"""
"""On a busy machine a query could time out, and its prompt would differ from the others."""


def prepare_default_environ(folder: Path, *, frontends: int) -> dict[str, str]:
    """Get the model, and return a node's environment. With `auto`, only load would start the frontends."""
    minilm()
    (folder / "sitecustomize.py").write_text(PATIENT_QUERIES)
    return {
        "ENGRAM_RECALL_MODEL": "auto",
        "ENGRAM_FRONTS": str(frontends),
        "PYTHONPATH": os.pathsep.join([str(PROJECT), str(folder)]),
        **{name: value for name, value in os.environ.items() if name.startswith("HF_")},
    }
