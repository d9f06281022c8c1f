"""Loaded by each process of a node. Counts its work in the file that TURN_COUNTERS names."""

import inspect
import mmap
import os
import sys
import threading
from pathlib import Path

from engram.recall.ranking import query_vectors

SEARCHES, MODEL_TOKENS, CALLS = range(3)
COUNTED_MODULES = ("engram.recall.", "engram.chat_formats.", "engram.inference.tokens", "engram.projections.as_of.")
RESUMABLE = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR

query_vectors.QUERY_EMBEDDING_TIMEOUT_S = 600  # on a busy machine the model would be left out

with Path(os.environ["TURN_COUNTERS"]).open("r+b") as file:
    counters = memoryview(mmap.mmap(file.fileno(), 0)).cast("Q")


def count_call(frame, *_) -> None:
    """How often a coroutine resumes depends on timing, and whether a comprehension is a call on the Python."""
    code = frame.f_code
    if code.co_qualname == "BertEncoder.look_up_tokens":
        counters[MODEL_TOKENS] += sum(map(len, frame.f_locals["texts"]))
    elif frame.f_globals.get("__name__", "").startswith(COUNTED_MODULES):
        counters[SEARCHES] += code.co_name == "score_scope"
        counters[CALLS] += code.co_name.isidentifier() and not code.co_flags & RESUMABLE


threading.settrace(count_call)
sys.settrace(count_call)
