"""Render `events.md` from the fields and docstrings of the event classes."""

import ast
import inspect
from collections.abc import Iterator, Mapping
from itertools import pairwise
from typing import get_args

import msgspec
from msgspec import inspect as types

from engram.events import Chunk, Event, RequestTag, SessionRestriction, TenantLimits
from tools.reference.markup import escape_markdown, join_page, render_table

_INTRODUCTION = """\
Every change is recorded as an event in the node's log, and everything else is computed from these events. A log entry holds one or
more events of one session. A released event type never changes its meaning, and only gains optional fields.

## Reading events

`GET /sessions/{id}/history` returns the events of one session, `GET /namespaces/{namespace}/history` those of documents, and
`GET /events` those of the whole log ([routes](routes.md#events)). Every node responds with what it has applied.

```json
{"index": 42, "position": 0, "type": "MessageAppended",
 "at": "2026-05-01T09:30:00.000Z", "session_id": "ann-moving",
 "message_id": "m-1", "role": "user", "text": "I moved to Oslo last week.",
 "tokens": 7}
```

`index` is the log index of the entry, and `position` is the event's position in it. Together they identify an event, unless something
in its entry is erased later. This page lists the fields as they are stored. The API differs in these ways:

* Times are in RFC 3339, and empty fields are left out. `lists` is part of `metadata`, and a record's `name` is shown as `record`.
* `chunks` have vectors only with `include=vectors`.
* Events of documents have `namespace`, and those of a user's facts have `user_id`. Both have an empty `session_id`.
* Events without an effect (refused, duplicate or too late) appear only with `include=refused`.
* Erased events are gone, so indexes without events are common. A deleted message leaves a `MessageDeleted` in its place, and a deleted
  session only its `SessionDeleted`. Reads wait for a pending erasure, and fail with 503 `not_ready` after 5 s.
* The events of API keys, tenants, requests and the recall model are neither shown nor exported.

## The stream

```sh
curl -N -H 'Accept: text/event-stream' 'http://127.0.0.1:3000/events?after=0'
```

```text
id: 42.1/2
event: MessageAppended
data: {"index":42,"position":0,"type":"MessageAppended",...}
```

* The id `42` means all of entry 42, and `42.1/2` the first of its two events. When the stream ends or is cut, send the last id as
  `Last-Event-ID` to any node. No event is missed. An entry is repeated only if you received part of it and events in it were erased since.
* After 15 seconds without events, or a long stretch of events that do not match, the node sends a keep-alive: an `id` without data.
* A slow client does not delay others. One that reads nothing for 60 seconds is disconnected.
* A node serves at most 64 streams. The next gets 503 `overloaded`.

## How events are applied

* A message id is unique within its session. Repeating it with the same content is a duplicate and changes nothing. With other content
  it is a conflict, and the whole entry has no effect. `data` and tool calls are compared only if the repeated message has them.
* An event with a `source_index` is rejected unless that message still exists, so a late worker cannot attach old content to a new message.
* A message has at most one summary: the first one counts. Deleting a message deletes its summary.
* An entry with `by` takes effect only if that API key is valid at this point of the log and may write to the session, within `reach`.
* A write is refused with 409 `nodes_too_old` while a member could not decode its events. A node stops at an entry that it cannot decode."""

_COMMON_FIELDS = {
    "session_id": "The session. Empty in `UserForgotten`, and in the events of API keys and tenants.",
    "at_ms": "The leader's time when it accepted the write, in Unix milliseconds. Imported events keep their times.",
    "tenant": "The tenant; `default` if it is absent.",
    "clock_back": "Set if an earlier event has a later time, because a clock was ahead.",
    "by": "On the first event of an entry: the id of the API key that wrote it. Absent without a key, and for workers.",
    "reach": "On the same event: the [sessions](#sessionrestriction) to which the writer's token was restricted.",
    "request": "On the same event: the [tag](#requesttag) of a request that counts once.",
}

_ADDED_TEXTS = {
    "MessageAppended.original": "An empty object as `content`, or as the `text` of a part, stands for the event's `text`.",
    "RecordPut": "A record is a document, or something derived from a message. Its version is the log index of its last put.",
    "RecordDeleted.name": "A hash of the record's collection and key.",
    "UserForgotten": "API keys that are restricted to this user end with it.",
    "UserForgotten.user_digest": "All zeros if an import only adds tombstones.",
}
"""What a reader needs beyond the docstring of a class or field."""

_TYPE_NAMES: Mapping[type[types.Type], str] = {
    types.StrType: "string",
    types.IntType: "integer",
    types.BoolType: "boolean",
    types.BytesType: "bytes",
    types.DictType: "object",
}


def render_page() -> str:
    """Return the text of the page."""
    return join_page(_render_blocks())


def _render_blocks() -> Iterator[str]:
    yield "# Events"
    yield _INTRODUCTION
    yield "## Common fields"
    yield render_table(("Field", "Meaning"), ((f"`{name}`", text) for name, text in _COMMON_FIELDS.items()))
    yield "## Event types"
    for event in get_args(Event):
        yield from _render_struct(event)
    yield "## Nested types"
    for struct in (Chunk, RequestTag, SessionRestriction, TenantLimits):
        yield from _render_struct(struct)


def _render_struct(struct: type[msgspec.Struct]) -> Iterator[str]:
    name, docstrings = struct.__name__, _read_field_docstrings(struct)
    yield f"### {name}"
    yield _describe(name, inspect.getdoc(struct) or "")
    rows = (
        (
            f"`{field.name}`" + ("" if field.required else " *optional*"),
            _format_type(types.type_info(field.type)),
            _describe(f"{name}.{field.name}", docstrings.get(field.name, "")),
        )
        for field in msgspec.structs.fields(struct)
        if field.name not in _COMMON_FIELDS
    )
    yield render_table(("Field", "Type", "Notes"), rows)


def _describe(name: str, docstring: str) -> str:
    return f"{escape_markdown(docstring)} {_ADDED_TEXTS.get(name, '')}".strip()


def _read_field_docstrings(struct: type) -> dict[str, str]:
    """Return the string below each field that has one. Python does not keep these, so they are read from the source."""
    [definition] = ast.parse(inspect.getsource(struct)).body
    assert isinstance(definition, ast.ClassDef)
    return {
        ast.unparse(field.target): ast.literal_eval(below.value)
        for field, below in pairwise(definition.body)
        if isinstance(field, ast.AnnAssign) and isinstance(below, ast.Expr)
    }


def _format_type(info: types.Type) -> str:
    match info:
        case types.UnionType():
            return " or ".join(_format_type(member) for member in info.types if not isinstance(member, types.NoneType))
        case types.CollectionType():
            return f"list of {_format_type(info.item_type)}"
        case types.LiteralType():
            return ", ".join(f"`{value}`" for value in info.values)
        case types.StructType():
            return f"[{info.cls.__name__}](#{info.cls.__name__.lower()})"
        case _:
            return _TYPE_NAMES[type(info)]
