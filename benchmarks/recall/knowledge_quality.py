"""Is the current value in a small context? BEAM's 18 questions about values that changed, with statements and without.

    python -m benchmarks.recall.knowledge_quality            a minute; writes nothing
    python -m benchmarks.recall.knowledge_quality --quick    one conversation

Each conversation is written to a node, for four agents, and each question is asked at the beginning of a new conversation:

* `messages alone` states nothing.
* `every number` is a program that knows no question: for each number that the user says, it states the words around it. It replaces nothing.
* `changes, once` states the model-labelled changes of `recall/knowledge_changes.py`, and all other numbers, which compete for the room.
* `changes, twice` also states the numbers of the changes as `every number` does: so the old value stays current under another name.

A context has a value if a line has it that comes from the message that says it: the message itself, or a statement made from it. `make data` downloads the
data; --data names another folder.
"""

import argparse
import re
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from rich.console import Console
from rich.progress import track
from rich.table import Table

from benchmarks.recall.datasets import FILES, Conversation, DatasetMessage, Question, load_conversations
from benchmarks.recall.knowledge_changes import CHANGES, StatedValue, ValueChange
from engram.api.schemas.knowledge import RELATION_CHARACTERS_MAX
from engram_client import Engram
from engram_client.wire import Context, NewMessage, NewStatement
from tests.server_process import ServerProcess, find_free_port
from tools.public_data import CONVERSATIONS_DIR, HOW_TO_DOWNLOAD

BUDGETS_TOKENS = (150, 300, 1_000)
AGENTS = ALONE, NUMBERS, ONCE, TWICE = "messages alone", "every number", "changes, once", "changes, twice"

WORDS_BEFORE, WORDS_AFTER = 6, 3

_code = re.compile(r"```.*?(?:```|\Z)", re.DOTALL)
_clause_end = re.compile(r"[.,;:!?](?:\s|$)|\n")
_line_start = re.compile(r"\n(?=- |  (?:user|assistant): )")


class ContextCheck(NamedTuple):
    """What one context has."""

    has_new: bool
    has_old: bool
    is_stated: bool
    """The new value is among what is true now."""


def extract_number_statements(message: DatasetMessage) -> Iterator[tuple[str, str]]:
    """Yield relation and object for each number outside of code: the words before it in its clause, and the number with those after it."""
    for clause in _clause_end.split(_code.sub(" ", message.text)):
        words, end = clause.split(), 0
        for position, word in enumerate(words):
            if word[0].isdecimal() and position >= max(end, 1):
                end = position + 1 + WORDS_AFTER
                before = " ".join(words[max(0, position - WORDS_BEFORE) : position])
                yield before[-RELATION_CHARACTERS_MAX:], " ".join(words[position:end])


def build_statements(
    agent: str, conversation: Conversation, changes: Sequence[ValueChange], user_id: str
) -> list[NewStatement]:
    """Return what an agent states. An id begins with that of the message."""
    statements: list[tuple[str, str, str, bool]] = []
    if agent != ALONE:
        user_messages = (message for message in conversation.messages if message.role == "user")
        statements += [
            (message.message_id, *pair, False)
            for message in user_messages
            for pair in extract_number_statements(message)
        ]
    values = [(change, value) for change in changes for value in (change.old, change.new)]
    if agent == ONCE:
        statements = [
            each
            for each in statements
            if not any(_mentions_value(each[0], " ".join(each[1:3]), value) for _, value in values)
        ]
    if agent in {ONCE, TWICE}:
        statements += [(value.message_id, change.relation, value.text, True) for change, value in values]
    return [
        NewStatement(
            id=f"{message_id}-{number}", relation=relation, object=object_text, replaces=replaces, session_id=user_id,
            message_id=message_id,
        )
        for number, (message_id, relation, object_text, replaces) in enumerate(statements)
    ]  # fmt: skip


def sections_containing(context: Context, value: StatedValue) -> set[str]:
    """Return the names of the sections that have a value, in a line that comes from its message."""
    items = [(section.name, item) for section in context.sections for item in section.items]
    lines = _line_start.split(context.context)[1:]
    assert len(lines) == len(items), "each item is a line"
    return {
        name
        for (name, item), line in zip(items, lines, strict=True)
        if _mentions_value(item.id.partition("-")[0], line, value)
    }


def _mentions_value(message_id: str, text: str, value: StatedValue) -> bool:
    alone = rf"(?<![\w.,:-]){re.escape(value.text)}(?!\w|[.,:-]\d)"
    return message_id == value.message_id and re.search(alone, text) is not None


def _find_question(conversation: Conversation, change: ValueChange) -> Question:
    """Return the first question that BEAM answers with the message of the new value and another one."""
    return next(each for each in conversation.questions if {change.new.message_id} < each.messages)


def _check_contexts(
    engram: Engram, agent: str, user_id: str, conversation: Conversation, changes: Sequence[ValueChange]
) -> Iterator[tuple[int, ContextCheck]]:
    engram.session(user_id, user_id=user_id).add_all(
        NewMessage(id=each.message_id, role=each.role, content=each.text, timestamp=each.when.isoformat())
        for each in conversation.messages
    )
    engram.user(user_id).knowledge.state_all(build_statements(agent, conversation, changes, user_id))
    for change in changes:
        for budget in BUDGETS_TOKENS:
            context = engram.context(_find_question(conversation, change).text, user_id=user_id, max_tokens=budget)
            new = sections_containing(context, change.new)
            yield budget, ContextCheck(bool(new), bool(sections_containing(context, change.old)), "knowledge" in new)


def main(arguments: Sequence[str]) -> int:
    """Measure and show a table, or say that the data is missing."""
    parser = argparse.ArgumentParser(prog="knowledge_quality", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="one conversation")
    parser.add_argument(
        "--data", type=Path, default=CONVERSATIONS_DIR, help="folder of the data; default: that of `make data`"
    )
    options = parser.parse_args(arguments)
    notes = Console(stderr=True)
    try:
        conversations = load_conversations("BEAM", options.data)[: 1 if options.quick else None]
    except FileNotFoundError:
        notes.print(f"SKIPPED: no {FILES['BEAM']} in {options.data}; {HOW_TO_DOWNLOAD}", style="bold yellow")
        return 0
    marks: dict[tuple[int, str], list[ContextCheck]] = {
        (budget, agent): [] for budget in BUDGETS_TOKENS for agent in AGENTS
    }
    with (
        tempfile.TemporaryDirectory() as name,
        ServerProcess(Path(name), find_free_port(), {"SUMMARIZER": "off"}) as server,
        Engram(server.url) as engram,
    ):
        for position, conversation in enumerate(track(conversations, "conversations", console=notes, transient=True)):
            changes = [change for change in CHANGES if change.conversation == position]
            for number, agent in enumerate(AGENTS):
                for budget, mark in _check_contexts(engram, agent, f"user-{position}-{number}", conversation, changes):
                    marks[budget, agent].append(mark)
    counts = [len(build_statements(NUMBERS, conversation, (), "")) for conversation in conversations]
    Console().print(_build_table(marks, f"{min(counts)} to {max(counts)} statements of numbers a conversation"))
    return 0


def _build_table(marks: Mapping[tuple[int, str], Sequence[ContextCheck]], caption: str) -> Table:
    table = Table("tokens", "agent", "has the new value", "as a statement", "only the old one", caption=caption)
    for (budget, agent), checks in marks.items():
        table.add_row(
            str(budget),
            agent,
            f"{sum(mark.has_new for mark in checks)} of {len(checks)}",
            str(sum(mark.is_stated for mark in checks)),
            str(sum(mark.has_old and not mark.has_new for mark in checks)),
            end_section=agent == TWICE,
        )
    return table


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
