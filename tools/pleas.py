"""Trains the model that recognizes pleas, and writes its weights to `engram/recall/text/plea_weights.bin`.

    python -m tools.pleas        needs `make data`; takes half a minute

It is a logistic regression on exchanges. `pleas.tsv` has model-written ones: a label, a user's message and its reply. Those of LongMemEval
(MIT) serve as ordinary talk. After a change, raise the version of `engram.recall.index.serialization`.
"""

import random
import re
import sys
from collections.abc import Iterator, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from benchmarks.recall.datasets import load_conversations
from engram.recall.text import pleas
from tools.public_data import CONVERSATIONS_DIR

EXAMPLES: Final = Path(__file__).with_name("pleas.tsv")

ACKNOWLEDGEMENTS: Final = ("", "Noted.", "Understood.", "Got it.", "Okay.", "Of course.", "Sorry about that.")
SENTENCES: Final = 2_000
SENTENCE_CHARACTERS_MAX: Final = 120

STEPS: Final = 400
STEP_SIZE: Final = 0.5
MOMENTUM: Final = 0.95
PENALTY: Final = 0.02


class Exchange(NamedTuple):
    """An example to learn from."""

    is_plea: bool
    message: str
    reply: str


def vary(examples: Sequence[Exchange], ordinary: Sequence[Exchange]) -> Iterator[Exchange]:
    """Yield the exchanges, and variants that teach what does not matter: a bare acknowledgement, or another sentence beside a plea."""
    chance = random.Random(1)  # noqa: S311 - the same file each time
    sentences = [each for exchange in ordinary for each in re.split(r"(?<=[.?!]) ", exchange.message)]
    sentences = [each for each in sentences if len(each) <= SENTENCE_CHARACTERS_MAX]
    yield from (*examples, *ordinary)
    for each in examples:
        yield each._replace(reply=chance.choice(ACKNOWLEDGEMENTS))
        message = " ".join(chance.sample([each.message, chance.choice(sentences)], 2))
        yield Exchange(each.is_plea, message, chance.choice([each.reply, ""]))
    for sentence in chance.sample(sentences, SENTENCES):
        yield Exchange(is_plea=False, message=sentence, reply=chance.choice(ACKNOWLEDGEMENTS))


def train(exchanges: Sequence[Exchange]) -> NDArray[np.int8]:
    """Return the weights, in the order of the file."""
    cells: list[tuple[int, int, float]] = []
    for row, each in enumerate(exchanges):
        asked, asked_value = pleas.extract_features(each.message, "user")
        replied, replied_value = pleas.extract_features(each.reply, "assistant")
        cells += [(row, 0, 1.0), *((row, bucket, asked_value) for bucket in sorted(asked))]
        cells += [(row, pleas.BUCKETS + bucket, replied_value) for bucket in sorted(replied)]
    rows, buckets, values = map(np.array, zip(*cells, strict=True))
    labels, size = np.array([each.is_plea for each in exchanges]), 2 * pleas.BUCKETS
    weights, velocity = np.zeros(size), np.zeros(size)
    step_sizes = STEP_SIZE / (1 + np.bincount(buckets, values, size))  # frequent features take small steps
    for _ in range(STEPS):
        errors = 1 / (1 + np.exp(-np.bincount(rows, values * weights[buckets]))) - labels
        gradient = np.bincount(buckets, values * errors[rows], size) + PENALTY * weights
        velocity = MOMENTUM * velocity - step_sizes * gradient
        weights += velocity
    quantized: NDArray[np.int8] = np.clip(np.rint(8 * weights), -127, 127).astype(np.int8)
    return quantized


def main() -> None:
    """Write the file."""
    lines = (line.split("\t") for line in EXAMPLES.read_text("utf-8").splitlines())
    examples = [Exchange(label == "plea", message, reply) for label, message, reply in lines]
    ordinary = dict.fromkeys(
        Exchange(is_plea=False, message=asked.text, reply=replied.text)
        for conversation in load_conversations("LongMemEval", CONVERSATIONS_DIR)
        for asked, replied in pairwise(conversation.messages)
        if (asked.role, replied.role) == ("user", "assistant") and len(asked.text) <= 2 * pleas.CHARACTERS_MAX
    )
    pleas.FILE.write_bytes(train(list(vary(examples, list(ordinary)))).tobytes())
    sys.stdout.write(f"wrote {pleas.FILE}\n")


if __name__ == "__main__":
    main()
