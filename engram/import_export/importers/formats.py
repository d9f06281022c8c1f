"""The formats that can be read, and the detection of a record's format."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import chain
from typing import Final, NamedTuple

from engram.import_export.importers import chatgpt, claude, letta, mcp_memory, mem0, plain_messages, zep
from engram.import_export.importers.attribution import OwnerOptions
from engram.import_export.importers.conversation import ForeignConversation
from engram.import_export.importers.json_stream import Record
from engram.import_export.importers.owners import find_owners, with_owners


class ForeignFormat(NamedTuple):
    """How to detect and read the records of one program."""

    matches: Callable[[Record], bool]
    read: Callable[[Iterable[Record], str, OwnerOptions], Iterator[ForeignConversation]]
    """Takes all records of a file, its name, and the options."""
    reads_unmatched: bool = False
    """Whether `read` also gets the records that it does not know, as they may name the owner of the next."""


def _per_record_reader(
    read: Callable[[Record], Iterator[ForeignConversation]],
) -> Callable[[Iterable[Record], str, OwnerOptions], Iterator[ForeignConversation]]:
    """Return a function that reads the records of a file one by one, and gives them the owners that they name."""
    return lambda records, *_: (with_owners(each, find_owners(record)) for record in records for each in read(record))


FORMATS: Final[Mapping[str, ForeignFormat]] = {
    "chatgpt": ForeignFormat(chatgpt.matches_format, _per_record_reader(chatgpt.read_record)),
    "claude": ForeignFormat(claude.matches_format, _per_record_reader(claude.read_record)),
    "mem0": ForeignFormat(mem0.matches_format, lambda found, *_: mem0.read_records(found)),
    "zep": ForeignFormat(zep.matches_format, lambda found, _, options: zep.read_records(found, options)),
    "letta": ForeignFormat(letta.matches_format, lambda found, *_: chain.from_iterable(map(letta.read_record, found))),
    "mcp-memory": ForeignFormat(
        mcp_memory.matches_format, lambda found, *_: chain.from_iterable(map(mcp_memory.read_record, found))
    ),
    "messages": ForeignFormat(plain_messages.matches_format, plain_messages.read_records, reads_unmatched=True),
}


def detect_format(record: Record) -> str | None:
    """Return the format of a record; None: unknown."""
    return next((kind for kind, each in FORMATS.items() if each.matches(record)), None)
