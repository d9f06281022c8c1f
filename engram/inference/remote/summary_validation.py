"""Checks whether a model's answer is a summary of the messages. Pure.

Small models copy how the transcript begins, greet, repeat themselves without end, or write of something else. Such an answer would replace
the messages in every context. False statements in the right words are not detected.
"""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final

from engram.inference.summarizer import TranscriptLine

SHARED_WORDS_MIN: Final = 2
"""Different words that a summary must share with the messages; half of theirs if they have few. A summary in another language shares as
many names and numbers."""

REPEATS_MAX: Final = 2
"""If a sentence occurs more often, the model is caught in a loop."""

STEM_LETTERS: Final = 5
"""First letters by which words are compared, so that other forms match: "planned" and "planning"."""

_DENSE = "\u3040-\u30ff\u3400-\u9fff\uac00-\ud7af\u0e00-\u0e7f"
"""Letters of scripts without spaces."""

_word = re.compile(rf"\d+|[{_DENSE}]+|[^\W\d_{_DENSE}]{{3,}}")
_dense = re.compile(f"[{_DENSE}]")
_sentence = re.compile(r"[^.!?。！？\n]+")  # noqa: RUF001 - full-width marks end sentences too
_day = re.compile(r"\[\d{4}-\d\d-\d\d\]\s*")
_PROMPT_WORDS: Final = frozenset({"user", "assis", "syste", "the", "and", "was", "are", "has"})


def strip_transcript_prefix(summary: str, messages: Iterable[TranscriptLine]) -> str:
    """Return a summary without the day and the speaker that a line of the transcript begins with."""
    text = _day.sub("", summary.strip(), count=1) if _day.match(summary.strip()) else summary.strip()
    speakers = {f"{message.speaker}:" for message in messages}
    return next((text[len(speaker) :].strip() for speaker in speakers if text.startswith(speaker)), text)


def is_summary_of(summary: str, messages: Sequence[TranscriptLine]) -> bool:
    """Return whether a summary may be one of the messages: it has words of them, and does not repeat itself."""
    sentences = Counter(" ".join(sentence.split()).lower() for sentence in _sentence.findall(summary))
    if any(count > REPEATS_MAX and text for text, count in sentences.items()):
        return False
    message_words = _word_stems("\n".join(message.text for message in messages))
    header_words = _word_stems("\n".join(f"{message.speaker} {message.day}" for message in messages))
    summary_words = _word_stems(summary)
    return bool(summary_words) and len(summary_words & (message_words | header_words)) >= min(
        SHARED_WORDS_MIN, -(-len(message_words) // 2)
    )


def _word_stems(text: str) -> set[str]:
    """Return the words of a text by how they begin; of scripts without spaces each two letters."""
    stems: set[str] = set()
    for word in _word.findall(text.lower()):
        if _dense.match(word):
            stems.update(word[start : start + 2] for start in range(max(1, len(word) - 1)))
        else:
            stems.add(word[:STEM_LETTERS])
    return stems - _PROMPT_WORDS
