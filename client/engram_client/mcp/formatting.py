"""Memories as lines of text, for a model to read. Pure."""

import re
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import Final, NamedTuple
from urllib.parse import quote, unquote

ANSWER_BYTES_MAX: Final = 16 * 1024
"""A longer answer costs more of the model's context than it is worth."""

NOTE_BYTES: Final = 200
"""Room for the last line, which says how to read on."""

BEGINNING_BYTES: Final = 240
"""Length to which a memory is cut if there is no room for it: enough to recognize it."""

LEAD_BYTES: Final = 80
"""Length of the excerpt beside an id in the note about memories that were left out."""

CUT: Final = " […]"
CUT_NOTE: Final = "(What ends with […] is longer: its id, given as id, reads it whole.)"

SECTIONS: Final = {
    "Core memories:": "core", "Standing wishes:": "wishes", "Memories:": "memories", "Conversation:": "conversation"
}  # fmt: skip
"""The headings of those sections of a context that list pinned facts or messages, and their names."""

GAP: Final = "[… messages left out …]"
INDENT: Final = "    "
"""Before the further lines of a text in a context."""

_SECTION_START: Final = re.compile(r"\n\n(?=\S)")
_ITEM_START: Final = re.compile(r"(?:- |  )?(?:\[\d{4}-\d\d-\d\d(?:, (\d+ times))?\] )?")

_WORD: Final = re.compile(r"\w{3,}")
_PART: Final = re.compile(r"(.*)\+(\d+)", re.DOTALL)
_SHOWN: Final = re.compile(
    r"\A[-\s]*(?:\[[^\]]*\]\s*)?(?:\d{4}-\d\d-\d\d\s+)?(?:(?:user|assistant|system|tool|pinned): )?"
)
"""What stands before the text of a memory, here and in contexts."""


class Place(NamedTuple):
    """Where a memory is stored; the id in brackets before its text encodes this."""

    session_id: str
    memory_id: str


def label(place: Place, home: str) -> str:
    """Return the id to show to a model; it includes the session only if that is not `own_session_id`."""
    own = quote(place.memory_id, safe="")
    return own if place.session_id == home else f"{quote(place.session_id, safe='')}/{own}"


def place_of(told: str, home: str) -> Place:
    """Parse an id from `format_memory_id`. It may be in quotes, or in brackets followed by the text of the memory."""
    bare = told.strip(" \t\r\n'\"`")
    inside = bare[1:].partition("]")[0] if bare.startswith("[") else bare
    session, _, memory = inside.rpartition("/")
    return Place(unquote(session) or home, unquote(memory))


def part_of(told: str) -> tuple[str, int]:
    """Split `id+8000`, which continues a long memory, into the id and the offset in characters; without an offset it is 0."""
    found = _PART.fullmatch(told.strip(" \t\r\n'\"`[]"))
    return (told, 0) if found is None else (found[1], int(found[2]))


def text_in(told: str) -> str:
    """Return the text of a memory without what lists and contexts show before it: id, day and role."""
    return _SHOWN.sub("", told.strip(), count=1)


def line(told: str, day: str, who: str, text: str) -> str:
    """Return a memory as lists show it. Its further lines are indented, so that none looks like a memory of its own."""
    indented = "\n  ".join(text.splitlines())
    return f"[{told}] {day} {who}: {indented}"


def day_of(timestamp: str) -> str:
    """Return the date of a time, in the time zone of this machine."""
    return datetime.fromisoformat(timestamp).astimezone().date().isoformat()


def beginning(text: str, bytes_max: int) -> str:
    """Return a text; if it is longer than `bytes_max` in UTF-8, it is cut and ends with `CUT`."""
    data = text.encode()
    return (
        text if len(data) <= bytes_max else data[: max(bytes_max - len(CUT.encode()), 0)].decode(errors="ignore") + CUT
    )


def joined(lines: Sequence[str], note: str = "") -> str:
    """Join the lines and `note` into at most `RESULT_BYTES_MAX`.

    If they do not fit, the first lines stay complete as far as possible, and the others are truncated.
    """
    room = ANSWER_BYTES_MAX - NOTE_BYTES - len(note.encode())
    sizes = [len(each.encode()) + 1 for each in lines]
    least = min(BEGINNING_BYTES, room // max(len(lines), 1))
    owed = sum(min(size, least) for size in sizes)
    shown: list[str] = []
    for each, size in zip(lines, sizes, strict=True):
        owed -= min(size, least)
        shown.append(beginning(each, room - owed - 1))
        room -= len(shown[-1].encode()) + 1
    is_cut = any(each.endswith(CUT) for each in shown)
    return "\n".join([*shown, *([CUT_NOTE] if is_cut else []), *([note] if note else [])])


def leads(left_out: int, cut: Iterable[tuple[str, str]], bytes_max: int) -> str:
    """Return a note with the number of omitted memories, and as many ids and excerpts from `omitted` as fit into `bytes_max`."""
    said = [f"{left_out} more did not fit."] if left_out else []
    shown: list[str] = []
    for told, text in cut:
        bytes_max -= len(told) + 4
        if bytes_max < 0:
            break
        words = beginning(" ".join(text.split()), min(bytes_max, LEAD_BYTES))
        bytes_max -= len(words.encode())
        shown.append(f"[{told}] {words}".rstrip())
    if shown:
        said.append(f"To read by id: {'; '.join(shown)}")
    return f"({' '.join(said)})" if said else ""


def with_ids(context: str, prefixes: Mapping[str, Sequence[str]]) -> str:
    """Return a context in which each fact and message begins with its prefix; `prefixes` are by the name of the section."""
    sections = [section.split("\n") for section in _SECTION_START.split(context)]
    for lines in sections:
        name = SECTIONS.get(lines[0], "")
        starts = [
            index for index, text in enumerate(lines) if index and text not in {"", GAP} and not text.startswith(INDENT)
        ]
        if len(starts) != len(prefixes.get(name, ())):
            continue  # no id is better than that of another memory
        for index, prefix in zip(starts, prefixes.get(name, ()), strict=True):
            start = _ITEM_START.match(lines[index], endpos=2 if name == "core" else len(lines[index]))
            assert start is not None, "all of it is optional"
            lines[index] = f"{prefix}{f'({start[1]}) ' if start[1] else ''}{lines[index][start.end() :]}"
    return "\n\n".join(map("\n".join, sections))


def similar(text: str, other: str) -> bool:
    """Return whether two texts share a word, compared by `word_stems`."""
    return not beginnings(text).isdisjoint(beginnings(other))


def beginnings(text: str) -> set[str]:
    """Return the first four letters of each word, so that inflected forms match."""
    return {word[:4] for word in _WORD.findall(text.lower())}


def part(head: str, told: str, text: str, start: int) -> str:
    """Return `text` from the character `start` on, as far as an answer has room, and the id that continues it if there is more."""
    room = ANSWER_BYTES_MAX - NOTE_BYTES - len(head.encode()) - len(told)
    shown = text[start:].encode()[:room].decode(errors="ignore")
    end = start + len(shown)
    note = f'\n(There is more, {len(text) - end} characters: id="{told}+{end}" continues.)' if end < len(text) else ""
    return f"{head}{shown}{note}"
