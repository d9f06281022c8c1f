"""Pure functions that derive a session's title and preview from its messages."""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from engram.events import MetadataValue, Role
from engram.inference.secret_detection import TYPED_CHARACTERS_MAX, find_secrets, names_secret
from engram.observability.analysis_failures import log_analysis_failure
from engram.projections.primary.recent_activity import FirstAndLastMessages
from engram.projections.primary.rows import MessageRow, SessionRow
from engram.recall.text.masking import mask_codes, mask_secrets
from engram.recall.text.pleas import is_off_the_record
from engram.recall.text.small_talk import is_small_talk

TITLE_CHARACTERS_MAX: Final = 90
PREVIEW_CHARACTERS_MAX: Final = 200

SCANNED_CHARACTERS_MAX: Final = 2_000
"""How much of a message is read: no title needs more."""

_WHITESPACE = re.compile(r"\s+")
_GREETING = re.compile(r"(hi|hello|hey|good morning|ok|okay|thanks)\b[^.!?:,]{0,12}[.!?:,]\s+(?=\S)", re.IGNORECASE)
_WORD = re.compile(r"[^\W\d_]+(?=[\s,;!?.]|$)")
_SENTENCE = re.compile(r".{12,90}?[.!?](?=\s|$)")


def build_session_title(session: SessionRow, ends: FirstAndLastMessages) -> str | None:
    """Return the title that a client set, else the user's first sentence; None if no message has one to show."""
    opening = next((message for message in ends.first if message.role == "user" and message.text), None)
    opening = opening or next((message for message in ends.first if message.text), None)
    client_title = _title_from_label(session.metadata.get("title")) or (
        opening and _title_from_label(opening.metadata.get("title"))
    )
    if client_title or opening is None:
        return client_title
    try:
        return _derive_title(ends.first, opening.role)
    except Exception as error:  # noqa: BLE001 - one text must not break the list of sessions
        log_analysis_failure("the session gets no title", error, session_id=session.session_id)
        return None


def _derive_title(messages: Sequence[MessageRow], role: Role) -> str | None:
    greeting = None
    for text in _iter_title_texts(messages, role):
        if not is_small_talk(text):
            return first_sentence(text)
        greeting = greeting or first_sentence(text)
    return greeting


def _iter_title_texts(messages: Sequence[MessageRow], role: Role) -> Iterator[str]:
    """Yield the beginnings of a role's messages, without what is private or secret: others see a list of chats, too."""
    previous = ""
    for message in messages:
        text = message.text.lstrip()[:TYPED_CHARACTERS_MAX]
        is_private = message.private or is_off_the_record(text)
        # The answer to "What is your password?" has no label by which it could be masked.
        if text and message.role == role and not is_private and not names_secret(previous, in_doubt=False):
            secrets = list(find_secrets(text))
            if not secrets:
                yield text
            elif all(secret in text for secret in secrets):
                yield mask_codes(mask_secrets(text, secrets), by_shape=True)  # one label may stand for several values
        previous = "" if message.role == "system" else message.text


def last_text_message(ends: FirstAndLastMessages) -> MessageRow | None:
    """Return the latest message that has text; a tool call has none."""
    return next((message for message in ends.last if message.text), None)


def shorten_text(text: str, characters_max: int) -> str:
    """Return a text in one line, cut off between words."""
    line = _WHITESPACE.sub(" ", text[: SCANNED_CHARACTERS_MAX + characters_max]).strip()
    if len(line) <= characters_max:
        return line
    return re.sub(r"\s\S*$", "", line[: characters_max - 1]) + "…"


def first_sentence(text: str) -> str:
    """Return the first sentence that is more than a greeting, without its full stop."""
    line = _WHITESPACE.sub(" ", text[:SCANNED_CHARACTERS_MAX]).strip()
    line = _GREETING.sub("", line, count=1) if _GREETING.match(line) else line
    sentence = _SENTENCE.match(line)
    title = shorten_text(line if sentence is None else sentence.group(), TITLE_CHARACTERS_MAX)
    if _WORD.match(title):  # a name of a function stays as it is
        title = title[0].upper() + title[1:]
    return title.removesuffix(".")


def _title_from_label(label: MetadataValue | Sequence[MetadataValue] | None) -> str | None:
    return shorten_text(label, TITLE_CHARACTERS_MAX) or None if isinstance(label, str) else None
