"""Finds the notes of the first prompt that must be deleted with an assistant's message.

Such a note could take words from the assistant's message before its own, and its record does not say so. The fold therefore keeps it, and
the writer of a deletion names it in the same entry. No such notes are written any more, so none can arrive in between.
"""

import asyncio
from collections.abc import Sequence
from functools import partial
from typing import Final

import msgspec

from engram.events import Event, MessageDeleted, MessageEdited, RecordDeleted, RecordPut
from engram.learning.evidence import Evidence
from engram.learning.notes import Note
from engram.learning.prompt import Batch, Turn
from engram.projections.primary.note_queries import ReplyNote, notes_of_replies
from engram.projections.primary.reads import PrimaryReads

FIRST_PROMPT_VERSION: Final = "notes_v1"


async def add_note_deletions(reads: PrimaryReads, events: Sequence[Event]) -> Sequence[Event]:
    """Return the events of an entry, followed by the deletions of the notes that must go with the messages which it deletes or edits."""
    message_ids = [event.message_id for event in events if isinstance(event, MessageDeleted | MessageEdited)]
    if not message_ids:
        return events
    tenant, session_id, at_ms = events[0].tenant, events[0].session_id, events[0].at_ms
    candidates = await reads.run_query(
        partial(
            notes_of_replies,
            tenant=tenant,
            session_id=session_id,
            message_ids=message_ids,
            prompt_version=FIRST_PROMPT_VERSION,
        )
    )
    if not candidates:
        return events
    names = await asyncio.to_thread(lambda: {each.name for each in candidates if _may_have_words_of_assistant(each)})
    names -= {
        event.name for event in events if isinstance(event, RecordPut | RecordDeleted)
    }  # one event of a record in an entry
    return [
        *events,
        *(RecordDeleted(session_id=session_id, at_ms=at_ms, tenant=tenant, name=name) for name in sorted(names)),
    ]


def _may_have_words_of_assistant(candidate: ReplyNote) -> bool:
    """A corrected note may, whatever it says now: the log has its earlier versions."""
    try:
        note = msgspec.json.decode(candidate.value, type=Note)
    except msgspec.MsgspecError:
        return True
    evidence = Evidence(Batch([Turn(candidate.user_text, candidate.assistant_text)], []))
    return note.by == "client" or bool(evidence.trace(note.text, 0).sources)
