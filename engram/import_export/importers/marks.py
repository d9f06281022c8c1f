"""What a log's fields or columns say about a message: that it is private, only for staff, or forwarded.

Names and values are compared in any spelling. A value that cannot be read stops the import, since a guess might show a staff's note
to the customer.
"""

import re
from collections.abc import Mapping
from functools import lru_cache
from typing import Final, Literal, NamedTuple

from engram.errors import CorruptionError
from engram.import_export.importers.conversation import as_dict, sanitize_text
from engram.import_export.importers.speakers import NO_WORDS, ROLE_BY_SPEAKER, YES_WORDS, normalize

type _Audience = Literal["public", "private", "internal", "note"]
"""A note is internal unless a user wrote it."""

_STAFF: Final = "(?:staff|agents?|team|admins?)"
_CUSTOMER: Final = "(?:customer|client|requester|user|enduser)s?"
_NOUN: Final = "(?:note|comment|message|reply)s?"

_FIELD: Final = re.compile(
    rf"""(?:message|msg|comment|note|reply)?(?:is)?(?:
        (?: (?P<public>(?:jsd)?public|published|visibleto{_CUSTOMER}|{_CUSTOMER}(?:visible|facing))
          | (?P<internal>internal(?:only)?|{_STAFF}only|hiddenfrom{_CUSTOMER}|whisper|(?<=is)note)
          | (?P<private>private|confidential)
        )(?:flag|(?P<noun>{_NOUN}))?
        | (?P<visibility>visibility|visibleto|publicprivate|privatepublic|internalexternal)
        | (?P<kind>(?:part|sub|event)?type|kind|privacy|audience)
        | (?P<origin>(?:forwarded|forward|fwd)(?:from|fromname|sendername|origin))
        | (?P<forwarded>forwarded)
    )""",
    re.VERBOSE,
)

_AUDIENCE: Final = re.compile(
    rf"""(?P<internal>(?:internal|{_STAFF})(?:only)?(?:notes?)?|internal{_NOUN}|(?:private|work)notes?|whisper)
    | (?P<private>(?:private|confidential)(?:{_NOUN})?)
    | (?P<note>notes?)
    | (?P<public>(?:public|external)(?:{_NOUN})?|all|everyone|visible|shared|{_CUSTOMER})""",
    re.VERBOSE,
)

_ORIGIN_FIELDS: Final = ("name", "title", "first_name", "username")
_SHOWN_CHARACTERS: Final = 60


class Marks(NamedTuple):
    """For whom a message is, and who wrote it if its sender did not."""

    is_private: bool = False
    internal_field: str = ""
    """The field by which it is only for staff."""
    forwarded_from: str | None = None
    """Empty: it is forwarded from somebody unknown."""


@lru_cache(maxsize=1024)  # every message has the same few fields
def find_mark_fields(names: tuple[str, ...]) -> Mapping[str, re.Match[str]]:
    """Return the fields or columns that may have a mark, each with the meaning of its name."""
    return {name: match for name in names if (match := _FIELD.fullmatch(normalize(name)))}


def read_marks(fields: Mapping[str, object], speaker: str, role: str, place: str) -> Marks:
    """Return the marks of a message whose `speaker` has got `role`. `place` locates it in errors.

    Raises:
        CorruptionError: A mark has an unknown value.
    """
    # Help desks call their staff's notes private. The private answer of a model is for its user.
    is_staff = role == "assistant" and ROLE_BY_SPEAKER.get(normalize(speaker)) != "assistant"
    marks = Marks()
    for name, meaning in find_mark_fields(tuple(fields)).items():
        if meaning["origin"] or meaning["forwarded"]:
            origin = _read_origin(fields[name], is_flag=bool(meaning["forwarded"]))
            marks = marks if origin is None else marks._replace(forwarded_from=origin or marks.forwarded_from or "")
            continue
        audience = _read_audience(meaning, fields[name])
        if audience is None:
            raise CorruptionError(
                f"{name!r} is {str(fields[name])[:_SHOWN_CHARACTERS]!r} {place}, which does not tell who may see the message: "
                f"write {'public, private or internal' if meaning['visibility'] else 'true or false'}, "
                f"or rename {name!r} if it means something else"
            )
        if audience == "internal" or (audience == "note" and role != "user") or (audience == "private" and is_staff):
            marks = marks._replace(internal_field=name)
        elif audience == "private":
            marks = marks._replace(is_private=True)
    return marks


def _read_audience(meaning: re.Match[str], value: object) -> _Audience | None:
    """Return None if the value is unknown."""
    if isinstance(value, dict | list):
        return "public"
    word = _to_word(value)
    if meaning["kind"]:
        is_speaker = re.fullmatch(_STAFF, word) is not None  # `type` often has the role
        return "public" if is_speaker else _read_audience_word(word) or "public"
    if not word:
        # Where only the public rows are ticked, the others are not public.
        return "note" if meaning["public"] and not meaning["noun"] else "public"
    if not meaning["visibility"] and word in YES_WORDS | NO_WORDS:
        return _read_flag(meaning, is_set=word in YES_WORDS)
    # A column such as `Internal note` may have the note itself, which stays metadata.
    return _read_audience_word(word) or ("public" if meaning["noun"] else None)


def _read_flag(meaning: re.Match[str], *, is_set: bool) -> _Audience:
    if meaning["public"]:
        return "public" if is_set else "internal"
    if not is_set:
        return "public"
    return "internal" if meaning["internal"] else "private"


def _read_audience_word(word: str) -> _Audience | None:
    match = _AUDIENCE.fullmatch(word)
    audiences: tuple[_Audience, ...] = ("internal", "private", "note", "public")
    return next((each for each in audiences if match and match[each]), None)


def _read_origin(value: object, *, is_flag: bool) -> str | None:
    """Return the name of a forwarded message's writer; empty if it is unknown, None if the message is not forwarded."""
    if not value or _to_word(value) in {"", *NO_WORDS}:
        return None
    names = [value, *map(as_dict(value).get, _ORIGIN_FIELDS)]
    name = next((each for each in names if isinstance(each, str)), "")
    return "" if is_flag else " ".join(sanitize_text(name).split())


def _to_word(value: object) -> str:
    """Return a value as it is compared. pandas writes `1.0` and `nan` in a column with gaps, and a tick has no letters."""
    text = "" if value is None else str(value).strip().removesuffix(".0")
    return "" if text.lower() in {"nan", "-"} else normalize(text) or text
