"""Reads everything that some sessions store, and lists what mentions a subject, or what a speaker has said."""

import asyncio
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final, Literal

from engram.events import FILE_PARTS_COLLECTION, RecordPut
from engram.files.records import list_record_names
from engram.projections.as_of.records import find_old_version_indexes
from engram.projections.entries import LogEntry, ReadableLog, decode_entry, read_entries_at
from engram.projections.primary.private_exchanges import list_marked
from engram.projections.primary.queries import NO_LIMIT, message_labels, message_texts, messages_at
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import MessageRow, RecordRow, SessionRow
from engram.recall.mentions.items import (
    KIND_BY_COLLECTION,
    Item,
    ItemRef,
    build_mem0_item,
    build_message_item,
    build_ref,
    build_session_item,
    extract_record_text,
)
from engram.recall.mentions.selection import Mention, select_mentions, select_turns
from engram.recall.mentions.subject import Sentence, Subject

PAGE_MESSAGES: Final = 1_024
"""Messages that are read at a time, so that other queries get their turn."""


async def find_mentions(
    reads: PrimaryReads, log: ReadableLog, sessions: Sequence[SessionRow], subject: Subject, now_ms: int
) -> list[Mention]:
    """Return what mentions a subject in these sessions, in their order."""
    items_by_session = [await _read_items(reads, session, subject.check_cancelled) for session in sessions]
    items = [item for each in items_by_session for item in each]
    await asyncio.to_thread(subject.recognize_names, (item.text for item in items if item.role == "user"))
    old_versions: dict[Item, Sentence] = {}
    for session, session_items in zip(sessions, items_by_session, strict=True):
        if session.record_count:
            by_name = {item.ref.name: item for item in session_items}
            indexes = await reads.run_query(partial(find_old_version_indexes, session_key=session.session_key))
            async for entry in read_entries_at(log, indexes):
                old_versions |= await asyncio.to_thread(_match_old_versions, entry, by_name, subject)
    return await asyncio.to_thread(select_mentions, items, subject, old_versions, now_ms)


async def find_turns(
    reads: PrimaryReads, sessions: Sequence[SessionRow], speaker: str, check_cancelled: Callable[[], None]
) -> list[Mention]:
    """Return the messages with this `name` in these sessions, with their replies."""
    items: list[Item] = []
    reasons: dict[Item, Literal["speaker", "reply"]] = {}
    for session in sessions:
        check_cancelled()
        labels = await reads.run_query(
            partial(message_labels, session_key=session.session_key, first=0, limit=NO_LIMIT)
        )
        if ordinals := {str(row.ordinal) for row in labels if row.name == speaker}:
            session_items = await _read_items(reads, session, check_cancelled)
            listed = set(map(str, await _list_turns(reads, session, speaker, range(labels[-1].ordinal + 1))))
            for item in session_items:
                if item.ref.kind == "message" and item.ref.name in listed:
                    reasons[item] = "speaker" if item.ref.name in ordinals else "reply"
            items += session_items
    return await asyncio.to_thread(select_turns, items, reasons)


async def _list_turns(reads: PrimaryReads, session: SessionRow, speaker: str, ordinals: range) -> list[int]:
    """Return the ordinals of a speaker's messages, and of the replies to them."""

    def is_said(message: MessageRow) -> bool:
        return message.name == speaker

    return await reads.run_query(
        lambda connection: list_marked(connection, session.session_key, ordinals, is_said, counts_erased=False)
    )


async def _read_items(reads: PrimaryReads, session: SessionRow, check_cancelled: Callable[[], None]) -> list[Item]:
    key = session.session_key
    messages: list[Item] = []
    ordinals: list[int] = []
    read_page = partial(message_texts, session_key=key, limit=PAGE_MESSAGES)
    while rows := await reads.run_query(partial(read_page, after=ordinals[-1] if ordinals else -1)):
        check_cancelled()
        keys = [(key, row[0]) for row in rows if row[-1] is None or row[-1].startswith(("{", "["))]
        whole_rows = await reads.run_query(partial(messages_at, keys=keys)) if keys else []
        messages += await asyncio.to_thread(list, _build_message_items(session, rows, whole_rows))
        ordinals += [row[0] for row in rows]
    items = [build_session_item(session), *messages]
    if session.fact_count:
        items += [Item(build_ref(session, row), session, row.fact_id, row.text) for row in await reads.facts(key)]
    if session.record_count:
        records = await reads.record_rows(key, limit=NO_LIMIT)
        items += await asyncio.to_thread(list, _build_record_items(session, records, messages))
    for row in await reads.summaries(key, limit=NO_LIMIT) if session.summary_count else ():
        covered = messages[bisect_left(ordinals, row.first_ordinal) : bisect_right(ordinals, row.last_ordinal)]
        items.append(Item(build_ref(session, row), session, row.summary_id, row.text, erased_with=covered))
    return items


def _build_message_items(session: SessionRow, rows: Sequence[Any], whole_rows: Sequence[MessageRow]) -> Iterator[Item]:
    by_ordinal = {row.ordinal: build_message_item(session, row) for row in whole_rows}
    for ordinal, message_id, role, version, at_ms, text in rows:
        ref = ItemRef("message", session.session_key, str(ordinal), version, at_ms)
        yield by_ordinal.get(ordinal) or Item(ref, session, message_id, text or "", role)


def _build_record_items(session: SessionRow, rows: Sequence[RecordRow], messages: Sequence[Item]) -> Iterator[Item]:
    messages_by_id = {message.item_id: message for message in messages}
    parts = {row.name: row for row in rows if row.collection == FILE_PARTS_COLLECTION}
    for row in sorted(rows, key=lambda row: row.created_at_ms):
        if (kind := KIND_BY_COLLECTION.get(row.collection)) is None:
            continue
        own_rows = [parts[name] for name in list_record_names(row.key) if name in parts] if kind == "file" else [row]
        text = "".join(extract_record_text(each.collection, each.value) for each in own_rows)
        if kind in {"file", "document"}:
            text = f"{row.key}\n{text}"
        sources = [messages_by_id[each] for each in (row.message_id, *row.other_message_ids) if each in messages_by_id]
        yield build_mem0_item(session, row) or Item(
            build_ref(session, row), session, row.key, text, erased_with=sources
        )


def _match_old_versions(entry: LogEntry, items: Mapping[str, Item], subject: Subject) -> dict[Item, Sentence]:
    """Return those of the items, given by name, that have an old version in this entry which names the subject."""
    texts: defaultdict[Item, str] = defaultdict(str)
    for event in decode_entry(entry).events:
        if isinstance(event, RecordPut):
            name = event.key.partition("/")[0] if event.collection == FILE_PARTS_COLLECTION else event.name
            if name in items and entry.index < items[name].ref.log_index:
                texts[items[name]] += extract_record_text(event.collection, event.value)
    return {item: match.best for item, text in texts.items() if (match := subject.match(text)) and match.naming}
