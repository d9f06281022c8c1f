"""The latest recalls: contexts and searches that this node answered, kept so that they can be inspected and repeated.

They are only in memory, never on disk. A query or a filter can quote messages, so a deletion in a session drops the recalls that have
one, in all sessions of its user, and those that read that user's memory as a shared one. Forgetting a user drops the others, too, for their ids.
"""

from collections import OrderedDict, deque
from collections.abc import Collection, Iterator, Mapping
from typing import Final, Literal

from msgspec import Struct, structs

from engram.events import Scalar
from engram.projections.primary.rows import SessionName
from engram.projections.primary.store import PrimaryStore
from engram.session_ids import LEARNING_SESSION_ID, home_session_id

QUERY_CHARACTERS_MAX: Final = 8_000
"""Length of a query that is kept; a search uses no more of it."""

TOTAL_CHARACTERS_MAX: Final = 4_000_000
"""Length of all kept queries and JSON parameters together."""

TRACKED_DELETIONS_MAX: Final = 10_000
"""Limit on remembered deletions: a frontend process may report an older recall afterwards."""

RecallKind = Literal["context", "search", "look_up"]


class RecallRecord(Struct, frozen=True, kw_only=True):
    """One context or search that was answered."""

    request_id: str
    at_ms: int
    kind: RecallKind
    tenant: str
    session_id: str | None
    """None: it was asked of all sessions of a user or an agent."""
    has_session: bool = True
    """False: no existing session identifies its owner, so any deletion in the tenant drops it."""
    query: str | None
    """None: the last message of the user was searched for."""
    parameters: Mapping[str, Scalar]
    """The other parameters of the request, by their names there."""
    json_parameters: tuple[str, ...] = ()
    """The names of those that are lists or objects, and are kept as JSON text."""
    index: int
    """The log index that the response is as of."""
    now_ms: int
    now_offset: str = "Z"
    """How the offset of `now` is written when the request is repeated."""
    tokens: int | None = None
    results: int = 0
    """Pieces or messages in the response."""
    took_ms: float = 0.0
    trace_id: str | None = None
    checksum: int | None = None
    user_id: str | None = None
    """The user of its session."""
    shared: tuple[str, ...] = ()
    """The further users whose memory it has read."""
    has_outlived_deletion: bool = False
    """Whether something was deleted in its session since, which may be the session itself."""

    def count_characters(self) -> int:
        """Return the length of what can quote messages: its query, its other texts and its JSON parameters."""
        names = ("system", "exact", "speaker", "read", *self.json_parameters)
        return len(self.query or "") + sum(len(str(self.parameters.get(name, ""))) for name in names)


class RecallHistory:
    """A bounded history of the latest recalls of a node."""

    def __init__(self, count_max: int, store: PrimaryStore | None = None) -> None:
        """`store` reports deletions; None if nothing can be deleted."""
        if store is not None:
            store.add_watcher(self.drop_after_deletions)
        self._count_max, self._store = count_max, store
        self._recalls: deque[RecallRecord] = deque()
        self._characters = 0
        self._last_deletion_by_session: OrderedDict[SessionName, int] = OrderedDict()
        """By session: the log index of its latest deletion. A user's home stands for all sessions of that user."""
        self._last_deletion_by_tenant: dict[str, int] = {}
        """By tenant: the log index of the latest deletion in any of its sessions."""

    def add(self, recall: RecallRecord) -> None:
        """Keep a recall, unless something that it can quote was deleted since."""
        if not self._count_max or (kept := self._apply_deletions(recall)) is None:
            return
        self._recalls.append(kept)
        self._characters += kept.count_characters()
        while len(self._recalls) > self._count_max or self._characters > TOTAL_CHARACTERS_MAX:
            self._characters -= self._recalls.popleft().count_characters()

    def drop_after_deletions(self, _: Collection[SessionName], shrunk: Collection[SessionName], log_index: int) -> None:
        """Drop the recalls that can quote what was deleted. The store calls this as its `JoinListener`."""
        # Learning replaces its own state after every call of the model, and no recall can quote that.
        shrunk = [name for name in shrunk if name.session_id != LEARNING_SESSION_ID]
        if not shrunk:
            return
        users = () if self._store is None else self._store.shrunk_users
        for name in (*shrunk, *(SessionName(tenant, home_session_id(user_id)) for tenant, user_id in users)):
            self._last_deletion_by_session[name] = log_index
            self._last_deletion_by_session.move_to_end(name)
            self._last_deletion_by_tenant[name.tenant] = log_index
        while len(self._last_deletion_by_session) > TRACKED_DELETIONS_MAX:
            self._last_deletion_by_session.popitem(last=False)
        self._recalls = deque(filter(None, map(self._apply_deletions, self._recalls)))
        self._characters = sum(recall.count_characters() for recall in self._recalls)

    def list_latest(
        self, tenant: str, *, session_id: str | None, request_id: str | None, before: int | None = None
    ) -> Iterator[RecallRecord]:
        """Yield the recalls of a tenant, newest first; with `before` only those answered at a lower log index."""
        for recall in reversed(self._recalls):
            if (
                recall.tenant == tenant
                and session_id in {None, recall.session_id}
                and request_id in {None, recall.request_id}
                and (before is None or recall.index < before)
            ):
                yield recall

    def _apply_deletions(self, recall: RecallRecord) -> RecallRecord | None:
        """Return the recall as it may be kept; None if it may hold something that was deleted."""
        users = filter(None, [recall.user_id, *recall.shared]) if recall.count_characters() else ()
        homes = [SessionName(recall.tenant, home_session_id(user_id)) for user_id in users]
        if any(recall.index < self._last_deletion_by_session.get(home, 0) for home in homes):
            return None
        last_forgotten_user = self._last_deletion_by_session.get(SessionName(recall.tenant, ""), 0)
        if recall.shared and recall.index < last_forgotten_user:  # a name need not have had a session
            return None
        if not self._predates_deletion(recall):
            return recall
        if recall.count_characters() or recall.index < last_forgotten_user:
            return None
        return recall if recall.has_outlived_deletion else structs.replace(recall, has_outlived_deletion=True)

    def _predates_deletion(self, recall: RecallRecord) -> bool:
        if recall.session_id is None or not recall.has_session:
            return recall.index < self._last_deletion_by_tenant.get(recall.tenant, 0)
        return recall.index < self._last_deletion_by_session.get(SessionName(recall.tenant, recall.session_id), 0)
