"""Computes the state after each change of the log, before anything is written."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from engram.errors import ConfigError
from engram.log.address_book import AddressBook, Member, decode_address_book, encode_address_book
from engram.log.consensus.divergence import check_same_term
from engram.log.consensus.types import (
    Change,
    ChangeKind,
    ConfChange,
    ConfState,
    Entry,
    EntryKind,
    HardState,
    InvariantViolation,
    Snapshot,
    encode_conf_change,
)
from engram.log.disk.rows import LogState


@dataclass(frozen=True, slots=True, kw_only=True)
class AppendRequest:
    """What Raft asks to make durable at once: entries, which replace those from their first index on, and its state."""

    entries: Sequence[Entry] = ()
    hard_state: HardState | None = None


@dataclass(frozen=True, slots=True)
class WritePlan:
    """One transaction: truncate, insert, and record the state."""

    truncate_from: int | None
    entries: Sequence[Entry]
    state: LogState


def plan_appends(state: LogState, appends: Iterable[AppendRequest]) -> WritePlan:
    """Fold `appends` into one transaction: what an earlier one adds and a later one replaces is never written.

    Raises:
        InvariantViolation: A committed entry would be replaced, a gap left, the term turned back.
    """
    added: list[Entry] = []
    truncate_from: int | None = None
    term, vote, commit, last_index = state.term, state.vote, state.commit, state.last_index
    for append in appends:
        if append.entries:
            first = append.entries[0].index
            _check_append_index(first, commit=commit, last_index=last_index)
            if first <= state.last_index:
                truncate_from = first if truncate_from is None else min(first, truncate_from)
            if added and first <= last_index:
                del added[max(first - added[0].index, 0) :]
            added.extend(append.entries)
            last_index = append.entries[-1].index
        if append.hard_state is not None:
            term, vote = append.hard_state.term, append.hard_state.vote
            commit = max(commit, append.hard_state.commit)
    if term < state.term or commit > last_index:
        raise InvariantViolation(
            f"term {term} after {state.term}, commit {commit} of {last_index}: Raft never does this"
        )
    new_state = replace(
        state,
        term=term,
        vote=vote,
        commit=commit,
        last_index=last_index,
        scrub_due=state.scrub_due or truncate_from is not None,
    )
    return WritePlan(truncate_from, added, new_state)


def plan_bootstrap(state: LogState, cluster_id: str, members: ConfState, address_book: AddressBook) -> WritePlan:
    """Return the first write of a new cluster: entry 1, with its members and their addresses, as the base.

    Raises:
        ConfigError: The log is not empty, or its node is in a cluster.
    """
    if state.last_index or state.cluster_id or state.base_members != ConfState():
        raise ConfigError("a cluster can only be created on a node whose log is empty and that is in no cluster yet")
    entry = _build_bootstrap_entry(members, address_book)
    new_state = replace(
        state,
        cluster_id=cluster_id,
        term=max(state.term, entry.term),
        commit=entry.index,
        last_index=entry.index,
        base_index=entry.index,
        base_term=entry.term,
        base_members=members,
        base_book=dict(address_book),
    )
    return WritePlan(None, [entry], new_state)


def select_entries_to_stage(entries: Sequence[Entry], staged_index: int, staged_term: int) -> Sequence[Entry]:
    """Return those of `entries` that are beyond `staged_index`, to be staged. The entry there is of `staged_term`.

    If `staged_index` is 0 the first may have any index: an empty log begins where the sender's history does.

    Raises:
        DivergedLogError: They have another entry at `staged_index`.
        InvariantViolation: They would leave a gap.
    """
    for entry in entries:
        if entry.index == staged_index:
            check_same_term(staged_index, own_term=staged_term, leader_term=entry.term)
    new_entries = [entry for entry in entries if entry.index > staged_index]
    expected = staged_index + 1 if staged_index or not new_entries else new_entries[0].index
    for index, entry in enumerate(new_entries, expected):
        if entry.index != index:
            raise InvariantViolation(f"log entry {entry.index}: staged after {index - 1} would leave a gap")
    return new_entries


def state_after_snapshot(state: LogState, snapshot: Snapshot, hard_state: HardState) -> LogState:
    """Return the state of a log that ends in `snapshot`.

    Raises:
        InvariantViolation: It is not beyond the commit index, or the term would decrease.
        CorruptionError: Its address book cannot be decoded.
    """
    meta = snapshot.meta
    if meta.index <= state.commit or hard_state.term < max(state.term, meta.term):
        raise InvariantViolation(
            f"a snapshot at {meta.index}/{meta.term} in term {hard_state.term}, after commit {state.commit} and term"
            f" {state.term}: Raft never does this"
        )
    return replace(
        state,
        term=hard_state.term,
        vote=hard_state.vote,
        commit=meta.index,
        last_index=meta.index,
        base_index=meta.index,
        base_term=meta.term,
        base_members=meta.conf_state,
        base_book=decode_address_book(snapshot.data),
        scrub_due=state.scrub_due or state.last_index > state.commit,
    )


def state_after_recovery(state: LogState, cluster_id: str, own_member: Member, last_term: int) -> LogState:
    """Return the state of the last node of a cluster as the only member of a new one: its whole log counts as committed."""
    return replace(
        state,
        cluster_id=cluster_id,
        commit=state.last_index,
        base_index=state.last_index,
        base_term=last_term,
        base_members=ConfState(voters=(state.node_id,)),
        base_book={state.node_id: own_member},
    )


def _check_append_index(first: int, *, commit: int, last_index: int) -> None:
    if first <= commit:
        raise InvariantViolation(f"log entry {first}: committed, up to {commit}, and never to be replaced")
    if first > last_index + 1:
        raise InvariantViolation(f"log entry {first}: appended after {last_index} would leave a gap")


def _build_bootstrap_entry(members: ConfState, address_book: AddressBook) -> Entry:
    kinds = {ChangeKind.ADD_VOTER: members.voters, ChangeKind.ADD_LEARNER: members.learners}
    changes = tuple(Change(kind, node_id) for kind, node_ids in kinds.items() for node_id in node_ids)
    data = encode_conf_change(ConfChange(changes=changes, context=encode_address_book(address_book)))
    return Entry(term=1, index=1, kind=EntryKind.CONF_CHANGE_V2, data=data)
