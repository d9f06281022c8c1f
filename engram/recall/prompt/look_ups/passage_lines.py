"""Finds the passages of files that a look-up asks for, admits them, and writes them into its result. Pure."""

from collections.abc import Iterator, Sequence
from datetime import UTC
from itertools import chain, zip_longest
from typing import Final, NamedTuple

from msgspec.structs import replace

from engram.files.names import normalize_name
from engram.projections.primary.rows import SessionRow
from engram.recall.context.admission.stage import Admission
from engram.recall.context.inputs import ContextInputs
from engram.recall.context.kinds.files import build_passage_item, format_passage_prefix, format_passage_reference
from engram.recall.context.layout.passage_extraction import PassageFinder
from engram.recall.context.layout.render import add_shared_owner
from engram.recall.context.layout.response_items import Item
from engram.recall.files.selection import CANDIDATES, ChosenPassage, FileScope, PassageSelection, mark_dates
from engram.recall.hits.search_types import Passage
from engram.recall.prompt.look_ups import notes
from engram.recall.prompt.look_ups.arguments import LookUp
from engram.recall.prompt.look_ups.excerpts import BRIEF_CHARACTERS, cut_around, cut_to_occurrences
from engram.recall.prompt.look_ups.page import Page
from engram.recall.prompt.look_ups.selection import COUNTED_MAX
from engram.recall.text.times.parsing import TimeSpan

DOUBTFUL_MAX: Final = 1
"""Guessed passages beside messages, unless a model finds the files related to the query."""


class OwnedPassage(NamedTuple):
    """A passage, and the session of its file's owner."""

    session: SessionRow
    passage: Passage


class FoundPassages(NamedTuple):
    """What the files have for a look-up, before admission."""

    matches: Sequence[OwnedPassage] = ()
    guesses: Sequence[OwnedPassage] = ()
    is_counted: bool = True
    """False: there may be further matches, or too many for admission to read them all."""
    note: str = ""
    """How the days of the look-up apply."""
    degraded: bool = False


def find_days(look_up: LookUp) -> TimeSpan | None:
    """Return the period of a look-up as the dates of files have it."""
    if not look_up.has_days:
        return None
    return look_up.find_span(UTC)


def list_ranked(selection: PassageSelection, look_up: LookUp, *, has_guesses: bool) -> FoundPassages:
    """Return those for a query, the best first. A look-up in the files alone always gets guesses."""
    matches = [each for each in selection.passages if not each.is_guess]
    guesses = [each for each in selection.passages if each.is_guess]
    if look_up.is_only_for_files:
        guesses += selection.unrelated
    elif not has_guesses:
        guesses = []
    elif selection.relevance != "related":
        guesses = guesses[: max(DOUBTFUL_MAX - len(matches), 0)]
    has_undated = look_up.has_days and not all(map(_is_dated, [*matches, *guesses]))
    return FoundPassages(
        [OwnedPassage(each.session, each.passage) for each in matches],
        [OwnedPassage(each.session, each.passage) for each in guesses],
        is_counted=selection.lists_files or len(matches) < CANDIDATES,
        note=notes.UNDATED_PASSAGES if has_undated else "",
        degraded=selection.degraded,
    )


def list_unranked(scope: FileScope, look_up: LookUp) -> FoundPassages:
    """Return those that are to be read, those with the exact words, or those of a list."""
    if look_up.read:
        return FoundPassages(_list_referenced(scope, look_up.read), degraded=scope.degraded)
    dates = mark_dates(scope, find_days(look_up))
    pattern = look_up.pattern
    numbered = ((session, each) for session, passages in _iter_files(scope) for each in enumerate(passages))
    dated: list[OwnedPassage] = []
    undated: list[OwnedPassage] = []
    for (session, (number, passage)), is_within, is_outside in zip(numbered, *dates, strict=True):
        if is_outside or not pattern.search(passage.text):
            continue
        if is_within:
            dated.append(OwnedPassage(session, passage))
        elif look_up.exact or number == 0:  # a list has only the beginning of each file
            undated.append(OwnedPassage(session, passage))
    if undated and look_up.is_list and not look_up.is_only_for_files:
        return FoundPassages(dated, note=notes.UNDATED_NOT_LISTED, degraded=scope.degraded)
    return FoundPassages(
        [*dated, *undated],
        is_counted=look_up.is_list or len(dated) + len(undated) <= COUNTED_MAX,
        note=notes.UNDATED_PASSAGES if undated and look_up.has_days else "",
        degraded=scope.degraded,
    )


def _is_dated(chosen: ChosenPassage) -> bool:
    number = int(chosen.passage.line_id.rpartition("-")[2])
    return any(number in numbers for numbers, _ in chosen.details.dates)


def _list_referenced(scope: FileScope, reference: str) -> list[OwnedPassage]:
    """Return a file from the passage before the one that is meant. Several owners may have one of that name: they take turns."""
    name, _, number = reference.rpartition("#")
    starts = {_fold_name(reference): 0}
    if number.isdecimal():
        starts[_fold_name(name)] = int(number)
    files = [
        [
            OwnedPassage(session, each)
            for each in (passages[start], *passages[max(start - 1, 0) : start], *passages[start + 1 :])
        ]
        for session, passages in _iter_files(scope)
        if (start := starts.get(_fold_name(passages[0].file), len(passages))) < len(passages)
    ]
    return list(filter(None, chain(*zip_longest(*files))))


def _fold_name(name: str) -> str:
    return " ".join(normalize_name(name).split())


def _iter_files(scope: FileScope) -> Iterator[tuple[SessionRow, Sequence[Passage]]]:
    for session, block in scope.blocks:
        yield from ((session, block.passages[span.start : span.stop]) for span in block.file_spans.values() if span)


class PassageWriter:
    """Writes the passages of one result. Beside messages they get half of its room."""

    def __init__(self, look_up: LookUp, page: Page, admission: Admission, inputs: ContextInputs) -> None:
        self._look_up = look_up
        self._page = page
        self._admission = admission
        self._count_tokens = inputs.count_tokens
        self._sources = inputs.sources
        self._pattern = look_up.pattern
        self._finder = PassageFinder(look_up.query)
        self._reserved_tokens = 0 if look_up.is_only_for_files else page.free_tokens // 2

    def admit_matches(self, found: FoundPassages) -> Sequence[OwnedPassage]:
        """Return the matches without those that have the exact words only inside a mask."""
        if not (self._look_up.exact and found.is_counted):
            return found.matches
        return [each for each in found.matches if self._admit(each.passage) is not None]

    def write_matches(self, matches: Sequence[OwnedPassage], reserved_places: int) -> bool:
        """Write those from the offset on that fit, and return whether these were all."""
        look_up, page = self._look_up, self._page
        written_count = shown_count = 0
        rest = ""
        for position, each in enumerate(matches[look_up.offset :], look_up.offset):
            text = self._admit(each.passage)
            if text is None:
                continue
            if self._is_shown(each.passage):
                shown_count += 1
            elif page.free_places > reserved_places and self._add(self._build_item(each, text), each.passage):
                written_count += 1
            else:
                rest = self._describe_rest(position, written_count)
                break
        if shown_count:
            note = f"Not repeated: {shown_count} of the passages, which you have above."
            page.reserve(note)
            page.note_shown(note, f"{shown_count} of the passages")
        if rest:
            page.reserve(rest)
            page.notes.append(rest)
        return not rest

    def write_guesses(self, guesses: Sequence[OwnedPassage], reserved_places: int) -> None:
        """Write the first that fit."""
        for each in guesses:
            text = self._admit(each.passage)
            if text is None or self._is_shown(each.passage):
                continue
            if self._page.free_places <= reserved_places:
                return
            if not self._add(replace(self._build_item(each, text), guess=True), each.passage):
                return

    def _admit(self, passage: Passage) -> str | None:
        text = self._admission.admit_unasked_passage(passage)
        return text if text is not None and self._pattern.search(text) else None

    def _is_shown(self, passage: Passage) -> bool:
        return (passage.log_index, passage.line_id) in self._page.shown.passages

    def _add(self, item: Item, passage: Passage) -> bool:
        prefix = add_shared_owner(format_passage_prefix(passage, has_reference=True), item.shared_by)
        is_added = self._page.add_passage(prefix, item, self._reserved_tokens)
        self._page.free_places -= is_added
        return is_added

    def _describe_rest(self, position: int, written_count: int) -> str:
        if self._look_up.is_only_for_files:
            if self._page.free_places and not written_count:
                return notes.NO_ROOM
            self._page.next_offset = position
        return notes.describe_more_passages(position, self._look_up)

    def _build_item(self, found: OwnedPassage, admitted: str) -> Item:
        session, passage = found
        text = self._cut(admitted, passage)
        tokens = self._count_tokens(text)
        return replace(
            build_passage_item(session, passage, text),
            tokens=tokens,
            shared_by=self._sources.get_shared_owner(session),
            masked=admitted != passage.text,
            left_out_tokens=None if text == admitted else max(passage.tokens - tokens, 1),
        )

    def _cut(self, text: str, passage: Passage) -> str:
        if not (self._look_up.brief or self._look_up.is_list):
            return text
        if self._look_up.exact:
            reference = format_passage_reference(passage)
            return cut_to_occurrences(text, self._pattern, BRIEF_CHARACTERS, BRIEF_CHARACTERS, reference)
        return cut_around(text, [self._finder.locate_words(text, BRIEF_CHARACTERS)], BRIEF_CHARACTERS)
