"""Generates the log of a service with many users who have short histories.

    python -m benchmarks.scale.population USERS FOLDER

User `user-N` has one to three sessions with the agent `bot`, six messages in all, a fact and two statements. A user's sessions are far
apart in the log, and the messages of concurrent sessions alternate. Each write is one entry, as after requests of clients.
"""

import asyncio
import random
import sys
import uuid
from collections.abc import AsyncGenerator, Callable, Iterator, Mapping, Sequence
from contextlib import aclosing
from itertools import product
from pathlib import Path
from typing import NamedTuple

import msgspec
from rich.console import Console
from rich.progress import track

from benchmarks.measurement.random_conversations import ConversationGenerator
from engram import commands
from engram.commands import MessageDraft, MessageVectors, RecordDraft
from engram.events import TENANT_DEFAULT, Chunk, Event, MetadataValue, encode
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.tokens import TokenCounter
from engram.knowledge.statements import COLLECTION, Statement
from engram.log.consensus.types import Entry, EntryKind
from engram.log.disk.restore import create_log_file
from engram.session_ids import home_session_id

AGENT = "bot"
USER_MESSAGES = 6
USER_SESSIONS_MAX = 3
CONCURRENT_USERS = 100
AT_MS = 1_777_593_600_000

PETS = ("parrot", "tortoise", "ferret", "hamster", "iguana")
CITIES = ("Lisbon", "Oslo", "Nairobi", "Quito", "Hanoi", "Perth", "Tallinn", "Dakar", "Osaka", "Calgary")


class PlantedMessage(NamedTuple):
    """A message that replaces the first one of a user, and a query that should find it."""

    text: str
    query: str


PLANTED: Sequence[PlantedMessage] = (
    *(
        PlantedMessage(f"My {pet} escaped while we were moving to {city}.", f"Who lost a {pet} in {city}?")
        for pet, city in product(PETS, CITIES)
    ),
    *(
        PlantedMessage(f"The parcel with order number ZX-{number} arrived damaged.", f"What happened to ZX-{number}?")
        for number in range(48_213, 98_213, 1_000)
    ),
)


def user_id(user: int) -> str:
    """Return the id of the user with this number."""
    return f"user-{user}"


def session_id(user: int, session: int = 0) -> str:
    """Return the id of one of a user's sessions."""
    return f"chat-{user}-{session}"


type MessageSource = Callable[[int], tuple[str, Mapping[str, MetadataValue]]]
"""Returns the text and the metadata of a message by its number. The messages of a user have consecutive numbers."""


async def write_population(folder: Path, users: int, source: MessageSource | None = None) -> None:
    """Make the log in a data folder that does not exist yet; `users` is at least the number of planted messages."""
    log = folder / "raft" / "engram.db"
    await asyncio.to_thread(log.parent.mkdir, parents=True)
    async with aclosing(_generate_entries(users, source)) as entries:
        await create_log_file(log, entries, node_id=1)


async def _generate_entries(users: int, source: MessageSource | None) -> AsyncGenerator[Sequence[Entry]]:
    writer = _WriteGenerator(users, source)
    index = 0
    groups = list(product(range(USER_SESSIONS_MAX), range(0, users, CONCURRENT_USERS)))
    for session, first in track(groups, f"{users} users", console=Console(stderr=True), transient=True):
        group = [u for u in range(first, min(first + CONCURRENT_USERS, users)) if session < _count_sessions(u)]
        writes = writer.generate(group, session, AT_MS + index)
        entries = [
            Entry(term=1, index=number, kind=EntryKind.NORMAL, data=encode(events))
            for number, events in enumerate(writes, index + 1)
        ]
        index += len(entries)
        if entries:
            yield entries


def _count_sessions(user: int) -> int:
    return 1 + user % USER_SESSIONS_MAX


class _WriteGenerator:
    def __init__(self, users: int, source: MessageSource | None) -> None:
        self._texts, self._source = ConversationGenerator(seed=1), source
        self._random = random.Random(1)
        self._embedder = BuiltinEmbedder()
        self._tokens = TokenCounter()
        self._planted = {number * users // len(PLANTED): message.text for number, message in enumerate(PLANTED)}

    def generate(self, users: Sequence[int], session: int, at_ms: int) -> Iterator[list[Event]]:
        """Yield the writes of one session of each user, turn by turn."""
        for turn in range(USER_MESSAGES):
            for user in users:
                if turn < USER_MESSAGES // _count_sessions(user):
                    created = [] if turn else _create_session(session_id(user, session), user, AGENT, at_ms)
                    yield created + self._append_message(user, session, turn, at_ms)
        for user in users if session == 0 else ():
            yield from self._describe_user(user, at_ms)

    def _append_message(self, user: int, session: int, turn: int, at_ms: int) -> list[Event]:
        text = self._planted[user] if session == turn == 0 and user in self._planted else self._texts.text()
        number = user * USER_MESSAGES + session * (USER_MESSAGES // _count_sessions(user)) + turn
        text, metadata = (text, {}) if self._source is None else self._source(number)
        role = "assistant" if turn % 2 else "user"
        draft = MessageDraft(self._new_id(), role, text, None, None, metadata, tokens=self._tokens.count(text))
        chunk = Chunk(start=0, end=len(text), vector=self._embedder.embed([text]).astype("<f2").tobytes())
        vectors = MessageVectors(self._embedder.model, self._embedder.dimension, [chunk])
        return commands.append_messages(
            tenant=TENANT_DEFAULT, session_id=session_id(user, session), drafts=[draft], vectors=[vectors], at_ms=at_ms
        )

    def _describe_user(self, user: int, at_ms: int) -> Iterator[list[Event]]:
        home = home_session_id(user_id(user))
        yield _create_session(home, user, None, at_ms) + commands.pin_fact(
            tenant=TENANT_DEFAULT, session_id=home, fact_id=self._new_id(), text="Likes tea.", tokens=4, at_ms=at_ms
        )
        statements = (Statement(relation="lives in", object=f"Town {user}"), Statement(relation="likes", object="tea"))
        drafts = [RecordDraft(self._new_id(), msgspec.json.encode(s).decode(), COLLECTION) for s in statements]
        yield commands.put_records(tenant=TENANT_DEFAULT, session_id=home, drafts=drafts, at_ms=at_ms)

    def _new_id(self) -> str:
        return str(uuid.UUID(int=self._random.getrandbits(128), version=4))


def _create_session(session: str, user: int, agent: str | None, at_ms: int) -> list[Event]:
    return commands.create_session(
        tenant=TENANT_DEFAULT, session_id=session, agent_id=agent, user_id=user_id(user), metadata={}, at_ms=at_ms
    )


if __name__ == "__main__":
    match sys.argv[1:]:
        case [count, name] if count.isdecimal():
            asyncio.run(write_population(Path(name), int(count)))
        case _:
            sys.exit(__doc__)
