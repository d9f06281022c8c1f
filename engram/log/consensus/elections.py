"""Campaigns and votes.

A pre-vote asks whether an election could be won, and changes no state. A node that gets messages from a leader refuses both, unless
that leader transfers its leadership.
"""

from engram.log.consensus import follower
from engram.log.consensus.quorum import VoteResult
from engram.log.consensus.raft import Raft
from engram.log.consensus.types import (
    NO_NODE,
    DropReason,
    EntryKind,
    Message,
    MessageType,
    ProposalDroppedError,
    Role,
)

TRANSFER_CONTEXT = b"CampaignTransfer"
"""The context of a vote request in a leadership transfer: voters consider it although they still hear from the leader."""

_RESPONSE_TYPES = {
    MessageType.VOTE: MessageType.VOTE_RESPONSE,
    MessageType.PRE_VOTE: MessageType.PRE_VOTE_RESPONSE,
}

_PAGE_BYTES = 1024 * 1024


def start_election(raft: Raft) -> None:
    """Campaign, if this node may lead; with a pre-vote first if so configured."""
    if not _may_campaign(raft):
        return
    if raft.config.pre_vote:
        _pre_campaign(raft)
    else:
        _campaign(raft, context=b"")


def start_transfer_election(raft: Raft) -> None:
    """Campaign because the leader hands over: at once, since a quorum is known to be reachable."""
    if _may_campaign(raft):
        _campaign(raft, context=TRANSFER_CONTEXT)


def is_in_leader_lease(raft: Raft) -> bool:
    """Return whether this node heard from its leader within the election timeout, and so ignores other candidates (leader lease)."""
    return raft.config.check_quorum and raft.leader_id != NO_NODE and raft.election_elapsed < raft.config.election_ticks


def handle_vote_request(raft: Raft, message: Message) -> None:
    """Answer a vote request: one vote in each term, and only for a candidate whose log is at least as new as this one.

    A learner grants too: it may be a voter by now, and not know it yet.
    """
    may_vote = (
        raft.vote == message.sender
        or (raft.vote == NO_NODE and raft.leader_id == NO_NODE)
        or (message.type is MessageType.PRE_VOTE and message.term > raft.term)
    )
    log = raft.log
    granted = may_vote and log.is_up_to_date(message.index, message.log_term)
    includes_commit = not granted and raft.config.send_commit_with_vote_rejection
    if granted and message.type is MessageType.VOTE:  # a pre-vote is no promise
        raft.election_elapsed = 0
        raft.vote = message.sender
    raft.send(
        Message(
            type=_RESPONSE_TYPES[message.type],
            to=message.sender,
            sender=raft.id,
            # A grant has the term of the request, which for a pre-vote is not this node's own.
            term=message.term if granted else raft.term,
            reject=not granted,
            commit=log.committed if includes_commit else 0,
            log_term=log.term(log.committed) if includes_commit else 0,
        )
    )


def step_candidate(raft: Raft, message: Message) -> None:
    """Handle what reaches a candidate or a pre-candidate in its term."""
    match message.type:
        case MessageType.PROPOSE:
            raise ProposalDroppedError(DropReason.NO_LEADER)
        case MessageType.APPEND | MessageType.HEARTBEAT | MessageType.SNAPSHOT:
            raft.become_follower(message.term, message.sender)
            follower.step_follower(raft, message)
        case MessageType.VOTE_RESPONSE | MessageType.PRE_VOTE_RESPONSE if _maybe_commit_change_by_vote(raft, message):
            raft.become_follower(raft.term, NO_NODE)  # it may have asked the wrong voters
        case MessageType.VOTE_RESPONSE if raft.role is Role.CANDIDATE:
            # Without its own vote on its disk it could forget this term in a crash, and win it a second time.
            if _count_vote(raft, message) is VoteResult.WON and raft.id in raft.tracker.votes:
                raft.become_leader()
                raft.broadcast_append()
        case MessageType.PRE_VOTE_RESPONSE if raft.role is Role.PRE_CANDIDATE:
            if _count_vote(raft, message) is VoteResult.WON:
                _campaign(raft, context=b"")
        case _:
            pass


def _maybe_commit_change_by_vote(raft: Raft, message: Message) -> bool:
    """Take the commit index from a refused vote; return whether that commits a change of the membership.

    Without this a removed leader could block its successor: the old leader's log may end in entries that are never committed, so
    it refuses its vote, and the candidate does not know that this vote is no longer needed. Index and term identify an entry and
    all before it (raft-rs: maybe_commit_by_vote).
    """
    if not message.reject or message.commit == 0:
        return False
    return raft.log.maybe_commit(message.commit, message.log_term) and _has_unapplied_change(raft)


def _may_campaign(raft: Raft) -> bool:
    return raft.role is not Role.LEADER and raft.is_promotable and not _has_unapplied_change(raft)


def _has_unapplied_change(raft: Raft) -> bool:
    """Whether a committed membership change is not applied yet: a campaign would ask the wrong voters."""
    log = raft.log
    pages = log.iter_pages(log.applied + 1, log.committed + 1, _PAGE_BYTES)
    return any(entry.kind is not EntryKind.NORMAL for page in pages for entry in page)


def _pre_campaign(raft: Raft) -> None:
    raft.become_pre_candidate()
    _request_votes(raft, MessageType.PRE_VOTE, term=raft.next_term, context=b"")


def _campaign(raft: Raft, *, context: bytes) -> None:
    raft.become_candidate()
    _request_votes(raft, MessageType.VOTE, term=raft.term, context=context)


def _request_votes(raft: Raft, kind: MessageType, *, term: int, context: bytes) -> None:
    last_index, last_term = raft.log.last_index, raft.log.last_term
    for voter in sorted(raft.tracker.members.voters):
        if voter == raft.id:  # its own vote counts once it is durable, as any other does
            raft.send(Message(type=_RESPONSE_TYPES[kind], to=voter, sender=raft.id, term=term))
        else:
            raft.send(
                Message(
                    type=kind,
                    to=voter,
                    sender=raft.id,
                    term=term,
                    index=last_index,
                    log_term=last_term,
                    context=context,
                )
            )


def _count_vote(raft: Raft, message: Message) -> VoteResult:
    raft.tracker.record_vote(message.sender, granted=not message.reject)
    result = raft.tracker.vote_result()
    if result is VoteResult.LOST:
        raft.become_follower(raft.term, NO_NODE)
    return result
