"""Memories as lines of text, for a model to read. Pure."""

import re
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import Final, NamedTuple
from urllib.parse import quote, unquote

from engram_client.clock import to_local_time

RESULT_BYTES_MAX: Final = 16 * 1024
"""A longer answer costs more of the model's context than it is worth."""

NOTE_BYTES: Final = 200
"""Room for the last line, which says how to read on."""

TRUNCATED_BYTES_MIN: Final = 240
"""Length to which a memory is cut if there is no room for it: enough to recognize it."""

EXCERPT_BYTES: Final = 80
"""Length of the excerpt beside an id in the note about memories that were left out."""

TRUNCATION_MARK: Final = " […]"
TRUNCATION_NOTE: Final = "(What ends with […] is longer: its id, given as id, reads it whole.)"

SECTIONS: Final = {
    "Core memories:": "core", "Standing wishes:": "wishes", "Memories:": "memories", "Conversation:": "conversation",
    "About the user:": "profile",
}  # fmt: skip
"""The headings of those sections of a context that list pinned facts, notes or messages, and their names."""

GAP_LINE: Final = "[… messages left out …]"
INDENT: Final = "    "
"""Before the further lines of a text in a context."""

_SECTION_START: Final = re.compile(r"\n\n(?=\S)")
_ITEM_START: Final = re.compile(r"(?:- |  )?(?:\[\d{4}-\d\d-\d\d(?:, (\d+ times))?\] )?")

_WORD: Final = re.compile(r"\w{3,}")
_ID_WITH_OFFSET: Final = re.compile(r"(.*)\+(\d+)", re.DOTALL)
_OWN_LABELS: Final = ("user", "assistant", "system", "tool", "pinned", "noted")
"""What a line has in the place of a speaker's name."""

_LINE_PREFIX: Final = re.compile(
    r"\A[-\s]*(?:\[[^\]]*\]\s*)?(?:\d{4}-\d\d-\d\d\s+)?(?:(?:user|assistant|system|tool|pinned|noted): )?"
)
"""What stands before the text of a memory, here and in contexts."""


class MemoryLocation(NamedTuple):
    """Where a memory is stored; the id in brackets before its text encodes this."""

    session_id: str
    memory_id: str


def format_memory_id(location: MemoryLocation, own_session_id: str) -> str:
    """Return the id to show to a model; it includes the session only if that is not `own_session_id`."""
    own = quote(location.memory_id, safe="")
    return own if location.session_id == own_session_id else f"{quote(location.session_id, safe='')}/{own}"


def parse_memory_id(reference: str, own_session_id: str) -> MemoryLocation:
    """Parse an id from `format_memory_id`. It may be in quotes, or in brackets followed by the text of the memory."""
    stripped = reference.strip(" \t\r\n'\"`")
    identifier = stripped[1:].partition("]")[0] if stripped.startswith("[") else stripped
    session, _, memory = identifier.rpartition("/")
    return MemoryLocation(unquote(session) or own_session_id, unquote(memory))


def split_id_and_offset(reference: str) -> tuple[str, int]:
    """Split `id+8000`, which continues a long memory, into the id and the offset in characters; without an offset it is 0."""
    match = _ID_WITH_OFFSET.fullmatch(reference.strip(" \t\r\n'\"`[]"))
    return (reference, 0) if match is None else (match[1], int(match[2]))


def strip_line_prefix(line_text: str) -> str:
    """Return the text of a memory without what lists and contexts show before it: id, day and role."""
    return _LINE_PREFIX.sub("", line_text.strip(), count=1)


def format_speaker(role: str, name: str | None) -> str:
    """Return the name of a person or an agent, or else the role. No name may pass for a role, a pinned fact or a note."""
    if name is None or role not in {"user", "assistant"}:
        return role
    one_line = " ".join(name.split())
    label = one_line.partition(":")[0].strip().lower()
    return one_line if label and label not in _OWN_LABELS else role


def format_memory_line(reference: str, day: str, speaker: str, text: str) -> str:
    """Return a memory as lists show it. Its further lines are indented, so that none looks like a memory of its own."""
    return f"[{reference}] {day} {speaker}: {_indent(text)}"


def format_passage_line(label: str, text: str) -> str:
    """Return a passage of a file as lists show it, indented like a memory."""
    return _indent(f"[{label}] {text}")


def _indent(text: str) -> str:
    return "\n  ".join(text.splitlines())


def format_local_date(timestamp: str) -> str:
    """Return the date of a time, in the time zone of this machine."""
    return to_local_time(datetime.fromisoformat(timestamp)).date().isoformat()


def truncate_to_bytes(text: str, bytes_max: int) -> str:
    """Return a text; if it is longer than `bytes_max` in UTF-8, it is cut and ends with `TRUNCATION_MARK`."""
    data = text.encode()
    return (
        text
        if len(data) <= bytes_max
        else data[: max(bytes_max - len(TRUNCATION_MARK.encode()), 0)].decode(errors="ignore") + TRUNCATION_MARK
    )


def join_within_limit(lines: Sequence[str], note: str = "") -> str:
    """Join the lines and `note` into at most `RESULT_BYTES_MAX`.

    If they do not fit, the first lines stay complete as far as possible, and the others are truncated.
    """
    free_bytes = RESULT_BYTES_MAX - NOTE_BYTES - len(note.encode())
    sizes = [len(each.encode()) + 1 for each in lines]
    line_bytes_min = min(TRUNCATED_BYTES_MIN, free_bytes // max(len(lines), 1))
    reserved_bytes = sum(min(size, line_bytes_min) for size in sizes)
    included: list[str] = []
    for each, size in zip(lines, sizes, strict=True):
        reserved_bytes -= min(size, line_bytes_min)
        included.append(truncate_to_bytes(each, free_bytes - reserved_bytes - 1))
        free_bytes -= len(included[-1].encode()) + 1
    is_cut = any(each.endswith(TRUNCATION_MARK) for each in included)
    return "\n".join([*included, *([TRUNCATION_NOTE] if is_cut else []), *([note] if note else [])])


def format_omitted_note(omitted_count: int, omitted: Iterable[tuple[str, str]], bytes_max: int) -> str:
    """Return a note with the number of omitted memories, and as many ids and excerpts from `omitted` as fit into `bytes_max`."""
    sentences = [f"{omitted_count} more did not fit."] if omitted_count else []
    excerpts: list[str] = []
    for reference, text in omitted:
        bytes_max -= len(reference) + 4
        if bytes_max < 0:
            break
        excerpt = truncate_to_bytes(" ".join(text.split()), min(bytes_max, EXCERPT_BYTES))
        bytes_max -= len(excerpt.encode())
        excerpts.append(f"[{reference}] {excerpt}".rstrip())
    if excerpts:
        sentences.append(f"To read by id: {'; '.join(excerpts)}")
    return f"({' '.join(sentences)})" if sentences else ""


def insert_memory_ids(context: str, prefixes: Mapping[str, Sequence[str]]) -> str:
    """Return a context in which each fact and message begins with its prefix; `prefixes` are by the name of the section."""
    sections = [section.split("\n") for section in _SECTION_START.split(context)]
    for lines in sections:
        name = SECTIONS.get(lines[0], "")
        starts = [
            index
            for index, text in enumerate(lines)
            if index and text not in {"", GAP_LINE} and not text.startswith(INDENT)
        ]
        if name == "memories" and starts and not lines[starts[0]].startswith("- "):
            del starts[0]  # the notice about guesses
        if len(starts) != len(prefixes.get(name, ())):
            continue  # no id is better than that of another memory
        for index, prefix in zip(starts, prefixes.get(name, ()), strict=True):
            start = _ITEM_START.match(lines[index], endpos=2 if name == "core" else len(lines[index]))
            assert start is not None, "all of it is optional"
            lines[index] = f"{prefix}{f'({start[1]}) ' if start[1] else ''}{lines[index][start.end() :]}"
    return "\n\n".join(map("\n".join, sections))


def shares_word(text: str, other: str) -> bool:
    """Return whether two texts share a word, compared by `word_stems`."""
    return not word_stems(text).isdisjoint(word_stems(other))


def word_stems(text: str) -> set[str]:
    """Return the first four letters of each word, so that inflected forms match."""
    return {word[:4] for word in _WORD.findall(text.lower())}


def format_text_page(head: str, reference: str, text: str, start: int) -> str:
    """Return `text` from the character `start` on, as far as an answer has room, and the id that continues it if there is more."""
    free_bytes = RESULT_BYTES_MAX - NOTE_BYTES - len(head.encode()) - len(reference)
    page = text[start:].encode()[:free_bytes].decode(errors="ignore")
    end = start + len(page)
    note = (
        f'\n(There is more, {len(text) - end} characters: id="{reference}+{end}" continues.)' if end < len(text) else ""
    )
    return f"{head}{page}{note}"
