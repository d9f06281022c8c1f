"""The text of a context: its lines and sections.

Pure. Texts are never cut here, but the further lines of one are indented: only engram's own lines begin at the margin, so no text can
forge a heading, a fact or another speaker's message.
"""

import unicodedata
from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import UTC, date, timedelta, tzinfo
from functools import lru_cache
from typing import Final, NamedTuple, get_args

from engram.chat_formats.links import read_link
from engram.events import Role
from engram.projections.primary.rows import MessageKey, MessageRow, SummaryRow, message_key
from engram.projections.primary.speaker_role import speaker_role
from engram.recall.text.terms import WEEKDAYS
from engram.recall.text.text_cache import cache_by_text
from engram.recall.text.times.offsets import to_message_local_ms
from engram.util.clock import DAY_MS
from engram.util.time_zones import MINUTE_MS, find_day_start_ms, to_local_ms

TODAY_HEADING = "Today:"
CORE_HEADING = "Core memories:"
INSTRUCTIONS_HEADING = "Standing wishes:"
SUMMARY_HEADING = "Summary:"
KNOWLEDGE_HEADING = "True now:"
PROFILE_HEADING = "About the user:"
FILES_HEADING = "Files:"
MEMORIES_HEADING = "Memories:"
CONVERSATION_HEADING = "Conversation:"

GUESSES_NOTICE = "    (Some may be unrelated to the request. Use only those that matter.)"
"""Below the heading of a section that has guesses. It is indented, because clients take any other line there for an item."""

BLOCK_GUESSES_NOTICE = (
    "    (Most may be unrelated. Use one only if the request is about it or follows from it, or if your answer would be "
    "wrong or unsafe without it. Do not bring up other parts of the user's life, or use them as examples.)"
)
"""The same for the memories of a block. In a trial, these words halved how often a model brought up unrelated ones."""

GAP_MARKER = "[… messages left out …]"
"""Marks messages left out between two messages of the conversation."""

LINE_JOINER = "\n"
INDENT = "    "
"""Before the further lines of a text: more than before a memory that continues another one."""
SECTION_JOINER = "\n\n"

_NEXT_LINE, _BLANK_LINE = f"\n{INDENT}", f"\n{INDENT}\n"

ROLES: Final = frozenset(get_args(Role))
NAME_MARKS: Final = frozenset(".'-_@")
NO_DATE_LABELS: Final[Mapping[int, str]] = {}

LAST_EVENING_MS: Final = DAY_MS // 4
"""At one in the morning, the hour of last night's tablet still matters."""

CONTINUATION_MS_MAX: Final = 5 * MINUTE_MS
"""Where memories have their time of day, a later one gets its own."""

_EPOCH = date(1970, 1, 1)
_FIRST_DAY, _LAST_DAY = (date.min - _EPOCH).days, (date.max - _EPOCH).days
_DATE_CACHE_MAX = 4096
"""Dates that are cached: a context shows some thirty, most of a few days."""
_TIMESTAMP_CACHE_MAX = 8192
"""Formatted timestamps that are cached, some 200 bytes each: contexts of a session have mostly the same."""


Line = tuple[str, str]
"""The prefix and the text of a line. A prefix ends with one space, and with no other white space."""


class TextSection(NamedTuple):
    """Pieces under a heading. Without any, it is not shown."""

    heading: str
    lines: Sequence[Line]
    has_shared: bool = False
    """Whether a line is from a shared memory."""

    @property
    def text(self) -> str:
        """The section as text."""
        lines = [prefix + indent_continuation_lines(text) for prefix, text in self.lines]
        return LINE_JOINER.join([self.heading, *lines]) if lines else ""


@cache_by_text
def indent_continuation_lines(text: str) -> str:
    """Return a text as it appears in its section: all lines but the first are indented."""
    if text.isprintable():
        return text
    # `splitlines` knows more line breaks than "\n".
    return _NEXT_LINE.join(text.splitlines()).replace(_BLANK_LINE, "\n\n")


def format_date(at_ms: int, time_zone: tzinfo = UTC) -> str:
    """Return the ISO date of a time in `time_zone`."""
    return _format_epoch_day(to_local_ms(at_ms, time_zone) // DAY_MS)


def format_weekday_and_date(at_ms: int, time_zone: tzinfo = UTC) -> str:
    """Return the weekday and the day of a time, as "Friday, 2026-03-20"."""
    day = format_date(at_ms, time_zone)
    return f"{WEEKDAYS[date.fromisoformat(day).weekday()].capitalize()}, {day}"


def format_summary_prefix(summary: SummaryRow, time_zone: tzinfo = UTC) -> str:
    """Return the prefix of a summary: the day that it is about, or the first and the last."""
    first = _format_epoch_day(to_local_ms(summary.first_when_ms, time_zone) // DAY_MS)
    last = _format_epoch_day(to_local_ms(summary.last_when_ms, time_zone) // DAY_MS)
    return f"- [{first}] " if first == last else f"- [{first} to {last}] "


def find_hours_start(now_ms: int, time_zone: tzinfo) -> int:
    """Return from when on messages get their time of day. It changes with the date, so a cache loses nothing."""
    today = date.fromisoformat(format_date(now_ms, time_zone))
    return find_day_start_ms(today, time_zone) - LAST_EVENING_MS


def has_hour(message: MessageRow, hours_from_ms: int | None) -> bool:
    """Return whether a message is shown with its time of day."""
    return hours_from_ms is not None and message.when_ms >= hours_from_ms


def format_time_of_day(at_ms: int, time_zone: tzinfo = UTC) -> str:
    """Return the hour and the minute, as "09:05"."""
    hours, minutes = divmod(to_local_ms(at_ms, time_zone) % DAY_MS // MINUTE_MS, 60)
    return f"{hours:02}:{minutes:02}"


def format_reference(key: MessageKey) -> str:
    """Return what the model calls a message in a look-up. An id would cost five times the tokens."""
    session_key, ordinal = key
    return f"#{session_key}:{ordinal}"


def format_memory_prefix(
    message: MessageRow, time_zone: tzinfo = UTC, hours_from_ms: int | None = None, *, has_reference: bool = False
) -> str:
    """Return the prefix of a memory: its day, perhaps its time and its reference, and its speaker."""
    time = format_message_date(message, time_zone)
    if has_hour(message, hours_from_ms):
        time += f" {format_message_hour(message, time_zone)}"
    reference = f" {format_reference(message_key(message))}" if has_reference else ""
    return f"- [{time}{reference}] {format_speaker(message)}: "


def format_continuation_prefix(message: MessageRow) -> str:
    """Return the prefix of a memory that continues the one above it: its speaker."""
    return f"  {format_speaker(message)}: "


def is_continuation(
    message: MessageRow, earlier: MessageRow, time_zone: tzinfo = UTC, hours_from_ms: int | None = None
) -> bool:
    """Return whether two memories are shown as one: the next message of the session, of the same day."""
    when_ms, earlier_ms = message.when_ms, earlier.when_ms
    if when_ms - earlier_ms > CONTINUATION_MS_MAX and has_hour(message, hours_from_ms):
        return False
    return (
        message.ordinal == earlier.ordinal + 1
        and message.session_key == earlier.session_key
        and when_ms >= earlier_ms
        and to_message_local_ms(message, time_zone) // DAY_MS == to_message_local_ms(earlier, time_zone) // DAY_MS
    )


def format_turn_prefix(message: MessageRow, day: str | None = None) -> str:
    """Return the prefix of a message of the conversation: the speaker, after the day if one is given. Only users are shown by name."""
    speaker_label = format_speaker(message) if message.role == "user" else message.role
    return f"{speaker_label}: " if day is None else f"[{day}] {speaker_label}: "


def format_speaker(message: MessageRow) -> str:
    """Return the speaker, with the owner of a shared message, and with its remark."""
    if message.shared_by is not None:
        return _format_shared_speaker(message, message.shared_by)
    if message.name is None and message.original is None:
        return message.role
    return add_remark(_format_name(message.name or "", message), message)


def format_plain_speaker(message: MessageRow) -> str:
    """Return the speaker alone, without the marks with which a name could forge an owner or a line."""
    return _format_name(strip_marks(message.name or ""), message)


def add_remark(speaker: str, message: MessageRow) -> str:
    """Return a speaker with the remark on its message, if that has one."""
    return f"{speaker} ({message.remark})" if message.remark else speaker


def strip_marks(text: str) -> str:
    """Return the words of a text in one line, with only the marks that names have."""
    kept = (each if each in NAME_MARKS or unicodedata.category(each)[0] in "LMN" else " " for each in text)
    return " ".join("".join(kept).split())


def _format_name(name: str, message: MessageRow) -> str:
    """Return the name, or the message's role if the name is blank or itself a role."""
    if not name.isprintable():
        name = " ".join(name.split())
    return name if name and name.lower() not in ROLES else speaker_role(message)


def _format_shared_speaker(message: MessageRow, owner: str) -> str:
    """In a shared memory, "user" would be taken for the one who asks."""
    speaker = format_plain_speaker(message)
    return f"{'someone' if speaker == 'user' else speaker} {_format_shared_owner(owner, message.remark)}"


def add_shared_owner(prefix: str, owner: str | None) -> str:
    """Return the prefix of a piece with its owner, if it is shared. That comes first, where no file's name can forge one."""
    return prefix if owner is None else f"- {_format_shared_owner(owner)} {prefix.removeprefix('- ')}"


def _format_shared_owner(owner: str, remark: str = "") -> str:
    return f"(in {' '.join(owner.split())}{remark and ', '}{remark})"


def format_message_date(message: MessageRow, time_zone: tzinfo = UTC) -> str:
    """Return the day on which a message was said, where it was said."""
    return _format_epoch_day(to_message_local_ms(message, time_zone) // DAY_MS)


def format_message_hour(message: MessageRow, time_zone: tzinfo = UTC) -> str:
    """Return its time of day there; with that clock's offset, if it is not the one of `time_zone`."""
    local_ms = to_message_local_ms(message, time_zone)
    if local_ms == to_local_ms(message.when_ms, time_zone):
        return format_time_of_day(local_ms)
    return f"{format_time_of_day(local_ms)} {format_offset(local_ms - message.when_ms)}"


def format_offset(offset_ms: int) -> str:
    """Return "UTC", "UTC+09:00" or the like."""
    return f"UTC{'+' if offset_ms > 0 else '-'}{format_time_of_day(abs(offset_ms))}" if offset_ms else "UTC"


def label_day_changes(messages: Sequence[MessageRow], time_zone: tzinfo = UTC) -> Mapping[int, str]:
    """Return the dates of the messages that begin a day, by ordinal. None stands within an exchange, as results follow their calls."""
    labels: dict[int, str] = {}
    latest: str | None = None
    follows_answer = False
    for message in messages:
        day, is_assistant = format_message_date(message, time_zone), message.role == "assistant"
        if day != latest and (latest is None or speaker_role(message) == "user" or (is_assistant and follows_answer)):
            labels[message.ordinal] = latest = day
        follows_answer = is_assistant and not _may_call_tools(message)
    return labels


def _may_call_tools(message: MessageRow) -> bool:
    return message.original is not None and ("_call" in message.original or "tool_use" in message.original)


@lru_cache(_TIMESTAMP_CACHE_MAX)
def format_timestamp(at_ms: int) -> str:
    """Return `at_ms` as RFC 3339 in UTC, to the millisecond."""
    seconds, milliseconds = divmod(at_ms % DAY_MS, 1000)
    minutes, seconds = divmod(seconds, 60)
    return f"{_format_utc_date(at_ms)}T{minutes // 60:02}:{minutes % 60:02}:{seconds:02}.{milliseconds:03}Z"


def build_memories_section(
    messages: Sequence[MessageRow],
    time_zone: tzinfo = UTC,
    hours_from_ms: int | None = None,
    *,
    has_references: bool = False,
) -> TextSection:
    """Return the section of the memories, in the order given: one that continues the one above it has no date."""
    lines: list[Line] = []
    earlier: MessageRow | None = None
    for recalled in messages:
        message = _drop_needless_remark(recalled, earlier) if recalled.remark else recalled
        is_continued = earlier is not None and is_continuation(message, earlier, time_zone, hours_from_ms)
        prefix = (
            format_continuation_prefix(message)
            if is_continued
            else format_memory_prefix(message, time_zone, hours_from_ms, has_reference=has_references)
        )
        lines.append((prefix, message.text))
        earlier = message
    return TextSection(MEMORIES_HEADING, lines, any(message.shared_by for message in messages))


def _drop_needless_remark(message: MessageRow, above: MessageRow | None) -> MessageRow:
    """A reply needs none right below the message that it answers."""
    if above is None or (above.session_key, above.message_id) != (message.session_key, read_link(message.original)):
        return message
    return message._replace(remark="")


def build_conversation_section(
    messages: Iterable[MessageRow], gaps: Collection[int] = (), days: Mapping[int, str] = NO_DATE_LABELS
) -> TextSection:
    """Return the section of the conversation, in the order given; before the ordinals `gaps` something is left out.

    `days` has the ordinals of messages that are shown with their day.

    Messages without a text, such as calls of tools alone, have no line.
    """
    lines: list[Line] = []
    gap = ""
    for message in messages:
        gap = GAP_MARKER + LINE_JOINER if message.ordinal in gaps else gap
        if message.text:
            lines.append((gap + format_turn_prefix(message, days.get(message.ordinal)), message.text))
            gap = ""
    return TextSection(CONVERSATION_HEADING, lines)


def join_sections(texts: Iterable[str]) -> str:
    """Join the texts of the sections that are not empty."""
    return SECTION_JOINER.join(filter(None, texts))


def _format_utc_date(when_ms: int) -> str:
    return _format_epoch_day(when_ms // DAY_MS)


@lru_cache(_DATE_CACHE_MAX)
def _format_epoch_day(days: int) -> str:
    return (_EPOCH + timedelta(min(max(days, _FIRST_DAY), _LAST_DAY))).isoformat()
