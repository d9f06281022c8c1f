"""Extractive summaries: the most informative sentences, unchanged. Needs no model, and is deterministic.

A sentence scores by its rare words that no selected sentence has yet, and by its form (see sentence_scoring.py): decisions, numbers, and what
people say about themselves score higher. Of sentences that differ only in numbers, or in one word, the latest is used. Tool steps (see
tool_steps.py) get a small budget. Quality is measured by `benchmarks/recall/summary_quality.py` and `recall/summary_work.py`.
"""

import asyncio
import math
import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from heapq import heapify, heappop, heapreplace
from itertools import chain
from typing import Final

from engram.inference import sentence_scoring as reading
from engram.inference.chat import TokenUsage
from engram.inference.sentence_scoring import LINE_BYTES, Sentence, TermExtractor
from engram.inference.summarizer import TranscriptLine

BYTES_MIN, BYTES_MAX = 400, 1600
"""A summary may always be as long as the first, and is never longer than the second: some 350 tokens of English."""

LENGTH_RATIO: Final = 1 / 3
"""Limit between these two, as a share of the messages' length."""

STEPS_BYTES_MAX: Final = 320
"""Budget for all tool steps in a summary; any one sentence fits. Steps are many and full of rare words, and would fill the summary."""

REPEATED_TERM_WEIGHT = 0.5
"""Weight of a word that a chosen sentence has already."""

LENGTH_POWER = 0.5
"""0: long sentences win, since they have more words; 1: short ones do."""

RELATIVE_SCORE_MIN = 0.13
"""Minimum score, as a share of the best sentence's: lower ones would only fill the room that is left."""

SIMILARITY_MIN: Final = 0.6
"""Sentences that share this fraction of their words, ignoring numbers, are near-duplicates."""

SERIES_SENTENCES_MIN: Final = 5
"""This many sentences that differ in one word are near-duplicates, however short they are."""

GAP_MARKER: Final = " … "
"""Between sentences of one message that did not follow one another."""

_SPEAKER = re.compile(r"\A([^\W\d_][\w.'-]*(?: [^\W\d_][\w.'-]*){0,2}): ")
"""At the beginning of a text: who says it, as in "Melanie: Hi"."""


class ExtractiveSummarizer:
    """A local summarizer that selects sentences instead of writing new ones."""

    model = "extractive"
    prompt_version = "extract_v3"
    is_local = True

    def __init__(self, terms: TermExtractor) -> None:
        self._terms = terms

    async def summarize(self, messages: Sequence[TranscriptLine], usage: TokenUsage | None = None) -> str:  # noqa: ARG002 - it spends no tokens
        return await asyncio.to_thread(summarize, messages, self._terms)

    async def close(self) -> None: ...


def summarize(messages: Sequence[TranscriptLine], terms: TermExtractor) -> str:
    """Return the most informative sentences in order, one line per message, with the speaker, and the date where it changes."""
    messages = extract_speaker_names(messages)
    sentences = reading.extract_sentences(messages, terms)
    size = sum(sentence.size - LINE_BYTES * len(sentence.parts) for sentence in sentences)
    chosen = select_sentences(sentences, bytes_max=int(min(BYTES_MAX, max(BYTES_MIN, size * LENGTH_RATIO))))
    return "\n".join(_format_summary_lines(messages, chosen)) or f"{len(messages)} messages without words."


def extract_speaker_names(messages: Sequence[TranscriptLine]) -> list[TranscriptLine]:
    """Return the messages with their speakers' names, which some clients write before the text: "Melanie: Hi".

    A name begins more than one message; "Note: buy milk" is no speaker.
    """
    matches = [None if message.name or message.role == "tool" else _SPEAKER.match(message.text) for message in messages]
    counts = Counter(match[1] for match in matches if match is not None)
    return [
        message
        if match is None or counts[match[1]] == 1
        else message._replace(name=match[1], text=message.text[match.end() :])
        for message, match in zip(messages, matches, strict=True)
    ]


def select_sentences(sentences: Sequence[Sentence], *, bytes_max: int) -> list[Sentence]:
    """Return up to `bytes_max` of sentences, in order. They are chosen greedily, by what each adds to those chosen before."""
    term_weights = _compute_term_weights(sentences)
    indexes_by_term = _index_by_topic_term(sentences)
    covered_terms: set[int] = set()
    # Lazy greedy: scores only fall while others are chosen, so only that of the best one is computed again.
    heap = [(-_marginal_gain(sentence, term_weights, covered_terms), index) for index, sentence in enumerate(sentences)]
    heapify(heap)
    gain_min = -heap[0][0] * RELATIVE_SCORE_MIN if heap else 0.0
    chosen: list[int] = []
    dropped: set[int] = set()
    remaining_bytes, remaining_step_bytes = bytes_max, STEPS_BYTES_MAX
    while heap:
        _, index = heap[0]
        gain = _marginal_gain(sentences[index], term_weights, covered_terms)
        is_step = sentences[index].is_step
        size_max = min(remaining_bytes, remaining_step_bytes) if is_step else remaining_bytes
        if index in dropped or sentences[index].size > size_max or gain < gain_min:
            heappop(heap)
            continue
        heapreplace(heap, (-gain, index))
        if heap[0][1] == index:
            similar = _find_similar_sentences(index, sentences, indexes_by_term) - dropped
            dropped |= similar
            latest = max(other for other in similar if sentences[other].size <= size_max)
            chosen.append(latest)
            covered_terms |= sentences[index].terms | sentences[latest].terms
            remaining_bytes -= sentences[latest].size
            remaining_step_bytes -= sentences[latest].size if is_step else 0
    return [part for index in sorted(chosen) for part in sentences[index].parts]


def _compute_term_weights(sentences: Sequence[Sentence]) -> Mapping[int, float]:
    """Return the weight of each term: its inverse message frequency."""
    terms_by_message: dict[int, set[int]] = {}
    for sentence in sentences:
        terms_by_message.setdefault(sentence.message_index, set()).update(sentence.terms)
    counts = Counter(chain.from_iterable(terms_by_message.values()))
    return {term: math.log(1 + len(terms_by_message) / count) for term, count in counts.items()}


def _marginal_gain(sentence: Sentence, term_weights: Mapping[int, float], covered_terms: set[int]) -> float:
    if sentence.terms <= covered_terms:
        return 0.0
    total = math.fsum(
        term_weights[term] * (REPEATED_TERM_WEIGHT if term in covered_terms else 1) for term in sentence.terms
    )  # in any order the same
    return total * sentence.weight / math.pow(sentence.size, LENGTH_POWER)


def _index_by_topic_term(sentences: Sequence[Sentence]) -> Mapping[int, Sequence[int]]:
    """Return, for each topic term, the indexes of the sentences that have it."""
    indexes_by_term: dict[int, list[int]] = defaultdict(list)
    for index, sentence in enumerate(sentences):
        for term in sentence.topic:
            indexes_by_term[term].append(index)
    return indexes_by_term


def _find_similar_sentences(
    index: int, sentences: Sequence[Sentence], indexes_by_term: Mapping[int, Sequence[int]]
) -> set[int]:
    """Return the indexes of a sentence's near-duplicates, including its own.

    A tool step that repeats a decision is not a duplicate of it.
    """
    size = len(sentences[index].topic)
    counts = Counter(chain.from_iterable(indexes_by_term[term] for term in sentences[index].topic))
    sizes = {other: len(sentences[other].topic) for other in counts}
    shared = {other: count for other, count in counts.items() if sentences[other].is_step == sentences[index].is_step}
    similar = {other for other, count in shared.items() if count >= SIMILARITY_MIN * (size + sizes[other] - count)}
    series = {other for other, count in shared.items() if count >= max(2, size - 1, sizes[other] - 1)}
    return {index} | similar | (series if len(series) >= SERIES_SENTENCES_MIN else set())


def _format_summary_lines(messages: Sequence[TranscriptLine], chosen: Sequence[Sentence]) -> Iterator[str]:
    day = messages[0].day  # which is told with the summary anyway
    for message_index in sorted({sentence.message_index for sentence in chosen}):
        message = messages[message_index]
        line = f"{message.speaker}:"
        previous_position: int | None = None
        for sentence in chosen:
            if sentence.message_index == message_index:
                line += (" " if previous_position in {None, sentence.position - 1} else GAP_MARKER) + sentence.text
                previous_position = sentence.position
        yield line if message.day == day else f"[{message.day}] {line}"
        day = message.day
