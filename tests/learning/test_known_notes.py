"""Which of many notes the model is shown."""

from types import SimpleNamespace

import pytest

from engram.learning.notes import Note, NoteSet, StoredNote
from engram.learning.prompt import KNOWN_NOTES_MAX, Turn, count_tokens
from engram.workers.learning.known_notes import select_known_notes

OLDEST = [
    Note(text="The user lives in Leeds.", kind="home", quote="", relation="lives_in", object="Leeds"),
    Note(text="A gutter leaks.", kind="home", quote=""),
    Note(text="The user loves espresso.", kind="likes", quote=""),
    Note(text="Пользователь записался на курсы вождения.", kind="other", quote=""),
]
LATER = [
    Note(text=f"The user has item {number}.", kind=kind, quote="", core=True)
    for number in range(330)
    for kind in ("work", "people", "other")
]


def collect(notes):
    return NoteSet(
        StoredNote(
            note, SimpleNamespace(key=str(index)), None, SimpleNamespace(when_ms=index, log_index=index, ordinal=0)
        )
        for index, note in enumerate(notes)
    )


NOTES = collect([*OLDEST, *LATER])


@pytest.mark.parametrize(
    ("said", "positions"),
    [("I live in York now", {0, 1}), ("I can't stand coffee any more", {0, 2}), ("бросил вождение", {0, 3})],
)
def test_model_is_shown_the_oldest_notes_that_a_message_could_change(said, positions):
    known = select_known_notes(NOTES, [Turn(said)], 2000)

    assert positions <= {int(stored.note_id) for stored in known}
    assert len(known) <= KNOWN_NOTES_MAX


def test_best_match_is_kept_when_tokens_are_short():
    texts = [stored.note.text for stored in select_known_notes(NOTES, [Turn("no more espresso")], 50)]

    assert "The user loves espresso." in texts
    assert sum(map(count_tokens, texts)) <= 50


def test_model_is_shown_all_notes_on_the_subject_of_one_change():
    about = [
        "owns",
        "works at",
        "insures",
        "cleans",
        "rents out the flat above",
        "keeps the books of",
        "drives to",
        "loves",
    ]
    shop = [Note(text=f"The user {each} the shop.", kind="other", quote="") for each in about]

    known = select_known_notes(collect([*shop, *LATER]), [Turn("we sold the shop")], 2000)

    assert {stored.note for stored in known} >= set(shop)
