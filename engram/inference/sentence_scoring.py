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
from engram.inference.chunking import split_text
from engram.inference.code_fences import FENCE
from engram.inference.summarizer import TranscriptLine
from engram.inference.tool_steps import StepKind, classify_messages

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

type TermExtractor = Callable[[str], Collection[int]]
"""Returns the content words of a text as numbers; all forms of a word have the same number."""

_QUESTION = re.compile(r"[?？؟]['\")\]*]*\Z")  # noqa: RUF001 - the question marks of other scripts
_MONEY = re.compile(
    r"[$€£¥₹]\s?\d|\d\s?(?:[$€£¥₹]|(?:euros?|dollars?|pounds?|francs?|kronor|złotych|zł|рублей|usd|eur|chf|gbp)\b)",
    re.IGNORECASE,
)
"""An amount of money: a sentence with one is mostly a commitment, and weighs more."""
_MARKUP = re.compile(r"[#`|*>-]")
_ABBREVIATIONS = r"[A-Z] \d \d\d Dr Hr Mr Ms Nr Sr St Dhr Mme Mrs Sig Sra Prof"
"""A full stop after one of them ends no sentence: "Dr. Okafor", "21. März"."""

_not_abbreviation = "".join(rf"(?<!\b{word}\.)" for word in _ABBREVIATIONS.split())
_SENTENCE_END = re.compile(rf"(?<=[.!?…]){_not_abbreviation}['\")\]*]*\s+(?=[^\s\da-z])|(?<=[。！？])")  # noqa: RUF001 - full-width marks end sentences too


class Sentence(NamedTuple):
    """A sentence that may be chosen."""

    message_index: int
    """Index of its message."""
    position: int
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
    answer: Sentence | None = None

    @property
    def parts(self) -> tuple[Sentence, ...]:
        """The sentence, and its answer."""
        return (self,) if self.answer is None else (self, self.answer)


def split_sentences(text: str) -> list[str]:
    """Return the sentences of a message in order, each on one line."""
    pieces = chain.from_iterable(map(_SENTENCE_END.split, text[:MESSAGE_CHARACTERS_MAX].split("\n")))
    return [" ".join(piece.split()) for piece in pieces if piece and not piece.isspace()]


def extract_sentences(messages: Sequence[TranscriptLine], terms: TermExtractor) -> list[Sentence]:
    """Return the sentences of a conversation in order."""
    all_sentences: list[Sentence] = []
    kinds = classify_messages(messages)
    texts_per_message = [split_sentences(message.text) for message in messages]
    announcement_lengths = [
        len(texts[-1]) for texts, kind in zip(texts_per_message, kinds, strict=True) if texts and kind == "call"
    ]
    finding_characters = FINDING_FACTOR * median(announcement_lengths or [0])
    for message_index, (message, kind, texts) in enumerate(zip(messages, kinds, texts_per_message, strict=True)):
        weights = _position_weights(message, kind, texts, finding_characters)
        sentences = [
            _score_sentence(message_index, position, message, text, weights[position], terms)
            for position, text in enumerate(texts)
        ]
        if all_sentences and sentences and _needs_question(sentences[0], all_sentences[-1], messages):
            all_sentences[-1] = _merge_question_and_answer(all_sentences[-1], sentences.pop(0))
        all_sentences += sentences
    return all_sentences


def _position_weights(
    message: TranscriptLine, kind: StepKind, texts: Sequence[str], finding_characters: float
) -> list[float | None]:
    """Return the weight of each sentence of a message by where it stands; None for a step."""
    if kind == "result" or not texts:
        return [None] * len(texts)
    if kind == "talk":
        return [_message_weight(message, len(texts))] * len(texts)
    # What work has brought cannot be had again by asking. Its code is in the files.
    base_weight = min(1.0, math.sqrt(REPORT_SENTENCES / len(texts)))
    weights: list[float | None] = []
    for position, fences in enumerate(accumulate(text.count(FENCE) for text in texts)):
        if fences % 2:
            weights.append(None)
        elif kind == "report" or len(texts[position]) >= finding_characters:
            weights.append(base_weight)
        else:
            weights.append(None if position == len(texts) - 1 else REMARK_WEIGHT * base_weight)
    return weights


def _message_weight(message: TranscriptLine, sentences: int) -> float:
    """Return a message's weight: less if an assistant could say it again. The numbers here and below were tuned on conversations."""
    if message.role == "user":
        return 1.0
    if message.role == "assistant":
        return 0.65 if sentences < LECTURE_SENTENCES else 0.3
    return 0.25


def _score_sentence(
    message_index: int,
    position: int,
    message: TranscriptLine,
    full_text: str,
    base_weight: float | None,
    terms: TermExtractor,
) -> Sentence:
    text = _truncate_sentence(full_text)
    classified = word_classes.classify_sentence(text)
    topic = frozenset(terms(classified.topic))
    all_terms = topic.union(crc32(number.encode()) for number in classified.numbers) if classified.numbers else topic
    is_question = _QUESTION.search(text) is not None
    is_commitment = not is_question and ("duty" in classified.classes or "decision" in classified.classes)
    factors = (
        (position == 0, 1.6),
        (len(all_terms) < TERMS_MIN and not is_commitment, 0.2),
        (is_question and message.role == "assistant", 0.5),
        ("self" in classified.classes and message.role == "user", 1.6),
        (is_commitment, 2.3 if classified.numbers and "duty" in classified.classes else 1.5),
        (classified.numbers, 1.6),
        (classified.numbers and _MONEY.search(text), 1.5),
        (_has_name(text), 1.15),
        (_MARKUP.match(text), 0.5),
    )
    weight = math.prod(
        (factor for applies, factor in factors if applies), start=STEP_WEIGHT if base_weight is None else base_weight
    )
    return Sentence(
        message_index=message_index,
        position=position,
        text=text,
        topic=topic,
        terms=all_terms,
        weight=weight,
        size=len(text.encode()) + LINE_BYTES,
        is_step=base_weight is None,
    )


def _needs_question(sentence: Sentence, previous: Sentence, messages: Sequence[TranscriptLine]) -> bool:
    """Return whether a message's first sentence only answers the one before it."""
    return (
        len(sentence.terms) <= ANSWER_TERMS_MAX
        and previous.answer is None
        and not (previous.is_step or sentence.is_step)
        and _QUESTION.search(previous.text) is not None
        and _QUESTION.search(sentence.text) is None
        and messages[previous.message_index].speaker != messages[sentence.message_index].speaker
    )


def _merge_question_and_answer(question: Sentence, answer: Sentence) -> Sentence:
    return question._replace(
        terms=question.terms | answer.terms,
        weight=max(question.weight, answer.weight),
        size=question.size + answer.size,
        answer=answer,
    )


def _has_name(sentence: str) -> bool:
    """Return whether a word inside the sentence begins with a capital; "I'm" is none."""
    return any(word[0].isupper() and word[1:3].isalpha() for word in sentence.split()[1:])


def _truncate_sentence(sentence: str) -> str:
    if len(sentence) * 4 <= SENTENCE_BYTES_MAX or len(sentence.encode()) <= SENTENCE_BYTES_MAX:
        return sentence
    first = split_text(sentence, SENTENCE_BYTES_MAX)[0]
    return sentence[first.start : first.end].rstrip() + "…"
