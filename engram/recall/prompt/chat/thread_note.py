"""Tells the model which message the question answers, however old that is. Pure.

The note stands before the question, after all that a provider has cached, and counts as a part of the question. To
reply to a message is to ask for it, so the parent is quoted as it was said. The rest of the thread is not asked for.
"""

from datetime import tzinfo
from typing import Final

from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import visible_text
from engram.projections.primary.threads import Thread
from engram.recall.context.admission.secrets import list_secrets
from engram.recall.context.layout.render import format_memory_prefix, indent_continuation_lines
from engram.recall.context.layout.truncation import shorten_text
from engram.recall.context.request import PrivateMode
from engram.recall.text.call_text import describe_message
from engram.recall.text.masking import mask_codes, mask_secrets

PARENT_HEADING: Final = "[The next message replies to this one:]"
ANCESTORS_HEADING: Final = "[Earlier in the thread of the next message:]"
SIBLING_HEADING: Final = "[The latest reply to it before the next message:]"

PRIVATE_TEXT: Final = "[… a private message …]"
NO_TEXT: Final = "[… a message without text …]"

PARENT_SHARE: Final = 1 / 8
OTHER_SHARE: Final = 1 / 40
"""Of the budget, for the text of each."""


def admit_thread(thread: Thread, private: PrivateMode, *, mask_by_shape: bool) -> Thread:
    """Return a thread with the texts that may be shown."""

    def mask(message: MessageRow) -> MessageRow:
        text = visible_text(message)
        text = mask_codes(mask_secrets(text, list_secrets(text)), by_shape=mask_by_shape)
        return message._replace(text=text, original=None)

    is_withheld = thread.is_private and private == "never"
    text = PRIVATE_TEXT if is_withheld else describe_message(thread.parent) or NO_TEXT
    return thread._replace(
        parent=thread.parent._replace(text=text),
        ancestors=list(map(mask, thread.ancestors)),
        sibling=None if thread.sibling is None else mask(thread.sibling),
    )


def format_thread_note(thread: Thread, max_tokens: int, time_zone: tzinfo, tokens: TokenCounter) -> str:
    """Return the note. A long text keeps its beginning and its end, with a mark between them."""

    def quote(message: MessageRow, share: float) -> str:
        text, tokens_max = message.text, int(max_tokens * share)
        if (count := tokens.count(text)) > tokens_max:
            text = shorten_text(text, count, tokens_max, tokens.count).text
        return format_memory_prefix(message, time_zone) + indent_continuation_lines(text)

    lines = [PARENT_HEADING, quote(thread.parent, PARENT_SHARE)]
    if thread.ancestors:
        lines[:0] = ANCESTORS_HEADING, *(quote(each, OTHER_SHARE) for each in thread.ancestors)
    if thread.sibling is not None:
        lines += SIBLING_HEADING, quote(thread.sibling, OTHER_SHARE)
    return "\n".join(lines)
