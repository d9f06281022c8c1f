"""A file is imported as a whole. Its parts are records of their own, but they follow its head: else two versions could mix. Pure."""

from collections.abc import Mapping, Sequence

import msgspec

from engram.events import FILE_PARTS_COLLECTION, FILES_COLLECTION, Event, RecordPut
from engram.files.records import EMPTY_PART, PARTS_MAX, list_part_keys
from engram.projections.state_machine.records import RECORD
from engram.projections.state_machine.state import SessionState


def find_heads_of_parts(events: Sequence[Event]) -> Mapping[str, RecordPut]:
    """Return the heads that an entry puts, each under the keys of all parts that its file can have."""
    heads = [event for event in events if isinstance(event, RecordPut) and event.collection == FILES_COLLECTION]
    return {key: head for head in heads for key in list_part_keys(head.key, PARTS_MAX)}


def find_deciding_event(event: Event, heads: Mapping[str, RecordPut]) -> Event:
    """Return the head of a part, and any other event itself."""
    if isinstance(event, RecordPut) and event.collection == FILE_PARTS_COLLECTION:
        return heads.get(event.key, event)
    return event


def build_absent_parts(events: Sequence[Event]) -> list[RecordPut]:
    """Return an empty part for each that the files of an entry can have, and that the entry does not put."""
    keys = {event.key for event in events if isinstance(event, RecordPut) and event.collection == FILE_PARTS_COLLECTION}
    return [
        msgspec.structs.replace(head, collection=FILE_PARTS_COLLECTION, key=key, value=EMPTY_PART)
        for key, head in find_heads_of_parts(events).items()
        if key not in keys
    ]


def empty_surplus_parts(session: SessionState | None, events: Sequence[Event]) -> list[RecordPut]:
    """Return the events that empty what a longer version here has beyond the files of an entry."""
    return [
        part
        for part in build_absent_parts(events)
        if session and (stored := session.items(RECORD).get(part.name)) and stored.size_bytes > len(EMPTY_PART)
    ]
