"""Each row is indexed with the words of its date, such as "08 may 2023 monday". This tells those from what it says. Pure."""

from collections.abc import Mapping

import numpy as np

from engram.recall.index.session import NO_OFFSET
from engram.recall.ranking.bm25 import QueryPostings
from engram.recall.ranking.scope_rows import ScopeFrame
from engram.recall.text.terms import compute_date_terms
from engram.util.clock import DAY_MS
from engram.util.time_zones import MINUTE_MS


def subtract_dates(postings: QueryPostings, rows: ScopeFrame, slot_by_term: Mapping[int, int]) -> QueryPostings:
    """Return the postings without those of the given terms that only a row's date has caused."""
    counts = postings.counts.copy()
    for term, slot in slot_by_term.items():
        (places,) = (postings.slots == slot).nonzero()
        found = postings.rows[places]
        offsets_min = rows.offsets_min[found].astype(np.int64)
        stamped_ms = rows.whens_ms[found] + MINUTE_MS * offsets_min * (offsets_min != NO_OFFSET)
        days, day_numbers = np.unique(stamped_ms // DAY_MS, return_inverse=True)
        is_in_date = np.array([term in compute_date_terms(day * DAY_MS) for day in days.tolist()], np.bool_)
        counts[places] -= is_in_date[day_numbers]
    is_left = counts > 0
    return QueryPostings(postings.slots[is_left], postings.rows[is_left], counts[is_left])
