"""Extractive summaries: the most informative sentences, unchanged. Needs no model, and is deterministic.

A sentence scores by its rare words that no selected sentence has yet, and by its form (see sentences.py): decisions, numbers, and what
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

from engram.inference import sentences as reading
from engram.inference.sentences import LINE_BYTES, Sentence, Terms
from engram.inference.summarizer import TranscriptLine

BYTES_MIN, BYTES_MAX = 400, 1600
"""A summary may always be as long as the first, and is never longer than the second: some 350 tokens of English."""

SHARE: Final = 1 / 3
"""Limit between these two, as a share of the messages' length."""

STEPS_BYTES_MAX: Final = 320
"""Budget for all tool steps in a summary; any one sentence fits. Steps are many and full of rare words, and would fill the summary."""

AGAIN = 0.5
"""Weight of a word that a chosen sentence has already."""

LENGTH_POWER = 0.5
"""0: long sentences win, since they have more words; 1: short ones do."""

LEAST = 0.13
"""Minimum score, as a share of the best sentence's: lower ones would only fill the room that is left."""

ALIKE: Final = 0.6
"""Sentences that share this fraction of their words, ignoring numbers, are near-duplicates."""

SERIES: Final = 5
"""This many sentences that differ in one word are near-duplicates, however short they are."""

GAP: Final = " … "
"""Between sentences of one message that did not follow one another."""

_SPEAKER = re.compile(r"\A([^\W\d_][\w.'-]*(?: [^\W\d_][\w.'-]*){0,2}): ")
"""At the beginning of a text: who says it, as in "Melanie: Hi"."""


class ExtractiveSummarizer:
    """A local summarizer that selects sentences instead of writing new ones."""

    model = "extractive"
    prompt_version = "extract_v3"
    is_local = True

    def __init__(self, terms: Terms) -> None:
        self._terms = terms

    async def summarize(self, messages: Sequence[TranscriptLine]) -> str:
        return await asyncio.to_thread(summarize, messages, self._terms)

    async def close(self) -> None: ...


def summarize(messages: Sequence[TranscriptLine], terms: Terms) -> str:
    """Return the most informative sentences in order, one line per message, with the speaker, and the date where it changes."""
    messages = with_speakers(messages)
    sentences = reading.read(messages, terms)
    size = sum(sentence.size - LINE_BYTES * len(sentence.parts) for sentence in sentences)
    chosen = choose(sentences, bytes_max=int(min(BYTES_MAX, max(BYTES_MIN, size * SHARE))))
    return "\n".join(_lines(messages, chosen)) or f"{len(messages)} messages without words."


def with_speakers(messages: Sequence[TranscriptLine]) -> list[TranscriptLine]:
    """Return the messages with their speakers' names, which some clients write before the text: "Melanie: Hi".

    A name begins more than one message; "Note: buy milk" is no speaker.
    """
    starts = [None if said.name or said.role == "tool" else _SPEAKER.match(said.text) for said in messages]
    counts = Counter(start[1] for start in starts if start is not None)
    return [
        said if start is None or counts[start[1]] == 1 else said._replace(name=start[1], text=said.text[start.end() :])
        for said, start in zip(messages, starts, strict=True)
    ]


def choose(sentences: Sequence[Sentence], *, bytes_max: int) -> list[Sentence]:
    """Return up to `bytes_max` of sentences, in order. They are chosen greedily, by what each adds to those chosen before."""
    worth = _worth(sentences)
    places = _places(sentences)
    said: set[int] = set()
    # Lazy greedy: scores only fall while others are chosen, so only that of the best one is computed again.
    waiting = [(-_gain(sentence, worth, said), place) for place, sentence in enumerate(sentences)]
    heapify(waiting)
    least = -waiting[0][0] * LEAST if waiting else 0.0
    chosen: list[int] = []
    dropped: set[int] = set()
    room, steps_room = bytes_max, STEPS_BYTES_MAX
    while waiting:
        _, place = waiting[0]
        gain = _gain(sentences[place], worth, said)
        is_step = sentences[place].is_step
        size_max = min(room, steps_room) if is_step else room
        if place in dropped or sentences[place].size > size_max or gain < least:
            heappop(waiting)
            continue
        heapreplace(waiting, (-gain, place))
        if waiting[0][1] == place:
            alike = _alike(place, sentences, places) - dropped
            dropped |= alike
            latest = max(each for each in alike if sentences[each].size <= size_max)
            chosen.append(latest)
            said |= sentences[place].terms | sentences[latest].terms
            room -= sentences[latest].size
            steps_room -= sentences[latest].size if is_step else 0
    return [part for place in sorted(chosen) for part in sentences[place].parts]


def _worth(sentences: Sequence[Sentence]) -> Mapping[int, float]:
    """Return the weight of each term: its inverse message frequency."""
    terms_of: dict[int, set[int]] = {}
    for sentence in sentences:
        terms_of.setdefault(sentence.message, set()).update(sentence.terms)
    counts = Counter(chain.from_iterable(terms_of.values()))
    return {term: math.log(1 + len(terms_of) / count) for term, count in counts.items()}


def _gain(sentence: Sentence, worth: Mapping[int, float], said: set[int]) -> float:
    if sentence.terms <= said:
        return 0.0
    total = math.fsum(worth[term] * (AGAIN if term in said else 1) for term in sentence.terms)  # in any order the same
    return total * sentence.weight / math.pow(sentence.size, LENGTH_POWER)


def _places(sentences: Sequence[Sentence]) -> Mapping[int, Sequence[int]]:
    """Return, for each topic term, the indexes of the sentences that have it."""
    places: dict[int, list[int]] = defaultdict(list)
    for place, sentence in enumerate(sentences):
        for term in sentence.topic:
            places[term].append(place)
    return places


def _alike(place: int, sentences: Sequence[Sentence], places: Mapping[int, Sequence[int]]) -> set[int]:
    """Return the indexes of a sentence's near-duplicates, including its own.

    A tool step that repeats a decision is not a duplicate of it.
    """
    size = len(sentences[place].topic)
    counts = Counter(chain.from_iterable(places[term] for term in sentences[place].topic))
    sizes = {other: len(sentences[other].topic) for other in counts}
    shared = {other: count for other, count in counts.items() if sentences[other].is_step == sentences[place].is_step}
    alike = {other for other, count in shared.items() if count >= ALIKE * (size + sizes[other] - count)}
    series = {other for other, count in shared.items() if count >= max(2, size - 1, sizes[other] - 1)}
    return {place} | alike | (series if len(series) >= SERIES else set())


def _lines(messages: Sequence[TranscriptLine], chosen: Sequence[Sentence]) -> Iterator[str]:
    day = messages[0].day  # which is told with the summary anyway
    for message in sorted({sentence.message for sentence in chosen}):
        said = messages[message]
        line = f"{said.speaker}:"
        before: int | None = None
        for sentence in chosen:
            if sentence.message == message:
                line += (" " if before in {None, sentence.place - 1} else GAP) + sentence.text
                before = sentence.place
        yield line if said.day == day else f"[{said.day}] {line}"
        day = said.day
