"""Ties the valid notes of an answer to the stored ones: what they replace, what they repeat, and whose place they take. Pure."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from engram.learning.evidence import shares_words
from engram.learning.notes import Note, NoteSet, StoredNote
from engram.learning.quotes import fold_text, normalize
from engram.learning.validation import ValidatedAnswer, ValidNote

EARLIER_LINKS_MAX: Final = 30


class LinkedNotes(NamedTuple):
    """What to record for a batch."""

    notes: Sequence[ValidNote]
    outdated: Sequence[StoredNote]
    """The notes from an earlier reading of its messages that are to be deleted."""


def link_notes(
    answer: ValidatedAnswer,
    known: Sequence[StoredNote],
    others: NoteSet,
    previous: Sequence[tuple[int, StoredNote]],
    linked_ids: frozenset[str],
) -> LinkedNotes:
    """Return the notes of an answer with the ids of those that they replace or repeat.

    Args:
        answer: The model's answer.
        known: The notes that the model was shown, in that order.
        others: All notes of other messages.
        previous: The notes from an earlier reading of the batch, each with the position of its message.
        linked_ids: Those of `previous` that stay unless a new note takes their place, since a change would be lost with them.
    """
    current = {fold_text(stored.note.text): stored for stored in others.notes if others.is_current(stored)}
    notes = [
        each._replace(note=_add_links(each.note, [known[index] for index in each.known_indexes], others))
        for each in answer.notes
    ]
    for each in answer.repeats:
        if (twin := current.get(fold_text(each.note.text))) is not None:
            repeat = replace(
                each.note, kind=twin.note.kind, core=twin.note.core, ends=twin.note.ends,
                repeats=twin.note.repeats or twin.note_id,
            )  # fmt: skip
            notes.append(each._replace(note=_copy_links(repeat, twin.note)))
    outdated = []
    taken: set[int] = set()
    for turn_index, stored in previous:
        free = [index for index, each in enumerate(notes) if each.turn_index == turn_index and index not in taken]
        likeness, heir = max(
            ((_rate_likeness(stored.note, notes[index].note), index) for index in free), default=(0, 0)
        )
        if likeness:
            taken.add(heir)
            former_ids = (*stored.note.former_ids, stored.note_id)
            notes[heir] = notes[heir]._replace(
                note=replace(_copy_links(notes[heir].note, stored.note), former_ids=former_ids)
            )
        if likeness or stored.note_id not in linked_ids:
            outdated.append(stored)
    return LinkedNotes(notes, outdated)


def _add_links(note: Note, replaced: Sequence[StoredNote], others: NoteSet) -> Note:
    replaced_ids = [stored.note_id for stored in replaced]
    earlier_links = [
        (stored.note_id, others.replaced_by[stored.note_id].note_id)
        for stored in others.notes
        if (successor := others.current_successor(stored)) is not None and successor.note_id in replaced_ids
    ]
    return set_links(note, replaced_ids, earlier_links)


def _copy_links(note: Note, other: Note) -> Note:
    return set_links(note, [*note.replaced_ids, *other.replaced_ids], [*other.earlier_links, *note.earlier_links])


def set_links(note: Note, replaced_ids: Sequence[str], earlier_links: Sequence[tuple[str, str]]) -> Note:
    """Return a note that replaces exactly these notes."""
    first, *further = dict.fromkeys(replaced_ids) or [""]
    return replace(
        note,
        replaces=first or None,
        also_replaces=tuple(further),
        earlier_links=tuple(dict.fromkeys(earlier_links))[-EARLIER_LINKS_MAX:],
    )


def _rate_likeness(old: Note, new: Note) -> int:
    """Return how sure it is that two notes on one message say the same; 0: they do not."""
    if fold_text(old.text) == fold_text(new.text):
        return 5
    old_quote, new_quote = normalize(old.quote), normalize(new.quote)
    signs = (
        old_quote in new_quote or new_quote in old_quote,
        old.kind == new.kind,
        shares_words(old.text, new.text),
        bool(old.relation) and old.relation == new.relation,
    )
    return sum(signs) if sum(signs) > 1 else 0
