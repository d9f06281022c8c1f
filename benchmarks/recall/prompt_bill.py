"""What do 40 turns of a chat cost at a provider that caches?

    python -m benchmarks.recall.prompt_bill    four minutes; needs `make data`; writes nothing

The chats are LongMemEval's. No model is called: the bill is that of the input, in tokens at the full price, if no cache expires.
So `tool, strict` has the definition of the tool, but no look-up.
"""

import json
import os
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby, pairwise, product
from pathlib import Path
from statistics import fmean
from typing import Any, NamedTuple

from rich.console import Console
from rich.progress import track
from rich.table import Table

from benchmarks.recall.datasets import Conversation, load_conversations
from benchmarks.recall.prompt_client import PromptClient
from engram.inference.tokens import load_encoding
from engram_client import Engram, User
from engram_client.wire import Role
from tests.server_process import ServerProcess, find_free_port
from tools.public_data import CONVERSATIONS_DIR

READ_PRICE, WRITE_PRICE = 0.1, 1.25
CACHED_TOKENS_MIN = 1_024
TURNS, EARLIER_SESSIONS, HISTORIES = 40, 20, 5
SHORT_MESSAGES, SHORT_CHARACTERS = 150, 120
"""A memory that fits into a prompt."""
TURN_LENGTHS = {"long": None, "short": 230}
"""The characters that each message is cut to."""

SYSTEM = "You are the shop's assistant. " + " ".join(
    f"For product group {number}, quote the catalogue number and never promise a delivery date." for number in range(86)
)

Message = Mapping[str, Any]
Exchange = tuple[str, str]


class Request(NamedTuple):
    """The tokens of a request, and the numbers of them after which it has a cache marker."""

    tokens: list[int]
    markers: list[int]


def main() -> int:
    """Measure and show a table."""
    histories = load_conversations("LongMemEval", CONVERSATIONS_DIR)[:HISTORIES]
    bills: dict[tuple[str, str], list[Mapping[str, float]]] = defaultdict(list)
    runs = list(product(("20 sessions", "150 short messages", "none"), TURN_LENGTHS, histories))
    with (
        tempfile.TemporaryDirectory() as name,
        ServerProcess(Path(name), find_free_port(), {}) as server,
        Engram(server.url) as engram,
    ):
        for number, (memory, length, history) in enumerate(track(runs, "chats", console=Console(stderr=True))):
            user = engram.user(f"user-{number}")
            exchanges = _prepare(user, history, memory, TURN_LENGTHS[length])
            PromptClient(server.url).wait_for_vectors()
            bills[memory, length].append(_play(user, exchanges))
    columns = list(next(iter(bills.values()))[0])
    table = Table("earlier memory", "turns", *columns, caption=f"tokens for each turn; the mean of {HISTORIES} chats")
    for row, results in bills.items():
        table.add_row(*row, *(f"{fmean(each[name] for each in results):.0f}" for name in columns))
    Console(width=180).print(table)
    return 0


def _prepare(user: User, history: Conversation, memory: str, characters: int | None) -> list[Exchange]:
    """Store the user's earlier sessions, and return the exchanges of the chat."""
    sessions: list[list[tuple[Role, str]]] = [
        [(each.role, each.text) for each in messages if each.text.strip()]
        for _, messages in groupby(history.messages, lambda message: message.session)
    ]
    earlier = sessions[:EARLIER_SESSIONS] if memory == "20 sessions" else []
    if memory == "150 short messages":
        messages = [message for session in sessions[:EARLIER_SESSIONS] for message in session]
        earlier = [[(role, text[:SHORT_CHARACTERS]) for role, text in messages[:SHORT_MESSAGES]]]
    for number, messages in enumerate(earlier):
        user.session(f"{user.user_id}-{number}").add_all(messages)
    pairs = [pair for session in sessions[EARLIER_SESSIONS:] for pair in pairwise(session)]
    return [(first[1][:characters], second[1][:characters]) for first, second in pairs if first[0] == "user"][:TURNS]


def _play(user: User, exchanges: Sequence[Exchange]) -> Mapping[str, float]:
    """Return the tokens and the bills of a turn."""
    requests: dict[str, list[Request]] = defaultdict(list)
    whole: list[Message] = [{"role": "system", "content": SYSTEM}]
    user.add(SYSTEM, role="system")
    for question, answer in exchanges:
        user.add(question)
        whole.append({"role": "user", "content": question})
        anthropic = user.prompt("anthropic")
        requests["whole chat"].append(_encode(whole))
        requests["prompt"].append(_encode(user.prompt()["messages"]))
        requests["OpenAI"].append(_encode(user.prompt(cache_markers=True)["messages"]))
        requests["Anthropic"].append(
            _encode([{"role": "system", "content": anthropic["system"]}, *anthropic["messages"]])
        )
        strict = user.prompt(memory_tool=True, recall="strict")
        requests["tool, strict"].append(
            _encode([{"role": "tools", "content": json.dumps(strict["tools"])}, *strict["messages"]])
        )
        user.add(answer, role="assistant")
        whole.append({"role": "assistant", "content": answer})
    return {
        "prompt, sent": fmean(len(each.tokens) for each in requests["prompt"]),
        **{name: fmean(bill_by_prefix(requests[name])) for name in ("whole chat", "prompt", "tool, strict")},
        **{f"prompt, {name}'s markers": fmean(bill_by_markers(requests[name])) for name in ("OpenAI", "Anthropic")},
        "first turn, sent": len(requests["prompt"][0].tokens),
    }


def _encode(messages: Sequence[Message]) -> Request:
    request, encoding = Request([], []), load_encoding()
    for message in messages:
        request.tokens.extend(encoding.encode_ordinary(f"\n{message['role']}\n"))
        content = message["content"]
        for part in [{"text": content}] if isinstance(content, str) else content:
            request.tokens.extend(encoding.encode_ordinary(part["text"]))
            if part.keys() & {"cache_control", "prompt_cache_breakpoint"}:
                request.markers.append(len(request.tokens))
    return request


def bill_by_prefix(requests: Sequence[Request]) -> Iterator[float]:
    """Yield the bill of each request if any beginning that was sent before is read from the cache, and all else is written."""
    for position, (tokens, _) in enumerate(requests):
        prefixes = (os.path.commonprefix([tokens, each.tokens]) for each in requests[:position])  # noqa: RUF071 - no paths
        shared = max(map(len, prefixes), default=0)
        read = shared if shared >= CACHED_TOKENS_MIN else 0
        yield READ_PRICE * read + WRITE_PRICE * (len(tokens) - read)


def bill_by_markers(requests: Sequence[Request]) -> Iterator[float]:
    """Yield the bill of each request if the cache is read and written only up to markers. What follows the last has the full price."""
    cached: set[tuple[int, ...]] = set()
    for tokens, markers in requests:
        prefixes = [tuple(tokens[:end]) for end in markers if end >= CACHED_TOKENS_MIN]
        read, marked = max(map(len, cached.intersection(prefixes)), default=0), max(map(len, prefixes), default=0)
        cached.update(prefixes)
        yield READ_PRICE * read + WRITE_PRICE * (marked - read) + len(tokens) - marked


if __name__ == "__main__":
    sys.exit(main())
