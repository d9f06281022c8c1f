"""In-memory logs and event builders. A history has one item per log entry: an event or a list of events."""

import asyncio
import tempfile
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path

import msgspec

from engram.disk.free_space import FreeSpaceGuard
from engram.events import (
    Chunk,
    Event,
    FactPinned,
    FactUnpinned,
    MessageAppended,
    MessageDeleted,
    MessageEmbedded,
    MessagesSummarized,
    Role,
    SessionCreated,
    SessionDeleted,
    WorkAbandoned,
    encode,
)
from engram.projections.entries import LogEntry
from engram.projections.primary.store import PrimaryStore
from engram.projections.state_machine.state import Verdict

TERM = 1

History = Sequence[Event | Sequence[Event]]


@dataclass(frozen=True)
class Entry:
    index: int
    data: bytes
    term: int = TERM
    kind: int = 0


@dataclass(frozen=True)
class Status:
    last_index: int


class MemoryLog:
    """A committed log that can grow, be read, and be rewritten."""

    def __init__(self, entries: Iterable[Entry] = (), *, batch: int = 1024) -> None:
        self.committed = list(entries)
        self.rewritten: list[dict[int, bytes]] = []
        self.batch = batch
        self._grown = asyncio.Event()

    @property
    def applied_index(self) -> int:
        return len(self.committed)

    @property
    def expected_commit_index(self) -> int:
        return len(self.committed)

    def status(self) -> Status:
        return Status(len(self.committed))

    def append(self, *events: Event, term: int = TERM) -> Entry:
        entry = Entry(len(self.committed) + 1, encode(events), term)
        self.committed.append(entry)
        self._grown.set()
        return entry

    async def entries(self, after: int) -> AsyncIterator[Sequence[Entry]]:
        while True:
            self._grown.clear()
            if after < len(self.committed):
                batch = self.committed[after : after + self.batch]
                after += len(batch)
                yield batch
            else:
                await self._grown.wait()

    async def read(self, after: int, limit: int) -> Sequence[Entry]:
        return self.committed[after : after + limit]

    async def rewrite(self, payloads: Mapping[int, bytes]) -> None:
        self.rewritten.append(dict(payloads))
        for index, data in payloads.items():
            self.committed[index - 1] = replace(self.committed[index - 1], data=data)


def to_entries(history: History) -> list[Entry]:
    """Return a log whose n-th entry holds the n-th item of `history`."""
    return [
        Entry(index, encode(item if isinstance(item, list | tuple) else [item]))  # type: ignore[list-item]
        for index, item in enumerate(history, start=1)
    ]


def stamped(events: Sequence[Event], at_ms: int, *, clock_back: bool = False) -> list[Event]:
    """Return the events of an entry with one shared timestamp, as commands create them."""
    return [msgspec.structs.replace(event, at_ms=at_ms, clock_back=clock_back) for event in events]


def scratch_folder() -> tempfile.TemporaryDirectory[str]:
    """Return a temporary folder, in memory if the machine has /dev/shm, since property tests create many."""
    memory = Path("/dev/shm")
    return tempfile.TemporaryDirectory(dir=memory if memory.is_dir() else None)


async def open_store(folder: Path) -> PrimaryStore:
    """Open the store in `folder`."""
    return await PrimaryStore.open(folder / "projections.db")


@asynccontextmanager
async def deferring_store(folder: Path, space_guard: FreeSpaceGuard | None = None) -> AsyncIterator[PrimaryStore]:
    """Open the store in `folder`, and let it defer writes, as that of a standalone node does."""
    store = await PrimaryStore.open(folder / "projections.db", space_guard=space_guard)
    await store.confirm_erasures()  # any write: the first one after a checkpoint is not deferred
    deferring = asyncio.get_running_loop().create_task(store.defer_writes())
    await asyncio.sleep(0)
    try:
        yield store
    finally:
        deferring.cancel()
        await store.close()


async def apply(store: PrimaryStore, entries: Sequence[LogEntry], *, batch: int = 1024) -> list[list[Verdict]]:
    """Fold `entries`, `batch` at a time, and return the verdicts."""
    verdicts: list[list[Verdict]] = []
    for start in range(0, len(entries), batch):
        verdicts += await store.apply(entries[start : start + batch])
    return verdicts


def created(session_id: str = "s", *, agent_id: str | None = None, user_id: str | None = None) -> SessionCreated:
    return SessionCreated(session_id=session_id, at_ms=1, agent_id=agent_id, user_id=user_id)


def appended(
    message_id: str,
    text: str = "hello",
    *,
    session_id: str = "s",
    role: Role = "user",
    at_ms: int = 1,
    data: str | None = None,
    private: bool = False,
) -> Event:
    return MessageAppended(
        session_id=session_id,
        at_ms=at_ms,
        message_id=message_id,
        role=role,
        text=text,
        tokens=len(text),
        data=data,
        private=private,
    )


def vector(*, start: int = 0, end: int = 5, fill: int = 1) -> Chunk:
    return Chunk(start=start, end=end, vector=bytes([fill, 0]) * 4)


def embedded(
    message_id: str,
    source_index: int = 0,
    *,
    session_id: str = "s",
    model: str = "model-a",
    chunks: Sequence[Chunk] = (vector(),),
) -> MessageEmbedded:
    return MessageEmbedded(
        session_id=session_id,
        at_ms=2,
        message_id=message_id,
        source_index=source_index,
        model=model,
        dimension=4,
        chunks=chunks,
    )


def deleted(message_id: str, *, session_id: str = "s", at_ms: int = 9) -> MessageDeleted:
    return MessageDeleted(session_id=session_id, at_ms=at_ms, message_id=message_id)


def pinned(fact_id: str, text: str = "a fact", *, session_id: str = "s") -> FactPinned:
    return FactPinned(session_id=session_id, at_ms=3, fact_id=fact_id, text=text, tokens=len(text))


def unpinned(fact_id: str, *, session_id: str = "s") -> FactUnpinned:
    return FactUnpinned(session_id=session_id, at_ms=4, fact_id=fact_id)


def summarized(
    *message_ids: str,
    source_index: int,
    text: str = "a summary",
    summary_id: str = "u1",
    session_id: str = "s",
    replaces: bool = False,
) -> MessagesSummarized:
    return MessagesSummarized(
        session_id=session_id,
        at_ms=6,
        summary_id=summary_id,
        message_ids=message_ids,
        source_index=source_index,
        text=text,
        tokens=len(text),
        model="extractive",
        prompt_version="v1",
        replaces=replaces,
    )


def summary_abandoned(message_id: str, *, session_id: str = "s") -> WorkAbandoned:
    return WorkAbandoned(
        session_id=session_id, at_ms=7, work="summary", message_id=message_id, error="refused", attempts=5
    )


def retarget_summaries(history: Sequence[Sequence[Event]]) -> list[list[Event]]:
    """Return the history with its summaries changed so that most of them cover messages that exist at that point.

    A summary's original `source_index` selects the messages: any run of those appended and not deleted.
    """
    existing_by_session: dict[str, dict[str, int]] = {}
    aimed: list[list[Event]] = []
    for index, events in enumerate(history, start=1):
        aimed.append([])
        for event in events:
            messages = existing_by_session.setdefault(event.session_id, {})
            match event:
                case MessageAppended():
                    messages.setdefault(event.message_id, index)
                case MessageDeleted():
                    messages.pop(event.message_id, None)
                case SessionDeleted():
                    messages.clear()
                case _:
                    pass
            aimed[-1].append(
                _retarget_summary(event, messages, index) if isinstance(event, MessagesSummarized) else event
            )
    return aimed


def _retarget_summary(event: MessagesSummarized, existing: Mapping[str, int], index: int) -> MessagesSummarized:
    if not existing:
        return event
    rest, start = divmod(event.source_index, len(existing))
    message_ids = list(existing)[start : start + 1 + rest % 4]
    source_index = existing[message_ids[-1]]
    return msgspec.structs.replace(
        event, message_ids=message_ids, source_index=0 if source_index == index else source_index
    )


def session_deleted(session_id: str = "s") -> SessionDeleted:
    return SessionDeleted(session_id=session_id, at_ms=5)
