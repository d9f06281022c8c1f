"""Plain messages, `{"role": "user", "content": "..."}`: in a list, a line each, or in an object's `messages`.

This is the form of chat APIs. What a message has besides its text (calls of tools, pictures) stays with it, as when it is
sent to a node.
"""

from array import array
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import count, groupby, islice, pairwise
from pathlib import PurePath
from typing import Any, Final, NamedTuple

import msgspec

from engram.chat_formats.compare import DEPTH_MAX
from engram.chat_formats.links import LINK_FIELD
from engram.chat_formats.parse import ParsedMessage, parse_message
from engram.chat_formats.stored_words import may_have_unread_words, read_text_without_transcripts
from engram.errors import CorruptionError, InvalidError
from engram.import_export.import_choices import ColumnUse
from engram.import_export.importers import quoting, telegram
from engram.import_export.importers.addresses import find_addresses, find_field
from engram.import_export.importers.attribution import (
    NO_OWNER_OPTIONS,
    OwnerOptions,
    Turn,
    TurnOrder,
    attribute_session,
)
from engram.import_export.importers.conversation import (
    ForeignConversation,
    ForeignMessage,
    Misreading,
    as_dict,
    as_list,
    id_or_hash,
    is_valid_id,
    sanitize_text,
)
from engram.import_export.importers.csv_columns import find_columns
from engram.import_export.importers.json_stream import ACCOUNT_KEY, Record
from engram.import_export.importers.marks import Marks, read_marks
from engram.import_export.importers.metadata import DROPPED_METADATA_REASON, filter_metadata
from engram.import_export.importers.owners import (
    ENVELOPE_KEY,
    RecordOwners,
    as_json_object,
    find_owners,
    find_session_id,
    id_to_string,
    parse_owner_id,
    snake_case_keys,
    to_snake_case,
    with_owners,
)
from engram.import_export.importers.replies import find_link_fields
from engram.import_export.importers.senders import INVALID_NAME_REASON, SenderCheck, find_name
from engram.import_export.importers.speakers import (
    NO_WORDS,
    OTHER_SPEAKERS,
    ROLE_BY_LOG_SPEAKER,
    ROLE_BY_SPEAKER,
    SKIP,
    describe_unknown_speaker,
    may_user_be_staff,
    normalize,
)
from engram.import_export.importers.spool import RecordSpool
from engram.import_export.importers.times import UNREADABLE_TIME, parse_time_ms

_MESSAGE_LIST_FIELDS: Final = ("messages", "conversations", "conversation", "contents", "data")
"""Members that hold the messages of a conversation."""

ROW_KEY: Final = "\0row"
"""Key of a message under which the reader of CSV puts a `SourceRow`, as a plain tuple."""

IDS_KEY: Final = "\0ids"
"""Under this one it puts `source_id`, `content_id` and `former_id` of `ForeignMessage`."""

LINK_ID_KEY: Final = "\0link_id"
"""Under this one it puts `link_id` of `ForeignMessage`."""

MARKS_KEY: Final = "\0marks"
"""Under this one it puts `Marks`, as a plain tuple."""

MISREADING_KEY: Final = "\0misreading"
"""Under this one it puts a `Misreading`, as a plain tuple, or None."""

_SENDER_FIELDS: Final = ("from", "sender")
_ROLE_FIELDS: Final = ("role", *_SENDER_FIELDS, "type")
_AUTHOR_FIELDS: Final = ("author", "speaker")
"""They name the sender, too, but tell a role only in a file that has no other field for it."""

_TEXT_FIELDS: Final = ("content", "value", "text", "parts")
_SESSION_FIELDS: Final = ("session_id", "conversation_id", "thread_id", "chat_id")
_TIME_FIELDS: Final = ("timestamp", "created_at", "create_time", "date_unixtime", "date", "time", "sent_at", "created")
_ID_FIELDS: Final = ("id", "uuid", "message_id")

_CONSUMED_FIELDS: Final = frozenset(
    {
        *_SENDER_FIELDS,
        *_TEXT_FIELDS[1:],
        *_SESSION_FIELDS,
        *_TIME_FIELDS,
        *_ID_FIELDS,
        "name",
        "metadata",
        "user_id",
        "data",
    }
)
"""Fields that are not kept as a part of the message."""

_CONSUMED_NORMALIZED_FIELDS: Final = frozenset(
    {
        *_SESSION_FIELDS,
        *_TIME_FIELDS,
        "user_id",
        "agent_id",
        "user_uuid",
        "user",
        ENVELOPE_KEY,
        ROW_KEY,
        IDS_KEY,
        LINK_ID_KEY,
        MARKS_KEY,
        MISREADING_KEY,
        telegram.SENDER_ROLE_KEY,
    }
)
"""Further such fields, matched in any spelling."""

_FIRST_LOG_NUMBER: Final = -(2**40)

_BATCH_MESSAGES: Final = 100
_CACHED_TURNS: Final = 10_000
_LABEL_CHARACTERS: Final = 60

_COMPRESSED_SUFFIXES: Final = frozenset({".gz", ".bz2", ".xz"})

_find_columns_cached: Final = lru_cache(maxsize=1024)(find_columns)
"""Fields have the names of columns, and most messages have the same fields."""


class SourceRow(NamedTuple):
    """The fields of a message that may name people. The other members are those of `Turn`."""

    fields: Record
    label: str
    doubtful_column: str
    user_kind: str = ""
    unknown_sender: str = ""


def matches_format(record: Record) -> bool:
    """Return whether it is a message, or holds some."""
    return any(_find_role(as_dict(each), {}) for each in (record, *_nested_messages(record)))


def has_speaker(record: Record) -> bool:
    """Return whether it is a message or holds some, even if their roles are unknown."""
    return (
        any(_names_speaker(as_dict(each)) for each in (record, *_nested_messages(record)))
        or matches_format(record)
        or (ACCOUNT_KEY in record and telegram.is_chat(record))
    )


def use_authors_as_senders(record: Record) -> Record:
    """Return a message, or a record with messages, with `author` or `speaker` as the sender of those that have none.

    It is only for files in which `has_speaker` finds nothing: elsewhere, further messages would shift the ids of the others.
    """
    for key in _MESSAGE_LIST_FIELDS:
        if messages := as_list(record.get(key)):
            return {**record, key: [_use_author_as_sender(as_json_object(each)) for each in messages]}
    return _use_author_as_sender(record)


def _use_author_as_sender(message: Record) -> Record:
    field = next((key for key in _AUTHOR_FIELDS if isinstance(message.get(key), str)), None)
    if field is None or _names_speaker(message):
        return message
    return {key: value for key, value in message.items() if key != field} | {"sender": message[field]}


def read_records(
    records: Iterable[Record], file: str, options: OwnerOptions = NO_OWNER_OPTIONS
) -> Iterator[ForeignConversation]:
    """Yield the conversations in a file: one for each record that has a list of messages, then those of the single messages.

    Missing ids are made from the file's name and the positions, so importing a file that has grown adds only what is new.

    Raises:
        CorruptionError: The file does not say whose a message is.
    """
    name = _base_file_name(file)
    counts: Counter[int] = Counter()
    singles: defaultdict[tuple[str, bool], array[int]] = defaultdict(lambda: array("q"))
    with RecordSpool() as spool:
        for record in _check_records(map(telegram.prepare_record, records), options):
            number, owners = None, find_owners(record)
            if has_speaker(record):
                first = _choose_first_number(record)
                number = first - counts[first] if first else counts[first]
                counts[first] += 1
            elif owners.user is None or record.keys().isdisjoint(_TEXT_FIELDS):
                continue
            if number is not None and _nested_messages(record):
                yield from _convert_message_list(record, f"messages-{id_or_hash('', name, number)}", options)
            else:
                session_id = find_session_id(record)
                key = (session_id or f"messages-{id_or_hash('', name)}", session_id is not None)
                singles[key].append(spool.add((number, _find_time_ms(record), *owners, dict(record))))

        def load(offset: int) -> _SourceMessage:
            number, at_ms, *ids, record = spool.get(offset)
            return _SourceMessage(
                record,
                number,
                at_ms,
                RecordOwners(*ids),
                _legacy_conversation(record, f"messages-{id_or_hash('', name)}"),
            )

        for (session_id, is_named), offsets in singles.items():
            yield from _convert_session(
                session_id, offsets, load, options, is_one_conversation=is_named, has_id=is_named
            )


def _check_records(records: Iterable[Record], options: OwnerOptions) -> Iterator[Record]:
    """Pass the records on; at their end, refuse a file that lacks a named field, or whose users may be staff.

    A speaker who has no role, and cannot be taken for a user, stops them as soon as that is known.
    """
    missing = set(options.columns.values())
    speakers: set[str] = set()
    senders = SenderCheck()
    for record in records:
        for message in map(as_json_object, _nested_messages(record) or [record]):
            if _names_speaker(message) and telegram.SENDER_ROLE_KEY not in message:
                _check_speaker(message, options.roles, senders)
            missing = {name for name in missing if find_field(_find_row(message).fields, name) is None}
            speakers.add(_raw_role(message))
        yield record
    senders.finish()
    if missing:
        raise CorruptionError(f"--column names {min(missing)!r}, and no message has that field")
    if "user" not in {*options.columns, *options.roles} and may_user_be_staff({*map(normalize, speakers)}):
        raise CorruptionError(
            "it has another word for customers, so the role 'user' may mean your staff: pass --role user assistant if so, or "
            "else --role user user, or --column user NAME with the field that names the customer"
        )


def _check_speaker(message: Record, roles: Mapping[str, str], senders: SenderCheck) -> None:
    if role := _find_role(message, roles):
        senders.add_known(_raw_speaker(message), role)
        return
    place = f"in the message {_find_row(message).label}"
    if not (sender := _find_unknown_sender(message, roles)):
        raise CorruptionError(describe_unknown_speaker(_raw_speaker(message), place))
    values = [*message.values()]
    columns = _find_columns_cached(tuple(message)).roles
    senders.add_unknown(sender, place, (each.roles.get(normalize(str(values[each.position]))) for each in columns))


class _SourceMessage(NamedTuple):
    """A message record, with its position, time and owners."""

    record: Record
    position: int | None
    """None: it is skipped, and only determines the owner of the replies to it."""
    at_ms: int | None
    owners: RecordOwners
    previous: ForeignConversation
    """Its session and user in earlier versions, and the title."""


def _legacy_conversation(record: Record, default_id: str) -> ForeignConversation:
    keys = (*_SESSION_FIELDS, *(_ID_FIELDS if _nested_messages(record) else ()))
    session_id = next((record[key] for key in keys if record.get(key)), None)
    return ForeignConversation(
        session_id=id_or_hash(session_id) if session_id else default_id,
        has_shared_id=ACCOUNT_KEY in record,
        title=sanitize_text(record.get("title")),
        user_id=id_or_hash(record["user_id"]) if record.get("user_id") else None,
    )


def _convert_message_list(record: Record, default_id: str, options: OwnerOptions) -> Iterator[ForeignConversation]:
    """Yield the conversation in a record with a list of messages: several if they name different sessions or owners."""
    previous = msgspec.structs.replace(_legacy_conversation(record, default_id), at_ms=_find_time_ms(record))
    messages = [telegram.complete_message(as_json_object(each)) for each in _nested_messages(record)]
    if _is_marked_private(record.get("private")):
        messages = [{"private": True, **each} for each in messages]
    if is_newest_first(map(_find_time_ms, messages)):
        messages.reverse()
    entries = [
        _SourceMessage(each, n, _find_time_ms(each), find_owners(each, record), previous)
        for n, each in enumerate(messages)
    ]
    # The list is one conversation if it has an id of its own, whatever ids its messages have.
    has_id = find_session_id(record) is not None or previous.session_id != default_id
    sessions: defaultdict[str, list[int]] = defaultdict(list)
    # Earlier versions gave all lists with an id such as 12.0 the same session.
    whole_id = id_to_string(record["id"]) if has_id and isinstance(record.get("id"), float) else None
    session_id = find_session_id(record) or whole_id or previous.session_id
    if not has_id:
        session_id = next(filter(None, map(find_session_id, messages)), session_id)
    for position, message in enumerate(messages):
        session_id = session_id if has_id else find_session_id(message) or session_id
        sessions[session_id].append(position)
    if len(sessions) > 1 and len({entry.owners.user for entry in entries} - {None}) > 1:
        _check_sessions_of_replies(entries, options)
    has_id = has_id or any(map(find_session_id, messages))
    for session_id, positions in sessions.items():
        yield from _convert_session(
            session_id, positions, entries.__getitem__, options, is_one_conversation=True, has_id=has_id
        )


def _check_sessions_of_replies(entries: Sequence[_SourceMessage], options: OwnerOptions) -> None:
    """Refuse a reply that names neither user nor session, unless it is certain to be in the session before it."""
    order = TurnOrder(options, is_one_conversation=True)
    session_id = None
    for entry in entries:
        turn, own_id = _build_turn(entry, options), find_session_id(entry.record)
        session_id = own_id or session_id
        if own_id or turn.role == "user" or turn.owners.user:
            turn = turn._replace(owners=RecordOwners(session_id))
        order.add(turn)
        order.attribute(turn)


def _convert_session(
    session_id: str,
    keys: Sequence[int],
    load: Callable[[int], _SourceMessage],
    options: OwnerOptions,
    *,
    is_one_conversation: bool,
    has_id: bool,
) -> Iterator[ForeignConversation]:
    """Yield the messages of one session, oldest first, apart for each of their owners."""
    is_reversed = is_newest_first(load(key).at_ms for key in keys)
    keys = keys[::-1] if is_reversed else keys
    load_turn = lru_cache(_CACHED_TURNS)(lambda key: _build_turn(load(key), options))
    attributed = attribute_session(
        lambda: map(load_turn, keys), options, is_one_conversation=is_one_conversation, has_id=has_id
    )
    for owners, group in _group_by_owners(zip(keys, attributed, strict=True), load).items():
        is_group_reversed = is_newest_first(load(key).at_ms for key in group)
        entries = _rank_entries(map(load, group[::-1] if is_group_reversed else group))
        for previous, run in groupby(entries, lambda each: each[1].previous):
            while batch := [*islice(run, _BATCH_MESSAGES)]:
                conversation = _build_conversation(
                    previous, batch, owners, options.roles, is_reversed=is_reversed or is_group_reversed
                )
                if conversation.messages or conversation.left_out:
                    yield with_owners(conversation, owners, session_id)


def _rank_entries(entries: Iterable[_SourceMessage]) -> Iterator[tuple[int, _SourceMessage]]:
    """Count the messages of a session; apart those that earlier versions passed over, so that the others keep their ids."""
    ranks = count(), count(-1, -1)
    for entry in entries:
        yield next(ranks[(entry.position or 0) <= _FIRST_LOG_NUMBER and entry.owners.user is None]), entry


def _find_row(record: Record) -> SourceRow:
    if isinstance(row := record.get(ROW_KEY), tuple):
        return SourceRow(*row)
    inner = {**as_dict(record.get("data")), **record}
    fields = {**as_json_object(inner.get("metadata")), **as_dict(inner.get("additional_kwargs")), **inner}
    text = next((inner[key] for key in _TEXT_FIELDS if inner.get(key)), "")
    user_field = find_field(fields, "user_id") or find_field(fields, "user")
    return SourceRow(fields, repr(str(text)[:_LABEL_CHARACTERS]), user_field or "")


def _build_turn(entry: _SourceMessage, options: OwnerOptions) -> Turn:
    row, owners = _find_row(entry.record), entry.owners
    role = _find_role(entry.record, options.roles) or ROLE_BY_LOG_SPEAKER.get(
        normalize(_raw_role(entry.record)), "user"
    )
    if role == "assistant" and _is_tool_call(entry.record):
        role = "tool"
    sides: tuple[ColumnUse, ColumnUse] = ("sender", "recipient") if role == "user" else ("recipient", "sender")
    ids = {
        use: parse_owner_id(name, row.fields.get(find_field(row.fields, name) or name))
        for use, name in options.columns.items()
    }
    user_id = ids.get("user") or ids.get(sides[0]) or None
    if user_id or "user" in ids or "sender" in ids:
        owners, row = RecordOwners(user_id, owners.agent_id), row._replace(doubtful_column="")
    addresses, staff_addresses = (find_addresses(row.fields, side) for side in sides)
    sender = row.unknown_sender or _find_unknown_sender(entry.record, options.roles)
    return Turn(owners, role, row.label, addresses, staff_addresses, row.doubtful_column, row.user_kind, sender)


def _is_tool_call(record: Record) -> bool:
    return any(each.get("tool_calls") or each.get("function_call") for each in (record, as_dict(record.get("data"))))


def _group_by_owners(
    attributed: Iterable[tuple[int, RecordOwners]], load: Callable[[int], _SourceMessage]
) -> Mapping[RecordOwners, Sequence[int]]:
    """Group messages by user, and by agent if each names one. Several agents that answer one user share a session."""
    users: defaultdict[RecordOwners, array[int]] = defaultdict(lambda: array("q"))
    agents: defaultdict[RecordOwners, set[str | None]] = defaultdict(set)
    for key, owners in attributed:
        user = RecordOwners(owners.user_id, None, None if owners.user_id else owners.user_uuid)
        users[user].append(key)
        agents[user].add(owners.agent_id)
    groups: defaultdict[RecordOwners, array[int]] = defaultdict(lambda: array("q"))
    for user, group in users.items():
        names = agents[user] - {None}
        if len(names) > 1 and names == agents[user]:
            for key in group:
                groups[user._replace(agent_id=load(key).owners.agent_id)].append(key)
        else:
            groups[user._replace(agent_id=names.pop() if len(names) == 1 else None)] = group
    return groups


def _build_conversation(
    session: ForeignConversation,
    entries: Sequence[tuple[int, _SourceMessage]],
    owners: RecordOwners,
    roles: Mapping[str, str],
    *,
    is_reversed: bool,
) -> ForeignConversation:
    messages: list[ForeignMessage] = []
    left_out: Counter[str] = Counter()
    for rank, entry in entries:
        if entry.position is None:
            continue
        role = "user" if _find_unknown_sender(entry.record, roles) else _find_role(entry.record, roles)
        if role == SKIP:
            left_out["messages that --role skips"] += 1
            continue
        agent = {} if entry.owners.agent_id == owners.agent_id else {"agent_id": entry.owners.agent_id}
        metadata = filter_metadata({**agent, **as_json_object(entry.record.get("metadata"))})
        try:
            # A list with the newest first grows at its beginning: only positions from its end stay the same.
            position = ("oldest", rank) if is_reversed else entry.position
            message = _convert_message(entry, role, position, metadata.kept)
        except InvalidError as error:
            left_out[_describe_invalid_message(entry.record, error)] += 1
        else:
            if message.name and not is_valid_id(message.name):
                left_out[INVALID_NAME_REASON] += 1
                message = msgspec.structs.replace(message, name=None)
            messages.append(message)
        left_out[DROPPED_METADATA_REASON] += metadata.dropped
    return msgspec.structs.replace(session, messages=messages, left_out=+left_out)


def _describe_invalid_message(record: Record, error: InvalidError) -> str:
    if record.get("text") == "" and "role" not in record:
        return "messages without a text, such as pictures and notices of the service"
    return f"messages that no API of a model takes, as {error}"


def _convert_message(
    entry: _SourceMessage, role: str | None, position: object, metadata: Mapping[str, Any]
) -> ForeignMessage:
    record = entry.record
    inner = {**record, **as_dict(record.get("data"))}  # the form of LangChain
    reply_to = _find_link(inner)
    plain = _build_api_message(record, role) | ({LINK_FIELD: reply_to} if reply_to else {})
    former = parse_message(plain)
    marks = _find_marks(inner, former)
    content, text_marks = _mark_content(inner, plain.get("content"), marks)
    parsed = former if content == plain.get("content") else parse_message({**plain, "content": content})
    source_id = next((inner[key] for key in _ID_FIELDS if inner.get(key)), None)
    message_id, former_id = (
        id_or_hash(source_id, each, parsed.role, former.text) for each in (position, entry.position)
    )
    row_id, content_id = "", ""
    if isinstance(ids := record.get(IDS_KEY), tuple):
        row_id, content_id, former_id = ids[0], ids[1], ids[2] or former_id
    misreading = record.get(MISREADING_KEY)
    if may_have_unread_words(former.original) and (old_text := read_text_without_transcripts(plain)) != former.text:
        misreading = "", (id_or_hash(source_id, position, parsed.role, old_text),), old_text
    name = sanitize_text(inner.get("name"))
    sender_name = "" if name else sanitize_text(_find_sender_name(record, parsed.role))
    return ForeignMessage(
        message_id=message_id,
        former_id="" if former_id == message_id else former_id,
        source_id=row_id if id_or_hash(row_id) == row_id else "",
        content_id=content_id,
        role=parsed.role,
        text=parsed.text,
        at_ms=entry.at_ms,
        name=name or sender_name or None,
        metadata=metadata,
        original=parsed.original,
        private=marks.is_private,
        internal_field=marks.internal_field,
        text_marks=text_marks,
        misreading=Misreading(*misreading) if isinstance(misreading, tuple) else None,
        former_text=None if former.text == parsed.text else former.text,
        is_named_after_sender=bool(sender_name),
        link_id=_find_link_id(inner),
        reply_to=reply_to,
    )


def _find_marks(fields: Record, message: ParsedMessage) -> Marks:
    if isinstance(marks := fields.get(MARKS_KEY), tuple):
        return Marks(*marks)
    fields = {**fields, "private": _is_marked_private(fields.get("private"))}
    return read_marks(
        fields, _raw_speaker(fields), message.role, f"in the message {message.text[:_LABEL_CHARACTERS]!r}"
    )


def _mark_content(fields: Record, content: object, marks: Marks) -> tuple[object, frozenset[str]]:
    """Return a message's content with its forwarded, quoted and struck-out words marked, and which of these it has."""
    text_marks: frozenset[str] = frozenset()
    if "content" not in fields and (joined := telegram.join_entities(fields.get("text"))) and joined.text:
        content, text_marks = sanitize_text(joined.text), joined.marks
    if marks.forwarded_from is None:
        return content, text_marks
    return quoting.mark_forwarded(content, marks.forwarded_from), text_marks | {quoting.FORWARDED}


def _build_api_message(record: Record, role: str | None) -> dict[str, Any]:
    """Return a message as an app would send it, without the fields that the import has used."""
    inner = {**record, **as_dict(record.get("data"))}
    content = next((inner[key] for key in _TEXT_FIELDS if inner.get(key) is not None), None)
    plain = {
        key: _sanitize_json(value)
        for key, value in inner.items()
        if key not in _CONSUMED_FIELDS and to_snake_case(key) not in _CONSUMED_NORMALIZED_FIELDS
    }
    if role is not None:
        plain["role"] = role
        if "role" not in record:
            plain.pop("type", None)
    return plain if content is None else {**plain, "content": _sanitize_json(_normalize_content(content))}


def _find_sender_name(record: Record, role: str) -> str:
    """Return the name in a field for the sender, or the one in `role` that `--role` has given a role; else nothing."""
    if role == "tool" and record.get("role") in ("tool", "function") and ROW_KEY not in record:
        return ""  # the name of a tool's result is that of the function, and its sender is the agent that called it
    values = [*record.values()]
    senders = (values[position] for position in _find_columns_cached(tuple(record)).senders)
    speakers = (as_dict(each).get("name", each) for each in senders)
    names = [find_name(each, role) for each in speakers if isinstance(each, str)]
    names.append(find_name(sanitize_text(record.get("role")), role, is_role_field=True))
    return next(filter(None, names), "")


def _find_link(fields: Record) -> str | None:
    """Return the id in the source of the message that a message answers; empty if the value is no id, None without one."""
    values = (fields[key] for key in find_link_fields(tuple(fields)))
    value = next((each for each in values if each is not False and each not in (None, "", [], {})), None)
    if value is None:
        return None
    link = "" if isinstance(value, dict) else sanitize_text(id_to_string(value))
    # Telegram counts the messages of each chat apart, so the id alone would name a wrong message of this one.
    other_chat = sanitize_text(id_to_string(fields.get("reply_to_peer_id")))
    return f"{other_chat}/{link}" if link and other_chat else link


def _find_link_id(fields: Record) -> str:
    """Return the id of a message in the source. Its id in engram is another if that is 0, or is spelled `messageId`."""
    members = snake_case_keys(fields)
    ids = (sanitize_text(id_to_string(members.get(key))) for key in _ID_FIELDS)
    return str(fields.get(LINK_ID_KEY, next(filter(None, ids), "")))


def _is_marked_private(value: object) -> bool:
    """Databases also dump a boolean as a number or a word. In doubt, the message is private."""
    return bool(value) and str(value).lower() not in NO_WORDS


def _find_time_ms(record: Record) -> int | None:
    members = snake_case_keys({**record, **as_dict(record.get("data"))})
    return parse_time_ms(*map(members.get, _TIME_FIELDS))


def _normalize_content(content: object) -> object:
    """Return content as a text, or as parts that are objects."""
    if not isinstance(content, list):
        return content
    return [{"type": "text", "text": part} if isinstance(part, str) else part for part in content]


def _sanitize_json(value: object, depth: int = 0) -> Any:
    """Return a value with unpaired surrogates replaced."""
    if depth > DEPTH_MAX:
        raise InvalidError(f"it has more than {DEPTH_MAX} arrays and objects inside one another")
    if isinstance(value, str):
        return sanitize_text(value)
    if isinstance(value, dict):
        return {sanitize_text(key): _sanitize_json(each, depth + 1) for key, each in value.items()}
    return [_sanitize_json(each, depth + 1) for each in value] if isinstance(value, list) else value


def _find_role(record: Record, roles: Mapping[str, str]) -> str | None:
    """Return the role of a record, by `roles` or the usual words; None if it is not a message, or its speaker is unknown."""
    speaker = _raw_role(record).strip()
    if record.keys().isdisjoint(_TEXT_FIELDS) and not _is_api_message(record):
        return None
    other = roles.get(OTHER_SPEAKERS) if _names_speaker(record) else None
    if isinstance(known := record.get(telegram.SENDER_ROLE_KEY), tuple) and _names_speaker(record):
        # `--role '*' user` settles the doubts about an account's groups, and its known bots stay bots.
        return roles.get(speaker.casefold()) or (str(known[0]) if other in {None, "user"} else other)
    return roles.get(speaker.casefold()) or ROLE_BY_LOG_SPEAKER.get(normalize(speaker)) or other


def _find_unknown_sender(record: Record, roles: Mapping[str, str]) -> str:
    """Return the sender of a message that has no field `role`, if nothing gives that sender a role."""
    if isinstance(record.get("role"), str) or not _names_speaker(record) or _find_role(record, roles):
        return ""
    return _raw_speaker(record).strip()


def _names_speaker(record: Record) -> bool:
    """A `type` need not be a speaker: logs also have events, and calls of tools."""
    return any(isinstance(record.get(key), str) for key in _ROLE_FIELDS[:-1]) and any(map(record.get, _TEXT_FIELDS))


def _is_api_message(record: Record) -> bool:
    has_text = not record.keys().isdisjoint({*_TEXT_FIELDS, "data", "tool_calls"})
    return has_text and _raw_role(record).strip() in ROLE_BY_SPEAKER


def _raw_role(record: Record) -> str:
    return _raw_speaker(record).lower()


def _raw_speaker(record: Record) -> str:
    return next((record[key] for key in _ROLE_FIELDS if isinstance(record.get(key), str)), "")


def _nested_messages(record: Record) -> Sequence[Any]:
    return next((value for key in _MESSAGE_LIST_FIELDS if (value := as_list(record.get(key)))), ())


def _choose_first_number(record: Record) -> int:
    """Return where the numbers of such records begin. Those that earlier versions did not read count apart, so the others keep their ids.

    The first versions looked only at the first message, and did not trim its role. Later ones knew only the roles of chat APIs.
    """
    candidates = (record, *map(as_dict, _nested_messages(record)))
    if any(_is_api_message(each) and _raw_role(each) in ROLE_BY_SPEAKER for each in candidates[:2]):
        return 0
    return -1 if any(map(_is_api_message, candidates)) else _FIRST_LOG_NUMBER


def is_newest_first(times: Iterable[int | None]) -> bool:
    """Return whether all messages have times, and these descend, as some APIs return them."""
    descends = False
    for newer, older in pairwise(times):
        if newer is None or older is None or newer < older or older == UNREADABLE_TIME:
            return False
        descends = descends or newer > older
    return descends


def _base_file_name(file: str) -> str:
    """Return the name of a file without its folder, archive and compression."""
    name = PurePath(file.rpartition(": ")[2])
    return name.stem if name.suffix in _COMPRESSED_SUFFIXES else name.name
