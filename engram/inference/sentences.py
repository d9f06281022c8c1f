"""The sentences of a conversation, each with its terms, and with a weight by its form.

A question and the few words that answer it count as one: neither says much without the other.
"""

import math
import re
from collections.abc import Callable, Collection, Sequence
from itertools import accumulate, chain
from statistics import median
from typing import Final, NamedTuple
from zlib import crc32

from engram.inference import word_classes
from engram.inference.chunking import split
from engram.inference.code_fences import FENCE
from engram.inference.summarizer import TranscriptLine
from engram.inference.tool_steps import Kind, kinds_of

SENTENCE_BYTES_MAX = 300
"""Longer sentences are cut there: pasted text, or text without full stops."""

MESSAGE_CHARACTERS_MAX = 16_384
"""Read of each message: the beginning of a pasted document describes it."""

TERMS_MIN = 2
"""A sentence with fewer content words is a greeting or a thank-you, unless it states a decision."""

ANSWER_TERMS_MAX: Final = 2
"""An answer with more content words is understood without its question."""

LECTURE_SENTENCES: Final = 4
"""An assistant's message with at least this many sentences is general advice, which can be asked for again, rather than news."""

REPORT_SENTENCES: Final = 8
"""A report with more sentences has details and advice, too: each weighs less."""

FINDING_FACTOR: Final = 2
"""A sentence before a tool call reports a finding if it is this many times as long as the median announcement of a call."""

REMARK_WEIGHT: Final = 0.4
"""Weight of shorter sentences before a tool call, except the last: they comment on the previous result."""

STEP_WEIGHT: Final = 0.12
"""Of a tool's result, and of the sentence that announces a call."""

LINE_BYTES = 12
"""About what a speaker and a day take up."""

Terms = Callable[[str], Collection[int]]
"""Returns the content words of a text as numbers; all forms of a word have the same number."""

_QUESTION = re.compile(r"[?？؟]['\")\]*]*\Z")  # noqa: RUF001 - the question marks of other scripts
_MONEY = re.compile(
    r"[$€£¥₹]\s?\d|\d\s?(?:[$€£¥₹]|(?:euros?|dollars?|pounds?|francs?|kronor|złotych|zł|рублей|usd|eur|chf|gbp)\b)",
    re.IGNORECASE,
)
"""An amount of money: a sentence with one is mostly a commitment, and weighs more."""
_MARKUP = re.compile(r"[#`|*>-]")
_NO_ENDS = r"[A-Z] \d \d\d Dr Hr Mr Ms Nr Sr St Dhr Mme Mrs Sig Sra Prof"
"""A full stop after one of them ends no sentence: "Dr. Okafor", "21. März"."""

_short = "".join(rf"(?<!\b{word}\.)" for word in _NO_ENDS.split())
_SENTENCE_END = re.compile(rf"(?<=[.!?…]){_short}['\")\]*]*\s+(?=[^\s\da-z])|(?<=[。！？])")  # noqa: RUF001 - full-width marks end sentences too


class Sentence(NamedTuple):
    """A sentence that may be chosen."""

    message: int
    """Index of its message."""
    place: int
    """Position among the sentences of its message."""
    text: str
    topic: frozenset[int]
    """Its terms without numbers."""
    terms: frozenset[int]
    """All of them, those of the answer too."""
    weight: float
    """How important it is by its form, apart from its words."""
    size: int
    """Bytes that it takes up in a summary, with its answer."""
    is_step: bool
    """Whether it is a tool's, or only announces a call."""
    answer: "Sentence | None" = None

    @property
    def parts(self) -> "tuple[Sentence, ...]":
        """The sentence, and its answer."""
        return (self,) if self.answer is None else (self, self.answer)


def sentences_of(text: str) -> list[str]:
    """Return the sentences of a message in order, each on one line."""
    found = chain.from_iterable(map(_SENTENCE_END.split, text[:MESSAGE_CHARACTERS_MAX].split("\n")))
    return [" ".join(whole.split()) for whole in found if whole and not whole.isspace()]


def read(messages: Sequence[TranscriptLine], terms: Terms) -> list[Sentence]:
    """Return the sentences of a conversation in order."""
    found: list[Sentence] = []
    kinds = kinds_of(messages)
    texts_of = [sentences_of(said.text) for said in messages]
    announced = [len(texts[-1]) for texts, kind in zip(texts_of, kinds, strict=True) if texts and kind == "call"]
    finding_characters = FINDING_FACTOR * median(announced or [0])
    for message, (said, kind, texts) in enumerate(zip(messages, kinds, texts_of, strict=True)):
        weights = _weights(said, kind, texts, finding_characters)
        sentences = [_sentence(message, place, said, text, weights[place], terms) for place, text in enumerate(texts)]
        if found and sentences and _needs_question(sentences[0], found[-1], messages):
            found[-1] = _answered(found[-1], sentences.pop(0))
        found += sentences
    return found


def _weights(said: TranscriptLine, kind: Kind, texts: Sequence[str], finding_characters: float) -> list[float | None]:
    """Return the weight of each sentence of a message by where it stands; None for a step."""
    if kind == "result" or not texts:
        return [None] * len(texts)
    if kind == "talk":
        return [_news(said, len(texts))] * len(texts)
    # What work has brought cannot be had again by asking. Its code is in the files.
    news = min(1.0, math.sqrt(REPORT_SENTENCES / len(texts)))
    weights: list[float | None] = []
    for place, fences in enumerate(accumulate(text.count(FENCE) for text in texts)):
        if fences % 2:
            weights.append(None)
        elif kind == "report" or len(texts[place]) >= finding_characters:
            weights.append(news)
        else:
            weights.append(None if place == len(texts) - 1 else REMARK_WEIGHT * news)
    return weights


def _news(said: TranscriptLine, sentences: int) -> float:
    """Return a message's weight: less if an assistant could say it again. The numbers here and below were tuned on conversations."""
    if said.role == "user":
        return 1.0
    if said.role == "assistant":
        return 0.65 if sentences < LECTURE_SENTENCES else 0.3
    return 0.25


def _sentence(message: int, place: int, said: TranscriptLine, whole: str, news: float | None, terms: Terms) -> Sentence:
    text = _shortened(whole)
    told = word_classes.read(text)
    topic = frozenset(terms(told.topic))
    found = topic.union(crc32(number.encode()) for number in told.numbers) if told.numbers else topic
    asks = _QUESTION.search(text) is not None
    settles = not asks and ("duty" in told.senses or "decision" in told.senses)
    factors = (
        (place == 0, 1.6),
        (len(found) < TERMS_MIN and not settles, 0.2),
        (asks and said.role == "assistant", 0.5),
        ("self" in told.senses and said.role == "user", 1.6),
        (settles, 2.3 if told.numbers and "duty" in told.senses else 1.5),
        (told.numbers, 1.6),
        (told.numbers and _MONEY.search(text), 1.5),
        (_has_name(text), 1.15),
        (_MARKUP.match(text), 0.5),
    )
    weight = math.prod((factor for holds, factor in factors if holds), start=STEP_WEIGHT if news is None else news)
    return Sentence(message, place, text, topic, found, weight, len(text.encode()) + LINE_BYTES, news is None)


def _needs_question(sentence: Sentence, before: Sentence, messages: Sequence[TranscriptLine]) -> bool:
    """Return whether a message's first sentence only answers the one before it."""
    return (
        len(sentence.terms) <= ANSWER_TERMS_MAX
        and before.answer is None
        and not (before.is_step or sentence.is_step)
        and _QUESTION.search(before.text) is not None
        and _QUESTION.search(sentence.text) is None
        and messages[before.message].speaker != messages[sentence.message].speaker
    )


def _answered(question: Sentence, answer: Sentence) -> Sentence:
    return question._replace(
        terms=question.terms | answer.terms,
        weight=max(question.weight, answer.weight),
        size=question.size + answer.size,
        answer=answer,
    )


def _has_name(sentence: str) -> bool:
    """Return whether a word inside the sentence begins with a capital; "I'm" is none."""
    return any(word[0].isupper() and word[1:3].isalpha() for word in sentence.split()[1:])


def _shortened(sentence: str) -> str:
    if len(sentence) * 4 <= SENTENCE_BYTES_MAX or len(sentence.encode()) <= SENTENCE_BYTES_MAX:
        return sentence
    first = split(sentence, SENTENCE_BYTES_MAX)[0]
    return sentence[first.start : first.end].rstrip() + "…"
