"""Trains the models that find lasting statements and changes, and writes `engram/recall/text/lasting_weights.bin`.

    python -m tools.lasting        needs `make data`; takes half a minute

They are logistic regressions on sentences. `lasting_examples/` has model-written ones in ten languages, each after its label.
The users' sentences of LongMemEval (MIT) serve as ordinary talk: `longmemeval.txt` has model-made labels for some, by their CRC-32,
and the others count a little as `none`. After a change, raise the version of `engram.recall.index.serialization`.
"""

import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final, NamedTuple
from zlib import crc32

import numpy as np
from numpy.typing import NDArray

from benchmarks.recall.datasets import load_conversations
from engram.inference.builtin_embedder import get_builtin_embedder
from engram.recall.text import lasting
from engram.recall.text.pleas import BUCKETS, extract_features
from tools.public_data import CONVERSATIONS_DIR

EXAMPLES: Final = Path(__file__).with_name("lasting_examples")

TARGETS: Final = {"none": (0.0, 0.0), "taste": (0.85, 0.0), "fact": (1.0, 0.0), "change": (1.0, 1.0)}
"""For each label, how lasting it is, and whether it is a change. Health, family, home and work come before tastes."""

UNLABELLED_WEIGHT: Final = 0.3
FOREIGN_NONE_WEIGHT: Final = 8.0
"""Most sentences of a chat are passing ones. Only English has public talk to teach that."""

TEXT_START: Final = 1
"""Every text has this feature, and a short one most. It gets no weight."""

STEPS: Final = 200
PENALTY: Final = 0.05


class Example(NamedTuple):
    """A sentence to learn from."""

    label: str
    text: str
    weight: float = 1.0


def read_written_examples() -> Iterator[Example]:
    """Yield the model-written sentences, as they are rated."""
    for path in sorted(EXAMPLES.glob("*.tsv")):
        for label, text in (line.split("\t") for line in path.read_text("utf-8").splitlines()):
            weight = FOREIGN_NONE_WEIGHT if label == "none" and path.stem != "en" else 1.0
            yield Example(label, " ".join(each.plain for each in lasting.list_sentences(text)), weight)


def read_public_examples() -> Iterator[Example]:
    """Yield the sentences of LongMemEval's users."""
    labels = dict(line.split() for line in (EXAMPLES / "longmemeval.txt").read_text("ascii").splitlines())
    conversations = load_conversations("LongMemEval", CONVERSATIONS_DIR)
    messages = [each for conversation in conversations for each in conversation.messages if each.role == "user"]
    for text in sorted({each.plain for message in messages for each in lasting.list_sentences(message.text)}):
        label = labels.get(f"{crc32(text.encode()):08x}")
        yield Example("none", text, UNLABELLED_WEIGHT) if label is None else Example(label, text)


def train(examples: Sequence[Example]) -> NDArray[np.int8]:
    """Return the weights, in the order of the file. The steps are Adagrad's."""
    cells: list[tuple[int, int, float]] = []
    for row, each in enumerate(examples):
        features, value = extract_features(each.text, "user")
        cells += [(row, bucket, value) for bucket in sorted(features - {TEXT_START})]
    rows, buckets, values = map(np.array, zip(*cells, strict=True))
    vectors = get_builtin_embedder().embed([each.text for each in examples]).astype(np.float64)
    counts = np.array([each.weight for each in examples])
    models = []
    for targets in np.array([TARGETS[each.label] for each in examples]).T:
        weights, squares = np.zeros((2, BUCKETS + vectors.shape[1]))
        for _ in range(STEPS):
            logits = np.bincount(rows, values * weights[buckets], len(examples)) + vectors @ weights[BUCKETS:]
            errors = counts * (1 / (1 + np.exp(-lasting.BIAS - logits)) - targets)
            gradient = np.append(np.bincount(buckets, values * errors[rows], BUCKETS), errors @ vectors)
            gradient += PENALTY * weights
            squares += gradient**2
            weights -= gradient / np.sqrt(squares + 1e-9)
        models.append(weights)
    quantized: NDArray[np.int8] = np.clip(np.rint(8 * np.stack(models, axis=1)), -127, 127).astype(np.int8)
    return quantized


def main() -> None:
    """Write the file."""
    lasting.FILE.write_bytes(train([*read_written_examples(), *read_public_examples()]).tobytes())
    sys.stdout.write(f"wrote {lasting.FILE}\n")


if __name__ == "__main__":
    main()
