"""What a result tells the model besides its lines. Pure."""

from collections.abc import Sequence
from typing import Final

from engram.projections.primary.rows import MessageKey
from engram.recall.context.layout.render import format_reference
from engram.recall.prompt.look_ups.arguments import ANY_SPEAKER, FILE_SPEAKER, LookUp, quote

REFERENCES_MAX: Final = 12
"""So many matches that the model has are named, so that it can check a total."""

NO_ROOM: Final = "There is no room for this result. Answer with what you have."
NO_MORE: Final = "No more matches."
TRY_OTHERS: Final = "Other words or fewer fields may find some."
INCOMPLETE: Final = "Not all of the memory could be searched."
FILES_NOT_SEARCHED: Final = f'Files were not searched: speaker="{FILE_SPEAKER}" does that.'
UNDATED_PASSAGES: Final = "Passages without a date in their name or heading may be of any day."
UNDATED_NOT_LISTED: Final = f'Files without a date are not listed: speaker="{FILE_SPEAKER}" has them.'


def describe_found(amounts: Sequence[str]) -> str:
    """Return the first sentence of a result."""
    return f"Found {' and '.join(amounts)}."


def format_amount(count: int | None, noun: str) -> str:
    """Return "3 passages" or the like; None stands for more than can be counted."""
    if count is None:
        return f"too many {noun}s to count"
    if count > 1:
        return f"{count} {noun}s"
    return f"{count or 'no'} {noun}"


def describe_messages(count: int | None, look_up: LookUp, *, has_shared: bool) -> str:
    """Return their number, and the filter that a list has by default."""
    if not look_up.is_list:
        return format_amount(count, "matching message")
    if look_up.speaker:
        return format_amount(count, "message")
    speakers = "the user and of other people" if has_shared else "the user"
    return f'{format_amount(count, "message")} of {speakers} (speaker="{ANY_SPEAKER}" has all)'


def describe_shown(keys: Sequence[MessageKey], look_up: LookUp) -> str:
    """Return the note on the matches that the model has."""
    note = f"Not repeated: {len(keys)} of the messages, which you have above"
    if not look_up.exact or len(keys) > REFERENCES_MAX:
        return f"{note}."
    return f"{note} ({' '.join(map(format_reference, sorted(keys)))})."


def describe_more(count: int | None, offset: int, look_up: LookUp) -> str:
    """Return the note on the messages that have no room."""
    amount = "More" if count is None else f"{count} more"
    return f"{amount}{_locate_more(look_up)}: repeat the call with offset={offset}."


def _locate_more(look_up: LookUp) -> str:
    if look_up.query:
        return ""
    if look_up.is_overview:
        return " (the lines above are a sample of the whole period)"
    return " after these" if look_up.is_oldest_first else " before these"


def describe_more_passages(offset: int, look_up: LookUp) -> str:
    """Return the note on the passages that have no room."""
    speaker = "" if look_up.is_only_for_files else f'speaker="{FILE_SPEAKER}", '
    return f"More passages: repeat the call with {speaker}offset={offset}."


def describe_unknown_speaker(speaker: str) -> str:
    """Return the note on a name that nobody has."""
    return f"No speaker is called {quote(speaker)}. Leave speaker empty."


def describe_message_read(key: MessageKey, time: str) -> str:
    """Return the first sentence for a message that is read."""
    return f'Found {format_reference(key)}, said at {time}. read="#{key[0]}:*" has its whole chat.'


def describe_part(text: str, start: int, end: int) -> str:
    """Return what the model is told after a part of a message."""
    if start >= len(text):
        return f"The message has only {len(text)} characters. Use offset=0."
    if end < len(text):
        return f"{len(text) - end} more characters: repeat the call with offset={end}."
    return "That is the rest of the message." if start else "The message that you asked for is complete."


def describe_missing(reference: str) -> str:
    """Return the result for a reference to nothing, or to something that is withheld."""
    return f"There is no text at {quote(reference)}. Copy a line's reference, or leave read empty and search."
