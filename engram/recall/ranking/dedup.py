"""Deduplication: repeats of a message become one memory, the latest of them, with their number. Pure.

Repeats have the same speaker and the same words (`shapes` of a row); if there are many, the numbers in them may differ: "build 4031
passed". If a query asks for one of them by its number, "is invoice 17 paid?", that one is shown.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

import numpy as np
import numpy.typing as npt

from engram.recall.index.session import NUMBERS_BITS, Uint32s
from engram.recall.ranking.scope_rows import HASH_BUCKETS, REPEATS_MIN, ScopeFrame

SCORE_TOLERANCE: Final = 0.5
"""If a repeat scores better than the latest one by more than this, in deviations, the query means that very one."""

NUMBER_VARIANTS_MIN: Final = 12
"""Messages that differ in their numbers count as repeats only if there are so many: the nine days of a journey are nine plans."""

Floats = npt.NDArray[np.floating]
Numbers = npt.NDArray[np.integer]


class DeduplicatedRows(NamedTuple):
    """Rows without repeats, best first."""

    positions: Numbers
    repeat_counts: Numbers
    """How often each of them was said."""


def deduplicate(
    scores: Floats, rows: ScopeFrame, shapes: Uint32s, order: Numbers, top_k: int, marked: Numbers | None = None
) -> DeduplicatedRows:
    """Return the best `top_k` of the rows of `order`, which come best first, one for each group of repeats.

    `shapes` are those of `rows`, or ones that tell more rows apart. Only rows that are `marked` count (None: all), in ascending order.
    """
    may_repeat = rows.may_have_repeats(rows.shapes[order])
    if not np.count_nonzero(may_repeat):
        return DeduplicatedRows(order[:top_k], np.ones(min(top_k, len(order)), np.intp))
    ordered_shapes = shapes[order]
    repeats_by_shape = _group_repeats(shapes, set(ordered_shapes[may_repeat].tolist()), marked)
    seen_groups: set[int] = set()
    positions: list[int] = []
    repeat_counts: list[int] = []
    for shape, position in zip(ordered_shapes.tolist(), order.tolist(), strict=True):
        if len(positions) == top_k:
            break
        same = repeats_by_shape.get(shape)
        if same is None:
            positions.append(position)
            repeat_counts.append(1)
        elif int(same[0]) not in seen_groups:
            near = same[scores[same] >= scores[position] - SCORE_TOLERANCE]
            positions.append(int(near[np.lexsort((near, rows.whens_ms[near]))[-1]]))
            repeat_counts.append(len(same))
            seen_groups.add(int(same[0]))
    best, counts = np.array(positions, np.intp), np.array(repeat_counts, np.intp)
    if repeats_by_shape:
        ranked = np.lexsort((-best, -scores[best]))
        best, counts = best[ranked], counts[ranked]
    return DeduplicatedRows(best, counts)


def _group_repeats(shapes: Uint32s, target_shapes: set[int], marked: Numbers | None) -> Mapping[int, Numbers]:
    """Return for each of `target_shapes` the rows of its repeats, ascending, if there are `REPEATS_MIN` or more."""
    words = shapes >> NUMBERS_BITS
    is_target_bucket = np.zeros(HASH_BUCKETS, np.bool_)
    is_target_bucket[[(shape >> NUMBERS_BITS) % HASH_BUCKETS for shape in target_shapes]] = True
    (candidate_rows,) = is_target_bucket[words % HASH_BUCKETS].nonzero()
    if marked is not None:
        candidate_rows = candidate_rows[np.isin(candidate_rows, marked)]
    rows_by_hash: dict[int, list[int]] = {shape >> NUMBERS_BITS: [] for shape in target_shapes}
    for word, row in zip(words[candidate_rows].tolist(), candidate_rows.tolist(), strict=True):
        if word in rows_by_hash:
            rows_by_hash[word].append(row)
    groups = {word: np.array(rows_alike, np.intp) for word, rows_alike in rows_by_hash.items()}
    repeats_by_shape: dict[int, Numbers] = {}
    for shape in target_shapes:
        same = groups[shape >> NUMBERS_BITS]  # one array, however many numbers the messages differ in
        if len(same) < NUMBER_VARIANTS_MIN:
            same = same[shapes[same] == shape]
        if len(same) >= REPEATS_MIN:
            repeats_by_shape[shape] = same
    return repeats_by_shape
