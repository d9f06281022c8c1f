"""Checks whether a model's answer is a summary of the messages. Pure.

Small models copy how the transcript begins, greet, repeat themselves without end, or write of something else. Such an answer would replace
the messages in every context. False statements in the right words are not detected.
"""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final

from engram.inference.summarizer import TranscriptLine

SHARED_MIN: Final = 2
"""Different words that a summary must share with the messages; half of theirs if they have few. A summary in another language shares as
many names and numbers."""

REPEATS_MAX: Final = 2
"""If a sentence occurs more often, the model is caught in a loop."""

BEGINNING: Final = 5
"""First letters by which words are compared, so that other forms match: "planned" and "planning"."""

_DENSE = "\u3040-\u30ff\u3400-\u9fff\uac00-\ud7af\u0e00-\u0e7f"
"""Letters of scripts without spaces."""

_word = re.compile(rf"\d+|[{_DENSE}]+|[^\W\d_{_DENSE}]{{3,}}")
_dense = re.compile(f"[{_DENSE}]")
_sentence = re.compile(r"[^.!?。！？\n]+")  # noqa: RUF001 - full-width marks end sentences too
_day = re.compile(r"\[\d{4}-\d\d-\d\d\]\s*")
_OF_THE_PROMPT: Final = frozenset({"user", "assis", "syste", "the", "and", "was", "are", "has"})


def without_beginning(summary: str, messages: Iterable[TranscriptLine]) -> str:
    """Return a summary without the day and the speaker that a line of the transcript begins with."""
    text = _day.sub("", summary.strip(), count=1) if _day.match(summary.strip()) else summary.strip()
    speakers = {f"{said.speaker}:" for said in messages}
    return next((text[len(each) :].strip() for each in speakers if text.startswith(each)), text)


def is_summary_of(summary: str, messages: Sequence[TranscriptLine]) -> bool:
    """Return whether a summary may be one of the messages: it has words of them, and does not repeat itself."""
    sentences = Counter(" ".join(found.split()).lower() for found in _sentence.findall(summary))
    if any(count > REPEATS_MAX and text for text, count in sentences.items()):
        return False
    said = _words("\n".join(message.text for message in messages))
    around = _words("\n".join(f"{message.speaker} {message.day}" for message in messages))
    told = _words(summary)
    return bool(told) and len(told & (said | around)) >= min(SHARED_MIN, -(-len(said) // 2))


def _words(text: str) -> set[str]:
    """Return the words of a text by how they begin; of scripts without spaces each two letters."""
    found: set[str] = set()
    for word in _word.findall(text.lower()):
        if _dense.match(word):
            found.update(word[place : place + 2] for place in range(max(1, len(word) - 1)))
        else:
            found.add(word[:BEGINNING])
    return found - _OF_THE_PROMPT
