"""Requests with their answers, from public conversations."""

from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from typing import Final, NamedTuple

from benchmarks.recall.datasets import Conversation, load_conversations

DATASETS: Final = {"assistant": "LongMemEval", "short": "LoCoMo"}
"""By the kind of their texts: requests to a chat model with its long answers, and friends who chat."""


class Exchange(NamedTuple):
    """The two texts of a turn."""

    request: str
    answer: str


def load_exchanges(kind: str, folder: Path) -> list[Exchange]:
    """Return the exchanges of a kind, in order. No request repeats: a cache would have its vector.

    Raises:
        FileNotFoundError: The data is not in `folder`.
    """
    pair = _pair_by_role if kind == "assistant" else _pair_without_names
    exchanges = (exchange for each in load_conversations(DATASETS[kind], folder) for exchange in pair(each))
    return list({exchange.request: exchange for exchange in exchanges}.values())


def _pair_by_role(conversation: Conversation) -> Iterator[Exchange]:
    for first, second in pairwise(conversation.messages):
        if (first.role, second.role) == ("user", "assistant") and first.session == second.session:
            yield Exchange(first.text, second.text)


def _pair_without_names(conversation: Conversation) -> Iterator[Exchange]:
    texts = [message.text.partition(": ")[2] for message in conversation.messages]
    return map(Exchange, texts[::2], texts[1::2], strict=False)
