"""Reranking: a model reads the first hits together with the query, and lifts those that answer it.

Reading both at once, it sees what neither words nor vectors show; but it takes a hundred milliseconds for ten texts. Of a long text it reads
the part with most of the query's rare words. Its logit is added to our own score, since alone it ranks no better than that score does.
"""

import asyncio
import logging
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import timedelta
from typing import Final, Protocol

from engram.errors import UnavailableError
from engram.events import Role
from engram.inference.chunking import split_text
from engram.projections.primary.rows import MessageRow
from engram.recall.text.query_cues import NAME_CHARS_MAX, asks_about_assistant, extract_speaker_prefix
from engram.recall.text.terms import MONTHS, count_terms, split_words
from engram.recall.text.times.offsets import to_stamped_ms
from engram.util.clock import EPOCH

RERANKED_HITS: Final = 10
"""This many of the first hits are reranked."""

WEIGHT: Final = 0.3
ASSISTANT_SHARE: Final = 0.5
"""Share of the lift that an assistant's message gets, unless the query asks what the assistant said: all of them read like answers."""

LOGIT_MIN: Final = -4.0
"""Lower logits all mean that the text is no answer; their differences carry no information."""

PASSAGE_BYTES: Final = 240
"""Some 55 tokens of English."""

TEXT_CHARACTERS_MAX: Final = 32 * 1024
"""The passage is looked for in so much of a text."""

TIMEOUT_S: Final = 2.0
"""If the reranker takes longer, or has too many searches to read, the hits keep their order."""

_THIRD_PERSON: Final = {"I": "", "me": "", "my": "'s", "My": "'s", "I'm": " is", "I've": " has"}
"""What follows the speaker's name in place of each word."""

_first_person = re.compile(r"\b(?:I'm|I've|I|me|[Mm]y)\b")
_log = logging.getLogger(__name__)


class Reranker(Protocol):
    """Compares a query with texts."""

    async def logits(self, query: str, texts: Sequence[str]) -> Sequence[float]:
        """Return for each text how well it answers the query: above 0 if it probably does.

        Raises:
            UnavailableError: The reranker is temporarily unavailable.
        """

    def close(self) -> None:
        """Accept no more work. Does not wait."""


async def compute_rerank_lifts(
    reranker: Reranker, query: str, messages: Sequence[MessageRow], weights: Mapping[int, float]
) -> Sequence[float] | None:
    """Return what the reranker adds to the score of each hit, 0 or more; None if it does not respond in time.

    `weights` are those of the query's terms.
    """
    logits = await request_logits(reranker, query, lambda: [format_reranker_input(each, weights) for each in messages])
    if logits is None:
        return None
    return [logit_to_lift(logit, query, message.role) for logit, message in zip(logits, messages, strict=True)]


async def request_logits(
    reranker: Reranker, query: str, build_passages: Callable[[], Sequence[str]]
) -> Sequence[float] | None:
    """Return the logits of the passages, which are built in a thread; None if the reranker does not respond in time."""
    try:
        async with asyncio.timeout(TIMEOUT_S):
            return await reranker.logits(query, await asyncio.to_thread(build_passages))
    except UnavailableError, TimeoutError:
        _log.warning("the reranker is overloaded: hits keep their order", extra={"limit_s": TIMEOUT_S})
        return None


def logit_to_lift(logit: float, query: str, role: Role) -> float:
    """Return what a logit of the reranker adds to the score of a message.

    Logits are rounded, as processors differ in the last digits, and all nodes should give the same order.
    """
    share = ASSISTANT_SHARE if role == "assistant" and not asks_about_assistant(query) else 1.0
    return round(share * WEIGHT * (max(round(logit, 1), LOGIT_MIN) - LOGIT_MIN), 6)


def format_reranker_input(message: MessageRow, weights: Mapping[int, float]) -> str:
    """Return the text of a message as the reranker gets it.

    A question about somebody names that person, and often asks when. So a message with a speaker's name gets its date, and the name in place
    of "I": the model was trained on encyclopedias, not on conversations.
    """
    name = message.name or extract_speaker_prefix(message.text)
    if not name:
        return select_best_passage(message.text, weights)
    text = select_best_passage(message.text if message.name else message.text.removeprefix(name).lstrip(": "), weights)
    name, day = name[:NAME_CHARS_MAX], ""
    with suppress(OverflowError, ValueError):  # a time that no calendar holds
        when = EPOCH + timedelta(milliseconds=to_stamped_ms(message))
        day = f"{when.day} {MONTHS[when.month - 1].capitalize()} {when.year}, "
    return f"{day}{name}: {_first_person.sub(lambda word: name + _THIRD_PERSON[word[0]], text)}"


def select_best_passage(text: str, weights: Mapping[int, float]) -> str:
    """Return the part of a text with most of the terms in `weights`; the first one of equals."""
    if len(text.encode()) <= PASSAGE_BYTES:
        return text
    parts = [text[start:end] for start, end in split_text(text[:TEXT_CHARACTERS_MAX], PASSAGE_BYTES)]
    return max(
        parts, key=lambda part: sum(weights.get(term, 0.0) for term in count_terms(split_words(part), ()).counts)
    )
