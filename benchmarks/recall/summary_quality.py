"""How much of what questions ask about later is in a summary? Public conversations, in process.

    python -m benchmarks.recall.summary_quality

Each conversation is cut into portions as a node cuts them, and each portion is summarized by the extractive summarizer. Of
every message that answers a question, the sentence that shares most with question and answer must be in the summary. Beside
it stands what the first sentence of each message would have kept, taken in order for as long as the summary is. `make data` downloads
the data; --data names another folder.
"""

import argparse
import math
import sys
import time
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple, cast

from benchmarks.quality.beam import BeamSelection, load_beam
from benchmarks.quality.data import Haystack, InvalidDatasetError, Turn, load_locomo
from engram.events import Role
from engram.inference.extractive import extract_speaker_names, summarize
from engram.inference.sentence_scoring import split_sentences
from engram.inference.summarizer import TranscriptLine
from engram.recall.text.terms import hash_terms, split_words
from engram.workers.extractive_summarizer import extract_terms
from tools.public_data import CONVERSATIONS_DIR, HOW_TO_DOWNLOAD

PORTION = 31
"""Messages in a portion: as many as a node summarizes by default when a conversation exceeds its limit by one."""

BEGINNING_CHARACTERS = 200
"""Only the beginning of a long sentence has to be in the summary, because the summarizer cuts such sentences."""


class SummaryRetention(NamedTuple):
    """How many of the relevant sentences were kept, in all summaries of a data set."""

    sentences: int
    by_summaries: int
    by_first_sentences: int
    summary_bytes: int
    """Size of a summary, on average."""
    summary_ms: float
    """Processor time of a summary, on average."""


def measure(haystacks: Sequence[Haystack]) -> SummaryRetention:
    """Summarize all portions that have an answer to a question."""
    sentences = by_summaries = by_first = portions = size = 0
    seconds = 0.0
    for haystack in haystacks:
        key_sentences = _key_sentences_by_turn(haystack)
        for start in range(0, len(haystack.turns), PORTION):
            portion = haystack.turns[start : start + PORTION]
            expected = [sentence for turn in portion for sentence in key_sentences.get(turn.turn_id, ())]
            if not expected:
                continue
            started_s = time.process_time()
            summary = summarize([_to_transcript_line(turn) for turn in portion], extract_terms)
            seconds += time.process_time() - started_s
            first = _first_sentences_baseline(portion, len(summary.encode()))
            portions += 1
            size += len(summary.encode())
            sentences += len(expected)
            by_summaries += sum(sentence[:BEGINNING_CHARACTERS] in summary for sentence in expected)
            by_first += sum(sentence[:BEGINNING_CHARACTERS] in first for sentence in expected)
    return SummaryRetention(
        sentences, by_summaries, by_first, size // max(1, portions), 1000 * seconds / max(1, portions)
    )


def main(arguments: Sequence[str] | None = None) -> int:
    """Print a line a data set; return 2 when the data is not there."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.recall.summary_quality")
    parser.add_argument("--data", type=Path, default=CONVERSATIONS_DIR)
    data = parser.parse_args(arguments).data
    try:
        sets = {
            "LoCoMo": load_locomo(data / "locomo_dev.json.xz", None, frozenset({1, 2, 3, 4})),
            "BEAM": load_beam(BeamSelection(data / "beam_100k_dev.json.xz", "auto", "", {}, 0))[0],
        }
    except InvalidDatasetError as error:
        print(f"{error}; {HOW_TO_DOWNLOAD}", file=sys.stderr)
        return 2
    for name, haystacks in sets.items():
        retention = measure(haystacks)
        print(
            f"{name}: {retention.by_summaries / retention.sentences:.0%} of {retention.sentences} sentences in summaries of "
            f"{retention.summary_bytes} bytes, {retention.summary_ms:.1f} ms each; first sentences: "
            f"{retention.by_first_sentences / retention.sentences:.0%}"
        )
    return 0


def _key_sentences_by_turn(haystack: Haystack) -> dict[str, set[str]]:
    """Return, for each turn that answers questions, the sentence that shares most with each and its answer."""
    counts = Counter(term for turn in haystack.turns for term in set(_extract_terms(turn.text)))
    spoken = extract_speaker_names([_to_transcript_line(turn) for turn in haystack.turns])
    texts = {turn.turn_id: line.text for turn, line in zip(haystack.turns, spoken, strict=True)}
    sentences_by_turn: dict[str, set[str]] = {}
    for qa in haystack.questions:
        answer, question = set(_extract_terms(qa.answer)), set(_extract_terms(qa.text))
        for turn_id in () if qa.is_abstention else qa.turns:

            def shared(sentence: str, answer: set[int] = answer, question: set[int] = question) -> float:
                return sum(
                    math.log(1 + len(texts) / counts[term]) * (2 * (term in answer) + (term in question))
                    for term in set(_extract_terms(sentence))
                )

            sentences = split_sentences(texts[turn_id])
            if sentences:
                sentences_by_turn.setdefault(turn_id, set()).add(max(sentences, key=shared))
    return sentences_by_turn


def _first_sentences_baseline(portion: Sequence[Turn], bytes_max: int) -> str:
    chosen: list[str] = []
    for line in extract_speaker_names([_to_transcript_line(turn) for turn in portion]):
        first = split_sentences(line.text)[:1]
        if sum(len(sentence.encode()) for sentence in [*chosen, *first]) <= bytes_max:
            chosen += first
    return "\n".join(chosen)


def _to_transcript_line(turn: Turn) -> TranscriptLine:
    when_ms = 0 if turn.when is None else int(turn.when.timestamp() * 1000)
    return TranscriptLine(cast(Role, turn.role), None, turn.text, when_ms)


def _extract_terms(text: str) -> list[int]:
    return hash_terms(split_words(text))


if __name__ == "__main__":
    sys.exit(main())
