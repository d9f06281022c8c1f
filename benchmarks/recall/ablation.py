"""What is each step of the recipe worth? The recipe with one thing changed, on the public questions.

    python -m benchmarks.recall.ablation     about half a minute; prints the table

Cells: any@5, all@10, NDCG@10. `make data` downloads the conversations; --data names another folder.
"""

import argparse
import statistics
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from benchmarks.recall.datasets import FILES, Conversation, load_conversations
from benchmarks.recall.search_quality import MEASURES, EngramSearch, compute_measures
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.recall.ranking import bm25, rank
from engram.recall.text import neighbour_turns
from tools.public_data import CONVERSATIONS_DIR, HOW_TO_DOWNLOAD

VARIANTS: Mapping[str, Mapping[str, float]] = {
    "the recipe": {},
    "lexical alone": {"DENSE_WEIGHT": 0.0},
    "dense alone": {"LEXICAL_WEIGHT": 0.0},
    "an assistant's row weighs 1 and costs nothing": {"ASSISTANT_WEIGHT": 1.0, "ASSISTANT_PENALTY": 0.0},
    "an assistant's row costs nothing": {"ASSISTANT_PENALTY": 0.0},
    "no reply lends": {"REPLY_SCORE_SHARE": 0.0},
    "no episodes": {"EPISODE_WEIGHT": 0.0},
    "a turn of talk stands alone": {"TURNS_SHARE": 0.0},
    "a quarter of a turn is that of those around it": {"TURNS_SHARE": 0.25},
    "three quarters are": {"TURNS_SHARE": 0.75},
    "no question lends": {"QUESTION_SCORE_SHARE": 0.0},
    "a question lends .5": {"QUESTION_SCORE_SHARE": 0.5},
    "no speaker": {"SPEAKER_LIFT": 0.0},
    "a speaker lifts 1": {"SPEAKER_LIFT": 1.0},
    "no when": {"WHEN_LIFT": 0.0},
    "no near": {"TIME_PROXIMITY_LIFT": 0.0},
}
RANKING_MODULES = (bm25, neighbour_turns, rank)
"""The modules with the constants."""

REPORTED_MEASURES = ("any@5", "all@10", "NDCG@10")


@contextmanager
def override_constants(constants: Mapping[str, float]) -> Iterator[None]:
    """Give constants of the recipe other values within the `with` block."""
    owners = {name: next(step for step in RANKING_MODULES if hasattr(step, name)) for name in constants}
    before = {name: getattr(owners[name], name) for name in constants}
    for name, value in constants.items():
        setattr(owners[name], name, value)
    try:
        yield
    finally:
        for name, value in before.items():
            setattr(owners[name], name, value)


def mean_scores(conversations: Sequence[Conversation], recipes: Sequence[EngramSearch]) -> dict[str, float]:
    """Return the mean measures: of messages where the data names them, else of sessions."""
    rows = []
    for conversation, recipe in zip(conversations, recipes, strict=True):
        for question in conversation.questions:
            ranked = [conversation.messages[position] for position in recipe.find(question)]
            if question.messages:
                rows.append(compute_measures([message.message_id for message in ranked], question.messages))
            else:
                rows.append(
                    compute_measures(list(dict.fromkeys(message.session for message in ranked)), question.sessions)
                )
    return {name: statistics.fmean(column) for name, column in zip(MEASURES, zip(*rows, strict=True), strict=True)}


def main(arguments: Sequence[str]) -> int:
    """Print the table; fail when there is no data."""
    parser = argparse.ArgumentParser(prog="recall_ablation", description=(__doc__ or "").splitlines()[0])
    parser.add_argument(
        "--data", type=Path, default=CONVERSATIONS_DIR, help="folder of the data; default: that of `make data`"
    )
    options = parser.parse_args(arguments)
    embedder = BuiltinEmbedder()
    try:
        sets = {name: load_conversations(name, options.data) for name in FILES}
    except FileNotFoundError as error:
        sys.stderr.write(f"no data: {error}; {HOW_TO_DOWNLOAD}\n")
        return 1
    recipes = {name: [EngramSearch(talk.messages, embedder) for talk in talks] for name, talks in sets.items()}
    sys.stdout.write(f"| any@5, all@10, NDCG@10 | {' | '.join(sets)} |\n|---|{'---|' * len(sets)}\n")
    for label, constants in VARIANTS.items():
        with override_constants(constants):
            means = [mean_scores(sets[name], recipes[name]) for name in sets]
        cells = [" ".join(f"{mean[name]:.3f}" for name in REPORTED_MEASURES) for mean in means]
        sys.stdout.write(f"| {label} | {' | '.join(cells)} |\n")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
