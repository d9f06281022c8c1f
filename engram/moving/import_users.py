"""Users in an import: those who were forgotten here do not come back, and those who were forgotten in the source are forgotten here. Pure."""

from collections.abc import Iterable, Mapping, Sequence

import msgspec

from engram.events import Event, SessionCreated, UserForgotten, user_digest
from engram.moving.import_sorting import Arrival, Deletions, Sorted
from engram.projections.ledger.state import Life, Subject
from engram.projections.ledger.users import grave_of, is_owned


def owners_in(events: Sequence[Event]) -> Sequence[tuple[SessionCreated, Subject]]:
    """Return the events of an entry that create a session of a user, each with the subject of that user's grave."""
    return [
        (event, Subject(event.tenant, "", user_digest(event.tenant, event.user_id).hex()))
        for event in events
        if isinstance(event, SessionCreated) and event.user_id is not None
    ]


def forgotten_in(events: Sequence[Event], graves: Mapping[Subject, int]) -> Mapping[Subject, int]:
    """Return the sessions that an entry creates for users who were forgotten here since, and when they were."""
    return {
        Subject(event.tenant, event.session_id): graves[user]
        for event, user in owners_in(events)
        if event.at_ms < graves.get(user, 0)
    }


def with_graves(arrived: Sorted, graves: Mapping[Subject, int]) -> Sorted:
    """Return the result for an entry with a grave for each session in `graves`, which was never here.

    So the other entries of these sessions, which name no user, are recognized in any later part of the import. The event forgets no
    user: it only has the hash of the session's name, where a `SessionDeleted` would have the name.
    """
    deletions = [
        UserForgotten(
            session_id="",
            tenant=session.tenant,
            at_ms=at_ms,
            user_hash=0,
            user_digest=bytes(16),
            graves=[grave_of(session)],
        )
        for session, at_ms in graves.items()
    ]
    return arrived._replace(events=[*deletions, *arrived.events])


def sort_user(lives: Iterable[Life], event: UserForgotten, deletions: Deletions) -> Sorted:
    """Return how an import treats a user who was forgotten in the source. Sessions that were created here since stay."""
    if deletions == "skip":
        return Sorted([], [Arrival.UNWANTED])
    wanted = msgspec.structs.replace(event, made_before_ms=event.at_ms)
    if not any(is_owned(life, wanted) for life in lives):
        return Sorted([], [Arrival.FOREIGN])
    return Sorted([wanted], [Arrival.NEW])
