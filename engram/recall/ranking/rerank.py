"""A reranker reads the first hits once more, together with the query, and lifts those that answer it.

It is a model that looks at both at once, and so sees what neither words nor vectors show; but it takes a hundred milliseconds for ten texts.
Of a long text it reads the part with most of the query's rare words. Its mark is added to our own score, since alone it ranks no
better than we do.
"""

import asyncio
import logging
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final, Protocol

from engram.errors import UnavailableError
from engram.events import Role
from engram.inference.chunking import split
from engram.projections.primary.rows import MessageRow
from engram.recall.text.date_parsing import local_ms
from engram.recall.text.query_cues import NAME_CHARS_MAX, asks_assistant, name_before
from engram.recall.text.terms import MONTHS, counted, words

HITS: Final = 10
"""So many of the first hits are read."""

WEIGHT: Final = 0.3
ASSISTANT_SHARE: Final = 0.5
"""Of the lift of an assistant's message, unless the query asks what the assistant said: whatever it says reads like an answer."""

LOGIT_MIN: Final = -4.0
"""Lower marks all say that this is no answer; how low says nothing."""

PASSAGE_BYTES: Final = 240
"""Some 55 tokens of English."""

TEXT_CHARACTERS_MAX: Final = 32 * 1024
"""The passage is looked for in so much of a text."""

TIMEOUT_S: Final = 2.0

_THIRD_PERSON: Final = {"I": "", "me": "", "my": "'s", "My": "'s", "I'm": " is", "I've": " has"}
"""What follows the speaker's name in place of each word."""

_first_person = re.compile(r"\b(?:I'm|I've|I|me|[Mm]y)\b")
_log = logging.getLogger(__name__)


class Reranker(Protocol):
    """Compares a query with texts."""

    async def logits(self, query: str, texts: Sequence[str]) -> Sequence[float]:
        """Return for each text how well it answers the query: above 0 if it rather does.

        Raises:
            UnavailableError: Not now.
        """

    def close(self) -> None:
        """Start nothing more. Does not wait."""


async def lifts(
    reranker: Reranker, query: str, messages: Sequence[MessageRow], weights: Mapping[int, float]
) -> Sequence[float] | None:
    """Return what the reranker adds to the score of each hit, 0 or more; None if it does not answer in time.

    `weights` are those of the query's terms.
    """
    try:
        async with asyncio.timeout(TIMEOUT_S):
            passages = await asyncio.to_thread(lambda: [as_read(message, weights) for message in messages])
            marks = await reranker.logits(query, passages)
    except (UnavailableError, TimeoutError):
        _log.warning("the reranker has too much to do: hits stay in their order", extra={"limit_s": TIMEOUT_S})
        return None
    return [lift(mark, query, message.role) for mark, message in zip(marks, messages, strict=True)]


def lift(mark: float, query: str, role: Role) -> float:
    """Return what a mark of the reranker adds to the score of a message.

    Marks are rounded, as processors differ in the last digits, and all nodes should give one order.
    """
    share = ASSISTANT_SHARE if role == "assistant" and not asks_assistant(query) else 1.0
    return round(share * WEIGHT * (max(round(mark, 1), LOGIT_MIN) - LOGIT_MIN), 6)


def as_read(message: MessageRow, weights: Mapping[int, float]) -> str:
    """Return what the reranker reads of a message.

    A question about somebody names that person, and often asks when. So what is said under a name gets its day, and the name in place of
    "I": the model has learned from encyclopedias, not from talk.
    """
    name = message.name or name_before(message.text)
    if not name:
        return passage(message.text, weights)
    said = passage(message.text if message.name else message.text.removeprefix(name).lstrip(": "), weights)
    name, day = name[:NAME_CHARS_MAX], ""
    with suppress(OverflowError, ValueError, OSError):  # a time that no calendar holds
        when = datetime.fromtimestamp(local_ms(message) / 1000, UTC)
        day = f"{when.day} {MONTHS[when.month - 1].capitalize()} {when.year}, "
    return f"{day}{name}: {_first_person.sub(lambda word: name + _THIRD_PERSON[word[0]], said)}"


def passage(text: str, weights: Mapping[int, float]) -> str:
    """Return the part of a text with most of the terms in `weights`; the first one of equals."""
    if len(text.encode()) <= PASSAGE_BYTES:
        return text
    parts = [text[start:end] for start, end in split(text[:TEXT_CHARACTERS_MAX], PASSAGE_BYTES)]
    return max(parts, key=lambda part: sum(weights.get(term, 0.0) for term in counted(words(part), ()).counts))
