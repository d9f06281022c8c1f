"""Says beside its speaker which message a short, linked one answers. Pure.

In a channel, "yes" would be read as an answer to the line above it. Only a person's message gets such a remark, since a
model would imitate its own.
"""

from collections.abc import Collection, Sequence
from typing import Final

from engram.chat_formats.links import read_link
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import has_user_text, visible_text
from engram.recall.context.layout.render import format_plain_speaker, strip_marks

SHORT_TOKENS_MAX: Final = 16
"""A longer message mostly says what it is about."""

QUOTE_CHARACTERS: Final = 40

UNKNOWN_PARENT: Final = "answering an earlier message"
PRIVATE_REMARK: Final = "in private"

REPLY_TOKENS: Final = 24
PRIVATE_TOKENS: Final = 3


def read_short_link(message: MessageRow) -> str | None:
    """Return the link of a person's message, if that may mean nothing by itself."""
    if message.original is None or message.tokens > SHORT_TOKENS_MAX or not has_user_text(message):
        return None
    return read_link(message.original)


def estimate_remark(message: MessageRow) -> int:
    """Return about the most tokens that a window may add to a person's message that has no remark yet."""
    if message.remark:
        return 0
    return PRIVATE_TOKENS * bool(message.private and message.name) + REPLY_TOKENS * (
        read_short_link(message) is not None
    )


def describe_reply(reply: MessageRow, parent: MessageRow | None) -> str:
    """Return the remark for a reply; none if its speaker goes on, or addresses the other. The parent's text is quoted."""
    if parent is None:
        return UNKNOWN_PARENT
    if parent.name and (parent.name == reply.name or strip_marks(parent.name).lower() in _split_words(reply.text)):
        return ""
    text = visible_text(parent)
    words = strip_marks(text[:QUOTE_CHARACTERS]).split()
    quote = " ".join(words) if len(text) <= QUOTE_CHARACTERS else " ".join(words[:-1] or words) + "…"
    speaker = format_plain_speaker(parent)
    return f'answering {speaker} "{quote}"' if quote else f"answering {speaker}"


def _split_words(text: str) -> list[str]:
    return [word.strip("@.") for word in strip_marks(text).lower().split()]


def add_remarks(
    conversation: Sequence[MessageRow], earlier_ids: Collection[str], explained: MessageRow | None
) -> list[MessageRow]:
    """Return the messages of a window with their remarks. Only what the window shows anyway is quoted.

    A note says what the `explained` message answers. Another's link counts if it leads into the window, or to one of the `earlier_ids`. The model sees a member's private
    message while it answers others, so it is told which those are.
    """
    remarked = list(conversation)
    positions: dict[str, int] = {}
    for position, message in enumerate(conversation):
        if message.original is not None or message.private:
            link = None if explained is not None and message.ordinal == explained.ordinal else read_short_link(message)
            parent = positions.get(link or "")
            remarks = [PRIVATE_REMARK if message.private and message.name and message.role == "user" else ""]
            if parent is not None and parent != position - 1:
                remarks.append(describe_reply(message, conversation[parent]))
            elif parent is None and link in earlier_ids:
                remarks.append(UNKNOWN_PARENT)
            remarked[position] = message._replace(remark=", ".join(filter(None, remarks)))
        positions[message.message_id] = position
    return remarked
