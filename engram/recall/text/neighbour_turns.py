"""Talk between people: a turn is understood by the turns around it. Pure.

"Which lake did you paint?" "The one behind our house." "Was that last summer?" "Yes, with the kids." What a user asks
later was said over several turns, and none of them holds all the words of the question. So a turn of talk counts for
what it says and for what the turns around it say.

Measurements showed a loss for an assistant's long answers, which hold every word, and for a person's messages in a row, which often change
the subject. So talk is only where one person answers another; all other rows keep their scores. A row is a turn of talk if it has
the role `user` and directly follows another person in its episode. Speakers are told apart by `name`, or by a prefix such as "Ann: ".
"""

from collections.abc import Iterator
from typing import NamedTuple

import numpy as np
import numpy.typing as npt

TURNS_REACH = 2
"""How many turns before and after a turn are around it."""

TURNS_SHARE = 0.4
"""Weight of the turns around a turn in its lexical and its dense score."""

Floats = npt.NDArray[np.floating]
Numbers = npt.NDArray[np.integer]
Booleans = npt.NDArray[np.bool_]


class TalkTurns(NamedTuple):
    """Which rows are turns of talk; arrays of one length."""

    is_reply: Booleans
    """Whether a person speaks right after another one, in the same episode."""
    counts: npt.NDArray[np.uint8]
    """Turns around each and itself; 1: no talk."""
    lengths: npt.NDArray[np.uint32]
    """Terms of all of them."""


def find_talk_turns(
    person: Booleans, starts: Booleans, speakers: Numbers, lengths: npt.NDArray[np.uint32]
) -> TalkTurns:
    """Return the turns of rows: whether a person speaks, whether an episode starts, who speaks, how many terms."""
    is_reply = np.zeros(len(person), np.bool_)
    is_reply[1:] = person[1:] & person[:-1] & ~starts[1:] & (speakers[1:] != speakers[:-1])
    return measure_talk(is_reply, lengths)


def measure_talk(is_reply: Booleans, lengths: npt.NDArray[np.uint32]) -> TalkTurns:
    """Return the turns of rows, given `TalkTurns.is_reply` and how many terms each has."""
    counts = np.ones(len(is_reply), np.uint8)
    if not np.count_nonzero(is_reply):
        return TalkTurns(is_reply, counts, lengths.copy())
    return TalkTurns(is_reply, sum_with_neighbours(counts, is_reply), sum_with_neighbours(lengths, is_reply))


def sum_with_neighbours[Number: (np.uint8, np.uint32, np.floating)](
    values: npt.NDArray[Number], is_reply: Booleans
) -> npt.NDArray[Number]:
    """Return for each row the sum of its value and those of the turns around it."""
    total = values.copy()
    for distance, in_same_talk in _iter_same_talk_by_distance(is_reply):
        np.add(total[distance:], values[:-distance], out=total[distance:], where=in_same_talk)
        np.add(total[:-distance], values[distance:], out=total[:-distance], where=in_same_talk)
    return total


def find_neighbouring_turns(rows: Numbers, turns: TalkTurns) -> Numbers:
    """Return the turns of talk that are one of `rows` or have one around them, ascending."""
    marked = np.zeros(len(turns.is_reply), np.bool_)
    marked[rows] = True
    reached = marked.copy()
    for distance, in_same_talk in _iter_same_talk_by_distance(turns.is_reply):
        reached[distance:] |= marked[:-distance] & in_same_talk
        reached[:-distance] |= marked[distance:] & in_same_talk
    return np.flatnonzero(reached & (turns.counts > 1))


def _iter_same_talk_by_distance(is_reply: Booleans) -> Iterator[tuple[int, Booleans]]:
    """Yield each distance, and whether the row at that distance after each row is a turn of the same talk."""
    in_same_talk = is_reply[1:]
    for distance in range(1, min(TURNS_REACH, len(is_reply) - 1) + 1):
        yield distance, in_same_talk
        in_same_talk = in_same_talk[:-1] & is_reply[distance + 1 :]


def assign_table_columns(rows: Numbers, turns: TalkTurns) -> Numbers:
    """Return a column of a table for each of `rows`, which ascend.

    Turns of one talk are adjacent. Enough columns are empty before each talk to keep the one before it apart.
    """
    parted = ~turns.is_reply[rows] | (np.diff(rows, prepend=-1) > 1)
    return np.arange(len(rows)) + TURNS_REACH * np.cumsum(parted)


def sum_neighbouring_columns(table: Floats) -> Floats:
    """Return the sum of each column of `assign_table_columns` and those around it; the empty ones at both ends are left out."""
    width = table.shape[1] - 2 * TURNS_REACH
    total = table[:, :width].copy()
    for shift in range(1, 2 * TURNS_REACH + 1):
        total += table[:, shift : shift + width]
    return total
