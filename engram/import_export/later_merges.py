"""Decides which merges after a backup its restore leaves out. Pure.

A merge copies a user's facts and files, and deletes the originals. A list of deletions has only the second half, so applying it would lose
them. Leaving it out is safe unless something that it moved or copied may have been erased since, or either user is gone.
"""

from collections import defaultdict

from msgspec.structs import replace

from engram.events import Event, OwnerChanged, UserForgotten
from engram.session_ids import files_session_id, get_general_session_id, home_session_id, is_forgotten_user_id

type _Dependency = bytes | tuple[str, str]
"""The digest of a user, or a tenant with the id of a user's general home or files."""


class LaterMerges:
    """The merges in lists of deletions. All events are added in order before the first is adapted."""

    def __init__(self) -> None:
        self.left_out: set[tuple[bytes | None, int]] = set()
        """The former user's digest and the time of each."""
        self._by_dependency = defaultdict[_Dependency | None, list[tuple[bytes | None, int]]](list)

    def add(self, event: Event) -> None:
        """Take note of a deletion."""
        subject: _Dependency | None = (event.tenant, get_general_session_id(event.session_id))
        if isinstance(event, UserForgotten | OwnerChanged):
            subject = event.user_digest
        self.left_out.difference_update(self._by_dependency.pop(subject, ()))
        if isinstance(event, OwnerChanged) and event.graves and not is_forgotten_user_id(event.new_user_id):
            merge = event.user_digest, event.at_ms
            self.left_out.add(merge)
            session_ids = home_session_id(event.new_user_id), files_session_id("user", event.new_user_id)
            for dependency in (
                event.user_digest,
                event.new_user_digest,
                *((event.tenant, each) for each in session_ids),
            ):
                self._by_dependency[dependency].append(merge)

    def adapt(self, event: Event) -> Event:
        """Return the event to append. A merge that is left out still revokes the former user's keys."""
        if isinstance(event, OwnerChanged) and (event.user_digest, event.at_ms) in self.left_out:
            return replace(event, made_before_ms=0, graves=())
        return event
