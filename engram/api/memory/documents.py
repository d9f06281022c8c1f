"""Documents of one tenant: JSON values under keys, in namespaces that the first write creates."""

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

import msgspec

from engram.api.memory.namespace_claims import find_conflict
from engram.api.memory.records import Records
from engram.api.memory.writes import TRIES_MAX
from engram.api.owner_check import ANY_OWNER, OwnerQuery, check_owner, format_owner, mismatch
from engram.api.schemas.resources import SessionIfNew
from engram.chat_formats.compare import is_same_json
from engram.commands import RecordDraft
from engram.errors import ConflictError, ForbiddenError, OverloadedError
from engram.events import record_name
from engram.projections.as_of.reads import PastReads
from engram.projections.primary.owners import OwnerKind
from engram.projections.primary.rows import RecordRow, SessionRow
from engram.projections.state_machine.state import Outcome
from engram.recall.documents.read_budget import STEPS_MAX, ReadBudget
from engram.recall.documents.search import DocumentSearchRequest, DocumentsFound
from engram.session_ids import labels_of, namespace_id

ANY: Final = "*"
"""Stands for any label of a namespace."""

NAMESPACE_STEPS: Final = 10
"""What reading one namespace costs of a request's budget."""

_PENDING_MAX: Final = 256

Labels = Sequence[str]


class Put(NamedTuple):
    """A document to write."""

    draft: RecordDraft
    owner: SessionIfNew | None = None
    """With what the namespace is created if there is none."""


class WriteResult(NamedTuple):
    """The outcome of the writes to one namespace."""

    indexes: Mapping[str, int]
    """By key: the version that a put left, or the log index of a deletion; 0: there was nothing to delete."""
    erasing: Sequence[int]
    """Log indexes of the deletions that the response must wait for."""
    log_index: int
    """Of the entry; 0: nothing had to be written."""


class NamespaceFilter(NamedTuple):
    """Which namespaces to list."""

    prefix: Labels = ()
    suffix: Labels = ()
    max_depth: int | None = None
    owner: OwnerQuery = ANY_OWNER


class Documents(Records):
    """Reads and writes documents."""

    async def find(self, labels: Labels, key: str) -> RecordRow | None:
        """Return a document; None if there is none, or if it has expired."""
        session = await self.session(namespace_id(labels))
        return None if session is None else await self.get(session, "", key)

    async def expect_owner(self, labels: Labels, owner: OwnerQuery) -> None:
        """Raise ConflictError if a namespace has another owner."""
        if owner != ANY_OWNER and (session := await self.session(namespace_id(labels))) is not None:
            check_owner(session, owner, may_read=self._access.may("read"))

    async def search_in(
        self, prefix: Labels, asked: DocumentSearchRequest, owner: OwnerQuery = ANY_OWNER
    ) -> DocumentsFound:
        """Return documents of the namespaces that begin with `prefix`, and have no other owner; raises like `expect_owner`."""
        past = self._reads if isinstance(self._reads, PastReads) else None
        await self.expect_owner(prefix, owner)
        scope = await self._under(prefix, owner, asked.budget)
        return await self._services.searches.documents.search(scope, asked, past)

    async def namespaces(self, asked: NamespaceFilter, budget: ReadBudget | None = None) -> Sequence[Labels]:
        """Return the namespaces that have documents, in order; cut to `max_depth` labels, each is returned once."""
        fixed = list(_until_any(asked.prefix))
        scope = await self._under(fixed, asked.owner, budget)
        found = [labels_of(session.session_id) or () for session in scope if session.record_count]
        matching = {
            labels[: asked.max_depth]
            for labels in found
            if _matches(labels, asked.prefix) and _matches(labels[::-1], asked.suffix[::-1])
        }
        return sorted(matching)

    async def write(
        self,
        labels: Labels,
        puts: Sequence[Put],
        deleted: Mapping[str, int | None],
        see_acknowledged: Callable[[], Awaitable[None]],
    ) -> WriteResult:
        """Write documents of one namespace, and forget others, in one entry. `deleted` has their keys, and the versions expected.

        A request may be repeated after its response was lost: what is there already is not written again. Before anything is left out
        or refused, `see_acknowledged` is awaited: a new leader may not have applied the last change yet.

        Raises:
            ConflictError: Nothing was written: a document has another version than expected (`document_changed`), or the namespace
                has another owner (`session_conflict`).
            ForbiddenError: The key may not create the namespace, or may not let a document expire earlier.
        """
        if puts and self._access.is_limited:
            await self._check_claim(labels, see_acknowledged)
        for _ in range(TRIES_MAX):
            there = await self._there(labels, puts)
            if deleted or not all(_is_due(put.draft, there.get(put.draft.key)) for put in puts):
                await see_acknowledged()
                there = await self._there(labels, puts)
            now_ms = await self.now_ms()
            due = [put.draft for put in puts if not _is_done(put.draft, there.get(put.draft.key))]
            due = [self._with_condition(draft, there.get(draft.key), now_ms) for draft in due]
            gone = await self._to_delete(labels, deleted, is_new=bool(due))
            names = {record_name("", key): expected for key, expected in gone.items()}
            index = await self._change(labels, self._owner(labels, [put.owner for put in puts]), due, names)
            if index is not None:
                changed = {*(draft.key for draft in due if draft.changed_at_ms is None), *gone}
                indexes = {
                    key: index if key in changed else there[key].version for key in (put.draft.key for put in puts)
                }
                indexes |= {key: index if key in changed else 0 for key in deleted}
                earlier = await self._erasing(labels) if len(gone) < len(deleted) else []
                return WriteResult(indexes, sorted({*earlier, *([index] if gone else [])}), index)
        raise OverloadedError(f"documents of {'.'.join(labels)} were changed by others {TRIES_MAX} times meanwhile")

    async def _check_claim(self, labels: Labels, see_acknowledged: Callable[[], Awaitable[None]]) -> None:
        """Raise ForbiddenError if a write would create a namespace among those of other owners than the key's."""
        reach, reads = self._access.reach, self._services.reads
        kind: OwnerKind = "agent" if reach.user_id is None else "user"
        owner = reach.user_id or reach.agent_id
        if owner is None or await reads.session(namespace_id(labels), self.tenant) is not None:
            return
        await see_acknowledged()
        reason = await reads.ask(partial(find_conflict, tenant=self.tenant, labels=labels, kind=kind, owner=owner))
        if reason is not None:
            raise ForbiddenError(
                f"a key for the {kind} {owner!r} cannot create the namespace {'.'.join(labels)}: {reason}"
            )

    def _with_condition(self, draft: RecordDraft, existing: RecordRow | None, now_ms: int) -> RecordDraft:
        """Check a write against the existing document; return it with the condition under which that check still holds in the log."""
        _check_version(draft.key, draft.expected_index, existing)
        can_erase = draft.expires_in_ms is not None and not self._access.may("forget")
        if can_erase and existing is not None and _expires_earlier(draft, existing, now_ms):
            raise ForbiddenError(
                f"`expires_in_s` would erase document {draft.key!r} and its versions earlier than before: that takes a key with"
                " the right 'forget', too"
            )
        if draft.expected_index is None and not can_erase:
            return draft
        return draft._replace(expected_index=0 if existing is None else existing.log_index)

    async def _change(
        self, labels: Labels, owner: SessionIfNew | None, drafts: Sequence[RecordDraft], gone: Mapping[str, int | None]
    ) -> int | None:
        """Record one entry, and return its log index; 0: there was nothing to record; None: another write came first."""
        if drafts:
            receipt = await self.put(namespace_id(labels), owner, drafts, gone)
        elif gone:
            receipt = await self.delete(namespace_id(labels), gone)
        else:
            return 0
        return None if any(verdict.outcome is Outcome.CONFLICT for verdict in receipt.verdicts) else receipt.log_index

    async def _to_delete(
        self, labels: Labels, deleted: Mapping[str, int | None], *, is_new: bool
    ) -> Mapping[str, int | None]:
        """Return the keys of the documents that exist, expired or not, each with its version condition for the log.

        A missing one may have been deleted by an earlier attempt, whatever version is expected; but not if the request `is_new`.

        Raises:
            ConflictError: One has another version than expected.
        """
        session = await self.session(namespace_id(labels)) if deleted else None
        keys: dict[str, int | None] = {}
        for key, expected_index in deleted.items():
            row = None if session is None else await self._reads.record_row(session.session_key, record_name("", key))
            if row is not None or is_new:
                _check_version(key, expected_index, row)
            if row is not None:
                keys[key] = None if expected_index is None else row.log_index
        return keys

    async def _erasing(self, labels: Labels) -> Sequence[int]:
        """Return the log indexes of deletions in a namespace that are not erased yet: a retry waits for its first try."""
        erasures = await self._services.reads.erasures(limit=_PENDING_MAX, log_is_clean=False)
        place = (self.tenant, namespace_id(labels))
        return [erasure.log_index for erasure in erasures if (erasure.tenant, erasure.session_id) == place]

    async def _under(self, prefix: Labels, owner: OwnerQuery, budget: ReadBudget | None) -> Sequence[SessionRow]:
        sessions = await self.sessions(
            agent_id=None, user_id=None, prefix=namespace_id(prefix), after=None, limit=-1, descending=False
        )
        if budget is not None:  # at most half: one search is not refused for the number of namespaces alone
            budget.remaining_steps -= min(NAMESPACE_STEPS * len(sessions), STEPS_MAX // 2)
        return [session for session in sessions if mismatch(session, owner) is None]

    async def _there(self, labels: Labels, puts: Sequence[Put]) -> Mapping[str, RecordRow]:
        """Return the documents that the puts replace. Expired ones are deleted first, so that they count as missing.

        Raises:
            ConflictError: The namespace has another owner than a put names.
        """
        session = await self.session(namespace_id(labels)) if puts else None
        if session is None:
            return {}
        for put in puts:
            self._check_namespace_owner(labels, put.owner, session)
        now_ms, keys = await self.now_ms(), [put.draft.key for put in puts]
        rows = {key: await self._reads.record_row(session.session_key, record_name("", key)) for key in keys}
        over = {row.name: row.log_index for row in rows.values() if row is not None and row.is_over(now_ms)}
        if over:
            await self.delete(session.session_id, over)
        return {key: row for key, row in rows.items() if row is not None and row.name not in over}

    def _owner(self, labels: Labels, named: Sequence[SessionIfNew | None]) -> SessionIfNew | None:
        """Return the owner that the first of some puts names.

        Raises:
            ConflictError: A later one names another.
        """
        owners = [owner for owner in named if owner is not None]
        for owner in owners[1:]:
            self._check_namespace_owner(labels, owner, owners[0])
        return owners[0] if owners else None

    def _check_namespace_owner(
        self, labels: Labels, expected: SessionIfNew | None, namespace: SessionRow | SessionIfNew
    ) -> None:
        for name in () if expected is None else OwnerQuery.__struct_fields__:
            value, actual = getattr(expected, name), getattr(namespace, name)
            if value not in {None, actual}:
                owner = format_owner(actual, may_read=self._access.may("read"))
                raise ConflictError(
                    f"{name} is {value!r}, and namespace {'.'.join(labels)} has {owner}: its first write sets the owner",
                    code="session_conflict",
                )


def _expires_earlier(draft: RecordDraft, existing: RecordRow, now_ms: int) -> bool:
    """Return whether a write makes a document expire earlier. The same time to live never does, even if a new leader's clock is behind."""
    assert draft.expires_in_ms is not None, "the caller has checked it"
    if existing.expires_at_ms is None:
        return True
    return draft.expires_in_ms < existing.expires_at_ms - max(now_ms, existing.at_ms)


def _is_expected(expected_index: int | None, there: RecordRow | None) -> bool:
    return expected_index in {None, 0 if there is None else there.version}


def _is_due(draft: RecordDraft, there: RecordRow | None) -> bool:
    return _is_expected(draft.expected_index, there) and not _is_done(draft, there)


def _check_version(key: str, expected_index: int | None, there: RecordRow | None) -> None:
    """Refuse a write that the fold would refuse: its entry would have to be erased, which costs a flush."""
    if not _is_expected(expected_index, there):
        has = "does not exist" if there is None else f"has version {there.version}"
        wanted = "that it does not exist" if expected_index == 0 else f"version {expected_index}"
        raise ConflictError(
            f"document {key!r} {has}, but the request required {wanted}: read it again", code="document_changed"
        )


def _is_done(draft: RecordDraft, there: RecordRow | None) -> bool:
    """Return whether a document already has the requested state, so that nothing is left to write.

    One that expires is written again, which renews its expiry; but if another version was expected, an earlier attempt has done that.
    """
    if there is None or draft.paths != there.paths or not is_same_json(draft.value, there.value):
        return False
    if draft.expected_index in {None, there.version}:
        return draft.expires_in_ms is there.expires_at_ms is None
    return (draft.expires_in_ms is None) == (there.expires_at_ms is None)


def _until_any(labels: Labels) -> Iterator[str]:
    for label in labels:
        if label == ANY:
            return
        yield label


def _matches(labels: Labels, wanted: Labels) -> bool:
    """Return whether `labels` begin with `pattern`, in which `*` matches any label."""
    return len(labels) >= len(wanted) and all(each in {ANY, label} for each, label in zip(wanted, labels, strict=False))


compact = msgspec.json.Encoder()
"""Writes values as the log has them."""
