"""Deduplication: repeats of a message become one memory, the latest of them, with their number. Pure.

Repeats have the same speaker and the same words (`shapes` of a row); if there are many, the numbers in them may differ: "build 4031
passed". If a query asks for one of them by its number, "is invoice 17 paid?", that one is shown.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

import numpy as np
import numpy.typing as npt

from engram.recall.index.session import NUMBERS_BITS, Uint32s
from engram.recall.ranking.scope_rows import PLACES, TIMES_MIN, Frame

ALIKE: Final = 0.5
"""If a repeat scores better than the latest one by more than this, in deviations, the query means that very one."""

VARIED_MIN: Final = 12
"""Messages that differ in their numbers count as repeats only if there are so many: the nine days of a journey are nine plans."""

Floats = npt.NDArray[np.floating]
Numbers = npt.NDArray[np.integer]


class Deduplicated(NamedTuple):
    """Rows without repeats, best first."""

    places: Numbers
    times: Numbers
    """How often each of them was said."""


def deduplicate(
    scores: Floats, rows: Frame, shapes: Uint32s, order: Numbers, top_k: int, marked: Numbers | None = None
) -> Deduplicated:
    """Return the best `top_k` of the rows of `order`, which come best first, one for each group of repeats.

    `shapes` are those of `rows`, or ones that tell more rows apart. Only rows that are `marked` count (None: all), in ascending order.
    """
    crowded = rows.is_crowded(rows.shapes[order])
    if not np.count_nonzero(crowded):
        return Deduplicated(order[:top_k], np.ones(min(top_k, len(order)), np.intp))
    found = shapes[order]
    again = _said_again(shapes, set(found[crowded].tolist()), marked)
    told: set[int] = set()
    places: list[int] = []
    times: list[int] = []
    for shape, place in zip(found.tolist(), order.tolist(), strict=True):
        if len(places) == top_k:
            break
        same = again.get(shape)
        if same is None:
            places.append(place)
            times.append(1)
        elif int(same[0]) not in told:
            near = same[scores[same] >= scores[place] - ALIKE]
            places.append(int(near[np.lexsort((near, rows.whens_ms[near]))[-1]]))
            times.append(len(same))
            told.add(int(same[0]))
    best, often = np.array(places, np.intp), np.array(times, np.intp)
    if again:
        ranked = np.lexsort((-best, -scores[best]))
        best, often = best[ranked], often[ranked]
    return Deduplicated(best, often)


def _said_again(shapes: Uint32s, wanted: set[int], marked: Numbers | None) -> Mapping[int, Numbers]:
    """Return for each of `target_shapes` the rows of its repeats, ascending, if there are `REPEATS_MIN` or more."""
    words = shapes >> NUMBERS_BITS
    some = np.zeros(PLACES, np.bool_)
    some[[(shape >> NUMBERS_BITS) % PLACES for shape in wanted]] = True
    (near,) = some[words % PLACES].nonzero()
    if marked is not None:
        near = near[np.isin(near, marked)]
    alike: dict[int, list[int]] = {shape >> NUMBERS_BITS: [] for shape in wanted}
    for word, row in zip(words[near].tolist(), near.tolist(), strict=True):
        if word in alike:
            alike[word].append(row)
    groups = {word: np.array(rows_alike, np.intp) for word, rows_alike in alike.items()}
    again: dict[int, Numbers] = {}
    for shape in wanted:
        same = groups[shape >> NUMBERS_BITS]  # one array, however many numbers the messages differ in
        if len(same) < VARIED_MIN:
            same = same[shapes[same] == shape]
        if len(same) >= TIMES_MIN:
            again[shape] = same
    return again
