"""The check of a chat model: cases with the notes that they must and may get, and the points for an answer."""

import re
from collections.abc import Sequence
from functools import cache
from importlib.resources import files
from typing import Final

import msgspec

from engram.learning.prompt import Batch, build_turn
from engram.learning.validation import ValidNote

MISSED_POINTS: Final = 1
WRONG_POINTS: Final = 2
"""A false note in every context does more harm than a missing one."""

POINTS_MAX: Final = 12
"""A model with more fails. This is a judgement: one that notes nothing gets 46."""


class ExpectedNote(msgspec.Struct, frozen=True):
    """A note that must come."""

    patterns: Sequence[str]
    """Regular expressions, all of which its text matches."""
    replaces: int
    """The number of the known note that it replaces, from 1; 0: none."""


class CheckCase(msgspec.Struct, frozen=True):
    """One message, and the right notes for it."""

    id: str
    known: Sequence[str]
    assistant: str
    user: str
    expected: Sequence[ExpectedNote]
    allowed: Sequence[Sequence[str]]
    """The patterns of further notes that do no harm."""

    @property
    def batch(self) -> Batch:
        """What the model reads."""
        return Batch([build_turn(self.user, self.assistant)], self.known)

    def score(self, notes: Sequence[ValidNote]) -> int:
        """Return the points for the notes that a model wrote: for each note or link that is missed or wrong."""
        acceptable = [*(expected.patterns for expected in self.expected), *self.allowed]
        right = [note for note in notes if any(_matches(note, patterns) for patterns in acceptable)]
        expected_links = {expected.replaces - 1 for expected in self.expected if expected.replaces}
        links = {note.known_index for note in notes if note.known_index is not None}
        right_links = expected_links & {note.known_index for note in right}
        missed = sum(not any(_matches(note, expected.patterns) for note in notes) for expected in self.expected)
        wrong = len(notes) - len(right) + len(links - right_links)
        return MISSED_POINTS * (missed + len(expected_links - right_links)) + WRONG_POINTS * wrong


class _CaseFile(msgspec.Struct):
    cases: Sequence[CheckCase]


@cache
def load_cases() -> Sequence[CheckCase]:
    """Return the cases. The first call reads a file."""
    return msgspec.json.decode((files(__package__) / "check_cases.json").read_bytes(), type=_CaseFile).cases


def _matches(note: ValidNote, patterns: Sequence[str]) -> bool:
    return all(re.search(pattern, note.note.text, re.IGNORECASE) for pattern in patterns)
