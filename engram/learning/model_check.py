"""The check of a chat model: cases with the notes that they must and may get, and the points for an answer."""

import re
from collections.abc import Sequence
from functools import cache
from importlib.resources import files
from typing import Final

import msgspec

from engram.learning.evidence import split_words
from engram.learning.prompt import Batch, build_turn
from engram.learning.validation import ValidNote

MISSED_POINTS: Final = 1
WRONG_POINTS: Final = 2
"""A false note in every context does more harm than a missing one."""

POINTS_MAX: Final = 16
"""A model with more fails. This is a judgement: about a quarter of the 62 points of one that notes nothing."""


class ExpectedNote(msgspec.Struct, frozen=True):
    """A note that must come."""

    patterns: Sequence[str]
    """Regular expressions, all of which its text matches."""
    replaces: int
    """The number of the known note that it replaces, from 1; 0: none."""
    needs_cues: bool = False
    """Whether it must have a cue with other words than its text."""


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
        """Return the points for the notes that a model wrote: for each note, link or cue that is missed or wrong."""
        acceptable = [*(expected.patterns for expected in self.expected), *self.allowed]
        right = [note for note in notes if any(_matches(note, patterns) for patterns in acceptable)]
        expected_links = {expected.replaces - 1 for expected in self.expected if expected.replaces}
        links = {index for note in notes for index in note.known_indexes}
        right_links = expected_links & {index for note in right for index in note.known_indexes}
        missed = sum(not any(_matches(note, expected.patterns) for note in notes) for expected in self.expected)
        missed += sum(
            not any(_matches(note, expected.patterns) and _has_useful_cue(note) for note in notes)
            for expected in self.expected
            if expected.needs_cues
        )
        wrong = len(notes) - len(right) + len(links - right_links)
        return MISSED_POINTS * (missed + len(expected_links - right_links)) + WRONG_POINTS * wrong


class _CaseFile(msgspec.Struct):
    cases: Sequence[CheckCase]


@cache
def load_cases() -> Sequence[CheckCase]:
    """Return the cases. The first call reads a file."""
    return msgspec.json.decode((files(__package__) / "check_cases.json").read_bytes(), type=_CaseFile).cases


def _has_useful_cue(valid: ValidNote) -> bool:
    words = {word.key for word in split_words(valid.note.text)}
    return any(word.is_distinctive and word.key not in words for cue in valid.note.cues for word in split_words(cue))


def _matches(note: ValidNote, patterns: Sequence[str]) -> bool:
    return all(re.search(pattern, note.note.text, re.IGNORECASE) for pattern in patterns)
