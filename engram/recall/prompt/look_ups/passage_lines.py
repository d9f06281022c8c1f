"""Finds the passages of files that a look-up asks for, admits them, and writes them into its result. Pure."""

from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from engram.files.names import normalize_name
from engram.projections.primary.rows import SessionRow
from engram.recall.context.admission.stage import Admission
from engram.recall.context.kinds.files import build_passage_item, format_passage_prefix
from engram.recall.context.layout.passage_extraction import PassageFinder
from engram.recall.files.selection import FileScope, PassageSelection
from engram.recall.prompt.look_ups.arguments import LookUp
from engram.recall.prompt.look_ups.excerpts import cut_around
from engram.recall.prompt.look_ups.message_lines import BRIEF_CHARACTERS, NO_ROOM
from engram.recall.prompt.look_ups.page import Page
from engram.recall.search_types import Passage

FILE_SPEAKER: Final = "file"

DOUBTFUL_MAX: Final = 1
"""Guessed passages beside messages, unless a model finds the files related to the query."""


class OwnedPassage(NamedTuple):
    """A passage, and the session of its file's owner."""

    session: SessionRow
    passage: Passage


def asks_only_for_files(look_up: LookUp) -> bool:
    """Return whether a look-up that reads no message needs nothing but passages."""
    return bool(look_up.read) or look_up.speaker == FILE_SPEAKER


def list_ranked(selection: PassageSelection, look_up: LookUp, *, has_guesses: bool) -> list[OwnedPassage]:
    """Return those for a query, the best first."""
    chosen = [each for each in selection.passages if has_guesses or not each.is_guess]
    if look_up.speaker != FILE_SPEAKER and selection.relevance != "related":
        chosen = [each for rank, each in enumerate(chosen) if rank < DOUBTFUL_MAX or not each.is_guess]
    return [OwnedPassage(each.session, each.passage) for each in chosen]


def list_unranked(scope: FileScope, look_up: LookUp) -> list[OwnedPassage]:
    """Return those that are to be read, or those with the exact words; for a list, the first of each file."""
    if look_up.read:
        return _list_referenced(scope, look_up.read)
    pattern = look_up.pattern
    return [
        OwnedPassage(session, passage)
        for session, passages in _iter_files(scope)
        for passage in (passages if look_up.exact else passages[:1])
        if pattern.search(passage.text)
    ]


def _list_referenced(scope: FileScope, reference: str) -> list[OwnedPassage]:
    """Return a file from the passage before the one that is meant. A user and an agent may each have one of that name."""
    name, _, number = reference.rpartition("#")
    starts = {_fold_name(reference): 0}
    if number.isdecimal():
        starts[_fold_name(name)] = int(number)
    return [
        OwnedPassage(session, passage)
        for session, passages in _iter_files(scope)
        if (start := starts.get(_fold_name(passages[0].file), len(passages))) < len(passages)
        for passage in (passages[start], *passages[max(start - 1, 0) : start], *passages[start + 1 :])
    ]


def _fold_name(name: str) -> str:
    return " ".join(normalize_name(name).split())


def _iter_files(scope: FileScope) -> Iterator[tuple[SessionRow, Sequence[Passage]]]:
    for session, block in scope.blocks:
        yield from ((session, block.passages[span.start : span.stop]) for span in block.file_spans.values() if span)


def write_passages(
    found: Sequence[OwnedPassage], look_up: LookUp, page: Page, admission: Admission, count_tokens: Callable[[str], int]
) -> None:
    """Write the first that fit, and say whether there are more. Beside messages they get half of the room."""
    is_alone = asks_only_for_files(look_up)
    reserved_tokens = 0 if is_alone else page.free_tokens // 2
    pattern = look_up.pattern
    finder = PassageFinder(look_up.query)
    written_count = shown_count = 0
    rest = "No more passages for these words." if look_up.is_ranked else "No more passages."
    for position, (session, passage) in enumerate(found[look_up.offset :], look_up.offset):
        admitted = admission.admit_unasked_passage(passage)
        match = None if admitted is None else pattern.search(admitted)
        if admitted is None or match is None:
            continue
        if (passage.log_index, passage.line_id) in page.shown.passages:
            shown_count += 1
            continue
        text = admitted
        if look_up.brief or look_up.is_list:
            start = match.start() if look_up.exact else finder.locate_words(text, BRIEF_CHARACTERS)
            text = cut_around(text, [start], BRIEF_CHARACTERS)
        tokens = count_tokens(text)
        item = replace(
            build_passage_item(session, passage, text),
            tokens=tokens,
            masked=admitted != passage.text,
            left_out_tokens=None if text == admitted else max(passage.tokens - tokens, 1),
        )
        if not page.add_passage(format_passage_prefix(passage, has_reference=True), item, reserved_tokens):
            fields = f"offset={position}" if is_alone else f'speaker="{FILE_SPEAKER}"'
            rest = NO_ROOM if is_alone and not written_count else f"More passages: repeat the call with {fields}."
            break
        written_count += 1
    else:
        if not (written_count or shown_count):
            rest = "No passage matches." if is_alone else ""
    if shown_count:
        page.note_shown(f"Not repeated: {shown_count} of the passages.", f"{shown_count} of the passages")
    page.notes += filter(None, [rest])
