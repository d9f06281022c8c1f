"""What does a reranker add? The recipe alone, and with the first hits read again, on the same questions.

    python -m benchmarks.recall.reranker                           fifty questions of each set with ms-marco-MiniLM-L6-v2
    python -m benchmarks.recall.reranker FOLDER --questions 1000   all of them with another model

Prints any@5, all@10 and NDCG@10 without it, the differences with it, each with its standard error, and the processor time of a search.
`make data` downloads the conversations; --data names another folder.
"""

import argparse
import math
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from time import process_time

import numpy as np

from benchmarks.recall.datasets import FILES, MORE_FILES, Conversation, Question, load_conversations, to_message_row
from benchmarks.recall.search_quality import HITS, MEASURES, EngramSearch, compute_measures
from engram.errors import ConfigError
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.pretrained.cross_encoder import MINILM, CrossEncoder, get_cross_encoder
from engram.recall.ranking import rerank
from engram.recall.ranking.rank import parse_query, score_scope, select_top_hits
from tools.public_data import CONVERSATIONS_DIR, HOW_TO_DOWNLOAD

REPORTED_MEASURES = ("any@5", "all@10", "NDCG@10")

type Scores = Sequence[float]


def rank_with_and_without_reranker(
    conversation: Conversation, recipe: EngramSearch, question: Question, model: CrossEncoder
) -> tuple[list[int], list[int]]:
    """Return the positions of the best messages: in the order of the search, and with the first hits reranked."""
    query = parse_query(question.text, question.now_ms)
    scope = score_scope([recipe.index], query, recipe.pool(question.text))
    rows = select_top_hits(scope, HITS)
    weights = dict(zip(scope.slot_by_term, scope.term_idf.tolist(), strict=True))
    first = rows[: rerank.RERANKED_HITS]
    passages = [
        rerank.format_reranker_input(to_message_row(row.ordinal, conversation.messages[row.ordinal]), weights)
        for row in first
    ]
    marks = model.logits(question.text, passages)
    totals = {
        row.ordinal: scope.scores[row.row]
        + rerank.logit_to_lift(mark, question.text, conversation.messages[row.ordinal].role)
        for row, mark in zip(first, marks, strict=True)
    }
    before = [row.ordinal for row in rows]
    return before, [*sorted(totals, key=totals.__getitem__, reverse=True), *before[rerank.RERANKED_HITS :]]


def score_questions(
    conversations: Sequence[Conversation], model: CrossEncoder, every: int, took_s: list[float]
) -> Iterator[tuple[Scores, Scores]]:
    """Yield the measures of every so many questions, without and with the reranker."""
    embedder, number = BuiltinEmbedder(), 0
    for conversation in conversations:
        recipe = EngramSearch(conversation.messages, embedder)
        for question in conversation.questions:
            number += 1
            if (number - 1) % every == 0:
                start_s = process_time()
                rankings = rank_with_and_without_reranker(conversation, recipe, question, model)
                took_s.append(process_time() - start_s)
                without, read = (_score_order(conversation, order, question) for order in rankings)
                yield without, read


def _score_order(conversation: Conversation, order: Sequence[int], question: Question) -> Scores:
    ranked = [conversation.messages[position] for position in order]
    if question.messages:
        units, gold_ids = [message.message_id for message in ranked], question.messages
    else:
        units, gold_ids = list(dict.fromkeys(message.session for message in ranked)), question.sessions
    measured = dict(zip(MEASURES, compute_measures(units, gold_ids), strict=True))
    return [measured[name] for name in REPORTED_MEASURES]


def main(arguments: Sequence[str]) -> int:
    """Print a line for each data set that is there."""
    parser = argparse.ArgumentParser(prog="recall_reranker", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("model", nargs="?", default=MINILM, help=f"name or folder; default: {MINILM}")
    parser.add_argument("--questions", type=int, default=50, help="of each set, evenly spread; default: 50")
    parser.add_argument(
        "--data", type=Path, default=CONVERSATIONS_DIR, help="folder of the data; default: that of `make data`"
    )
    options = parser.parse_args(arguments)
    if options.questions < 1:
        parser.error(f"--questions is {options.questions}: it must be 1 or more")
    try:
        model = get_cross_encoder(options.model)
    except ConfigError as error:
        sys.stderr.write(f"recall_reranker: {error}\n")
        return 2
    sys.stdout.write(
        f"| {', '.join(REPORTED_MEASURES)} | questions | without | with it | ms a search |\n|---|---|---|---|---|\n"
    )
    for name in {**FILES, **MORE_FILES}:
        try:
            conversations = load_conversations(name, options.data)
        except FileNotFoundError as error:
            sys.stderr.write(f"SKIPPED {name}: {error}; {HOW_TO_DOWNLOAD}\n")
            continue
        took_s: list[float] = []
        every = -(-sum(len(talk.questions) for talk in conversations) // options.questions)
        before, after = np.array(list(score_questions(conversations, model, every, took_s))).swapaxes(0, 1)
        gains = after - before
        errors = gains.std(axis=0) / math.sqrt(max(1, len(gains) - 1))
        gain_text = " ".join(f"{gain:+.3f}±{error:.3f}" for gain, error in zip(gains.mean(axis=0), errors, strict=True))
        means = " ".join(f"{mean:.3f}" for mean in before.mean(axis=0))
        sys.stdout.write(f"| {name} | {len(gains)} | {means} | {gain_text} | {1000 * np.median(took_s):.0f} |\n")
        sys.stdout.flush()
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
