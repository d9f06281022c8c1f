"""Does a context have more of what a question needs than a plain baseline has in the same budget?

    python -m benchmarks.recall.baselines                 2 000 tokens, a minute; needs `make data`; writes nothing
    python -m benchmarks.recall.baselines --budget 8000

Each public conversation is one user's history, and each question the `query` of that user's context. The baselines fill the budget with lines of engram's
form: the newest messages, the best by BM25, by the cosine of the same vectors (top-k), or by both. The recall model is not used. A figure is the
share of questions with all their evidence shown. A message counts if at least half of it is shown. LongMemEval names only sessions, so there any user message of
each counts.
"""

import argparse
import asyncio
import sys
from collections import defaultdict
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from statistics import fmean
from typing import Final, get_args

from rich.console import Console
from rich.progress import track
from rich.table import Table

from benchmarks.recall import plain_contexts
from benchmarks.recall.context_quality import CACHE_BYTES, SHORT_TERM_COUNT, InMemorySessionStore
from benchmarks.recall.datasets import FILES, MORE_FILES, Conversation, Question, load_conversations
from engram.events import TENANT_DEFAULT, SessionRestriction
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.tokens import TokenCounter
from engram.observability.metrics import Metrics
from engram.recall.context.reader import ContextReader
from engram.recall.context.request import ContextOwner, ContextRequest, RecallMode
from engram.recall.search.searcher import NO_DEPENDENCIES, Searcher
from tools.public_data import CONVERSATIONS_DIR, HOW_TO_DOWNLOAD

METHODS: Final = (*plain_contexts.METHODS, *get_args(RecallMode))


async def measure(
    conversations: Iterable[Conversation], budget: int, embedder: BuiltinEmbedder, tokens: TokenCounter
) -> Mapping[str, float]:
    """Return for each of the `METHODS` the share of questions with all their evidence shown."""
    results: defaultdict[str, list[bool]] = defaultdict(list)
    for conversation in conversations:
        async for method, question, shown in _build_contexts(conversation, budget, embedder, tokens):
            sessions = {
                each.session for each in conversation.messages if each.message_id in shown and each.role == "user"
            }
            results[method].append(question.messages <= shown if question.messages else question.sessions <= sessions)
    return {method: fmean(marks) for method, marks in results.items()}


async def _build_contexts(
    conversation: Conversation, budget: int, embedder: BuiltinEmbedder, tokens: TokenCounter
) -> AsyncIterator[tuple[str, Question, set[str]]]:
    """Yield the ids of the messages that each method shows for each question."""
    messages, store = conversation.messages, InMemorySessionStore(conversation.messages, embedder, tokens)
    vectors = embedder.embed([each.text for each in messages])
    costs = tokens.count_all([f"- [{each.when:%Y-%m-%d}] {each.role}: {each.text}\n" for each in messages])
    plain = plain_contexts.PlainContexts([each.text for each in messages], costs, list(vectors))
    searcher = Searcher(
        store, embedder, dependencies=NO_DEPENDENCIES, cache_bytes_max=CACHE_BYTES, metrics=Metrics(version="0")
    )
    reader = ContextReader(store, searcher, tokens, short_term_count=SHORT_TERM_COUNT)
    try:
        for question in conversation.questions:
            for method, positions in plain.fill(question.text, embedder.embed([question.text])[0], budget):
                yield method, question, {messages[position].message_id for position in positions}
            for mode in get_args(RecallMode):
                request = ContextRequest(ContextOwner("ann"), budget, question.text, question.now_ms, recall=mode)
                context = await reader.read(request, TENANT_DEFAULT, SessionRestriction())
                items = [item for section in context.sections for item in section.items]
                yield mode, question, {item.id for item in items if (item.left_out_tokens or 0) <= item.tokens}
    finally:
        searcher.close()


def main(arguments: Sequence[str]) -> int:
    """Measure and show a table."""
    parser = argparse.ArgumentParser(prog="baselines", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--budget", type=int, default=2_000, help="in tokens; default: 2000")
    budget = parser.parse_args(arguments).budget
    embedder, tokens = BuiltinEmbedder(), TokenCounter()
    table = Table("data", "questions", *METHODS, title=f"All evidence shown in {budget} tokens")
    for name in FILES | MORE_FILES:
        try:
            conversations = load_conversations(name, CONVERSATIONS_DIR)
        except FileNotFoundError as error:
            parser.error(f"there is no {error.filename}; {HOW_TO_DOWNLOAD}")
        tracked = track(conversations, name, console=Console(stderr=True), transient=True)
        shares = asyncio.run(measure(tracked, budget, embedder, tokens))
        question_count = sum(len(each.questions) for each in conversations)
        table.add_row(name, str(question_count), *(f"{shares[method]:.2f}" for method in METHODS))
    Console().print(table)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
