"""The notes that a client's messages must get from the scripted model, and the check of a list of notes. No I/O."""

import random
from collections import Counter
from collections.abc import Collection, Mapping
from typing import Any, get_args

from engram.inference.secret_detection import has_secret
from engram.learning.notes import NoteKind
from tests.projection_drill.expectations import format_tail
from tests.soak.sessions import Session

NOTED_SHARE = 0.5
"""Of a user's short messages. All notes of a client then fit into one page."""


def plan_note(session: Session, message_id: str, rng: random.Random) -> str:
    """Decide whether a message gets a note; return the end of its text, which has its unique word."""
    word = session.unique_word(message_id)
    if rng.random() >= NOTED_SHARE or has_secret(f"fond of {word}", in_doubt=True):
        return word
    session.notes[message_id] = f"Noted: fond of {word}"
    # The message has every word of its note. Or the note would be erased with an earlier message that happens to have "notes".
    return f"noted [{rng.choice(get_args(NoteKind))}] fond of {word}"


def check_notes(sessions: Collection[Session], response: Mapping[str, Any]) -> str | None:
    """Check the notes of these sessions: no other's, none of a deleted message, none twice, and none missing that was recorded."""
    expected = {(each.expected.session_id, key): text for each in sessions for key, text in each.notes.items()}
    required = {(each.expected.session_id, key) for each in sessions for key in each.notes.keys() & each.read_ids}
    listed = [((note["session_id"], note["message_id"]), note["text"]) for note in response["notes"]]
    counts = Counter(source for source, _ in listed)
    problems = {
        "must not be there": [(source, text) for source, text in listed if expected.get(source) != text],
        "are there twice": [source for source, count in counts.items() if count > 1],
        "are missing": sorted(required - counts.keys()) if response["next_cursor"] is None else [],
    }
    return "; ".join(f"{format_tail(cases)} {what}" for what, cases in problems.items() if cases) or None
