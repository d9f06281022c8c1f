"""Deduplication: repeats of a message take one place in a ranking, as the latest of them, with their number. Pure.

Repeats have the same user, the same speaker and the same words (`shapes` of a row); if there are many, the numbers in them may differ: "build 4031
passed". Those with a number of the query, "which rides cost $49?", repeat only each other (`rank.distinguish_shapes`). A context
then adds the others (`selection/repeats.py`).
"""

from bisect import bisect_left, bisect_right
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

import numpy as np
import numpy.typing as npt

from engram.recall.index.session import NUMBERS_BITS, Uint32s
from engram.recall.ranking.bm25 import QueryPostings
from engram.recall.ranking.date_terms import subtract_dates
from engram.recall.ranking.scope_rows import HASH_BUCKETS, REPEATS_MIN, ScopeFrame

SCORE_TOLERANCE: Final = 0.5
"""If a repeat scores better than the latest one by more than this, in deviations, the query means that very one."""

NUMBER_VARIANTS_MIN: Final = 12
"""Messages that differ in their numbers count as repeats only if there are so many: the nine days of a journey are nine plans."""

LONG_ORDER_ROWS: Final = 512
"""Beyond this, as in a diary of thousands of like entries, numpy thins the rows out first."""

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
    may_repeat = rows.may_have_repeats[order]
    if not any(may_repeat.tolist()):
        return DeduplicatedRows(order[:top_k], np.array([1] * min(top_k, len(order)), np.intp))
    if len(order) > LONG_ORDER_ROWS:
        order = _drop_later_variants(shapes, order)
        may_repeat = rows.may_have_repeats[order]
    ordered_shapes = shapes[order]
    target_shapes = set(ordered_shapes[may_repeat].tolist())
    members = _find_rows_with_words(shapes, rows, target_shapes, marked)
    repeats_by_shape = _group_repeats(shapes[members], target_shapes)
    member_scores = scores[members].tolist()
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
        elif same[0] not in seen_groups:
            score_min = scores.item(position) - SCORE_TOLERANCE
            positions.append(members.item(next(each for each in reversed(same) if member_scores[each] >= score_min)))
            repeat_counts.append(len(same))
            seen_groups.add(same[0])
    best, counts = np.array(positions, np.intp), np.array(repeat_counts, np.intp)
    if repeats_by_shape:
        ranked = np.lexsort((-best, -scores[best]))
        best, counts = best[ranked], counts[ranked]
    return DeduplicatedRows(best, counts)


def find_repeats(rows: ScopeFrame, shapes: Uint32s, positions: Sequence[int]) -> dict[int, Numbers]:
    """Return the groups of those `positions` that have repeats, oldest first. A row is in its own group."""
    shape_by_position = {each: shapes.item(each) for each in positions if rows.may_have_repeats[each]}
    if not shape_by_position:
        return {}
    target_shapes = set(shape_by_position.values())
    members = _find_rows_with_words(shapes, rows, target_shapes, None)
    groups = _group_repeats(shapes[members], target_shapes)
    return {each: members[groups[shape]] for each, shape in shape_by_position.items() if shape in groups}


def distinguish_shapes_by_numbers(
    shapes: Uint32s, rows: ScopeFrame, postings: QueryPostings, numbers: Mapping[int, int]
) -> Uint32s:
    """Return shapes by which a row repeats only those with the same `numbers` of the query. Those are terms with their slots."""
    if not numbers or not rows.may_have_repeats.any():
        return shapes
    said, distinct = subtract_dates(postings, rows, numbers), shapes.copy()
    for term, slot in numbers.items():
        distinct[said.rows[said.slots == slot]] ^= np.uint32(term >> NUMBERS_BITS << NUMBERS_BITS)
    return distinct


def distinguish_shapes_by_user(shapes: Uint32s, rows: ScopeFrame, users: Sequence[int]) -> Uint32s:
    """Return shapes by which a row repeats only those of its own user. `users` number the user of each session, if there are several.

    Apply this last: where the shapes of two rows of a session are combined, their user would cancel out.
    """
    if not users:
        return shapes
    return (shapes ^ np.array(users, np.uint32).repeat(rows.sizes) << NUMBERS_BITS).astype(np.uint32)


def is_log_entry_like(rows: ScopeFrame, row: int, other: int) -> bool:
    """Return whether two rows are among many with the same words. Then one is no correction of the other."""
    if not rows.may_have_repeats[row]:
        return False
    return bool(rows.shapes.item(row) >> NUMBERS_BITS == rows.shapes.item(other) >> NUMBERS_BITS)


def _drop_later_variants(shapes: Uint32s, order: Numbers) -> Numbers:
    """Keep only the first row of each group that is evident within `order`."""
    words = shapes[order] >> NUMBERS_BITS
    _, firsts, groups, counts = np.unique(words, return_index=True, return_inverse=True, return_counts=True)
    is_kept = counts[groups] < NUMBER_VARIANTS_MIN
    is_kept[firsts] = True
    kept: Numbers = order[is_kept]
    return kept


def _find_rows_with_words(
    shapes: Uint32s, rows: ScopeFrame, target_shapes: set[int], marked: Numbers | None
) -> Numbers:
    """Return the marked rows with the words of any of `target_shapes`, and a few others: by their words, then oldest first."""
    words = shapes >> NUMBERS_BITS
    is_target_bucket = np.zeros(HASH_BUCKETS, np.bool_)
    is_target_bucket[[(shape >> NUMBERS_BITS) % HASH_BUCKETS for shape in target_shapes]] = True
    (members,) = is_target_bucket[words % HASH_BUCKETS].nonzero()
    if marked is not None:
        members = members[np.isin(members, marked)]
    ordered: Numbers = members[np.lexsort((rows.whens_ms[members], words[members]))]
    return ordered


def _group_repeats(member_shapes: Uint32s, target_shapes: set[int]) -> Mapping[int, Sequence[int]]:
    """Return for each of `target_shapes` where its repeats are in `member_shapes`, if there are `REPEATS_MIN` or more."""
    words, shapes = (member_shapes >> NUMBERS_BITS).tolist(), member_shapes.tolist()
    repeats_by_shape: dict[int, Sequence[int]] = {}
    for shape in target_shapes:
        word = shape >> NUMBERS_BITS
        same: Sequence[int] = range(bisect_left(words, word), bisect_right(words, word))
        if len(same) < NUMBER_VARIANTS_MIN:
            same = [each for each in same if shapes[each] == shape]
        if len(same) >= REPEATS_MIN:
            repeats_by_shape[shape] = same
    return repeats_by_shape
