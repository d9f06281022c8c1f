"""Finds the messages that no search can find, for `explain`."""

from operator import attrgetter
from typing import Final

from engram.projections.primary.turns import list_without_text
from engram.recall.context.inputs import ContextReads, ContextSources
from engram.recall.context.packing.response import MessageReference, MessagesWithoutText

LISTED_MESSAGES_MAX: Final = 10


async def read_messages_without_text(reads: ContextReads, sources: ContextSources) -> MessagesWithoutText | None:
    """Return those of the user's own sessions in the scope; None if all have a text."""
    own_keys = set(sources.own_session_keys)
    sessions = {session.session_key: session for session in sources.scope if session.session_key in own_keys}
    ordinals = {
        key: await reads.find_ordinals(session, session.next_ordinal, list_without_text)
        for key, session in sessions.items()
    }
    count = sum(map(len, ordinals.values()))
    if not count:
        return None
    # A message may have megabytes, so only those of the sessions that changed last are read.
    by_change = sorted(sessions.values(), key=attrgetter("updated_index"))
    keys = [(session.session_key, ordinal) for session in by_change for ordinal in ordinals[session.session_key]]
    messages = await reads.messages_at(keys[::-1][:LISTED_MESSAGES_MAX])
    latest = [
        MessageReference(id=each.message_id, session_id=sessions[each.session_key].session_id) for each in messages
    ]
    return MessagesWithoutText(count=count, latest=latest)
