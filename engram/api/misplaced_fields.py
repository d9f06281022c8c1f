"""Finds an owner, a private mark or a link among the unknown fields of a body.

Bodies may have unknown fields, and programs rely on that. But text whose owner was ignored outlives the user's deletion, and an
ignored mark or link makes a private text public. So these names are refused wherever they have no effect, in any spelling.
The app's own JSON, such as `metadata`, `data` or a document's `value`, is not looked into.
"""

from collections.abc import Collection, Iterator, Mapping
from functools import cache
from typing import Any, Final

import msgspec
from msgspec import Raw, Struct, inspect

from engram.api.http.bodies import decode_json
from engram.api.http.validation_errors import quote_text
from engram.errors import InvalidError

_FIELD_BY_SPELLING: Final = {
    **dict.fromkeys(("user", "userid", "userids", "enduser", "enduserid", "owner", "ownerid"), "user_id"),
    "agentid": "agent_id",
    **dict.fromkeys(("session", "sessionuserid"), "session"),
    **dict.fromkeys(("private", "isprivate", "hasprivate", "visibility", "privacy"), "private"),
    **dict.fromkeys(
        ("replyto", "replytoid", "replytomessage", "replytomessageid", "replytomsgid", "inreplyto", "inreplytoid"),
        "reply_to",
    ),
}
"""Keys are in lower case, without separators. `parent_id` is missing: chat interfaces give it to every message, for their trees."""

_SEPARATORS: Final = str.maketrans("", "", "_-. ")
_LEVEL_SPELLINGS: Final = frozenset({"visibility", "privacy"})
"""These are a mark only with the value `private`."""

_NOUNS: Final = {"private": "a private mark", "reply_to": "a link"}

_any_decoder: Final = msgspec.json.Decoder(Any)
_level_decoder: Final = msgspec.json.Decoder(dict[str, Raw] | list[Raw] | str | float | bool | None)


def check_body(data: bytes, body_type: Any) -> None:
    """Check a body that has been decoded as `body_type`, with the objects in it.

    Raises:
        InvalidError: It has an owner, a mark or a link that the type ignores.
    """
    if not body_type.__struct_config__.forbid_unknown_fields or _find_nested_structs(body_type):
        _check_json(data, body_type, "", body_type.__struct_fields__)


def check_object(
    fields: Mapping[str, object],
    known: Collection[str],
    field_prefix: str,
    body_fields: Collection[str],
    owner: Mapping[str, object] | None = None,
) -> None:
    """Check the fields of one object that are not `known`. They may repeat the `owner` that the request names in the right place.

    `field_prefix` precedes their names in the error, whose advice depends on `body_fields`, the fields at the top of the body.

    Raises:
        InvalidError: One is an owner, a mark or a link.
    """
    for name, raw in fields.items():
        if name in known or (meant := _FIELD_BY_SPELLING.get(spelling := _normalize(name))) is None:
            continue
        value = decode_json(bytes(raw), _any_decoder) if isinstance(raw, Raw) else raw
        if _says_nothing(spelling, value, known) or (owner is not None and owner.get(meant) == value):
            continue
        raise InvalidError(
            f"{field_prefix}{quote_text(name)[1:-1]} is {_NOUNS.get(meant, 'an owner')} that would be ignored here, so nothing "
            f"was done; {_advise(meant, known, body_fields)}"
        )


def is_mark(name: str) -> bool:
    """Return whether a name is a spelling of `private`."""
    return _FIELD_BY_SPELLING.get(_normalize(name)) == "private"


def _normalize(name: str) -> str:
    return name.translate(_SEPARATORS).lower()


def _says_nothing(spelling: str, value: object, known: Collection[str]) -> bool:
    if spelling in _LEVEL_SPELLINGS:
        is_session = "agent_id" in known and "metadata" in known  # its visibility is `Private` from the start
        return is_session or not (isinstance(value, str) and value.lower() == "private")
    return value is None or value is False or value in ("", [], {})


def _advise(meant: str, known: Collection[str], body_fields: Collection[str]) -> str:
    if meant in known:
        return f"the field is called {meant}"
    if meant in _NOUNS:
        return f"{meant} is a field of a single message, beside its role"
    if "user_id" in known:
        return "give user_id or agent_id in its place"
    if "session" in body_fields:
        return f'give "session": {{"{meant.replace("session", "user_id")}": ...}} at the top of the body'
    return "this route takes the owner from its path or its query"


def _check_json(data: bytes | Raw, struct: type[Struct], path: str, body_fields: Collection[str]) -> None:
    """Check an object, or an array of them. Values stay undecoded: a document may have megabytes."""
    value = _level_decoder.decode(data)
    if isinstance(value, list):
        for position, item in enumerate(value):
            _check_json(item, struct, f"{path}[{position}]", body_fields)
    elif isinstance(value, dict):
        field_prefix = f"{path}." if path else ""
        check_object(value, struct.__struct_encode_fields__, field_prefix, body_fields)
        for name, nested in _find_nested_structs(struct).items():
            if name in value:
                _check_json(value[name], nested, field_prefix + name, body_fields)


@cache
def _find_nested_structs(struct: type[Struct]) -> Mapping[str, type[Struct]]:
    """Return the structs in the fields of one, by field. Filters nest themselves, and refuse unknown fields anyway."""
    kind = inspect.type_info(struct)
    kind = kind.type if isinstance(kind, inspect.Metadata) else kind
    assert isinstance(kind, inspect.StructType), "it is a struct"
    return {
        field.encode_name: nested
        for field in kind.fields
        for nested in _list_structs(field.type)
        if nested is not struct
    }


def _list_structs(kind: inspect.Type) -> Iterator[type[Struct]]:
    match kind:
        case inspect.StructType():
            yield kind.cls
        case inspect.Metadata(type=inner) | inspect.ListType(item_type=inner) | inspect.VarTupleType(item_type=inner):
            yield from _list_structs(inner)
        case inspect.UnionType():
            for member in kind.types:
                yield from _list_structs(member)
        case _:
            pass
