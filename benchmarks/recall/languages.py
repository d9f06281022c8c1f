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
from benchmarks.recall.datasets import Question, Said
from benchmarks.recall.embedders import AnyEmbedder
from benchmarks.recall.search_quality import Recipe
from engram.errors import ConfigError
from engram.inference.embedder import EmbedderError

FILE: Final = Path(__file__).with_name("languages.txt")
START: Final = datetime(2024, 3, 1, 12, tzinfo=UTC)
ASKED_AT: Final = START + timedelta(days=60)
FIRST_HITS: Final = 5


class Texts(NamedTuple):
    """The messages in one language, one per day, and the questions, each with the position of its answer."""

    said: list[str]
    asked: list[tuple[str, int]]


class Found(NamedTuple):
    """Shares of the questions."""

    first: float
    among_five: float


def by_language() -> Mapping[str, Texts]:
    """Return the texts of the file."""
    names, *lines = (line for line in FILE.read_text("utf-8").splitlines() if not line.startswith("#"))
    languages = {name: Texts([], []) for name in names.split("|")}
    for line in lines:
        for texts, text in zip(languages.values(), line.removeprefix("?").split("|"), strict=True):
            if line.startswith("?"):
                texts.asked.append((text, len(texts.said) - 1))
            else:
                texts.said.append(text)
    return languages


def measure(said: Sequence[str], asked: Sequence[tuple[str, int]], embedder: AnyEmbedder) -> Found:
    """Return how well the questions find their answers."""
    messages = [Said(str(day), "user", text, START + timedelta(days=day), str(day)) for day, text in enumerate(said)]
    recipe = Recipe(messages, embedder)
    places = [recipe.find(Question(text, ASKED_AT, frozenset(), frozenset())).index(answer) for text, answer in asked]
    return Found(places.count(0) / len(places), sum(place < FIRST_HITS for place in places) / len(places))


def main(arguments: Sequence[str]) -> int:
    """Print a line for each language."""
    languages = by_language()
    parser = argparse.ArgumentParser(prog="recall_languages", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--asked-in", choices=languages, help="default: the language of the messages")
    embedders.add_options(parser)
    options = parser.parse_args(arguments)
    try:
        embedder = embedders.chosen(options)
        sys.stdout.write("| | first | among five |\n|---|---|---|\n")
        for name, texts in languages.items():
            found = measure(texts.said, languages[options.asked_in or name].asked, embedder)
            sys.stdout.write(f"| {name} | {found.first:.2f} | {found.among_five:.2f} |\n")
    except (ConfigError, EmbedderError, ValueError) as error:
        sys.stderr.write(f"recall_languages: {error}\n")
        return 2
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
