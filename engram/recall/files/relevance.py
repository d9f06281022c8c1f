"""Judges by a sentence model whether a question is about the files, when it has few of their words. Pure."""

from collections.abc import Mapping, Sequence
from typing import Final, Literal, NamedTuple

import numpy as np
import numpy.typing as npt

from engram.inference.pretrained.sentence_model import MINILM_NAME, MULTILINGUAL_NAME
from engram.recall.files.index import PassageBlock
from engram.recall.index.vectors import Similarities

type Relevance = Literal["related", "uncertain", "unrelated"]
Flags = npt.NDArray[np.bool_]

GUESSES_TOKENS_MAX: Final = 500
"""What files get of the unused budget if it is not known whether the question is about them."""

CHANCE_PASSAGES_MIN: Final = 30
"""Among more passages more fit by chance. Each file gets the same share of that, so large ones do not silence a small one."""


class Calibration(NamedTuple):
    """How to read a model's cosines. The limits are for the nearest of `CHANCE_PASSAGES_MIN` passages."""

    uncertain_min: float
    related_min: float
    chance_weight: float
    """What the best cosine of an unrelated request gains with the logarithm of the number of passages."""


CALIBRATIONS: Final[Mapping[str, Calibration]] = {
    MINILM_NAME: Calibration(uncertain_min=0.12, related_min=0.18, chance_weight=0.025),
    MULTILINGUAL_NAME: Calibration(uncertain_min=0.16, related_min=0.22, chance_weight=0.025),
}
"""By the name of the model. One without an entry ranks passages, but does not judge.

Beside a manual and a privacy policy, about half of unrelated requests reach the first limit, and a quarter the second.
"""


def compute_chances(file_sizes: npt.NDArray[np.integer]) -> npt.NDArray[np.floating]:
    """Return for each file the logarithm of the number of passages among which one of its own has to stand out."""
    chances: npt.NDArray[np.floating] = np.log(np.maximum(file_sizes * len(file_sizes), CHANCE_PASSAGES_MIN))
    return chances


def judge_relevance(
    similarities: Similarities, file_sizes: npt.NDArray[np.integer], calibration: Calibration
) -> Relevance:
    """Return what the nearest passage says. `similarities` are by the calibrated model alone."""
    chances = compute_chances(file_sizes) - np.log(CHANCE_PASSAGES_MIN)
    cosines = similarities.cosines - calibration.chance_weight * chances.repeat(file_sizes)
    nearest = cosines.max()
    if nearest >= calibration.related_min:
        return "related"
    return "uncertain" if nearest >= calibration.uncertain_min else "unrelated"


def mark_unread_files(has_vector: Flags, file_sizes: npt.NDArray[np.integer]) -> Flags:
    """Return for each passage whether the model has read less than half of its file."""
    read_counts = np.add.reduceat(has_vector, file_sizes.cumsum() - file_sizes, dtype=np.intp)
    return np.repeat(2 * read_counts < file_sizes, file_sizes)


def mark_small_files(blocks: Sequence[PassageBlock]) -> Flags:
    """Return for each passage of an owner whether its file is small; none is, unless all such fit the room of guesses."""
    file_sizes = np.concatenate([block.file_sizes for block in blocks])
    is_small = np.zeros(len(file_sizes), np.bool_)
    files = ((block, span) for block in blocks for span in block.file_spans.values())
    total_tokens = 0
    for number, (block, span) in enumerate(files):
        tokens = _count_if_small(block, span)
        is_small[number] = tokens > 0
        total_tokens += tokens
        if total_tokens > GUESSES_TOKENS_MAX:
            is_small[:] = False
            break
    return is_small.repeat(file_sizes)


def _count_if_small(block: PassageBlock, span: range) -> int:
    """Return the tokens of a file; 0 if it does not fit the room of guesses."""
    tokens = 0
    for position in span:
        tokens += block.passages[position].tokens
        if tokens > GUESSES_TOKENS_MAX:
            return 0
    return tokens
