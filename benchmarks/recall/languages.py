"""Is a message found in other languages, too? The same messages and questions in ten of them (`languages.txt`).

    python -m benchmarks.recall.languages                           with the built-in embedder: some seconds
    python -m benchmarks.recall.languages --embedder multilingual   with another one
    python -m benchmarks.recall.languages --asked-in English        messages of each language, questions of this one

Prints for each language how often the answer comes first, and how often it is among the first five hits.
"""

import argparse
import sys
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final, NamedTuple

from benchmarks.recall import embedders
from benchmarks.recall.datasets import DatasetMessage, Question
from benchmarks.recall.embedders import AnyEmbedder
from benchmarks.recall.search_quality import EngramSearch
from engram.errors import ConfigError
from engram.inference.embedder import EmbedderError

FILE: Final = Path(__file__).with_name("languages.txt")
START: Final = datetime(2024, 3, 1, 12, tzinfo=UTC)
QUERY_TIME: Final = START + timedelta(days=60)
FIRST_HITS: Final = 5


class LanguageSample(NamedTuple):
    """The messages in one language, one per day, and the questions, each with the position of its answer."""

    messages: list[str]
    questions: list[tuple[str, int]]


class HitRates(NamedTuple):
    """Shares of the questions."""

    first: float
    among_five: float


def load_samples() -> Mapping[str, LanguageSample]:
    """Return the texts of the file."""
    names, *lines = (line for line in FILE.read_text("utf-8").splitlines() if not line.startswith("#"))
    languages = {name: LanguageSample([], []) for name in names.split("|")}
    for line in lines:
        for texts, text in zip(languages.values(), line.removeprefix("?").split("|"), strict=True):
            if line.startswith("?"):
                texts.questions.append((text, len(texts.messages) - 1))
            else:
                texts.messages.append(text)
    return languages


def measure(texts: Sequence[str], questions: Sequence[tuple[str, int]], embedder: AnyEmbedder) -> HitRates:
    """Return how well the questions find their answers."""
    messages = [
        DatasetMessage(str(day), "user", text, START + timedelta(days=day), str(day)) for day, text in enumerate(texts)
    ]
    recipe = EngramSearch(messages, embedder)
    ranks = [
        recipe.find(Question(text, QUERY_TIME, frozenset(), frozenset())).index(answer) for text, answer in questions
    ]
    return HitRates(ranks.count(0) / len(ranks), sum(rank < FIRST_HITS for rank in ranks) / len(ranks))


def main(arguments: Sequence[str]) -> int:
    """Print a line for each language."""
    languages = load_samples()
    parser = argparse.ArgumentParser(prog="recall_languages", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--asked-in", choices=languages, help="default: the language of the messages")
    embedders.add_embedder_options(parser)
    options = parser.parse_args(arguments)
    try:
        embedder = embedders.create_embedder(options)
        sys.stdout.write("| | first | among five |\n|---|---|---|\n")
        for name, texts in languages.items():
            rates = measure(texts.messages, languages[options.asked_in or name].questions, embedder)
            sys.stdout.write(f"| {name} | {rates.first:.2f} | {rates.among_five:.2f} |\n")
    except (ConfigError, EmbedderError, ValueError) as error:
        sys.stderr.write(f"recall_languages: {error}\n")
        return 2
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
