"""Plain messages, `{"role": "user", "content": "..."}`: in a list, a line each, or in an object's `messages`.

This is the form of chat APIs. What a message has besides its text (calls of tools, pictures) stays with it, as when it is
sent to a node.
"""

from array import array
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import groupby, islice, pairwise
from pathlib import PurePath
from typing import Any, Final, NamedTuple

import msgspec

from engram.chat_formats.compare import DEPTH_MAX
from engram.chat_formats.parse import parse_message
from engram.errors import InvalidError
from engram.import_export.importers.conversation import (
    ForeignConversation,
    ForeignMessage,
    fields,
    is_id,
    items,
    named,
    sound,
)
from engram.import_export.importers.json_stream import Record
from engram.import_export.importers.metadata import LOST, labels
from engram.import_export.importers.owners import (
    ENVELOPE,
    Owners,
    Participants,
    field_name,
    json_object,
    owners_of,
    reassigned,
    session_of,
    snake_case,
)
from engram.import_export.importers.spool import Spool
from engram.import_export.importers.times import UNREADABLE, time_ms

_HOLDERS: Final = ("messages", "conversations", "conversation", "contents", "data")
"""Members that hold the messages of a conversation."""

_SPEAKERS: Final[Mapping[str, str]] = {
    "human": "user",
    "gpt": "assistant",
    "ai": "assistant",
    "model": "assistant",
    "bot": "assistant",
    **{role: role for role in ("user", "assistant", "system", "developer", "tool", "function")},
}
"""Roles by the names that programs give to speakers."""

_ROLES: Final = ("role", "from", "sender", "type")
_TEXTS: Final = ("content", "value", "text", "parts")
_SESSIONS: Final = ("session_id", "conversation_id", "thread_id", "chat_id")
_TIMES: Final = ("timestamp", "created_at", "create_time", "date", "time", "sent_at", "created")
_IDS: Final = ("id", "uuid", "message_id")

_OURS: Final = frozenset({*_ROLES[1:3], *_TEXTS[1:], *_SESSIONS, *_TIMES, *_IDS, "name", "metadata", "user_id", "data"})
"""Fields that are not kept as a part of the message."""

_NAMING: Final = frozenset({*_SESSIONS, *_TIMES, "user_id", "agent_id", "user_uuid", "user", ENVELOPE})
"""Further such fields, matched in any spelling."""

_BATCH_MESSAGES: Final = 100

_PACKED: Final = frozenset({".gz", ".bz2", ".xz"})


def knows(record: Record) -> bool:
    """Return whether it is a message, or holds some."""
    return _speaker(record) is not None or any(_speaker(fields(each)) for each in _held(record))


def read_all(found: Iterable[Record], file: str) -> Iterator[ForeignConversation]:
    """Yield the conversations in a file: one for each record that has a list of messages, then those of the single messages.

    Missing ids are made from the file's name and the positions, so importing a file that has grown adds only what is new.
    """
    name = _plain_name(file)
    counts: Counter[bool] = Counter()
    singles: defaultdict[tuple[str, bool], array[int]] = defaultdict(lambda: array("q"))
    with Spool() as spool:
        for record in found:
            number, owners = None, owners_of(record)
            if knows(record):
                # Records that earlier versions did not read are numbered apart, so that the others keep their ids.
                is_numbered = _was_known(record)
                number = counts[is_numbered] if is_numbered else -1 - counts[is_numbered]
                counts[is_numbered] += 1
            elif owners.user is None or record.keys().isdisjoint(_TEXTS):
                continue
            if number is not None and _held(record):
                yield from _listed(record, f"messages-{named('', name, number)}")
            else:
                session_id = session_of(record)
                key = (session_id or f"messages-{named('', name)}", session_id is not None)
                singles[key].append(spool.add((number, _time(record), *owners, dict(record))))

        def load(offset: int) -> _Entry:
            number, at_ms, *ids, record = spool.get(offset)
            return _Entry(record, number, at_ms, Owners(*ids), _previous(record, f"messages-{named('', name)}"))

        for (session_id, is_named), offsets in singles.items():
            yield from _conversations(session_id, offsets, load, is_one_conversation=is_named)


class _Entry(NamedTuple):
    """A message record, with its position, time and owners."""

    record: Record
    position: int | None
    """None: it is skipped, and only determines the owner of the replies to it."""
    at_ms: int | None
    owners: Owners
    previous: ForeignConversation
    """Its session and user in earlier versions, and the title."""


def _previous(record: Record, default_id: str) -> ForeignConversation:
    keys = (*_SESSIONS, *(_IDS if _held(record) else ()))
    session_id = next((record[key] for key in keys if record.get(key)), None)
    return ForeignConversation(
        session_id=named(session_id) if session_id else default_id,
        title=sound(record.get("title")),
        user_id=named(record["user_id"]) if record.get("user_id") else None,
    )


def _listed(record: Record, default_id: str) -> Iterator[ForeignConversation]:
    """Yield the conversation in a record with a list of messages: several if they name different sessions or owners."""
    previous = msgspec.structs.replace(_previous(record, default_id), at_ms=_time(record))
    messages = [json_object(each) for each in _held(record)]
    if _is_newest_first(map(_time, messages)):
        messages.reverse()
    entries = [_Entry(each, n, _time(each), owners_of(each, record), previous) for n, each in enumerate(messages)]
    # The list is one conversation if it has an id of its own, whatever ids its messages have.
    has_id = session_of(record) is not None or previous.session_id != default_id
    sessions: defaultdict[str, list[int]] = defaultdict(list)
    session_id = session_of(record) or previous.session_id
    if not has_id:
        session_id = next(filter(None, map(session_of, messages)), session_id)
    for position, message in enumerate(messages):
        session_id = session_id if has_id else session_of(message) or session_id
        sessions[session_id].append(position)
    for session_id, positions in sessions.items():
        yield from _conversations(session_id, positions, entries.__getitem__, is_one_conversation=True)


def _conversations(
    session_id: str, keys: Sequence[int], load: Callable[[int], _Entry], *, is_one_conversation: bool
) -> Iterator[ForeignConversation]:
    """Yield the messages of one session, oldest first, apart for each of their owners."""
    is_reversed = _is_newest_first(load(key).at_ms for key in keys)
    groups = _by_owners(keys[::-1] if is_reversed else keys, load, is_one_conversation=is_one_conversation)
    for owners, group in groups.items():
        is_group_reversed = _is_newest_first(load(key).at_ms for key in group)
        entries = enumerate(map(load, group[::-1] if is_group_reversed else group))
        for previous, run in groupby(entries, lambda each: each[1].previous):
            while batch := [*islice(run, _BATCH_MESSAGES)]:
                conversation = _conversation(previous, batch, owners, is_reversed=is_reversed or is_group_reversed)
                if conversation.messages or conversation.left_out:
                    yield reassigned(conversation, owners, session_id)


def _by_owners(
    keys: Sequence[int], load: Callable[[int], _Entry], *, is_one_conversation: bool
) -> Mapping[Owners, Sequence[int]]:
    """Group messages by user, and by agent if each names one. Several agents that answer one user share a session."""
    participants = Participants()
    for key in keys:
        participants.add(load(key).owners)
    users: defaultdict[Owners, array[int]] = defaultdict(lambda: array("q"))
    agents: defaultdict[Owners, set[str | None]] = defaultdict(set)
    for key in keys:
        entry = load(key)
        is_reply = _SPEAKERS.get(_speaker(entry.record) or "user") != "user"
        owners = participants.attribute(entry.owners, is_reply=is_reply, is_one_conversation=is_one_conversation)
        user = Owners(owners.user_id, None, None if owners.user_id else owners.user_uuid)
        users[user].append(key)
        agents[user].add(owners.agent_id)
    groups: defaultdict[Owners, array[int]] = defaultdict(lambda: array("q"))
    for user, group in users.items():
        names = agents[user] - {None}
        if len(names) > 1 and names == agents[user]:
            for key in group:
                groups[user._replace(agent_id=load(key).owners.agent_id)].append(key)
        else:
            groups[user._replace(agent_id=names.pop() if len(names) == 1 else None)] = group
    return groups


def _conversation(
    session: ForeignConversation, entries: Sequence[tuple[int, _Entry]], owners: Owners, *, is_reversed: bool
) -> ForeignConversation:
    messages: list[ForeignMessage] = []
    left_out: Counter[str] = Counter()
    for rank, entry in entries:
        if entry.position is None:
            continue
        agent = {} if entry.owners.agent_id == owners.agent_id else {"agent_id": entry.owners.agent_id}
        filed = labels({**agent, **json_object(entry.record.get("metadata"))})
        try:
            # A list with the newest first grows at its beginning: only positions from its end stay the same.
            messages.append(_message(entry, ("oldest", rank) if is_reversed else entry.position, filed.kept))
        except InvalidError as error:
            left_out[f"messages that no API of a model takes, as {error}"] += 1
        left_out[LOST] += filed.lost
    return msgspec.structs.replace(session, messages=messages, left_out=+left_out)


def _message(entry: _Entry, position: object, metadata: Mapping[str, Any]) -> ForeignMessage:
    record = entry.record
    inner = {**record, **fields(record.get("data"))}  # the form of LangChain
    content = next((inner[key] for key in _TEXTS if inner.get(key) is not None), None)
    plain = {key: _whole(value) for key, value in inner.items() if key not in _OURS and field_name(key) not in _NAMING}
    if (speaker := _speaker(record)) is not None:
        plain["role"] = _SPEAKERS[speaker]
        if "role" not in record:
            plain.pop("type", None)
    taken = parse_message(plain if content is None else {**plain, "content": _whole(_parts(content))})
    source_id = next((inner[key] for key in _IDS if inner.get(key)), None)
    message_id, former_id = (named(source_id, each, taken.role, taken.text) for each in (position, entry.position))
    name = sound(inner.get("name"))
    return ForeignMessage(
        message_id=message_id,
        former_id="" if former_id == message_id else former_id,
        role=taken.role,
        text=taken.text,
        at_ms=entry.at_ms,
        name=name if is_id(name) else None,
        metadata=metadata,
        original=taken.original,
    )


def _time(record: Record) -> int | None:
    members = snake_case({**record, **fields(record.get("data"))})
    return time_ms(*map(members.get, _TIMES))


def _parts(content: object) -> object:
    """Return content as a text, or as parts that are objects."""
    if not isinstance(content, list):
        return content
    return [{"type": "text", "text": part} if isinstance(part, str) else part for part in content]


def _whole(value: object, depth: int = 0) -> Any:
    """Return a value with unpaired surrogates replaced."""
    if depth > DEPTH_MAX:
        raise InvalidError(f"it has more than {DEPTH_MAX} arrays and objects inside one another")
    if isinstance(value, str):
        return sound(value)
    if isinstance(value, dict):
        return {sound(key): _whole(each, depth + 1) for key, each in value.items()}
    return [_whole(each, depth + 1) for each in value] if isinstance(value, list) else value


def _speaker(said: Record) -> str | None:
    """Return the speaker of a record; None if it is not a message."""
    speaker = _role(said).strip()
    has_text = not said.keys().isdisjoint({*_TEXTS, "data", "tool_calls"})
    return speaker if speaker in _SPEAKERS and has_text else None


def _role(record: Record) -> str:
    role: str = next((record[key] for key in _ROLES if isinstance(record.get(key), str)), "")
    return role.lower()


def _held(record: Record) -> Sequence[Any]:
    return next((value for key in _HOLDERS if (value := items(record.get(key)))), ())


def _was_known(record: Record) -> bool:
    """Return whether earlier versions read a record: they looked only at the first message, and did not trim its role."""
    candidates = (record, *map(fields, _held(record)[:1]))
    return any(_speaker(each) is not None and _role(each) in _SPEAKERS for each in candidates)


def _is_newest_first(times: Iterable[int | None]) -> bool:
    """Return whether all messages have times, and these descend, as some APIs return them."""
    descends = False
    for newer, older in pairwise(times):
        if newer is None or older is None or newer < older or older == UNREADABLE:
            return False
        descends = descends or newer > older
    return descends


def _plain_name(file: str) -> str:
    """Return the name of a file without its folder, archive and compression."""
    name = PurePath(file.rpartition(": ")[2])
    return name.stem if name.suffix in _PACKED else name.name
