"""Documents of one tenant: JSON values under keys, in namespaces that the first write creates."""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

import msgspec

from engram.api.memory.namespace_claims import find_claim_conflict
from engram.api.memory.records import TenantRecords
from engram.api.memory.writes import WRITE_ATTEMPTS_MAX
from engram.api.owner_check import ANY_OWNER, OwnerQuery, check_owner, format_owner
from engram.api.schemas.resources import SessionIfNew
from engram.chat_formats.compare import is_same_json
from engram.commands import RecordDraft
from engram.errors import ConflictError, ForbiddenError, OverloadedError
from engram.events import SessionRestriction, record_name
from engram.projections.as_of.reads import PastReads
from engram.projections.primary.namespaces import NamespaceScope
from engram.projections.primary.owners import OwnerKind
from engram.projections.primary.rows import RecordRow, SessionRow
from engram.projections.primary.session_selection import LAST_ID
from engram.projections.state_machine.state import Outcome
from engram.recall.documents.read_budget import STEPS_MAX, ReadBudget
from engram.recall.documents.search import DocumentSearchRequest, DocumentSearchResult
from engram.session_ids import namespace_session_id, parse_namespace_labels

WILDCARD_LABEL: Final = "*"
"""Stands for any label of a namespace."""

NAMESPACE_STEPS: Final = 10
"""What reading one namespace costs of a request's budget."""

NAMESPACE_PAGE_ROWS: Final = 256
"""Namespaces that a list reads at a time."""

type Labels = Sequence[str]


class DocumentPut(NamedTuple):
    """A document to write."""

    draft: RecordDraft
    owner: SessionIfNew | None = None
    """With what the namespace is created if there is none."""


class WriteResult(NamedTuple):
    """The outcome of the writes to one namespace."""

    indexes: Mapping[str, int]
    """By key: the version that a put left, or the log index of a deletion; 0: there was nothing to delete."""
    log_index: int
    """Of the entry; 0: nothing had to be written."""


class NamespaceFilter(NamedTuple):
    """Which namespaces to list."""

    prefix: Labels = ()
    suffix: Labels = ()
    max_depth: int | None = None
    owner: OwnerQuery = ANY_OWNER

    def matches(self, labels: Labels) -> bool:
        """Return whether a namespace has the prefix and the suffix."""
        return _matches_prefix(labels, self.prefix) and _matches_prefix(labels[::-1], self.suffix[::-1])


class TenantDocuments(TenantRecords):
    """Reads and writes documents."""

    async def find(self, labels: Labels, key: str) -> RecordRow | None:
        """Return a document; None if there is none, or if it has expired."""
        session = await self.session(namespace_session_id(labels))
        return None if session is None else await self.get(session, "", key)

    async def check_expected_owner(self, labels: Labels, owner: OwnerQuery) -> None:
        """Raise ConflictError if a namespace has another owner."""
        if owner != ANY_OWNER and (session := await self.session(namespace_session_id(labels))) is not None:
            check_owner(session, owner, may_read=self._access.has_right("read"))

    async def search_under_prefix(
        self, prefix: Labels, request: DocumentSearchRequest, owner: OwnerQuery = ANY_OWNER, *, shared: bool = True
    ) -> DocumentSearchResult:
        """Return documents of the namespaces that begin with `prefix`, and have no other owner; raises like `check_expected_owner`.

        Without `shared`, namespaces that belong to no user are left out.
        """
        past = self._reads if isinstance(self._reads, PastReads) else None
        await self.check_expected_owner(prefix, owner)
        scope = self._build_scope(prefix, owner)
        namespaces = [] if scope is None else await self._reads.namespaces(scope)
        _charge_namespaces(request.budget, len(namespaces))
        if not shared:
            namespaces = [namespace for namespace in namespaces if namespace.user_id is not None]
        self._services.activity.count_search()
        return await self._services.searcher.documents.search(namespaces, request, past)

    async def list_namespaces(
        self, selection: NamespaceFilter, limit: int, budget: ReadBudget | None = None
    ) -> Sequence[Labels]:
        """Return the first `limit` namespaces that have documents, in order; cut to `max_depth` labels, each is returned once."""
        scope = self._build_scope(list(_labels_before_wildcard(selection.prefix)), selection.owner)
        matching: list[Labels] = []
        after, read_count = "", 0
        while scope is not None and len(matching) < limit:
            session_ids = await self._reads.namespace_ids(scope, after=after, limit=NAMESPACE_PAGE_ROWS)
            read_count += len(session_ids)
            for session_id in session_ids:
                labels = parse_namespace_labels(session_id) or ()
                after = max(after, session_id)
                if after == session_id and selection.matches(labels):
                    matching.append(labels[: selection.max_depth])
                    if len(matching[-1]) == selection.max_depth:  # those below it would be cut to the same labels
                        after = namespace_session_id(matching[-1]) + LAST_ID
            if len(session_ids) < NAMESPACE_PAGE_ROWS:
                break
            await asyncio.sleep(0)  # small reads do not leave the event loop
        _charge_namespaces(budget, read_count)
        return matching[:limit]

    async def write(
        self,
        labels: Labels,
        puts: Sequence[DocumentPut],
        deleted: Mapping[str, int | None],
        wait_for_acknowledged_writes: Callable[[], Awaitable[None]],
    ) -> WriteResult:
        """Write documents of one namespace, and forget others, in one entry. `deleted` has their keys, and the versions expected.

        A request may be repeated after its response was lost: what is there already is not written again. Before anything is left out
        or refused, `wait_for_acknowledged_writes` is awaited: a new leader may not have applied the last change yet.

        Raises:
            ConflictError: Nothing was written: a document has another version than expected (`document_changed`), or the namespace
                has another owner (`session_conflict`).
            ForbiddenError: The key may not create the namespace, or may not let a document expire earlier.
        """
        if puts and self._access.is_limited:
            await self._check_may_create_namespace(labels, wait_for_acknowledged_writes)
        for _ in range(WRITE_ATTEMPTS_MAX):
            existing = await self._load_existing(labels, puts)
            if deleted or not all(_needs_write(put.draft, existing.get(put.draft.key)) for put in puts):
                await wait_for_acknowledged_writes()
                existing = await self._load_existing(labels, puts)
            now_ms = await self.now_ms()
            drafts = [put.draft for put in puts if not _is_already_written(put.draft, existing.get(put.draft.key))]
            drafts = [self._with_version_condition(draft, existing.get(draft.key), now_ms) for draft in drafts]
            deletions = await self._find_deletable(labels, deleted, is_new=bool(drafts))
            names = {record_name("", key): expected for key, expected in deletions.items()}
            index = await self._record_changes(
                labels, self._common_owner(labels, [put.owner for put in puts]), drafts, names
            )
            if index is not None:
                changed = {*(draft.key for draft in drafts if draft.changed_at_ms is None), *deletions}
                indexes = {
                    key: index if key in changed else existing[key].version for key in (put.draft.key for put in puts)
                }
                indexes |= {key: index if key in changed else 0 for key in deleted}
                return WriteResult(indexes, index)
        raise OverloadedError(
            f"documents of {'.'.join(labels)} were changed by others {WRITE_ATTEMPTS_MAX} times meanwhile"
        )

    async def _check_may_create_namespace(
        self, labels: Labels, wait_for_acknowledged_writes: Callable[[], Awaitable[None]]
    ) -> None:
        """Raise ForbiddenError if a write would create a namespace among those of other owners than the key's."""
        reach, reads = self._access.reach, self._services.reads
        kind: OwnerKind = "agent" if reach.user_id is None else "user"
        owner = reach.user_id or reach.agent_id
        if owner is None or await reads.session(namespace_session_id(labels), self.tenant) is not None:
            return
        await wait_for_acknowledged_writes()
        reason = await reads.run_query(
            partial(find_claim_conflict, tenant=self.tenant, labels=labels, kind=kind, owner=owner)
        )
        if reason is not None:
            raise ForbiddenError(
                f"a key for the {kind} {owner!r} cannot create the namespace {'.'.join(labels)}: {reason}"
            )

    def _with_version_condition(self, draft: RecordDraft, existing: RecordRow | None, now_ms: int) -> RecordDraft:
        """Check a write against the existing document; return it with the condition under which that check still holds in the log."""
        _check_version(draft.key, draft.expected_index, existing)
        can_erase = draft.expires_in_ms is not None and not self._access.has_right("forget")
        if can_erase and existing is not None and _expires_earlier(draft, existing, now_ms):
            raise ForbiddenError(
                f"`expires_in_s` would erase document {draft.key!r} and its versions earlier than before: that takes a key with"
                " the right 'forget', too"
            )
        if draft.expected_index is None and not can_erase:
            return draft
        return draft._replace(expected_index=0 if existing is None else existing.log_index)

    async def _record_changes(
        self,
        labels: Labels,
        owner: SessionIfNew | None,
        drafts: Sequence[RecordDraft],
        deletions: Mapping[str, int | None],
    ) -> int | None:
        """Record one entry, and return its log index; 0: there was nothing to record; None: another write came first."""
        if drafts:
            receipt = await self.put(namespace_session_id(labels), owner, drafts, deletions)
        elif deletions:
            receipt = await self.delete(namespace_session_id(labels), deletions)
        else:
            return 0
        return None if any(verdict.outcome is Outcome.CONFLICT for verdict in receipt.verdicts) else receipt.log_index

    async def _find_deletable(
        self, labels: Labels, deleted: Mapping[str, int | None], *, is_new: bool
    ) -> Mapping[str, int | None]:
        """Return the keys of the documents that exist, expired or not, each with its version condition for the log.

        A missing one may have been deleted by an earlier attempt, whatever version is expected; but not if the request `is_new`.

        Raises:
            ConflictError: One has another version than expected.
        """
        session = await self.session(namespace_session_id(labels)) if deleted else None
        keys: dict[str, int | None] = {}
        for key, expected_index in deleted.items():
            row = None if session is None else await self._reads.record_row(session.session_key, record_name("", key))
            if row is not None or is_new:
                _check_version(key, expected_index, row)
            if row is not None:
                keys[key] = None if expected_index is None else row.log_index
        return keys

    def _build_scope(self, prefix: Labels, owner: OwnerQuery) -> NamespaceScope | None:
        """Return the namespaces under `prefix` that the caller sees, and that have no other owner; None: there can be none."""
        reach = SessionRestriction(session_prefix=namespace_session_id(prefix)).intersect(self._access.reach)
        return None if reach is None else NamespaceScope(self.tenant, reach, owner.user_id, owner.agent_id)

    async def _load_existing(self, labels: Labels, puts: Sequence[DocumentPut]) -> Mapping[str, RecordRow]:
        """Return the documents that the puts replace. Expired ones are deleted first, so that they count as missing.

        Raises:
            ConflictError: The namespace has another owner than a put names.
        """
        session = await self.session(namespace_session_id(labels)) if puts else None
        if session is None:
            return {}
        for put in puts:
            self._check_namespace_owner(labels, put.owner, session)
        clock = self._services.expiry_clock or self._services.clock
        now_ms, keys = clock.now_ms(), [put.draft.key for put in puts]
        rows = {key: await self._reads.record_row(session.session_key, record_name("", key)) for key in keys}
        expired = {row.name: row.log_index for row in rows.values() if row is not None and row.is_expired(now_ms)}
        if expired:  # this entry does not complete the request
            await TenantRecords(self._services, self._access).delete(session.session_id, expired)
        return {key: row for key, row in rows.items() if row is not None and row.name not in expired}

    def _common_owner(self, labels: Labels, candidates: Sequence[SessionIfNew | None]) -> SessionIfNew | None:
        """Return the owner that the first of some puts names.

        Raises:
            ConflictError: A later one names another.
        """
        owners = [owner for owner in candidates if owner is not None]
        for owner in owners[1:]:
            self._check_namespace_owner(labels, owner, owners[0])
        return owners[0] if owners else None

    def _check_namespace_owner(
        self, labels: Labels, expected: SessionIfNew | None, namespace: SessionRow | SessionIfNew
    ) -> None:
        for name in () if expected is None else OwnerQuery.__struct_fields__:
            value, actual = getattr(expected, name), getattr(namespace, name)
            if value not in {None, actual}:
                owner = format_owner(actual, may_read=self._access.has_right("read"))
                raise ConflictError(
                    f"{name} is {value!r}, and namespace {'.'.join(labels)} has {owner}: its first write sets the owner",
                    code="session_conflict",
                )


def _charge_namespaces(budget: ReadBudget | None, count: int) -> None:
    if budget is not None:  # at most half: one search is not refused for the number of namespaces alone
        budget.remaining_steps -= min(NAMESPACE_STEPS * count, STEPS_MAX // 2)


def _expires_earlier(draft: RecordDraft, existing: RecordRow, now_ms: int) -> bool:
    """Return whether a write makes a document expire earlier. The same time to live never does, even if a new leader's clock is behind."""
    assert draft.expires_in_ms is not None, "the caller has checked it"
    if existing.expires_at_ms is None:
        return True
    return draft.expires_in_ms < existing.expires_at_ms - max(now_ms, existing.at_ms)


def _has_expected_version(expected_index: int | None, existing: RecordRow | None) -> bool:
    return expected_index in {None, 0 if existing is None else existing.version}


def _needs_write(draft: RecordDraft, existing: RecordRow | None) -> bool:
    return _has_expected_version(draft.expected_index, existing) and not _is_already_written(draft, existing)


def _check_version(key: str, expected_index: int | None, existing: RecordRow | None) -> None:
    """Refuse a write that the fold would refuse: its entry would have to be erased, which costs a flush."""
    if not _has_expected_version(expected_index, existing):
        actual = "does not exist" if existing is None else f"has version {existing.version}"
        expectation = "that it does not exist" if expected_index == 0 else f"version {expected_index}"
        raise ConflictError(
            f"document {key!r} {actual}, but the request required {expectation}: read it again", code="document_changed"
        )


def _is_already_written(draft: RecordDraft, existing: RecordRow | None) -> bool:
    """Return whether a document already has the requested state, so that nothing is left to write.

    One that expires is written again, which renews its expiry; but if another version was expected, an earlier attempt has done that.
    """
    if existing is None or draft.paths != existing.paths or not is_same_json(draft.value, existing.value):
        return False
    if draft.expected_index in {None, existing.version}:
        return draft.expires_in_ms is existing.expires_at_ms is None
    return (draft.expires_in_ms is None) == (existing.expires_at_ms is None)


def _labels_before_wildcard(labels: Labels) -> Iterator[str]:
    for label in labels:
        if label == WILDCARD_LABEL:
            return
        yield label


def _matches_prefix(labels: Labels, pattern: Labels) -> bool:
    """Return whether `labels` begin with `pattern`, in which `*` matches any label."""
    return len(labels) >= len(pattern) and all(
        expected in {WILDCARD_LABEL, label} for expected, label in zip(pattern, labels, strict=False)
    )


compact_encoder = msgspec.json.Encoder()
"""Writes values as the log has them."""
