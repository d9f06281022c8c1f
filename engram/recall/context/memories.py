"""Turns selected messages into memories once their texts are read: drops uninformative ones, and cuts long ones to a passage. Pure."""

from collections.abc import Callable, Sequence
from typing import Final

from msgspec.structs import replace

from engram.recall.context.inputs import identity
from engram.recall.context.passage_extraction import PassageFinder
from engram.recall.ranking.timeline import MessageKey
from engram.recall.search_types import Hit
from engram.recall.text.query_cues import asks
from engram.recall.text.small_talk import is_small_talk, needs_previous_turns, specificity

ACKNOWLEDGEMENT_MAX: Final = 7.0
"""An answer that is less specific than this and has no digit only acknowledges, unless something was asked: "Noted.", "Good to know!"."""

OPEN_QUESTION_MAX: Final = 1.5
"""An assistant's question that is less specific explains no reply: "How can I help?"."""

OFFERED_BUDGETS: Final = 1.5
"""Once the memories would fill the budget this many times, further long ones are left out: they would not fit, and cutting takes time."""


def memories_of(
    hits: Sequence[Hit], question: str, max_tokens: int, count: Callable[[str], int]
) -> tuple[list[Hit], list[Hit]]:
    """Return the hits that are offered as memories, in their order, and the uninformative matches."""
    by_key = {identity(hit.message): hit for hit in hits}
    empty = [hit for hit in hits if _says_nothing(hit, by_key.get((hit.message.session_key, hit.message.ordinal - 1)))]
    kept = by_key.keys() - map(identity, (hit.message for hit in empty)) - _before_last_subject(hits)
    finder = PassageFinder(question)
    memories: list[Hit] = []
    room = OFFERED_BUDGETS * max_tokens
    for hit in hits:
        if identity(hit.message) not in kept or not (hit.anchor is None or hit.anchor in kept):
            continue
        if hit.characters_max is None:  # in the conversation
            memories.append(hit)
        elif room > 0 or len(hit.message.text) <= hit.characters_max:
            memories.append(_cut(hit, hit.characters_max, finder, count))
            room -= memories[-1].message.tokens
    return memories, [hit for hit in empty if hit.reason == "match"]


def _cut(hit: Hit, characters_max: int, finder: PassageFinder, count: Callable[[str], int]) -> Hit:
    if len(hit.message.text) <= characters_max:
        return hit
    text = finder.passage(hit.message.text, characters_max)
    message = hit.message._replace(text=text, tokens=count(text))
    return replace(hit, message=message, left_out_tokens=max(hit.message.tokens - message.tokens, 1))


def _says_nothing(hit: Hit, previous: Hit | None) -> bool:
    """Return whether a memory is a pleasantry or an acknowledgement; `previous` is the message before it, if that is selected."""
    text = hit.message.text
    if hit.characters_max is None:
        return False
    if hit.reason == "request":
        return hit.message.role == "assistant" and specificity(text) < OPEN_QUESTION_MAX
    if hit.message.role != "assistant":
        return hit.reason not in {"match", "previous_conversation"} and is_small_talk(text)
    if specificity(text) >= ACKNOWLEDGEMENT_MAX or any(map(str.isdigit, text)):
        return False
    return hit.reason != "previous_conversation" and (previous is None or not asks(previous.message.text))


def _before_last_subject(hits: Sequence[Hit]) -> set[MessageKey]:
    """Return the keys of the previous conversation's requests that are small talk, or older than the last one with a subject."""
    dropped: set[MessageKey] = set()
    has_subject = False
    for hit in hits:  # these come latest first
        if hit.reason == "previous_conversation" and hit.anchor is None:
            if has_subject or is_small_talk(hit.message.text):
                dropped.add(identity(hit.message))
            else:
                has_subject = not needs_previous_turns(hit.message.text)
    return dropped
