"""Tells the model the time of day. The note stands before the question, after all that a provider has cached. Pure."""

from collections.abc import Sequence
from datetime import tzinfo
from itertools import pairwise
from typing import Final

from engram.chat_formats.block_copies import TIME_NOTE_START
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import has_user_text, visible_text
from engram.recall.context.layout.render import format_date, format_offset, format_time_of_day, has_hour
from engram.recall.index.session import EPISODE_GAP_MS
from engram.util.time_zones import to_local_ms

PAUSES_MAX: Final = 6
QUOTE_CHARACTERS: Final = 48


def find_messages_before_pauses(conversation: Sequence[MessageRow], hours_from_ms: int) -> list[MessageRow]:
    """Return the latest messages of the user that a pause follows."""
    pairs = pairwise(message for message in conversation if has_hour(message, hours_from_ms) and has_user_text(message))
    return [message for message, later in pairs if later.when_ms - message.when_ms > EPISODE_GAP_MS][-PAUSES_MAX:]


def format_time_note(now_ms: int, earlier: Sequence[MessageRow], time_zone: tzinfo) -> str:
    """Return the time, and that of the `earlier` messages."""
    parts = [TIME_NOTE_START + _format_with_zone(now_ms, time_zone)]
    for message in earlier:
        quote = _quote_beginning(visible_text(message))
        day = format_date(message.when_ms, time_zone)
        other_day = "" if day == format_date(now_ms, time_zone) else f" on {day}"
        parts.append(f'"{quote}" was sent at {format_time_of_day(message.when_ms, time_zone)}{other_day}')
    return "; ".join(parts) + "]"


def format_start_notice(start_ms: int, time_zone: tzinfo) -> str:
    """Return the time for a block that is cached. Early in a chat it saves the note, so that each prompt extends the last."""
    return f"This chat began on {format_date(start_ms, time_zone)} at {_format_with_zone(start_ms, time_zone)}."


def _format_with_zone(at_ms: int, time_zone: tzinfo) -> str:
    """The zone may not be the user's, so it is named."""
    return f"{format_time_of_day(at_ms, time_zone)} {format_offset(to_local_ms(at_ms, time_zone) - at_ms)}"


def _quote_beginning(text: str) -> str:
    """Return its first words in one line. A script without spaces is cut anywhere."""
    words = text[:QUOTE_CHARACTERS].split()
    return " ".join(words) if len(text) <= QUOTE_CHARACTERS else " ".join(words[:-1] or words) + "…"
