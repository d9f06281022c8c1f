"""What stays of a named chat before its cut: the user's first message, and the app's latest ones.

An agent that writes its commands as text looks like any chat, and these are its task and its orders.
"""

from collections.abc import Sequence
from typing import Final

from engram.projections.primary.rows import MessageRow, SessionRow
from engram.projections.primary.turns import list_requests, list_system_messages
from engram.recall.context.conversation_reader import MessageReads
from engram.recall.prompt.chat.chat import LABEL_TOKENS, Chat, Pin, Pins
from engram.recall.prompt.steps.outlines import Outliner

TASK_SHARE_MAX: Final = 1 / 2
SYSTEM_SHARE_MAX: Final = 1 / 12
"""Of the room."""

EARLIER_SYSTEM_MESSAGES_MAX: Final = 16
"""So many are read from before the chat's history."""


async def read_pin_candidates(reads: MessageReads, session: SessionRow, chat: Chat) -> list[MessageRow]:
    """Return the first request, and the system messages that are not part of the opening.

    The first request is left out if it is private to another speaker.
    """
    end = chat.messages[-1].ordinal
    requests = await reads.find_ordinals(session, end, list_requests)
    system = await reads.find_ordinals(session, chat.messages[0].ordinal, list_system_messages)
    task = [each for each in requests[:1] if each not in chat.hidden.of_others]
    ordinals = [*task, *(each for each in system[-EARLIER_SYSTEM_MESSAGES_MAX:] if each >= chat.opening_end)]
    earlier = await reads.messages_at([(session.session_key, each) for each in ordinals])
    return [*earlier, *(message for message in chat.messages if message.role == "system" and message.text)]


def choose_pins(chat: Chat, candidates: Sequence[MessageRow], outliner: Outliner) -> Pins:
    """Return the pins; none if the last turn is whole only without them."""
    pins = [Pin(each, outliner.count(each) + 2 * LABEL_TOKENS) for each in candidates]
    task = [pin for pin in pins if pin.message.role == "user" and pin.tokens <= chat.room * TASK_SHARE_MAX]
    system = [pin for pin in pins if pin.message.role == "system"]
    system_max = int(chat.room * SYSTEM_SHARE_MAX)
    chosen = Pins(task, system, min(sum(pin.tokens for pin in system if pin.tokens <= system_max), system_max))
    free_tokens = chat.room - chat.tokens_from[chat.turn_starts[-1]]
    return Pins() if 0 <= free_tokens < chosen.tokens else chosen
