"""The formats that can be read, and the detection of a record's format."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import chain
from typing import Final, NamedTuple

from engram.import_export.importers import chatgpt, claude, letta, mcp_memory, mem0, plain_messages, zep
from engram.import_export.importers.conversation import ForeignConversation
from engram.import_export.importers.json_stream import Record
from engram.import_export.importers.owners import owners_of, reassigned


class ForeignFormat(NamedTuple):
    """How to detect and read the records of one program."""

    knows: Callable[[Record], bool]
    read: Callable[[Iterable[Record], str], Iterator[ForeignConversation]]
    """Takes all records of a file, and its name."""
    sees_skipped: bool = False
    """Whether `read` also gets the records that it does not know, as they may name the owner of the next."""


def _each(
    read: Callable[[Record], Iterator[ForeignConversation]],
) -> Callable[[Iterable[Record], str], Iterator[ForeignConversation]]:
    """Return a function that reads the records of a file one by one, and gives them the owners that they name."""
    return lambda found, _: (reassigned(each, owners_of(record)) for record in found for each in read(record))


FORMATS: Final[Mapping[str, ForeignFormat]] = {
    "chatgpt": ForeignFormat(chatgpt.knows, _each(chatgpt.read)),
    "claude": ForeignFormat(claude.knows, _each(claude.read)),
    "mem0": ForeignFormat(mem0.knows, lambda found, _: mem0.read_all(found)),
    "zep": ForeignFormat(zep.knows, lambda found, _: zep.read_all(found)),
    "letta": ForeignFormat(letta.knows, lambda found, _: chain.from_iterable(map(letta.read, found))),
    "mcp-memory": ForeignFormat(mcp_memory.knows, lambda found, _: chain.from_iterable(map(mcp_memory.read, found))),
    "messages": ForeignFormat(plain_messages.knows, plain_messages.read_all, sees_skipped=True),
}


def kind_of(record: Record) -> str | None:
    """Return the format of a record; None: unknown."""
    return next((kind for kind, each in FORMATS.items() if each.knows(record)), None)
