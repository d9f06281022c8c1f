"""Reads one note of a model's answer. Not every server enforces the schema, so all that has one clear reading is taken. Pure."""

import re
from typing import Final, NamedTuple

import msgspec

_number: Final = re.compile(r"-?\d{1,9}")


class Proposal(NamedTuple):
    """A note as the model wrote it, unchecked."""

    message: int
    """From 1; 0: the model named none."""
    quote: str
    text: str
    kind: str
    core: bool
    replaces: tuple[int, ...]
    """From 1."""
    relation: str
    object: str
    cues: tuple[str, ...]


def parse_proposal(raw: msgspec.Raw) -> Proposal | None:
    """Return a note; None if it is no JSON object. A field that is missing, or makes no sense, is empty."""
    try:
        decoded = msgspec.json.decode(raw, type=dict[str, object])
    except msgspec.MsgspecError, RecursionError:
        return None
    fields = {name.strip().lower(): value for name, value in decoded.items()}
    return Proposal(
        message=next(iter(_read_numbers(fields.get("message"))), 0),
        quote=_read_text(fields.get("quote")),
        text=_read_text(fields.get("text")),
        kind=_read_text(fields.get("kind")).lower(),
        core=str(fields.get("core")).lower() == "true",
        replaces=_read_numbers(fields.get("replaces")),
        relation=_read_text(fields.get("relation")).lower().replace(" ", "_"),
        object=_read_text(fields.get("object")),
        cues=tuple(dict.fromkeys(filter(None, map(_read_text, _as_list(fields.get("cues")))))),
    )


def _as_list(value: object) -> list[object]:
    return value if isinstance(value, list) else [value]


def _read_text(value: object) -> str:
    only, *others = _as_list(value) or [None]
    is_text = isinstance(only, str | int) and not isinstance(only, bool) and not others
    return " ".join(str(only).split()) if is_text else ""


def _read_numbers(value: object) -> tuple[int, ...]:
    """Return the numbers but 0 in a value such as `2`, `"[2]"`, `[1, "2"]` or `"none"`."""
    texts = [str(each) for each in _as_list(value) if isinstance(each, str | int | float)]
    return tuple(dict.fromkeys(filter(None, (int(number) for text in texts for number in _number.findall(text)))))
