"""What does a reranker add? The recipe alone, and with the first hits read again, on the same questions.

    python -m benchmarks.recall.reranker                           fifty questions of each set with ms-marco-MiniLM-L6-v2
    python -m benchmarks.recall.reranker FOLDER --questions 1000   all of them with another model

Prints any@5, all@10 and NDCG@10 without it, the differences with it, each with its standard error, and the processor time of a search.
Without --data the conversations lie in ../shared/data.
"""

import argparse
import math
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from time import process_time

import numpy as np

from benchmarks.recall.datasets import FILES, MORE_FILES, Conversation, Question, load, row_of
from benchmarks.recall.search_quality import DATA, HITS, MEASURES, Recipe, score
from engram.errors import ConfigError
from engram.inference.builtin import BuiltinEmbedder
from engram.inference.pretrained.cross_encoder import MINILM, CrossEncoder, pair_model
from engram.recall.ranking import rerank
from engram.recall.ranking.rank import hits, scored, understand

SHOWN = ("any@5", "all@10", "NDCG@10")

Marks = Sequence[float]


def orders(
    conversation: Conversation, recipe: Recipe, question: Question, model: CrossEncoder
) -> tuple[list[int], list[int]]:
    """Return the positions of the best messages: in the order of the search, and with the first hits reranked."""
    asked = understand(question.text, question.now_ms)
    scope = scored([recipe.index], asked, recipe.pool(question.text))
    rows = hits([recipe.index], scope, HITS)
    weights = dict(zip(scope.slot_of, scope.term_idf.tolist(), strict=True))
    first = rows[: rerank.HITS]
    passages = [rerank.as_read(row_of(row.ordinal, conversation.messages[row.ordinal]), weights) for row in first]
    marks = model.logits(question.text, passages)
    totals = {
        row.ordinal: scope.scores[row.row] + rerank.lift(mark, question.text, conversation.messages[row.ordinal].role)
        for row, mark in zip(first, marks, strict=True)
    }
    before = [row.ordinal for row in rows]
    return before, [*sorted(totals, key=totals.__getitem__, reverse=True), *before[rerank.HITS :]]


def marks_of(
    conversations: Sequence[Conversation], model: CrossEncoder, every: int, took_s: list[float]
) -> Iterator[tuple[Marks, Marks]]:
    """Yield the measures of every so many questions, without and with the reranker."""
    embedder, number = BuiltinEmbedder(), 0
    for conversation in conversations:
        recipe = Recipe(conversation.messages, embedder)
        for question in conversation.questions:
            number += 1
            if (number - 1) % every == 0:
                start_s = process_time()
                found = orders(conversation, recipe, question, model)
                took_s.append(process_time() - start_s)
                without, read = (_score(conversation, order, question) for order in found)
                yield without, read


def _score(conversation: Conversation, order: Sequence[int], question: Question) -> Marks:
    found = [conversation.messages[place] for place in order]
    if question.messages:
        units, answers = [message.message_id for message in found], question.messages
    else:
        units, answers = list(dict.fromkeys(message.session for message in found)), question.sessions
    measured = dict(zip(MEASURES, score(units, answers), strict=True))
    return [measured[name] for name in SHOWN]


def main(arguments: Sequence[str]) -> int:
    """Print a line for each data set that is there."""
    parser = argparse.ArgumentParser(prog="recall_reranker", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("model", nargs="?", default=MINILM, help=f"name or folder; default: {MINILM}")
    parser.add_argument("--questions", type=int, default=50, help="of each set, evenly spread; default: 50")
    parser.add_argument("--data", type=Path, default=DATA, help="folder of the data; default: ../shared/data")
    options = parser.parse_args(arguments)
    if options.questions < 1:
        parser.error(f"--questions is {options.questions}: it must be 1 or more")
    try:
        model = pair_model(options.model)
    except ConfigError as error:
        sys.stderr.write(f"recall_reranker: {error}\n")
        return 2
    sys.stdout.write(f"| {', '.join(SHOWN)} | questions | without | with it | ms a search |\n|---|---|---|---|---|\n")
    for name in {**FILES, **MORE_FILES}:
        try:
            conversations = load(name, options.data)
        except FileNotFoundError as error:
            sys.stderr.write(f"SKIPPED {name}: {error}\n")
            continue
        took_s: list[float] = []
        every = -(-sum(len(talk.questions) for talk in conversations) // options.questions)
        before, after = np.array(list(marks_of(conversations, model, every, took_s))).swapaxes(0, 1)
        gains = after - before
        errors = gains.std(axis=0) / math.sqrt(max(1, len(gains) - 1))
        told = " ".join(f"{gain:+.3f}±{error:.3f}" for gain, error in zip(gains.mean(axis=0), errors, strict=True))
        means = " ".join(f"{mean:.3f}" for mean in before.mean(axis=0))
        sys.stdout.write(f"| {name} | {len(gains)} | {means} | {told} | {1000 * np.median(took_s):.0f} |\n")
        sys.stdout.flush()
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
