"""Which sessions have texts that wait for a recall model. It is found again from the read models after each start or election."""

import asyncio
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Final

from engram.events import RecallModelName
from engram.projections.primary import recall_vectors
from engram.projections.primary.recall_vectors import Owner
from engram.projections.primary.store import PrimaryStore
from engram.recall.models.vector_demand import OWNER_TOKENS_MIN, VectorDemand
from engram.util.lru import LRU
from engram.workers.embedding.owner_language import needs_multilingual_model

PAGE_SESSIONS: Final = 256
"""Looked at in one step: some milliseconds."""

SMALL_QUERY_SESSIONS_MAX: Final = 16
"""A query about so few sessions takes less time than handing it to a thread."""

OWNERS_MAX: Final = 10_000

REVIEW_GROWTH: Final = 1 / 8
REVIEW_TEXTS_MAX: Final = 256
"""An owner's model is chosen again when their history has grown by this share, or by so many texts: it may have been erased."""


class _TurnQueue:
    """The texts that wait for one model. Tenants take turns, within them owners, and then sessions."""

    def __init__(self) -> None:
        self._tenants: dict[str, dict[Owner, dict[int, int]]] = {}
        """Waiting texts by tenant, owner and session key, each in the order of their turns. None is empty."""
        self.text_count = 0

    def take_turn(self) -> tuple[int, Owner] | None:
        if not self._tenants:
            return None
        _, owners = _rotate(self._tenants)
        owner, sessions = _rotate(owners)
        session_key, _ = _rotate(sessions)
        return session_key, owner

    def get_counts(self, owner: Owner) -> Mapping[int, int]:
        return self._tenants.get(owner.tenant, {}).get(owner, {})

    def set_count(self, owner: Owner, session_key: int, count: int) -> int:
        """Return by how much it has risen."""
        owners = self._tenants.setdefault(owner.tenant, {})
        sessions = owners.setdefault(owner, {})
        change = count - sessions.get(session_key, 0)
        self.text_count += change
        sessions[session_key] = count
        if not count:
            del sessions[session_key]
        if not sessions:
            del owners[owner]
        if not owners:
            del self._tenants[owner.tenant]
        return max(change, 0)

    def remove(self, owner: Owner) -> None:
        for session_key in list(self.get_counts(owner)):
            self.set_count(owner, session_key, 0)


@dataclass(slots=True)
class _ModelChoice:
    model: RecallModelName
    texts_until_review: float


class RecallBacklog:
    """Only owners with more than a broad context can show are in it, each with one model.

    Users whose prompts rank nothing are left out, once their model `is_loaded`: a download must not wait until it is needed.
    """

    def __init__(
        self,
        store: PrimaryStore,
        demand: VectorDemand | None = None,
        is_loaded: Callable[[RecallModelName], bool] = lambda _: True,
    ) -> None:
        self._store, self._demand, self._is_loaded = store, demand or VectorDemand(), is_loaded
        self._demand.listener = lambda owner, _: self._reported.add(owner)
        self._reported: set[Owner] = set()
        """Those whose demand has changed."""
        self._lock = asyncio.Lock()
        self._queues: dict[RecallModelName, _TurnQueue] = {}
        """Of the models that are available."""
        self._changed: set[tuple[str, str]] = set()
        self._choices: LRU[Owner, _ModelChoice] = LRU(OWNERS_MAX)
        """All sessions of these owners were counted, so only the changed ones need to be counted again."""
        self._scanned_key: int | None = 0
        """All sessions are looked at once, in order; None: that is done."""
        self.has_foreign_owner = False
        """Whether one has needed the multilingual model, available or not."""
        store.add_watcher(self._note_changes)

    @property
    def is_behind(self) -> bool:
        """Whether a whole step's worth of sessions is still to be looked at."""
        return bool(self._scanned_key) or len(self._changed) >= PAGE_SESSIONS

    def _note_changes(self, touched: Collection[tuple[str, str]], *_: object) -> None:
        if self._scanned_key != 0:
            self._changed.update(touched)

    async def reset(self) -> None:
        """Forget everything, and collect nothing until the next `refresh`."""
        async with self._lock:
            self._restart(())

    def _restart(self, models: Collection[RecallModelName]) -> None:
        self._queues = {model: _TurnQueue() for model in models}
        self._changed.clear()
        self._reported.clear()
        self._scanned_key = 0
        self._choices.clear()

    async def refresh(self, models: Collection[RecallModelName]) -> int:
        """Look at some sessions; return the number of waiting texts, plus one for each session that is still to be looked at.

        Without the multilingual model in `models`, its owners get MiniLM for what they write in English.
        """
        async with self._lock:
            if self._queues.keys() != set(models):
                self._restart(models)
            if self._scanned_key is not None and len(self._changed) < PAGE_SESSIONS:
                query = partial(recall_vectors.list_sessions, after=self._scanned_key, limit=PAGE_SESSIONS)
                self._scanned_key = self._scanned_key or -1
                rows = await self._store.run_query(query)
                self._changed.update(row[1:] for row in rows)
                self._scanned_key = rows[-1][0] if len(rows) == PAGE_SESSIONS else None
            names = [self._changed.pop() for _ in range(min(len(self._changed), PAGE_SESSIONS))]
            if names or self._reported:
                await self._count_changed(names)
            if not models:
                return 0
            text_count = sum(queue.text_count for queue in self._queues.values())
            return text_count + len(self._changed) + (self._scanned_key is not None)

    def take_turn(self, model: RecallModelName) -> tuple[int, Owner] | None:
        """Return the key and the owner of the session whose turn it is; None if no text waits. `recount` it afterwards."""
        return self._queues[model].take_turn() if model in self._queues else None

    async def recount(self, model: RecallModelName, session_key: int, owner: Owner) -> None:
        """Count the waiting texts of a session, unless its owner has got the other model meanwhile. It keeps its place."""
        async with self._lock:  # or a count from the database's thread could overwrite a later one from the loop
            if model in self._queues and self._queues[model].get_counts(owner):
                await self._count(model, {session_key: owner})

    async def _count_changed(self, names: list[tuple[str, str]]) -> None:
        is_small = len(names) <= SMALL_QUERY_SESSIONS_MAX
        owners = await self._store.run_query(partial(recall_vectors.find_owners, names=names), is_small=is_small)
        reported = await self._end_rests(set(owners.values()))
        choices = {owner: choice for owner in owners.values() if (choice := self._choices.get(owner))}
        for model in self._queues:
            with_model = {owner for owner, choice in choices.items() if choice.model == model}
            await self._count(model, {key: owner for key, owner in owners.items() if owner in with_model})
        settled = {owner for owner, choice in choices.items() if choice.texts_until_review >= 0}
        if due := {*owners.values(), *reported} - settled:
            query = partial(recall_vectors.find_large_owners, owners=due, tokens_min=OWNER_TOKENS_MIN)
            for owner, message_counts in (await self._store.run_query(query, is_small=is_small)).items():
                await self._assign_model(owner, message_counts)

    async def _end_rests(self, changed: set[Owner]) -> set[Owner]:
        """End the rest of users who have outgrown it; return the owners whose sessions must all be counted anew."""
        limits = {
            owner: tokens for owner in changed | self._reported if (tokens := self._demand.get_rest_tokens(owner))
        }
        if limits:
            query = partial(recall_vectors.find_owners_at_rest, rest_tokens=limits)
            at_rest = await self._store.run_query(query, is_small=len(limits) <= SMALL_QUERY_SESSIONS_MAX)
            for owner in limits.keys() - at_rest:
                self._demand.lower(owner, 0)
        reported, self._reported = self._reported, set()
        for owner in reported:
            self._choices.drop(owner)
            for queue in self._queues.values():
                queue.remove(owner)
        return reported

    async def _choose_model(self, message_counts: Mapping[int, int]) -> RecallModelName:
        is_available = "multilingual" in self._queues
        if self.has_foreign_owner and not is_available:  # a sample would change nothing
            return "minilm"
        is_foreign = await self._store.run_query(partial(needs_multilingual_model, message_counts=message_counts))
        self.has_foreign_owner |= is_foreign
        return "multilingual" if is_foreign and is_available else "minilm"

    async def _assign_model(self, owner: Owner, message_counts: Mapping[int, int]) -> None:
        model = await self._choose_model(message_counts)
        previous = self._choices.get(owner)
        if previous is None or previous.model != model:
            for name, queue in self._queues.items():
                if name == model:
                    await self._count(model, dict.fromkeys(message_counts, owner))
                else:
                    queue.remove(owner)
        texts_until_review = min(REVIEW_GROWTH * sum(message_counts.values()), REVIEW_TEXTS_MAX)
        self._choices.put(owner, _ModelChoice(model, texts_until_review))

    async def _count(self, model: RecallModelName, owners: Mapping[int, Owner]) -> None:
        if self._is_loaded(model):
            resting = {owner for owner in owners.values() if self._demand.get_rest_tokens(owner)}
            for owner in resting:
                self._queues[model].remove(owner)
            owners = {key: owner for key, owner in owners.items() if owner not in resting}
        if not owners:
            return
        query = partial(recall_vectors.count_pending, model=model, session_keys=owners)
        counts = await self._store.run_query(query, is_small=len(owners) <= SMALL_QUERY_SESSIONS_MAX)
        for session_key, owner in owners.items():
            added_count = self._queues[model].set_count(owner, session_key, counts[session_key])
            if choice := self._choices.get(owner):
                choice.texts_until_review -= added_count


def _rotate[KeyT, ValueT](queue: dict[KeyT, ValueT]) -> tuple[KeyT, ValueT]:
    """Move the first item to the end, and return it."""
    key = next(iter(queue))
    queue[key] = queue.pop(key)
    return key, queue[key]
