"""Chooses the session of an imported conversation, so that no session gets the messages of other owners."""

from collections.abc import Iterable, Iterator, Mapping
from itertools import product
from typing import NamedTuple, Protocol

from engram.errors import ConfigError
from engram.import_export.importers.conversation import ForeignConversation, ForeignMessage, id_or_hash, is_valid_id


class SessionOwners(NamedTuple):
    """The user and agent of a session."""

    user_id: str | None
    agent_id: str | None = None


class StoredMessage(NamedTuple):
    """A message that the node has."""

    role: str
    text: str
    at_ms: int
    is_private: bool = False


class TargetNode(Protocol):
    """Look-ups in the running node that gets the import."""

    def get_session_owners(self, session_id: str) -> SessionOwners | None:
        """Return the owners of a session; None if it does not exist."""

    def get_message(self, session_id: str, message_id: str) -> StoredMessage | None:
        """Return a message; None if it does not exist."""


class TargetSession(NamedTuple):
    """Where a conversation goes."""

    session_id: str
    owners: SessionOwners
    formerly: str = ""
    """The session in which an earlier version put it for the same user; the node skips what exists there."""
    misfiled_in: str = ""
    """The existing session in which an earlier version may have put it without its user, or for another one."""


class SessionResolver:
    """Resolves the conversations of one import."""

    def __init__(self, default_user: str | None, renamed: Mapping[str, str], node: TargetNode | None) -> None:
        self._default_user = default_user
        self._renamed = renamed
        self._node = node
        self._claims: dict[str, SessionOwners] = {}
        self._existing: dict[str, SessionOwners | None] = {}
        self._replaced_uuid: str | None = None

    def resolve(self, conversation: ForeignConversation) -> TargetSession:
        """Return the session of a conversation. If its id belongs to other owners, a hash of its own is added.

        Raises:
            ConfigError: The default user would get the conversations of several accounts.
        """
        owners = SessionOwners(self._resolve_user_id(conversation), conversation.agent_id)
        previous = conversation.previous or conversation
        previous_user = self._default_user or previous.user_id or previous.user_uuid
        session_id = derive_session_id(conversation, *owners)
        # Without owners in the file, a session that is another user's means a wrong --user: that stays a conflict.
        names_owners = bool(conversation.user_id or conversation.agent_id) or owners.user_id != previous_user
        if session_id not in self._claims:
            may_be_taken = names_owners or conversation.has_shared_id
            self._claims[session_id] = (self._lookup_owners(session_id) if may_be_taken else None) or owners
        if self._claims[session_id] != owners:
            session_id = id_or_hash(f"{session_id}-{id_or_hash('', session_id, *owners)}")
        if self._node is None:
            return TargetSession(session_id, owners)
        oldest_id = _legacy_session_id(previous, self._default_user or previous.user_id)
        previous_id = derive_session_id(previous, previous_user)
        formerly = ""
        for candidate in dict.fromkeys(each for each in (previous_id, oldest_id) if each != session_id):
            existing = self._lookup_owners(candidate)
            if existing is not None and (existing.user_id != owners.user_id or existing.agent_id is not None):
                is_possible = existing.user_id == previous_user or owners.user_id is None
                return TargetSession(session_id, owners, misfiled_in=candidate if is_possible else "")
            if existing is not None:
                return TargetSession(session_id, owners, candidate)
            if previous_user == owners.user_id and candidate not in self._claims:
                formerly = formerly or candidate  # it may have been deleted, and then its content stays deleted
        return TargetSession(session_id, owners, formerly)

    def find_earlier_copy(self, session: TargetSession, message: ForeignMessage) -> str:
        """Return the session that has this message from an earlier version, where the node would not notice; else nothing."""
        if self._node is None or not (session.misfiled_in or message.former_id):
            return ""
        session_id = next(
            filter(self._lookup_owners, filter(None, (session.misfiled_in, session.formerly, session.session_id))), ""
        )
        if not session_id:
            return ""
        stored = self._node.get_message(session_id, message.former_id or message.message_id)
        return session_id if stored is not None and stored.text in {message.text, message.former_text} else ""

    def find_outdated_copy(self, session: TargetSession, message: ForeignMessage, message_id: str) -> str:
        """Return the session that has this message with wrong letters, without its marks, or although it is internal; else nothing."""
        sessions = (session.misfiled_in, session.formerly, session.session_id)
        if misreading := message.misreading:
            for session_id, stored in self._iter_stored((misreading.session_id, *sessions), misreading.message_ids):
                if stored.text == misreading.text and (session_id, stored.text) != (session.session_id, message.text):
                    return session_id
        if not (message.internal_field or message.private or message.text_marks):
            return ""
        for session_id, stored in self._iter_stored(sessions, (message_id, message.former_id)):
            lacks_marks = bool(message.text_marks) and stored.text != message.text
            is_exposed = bool(message.internal_field) or (message.private and not stored.is_private)
            if lacks_marks or (is_exposed and stored.text in {message.text, message.former_text}):
                return session_id
        return ""

    def _iter_stored(
        self, session_ids: Iterable[str], message_ids: Iterable[str]
    ) -> Iterator[tuple[str, StoredMessage]]:
        """Yield the messages that the node has under any of these ids, each with its session. Empty ids are passed over."""
        existing = filter(self._lookup_owners, filter(None, dict.fromkeys(session_ids)))
        for session_id, message_id in product(existing, filter(None, dict.fromkeys(message_ids))):
            if self._node is not None and (stored := self._node.get_message(session_id, message_id)) is not None:
                yield session_id, stored

    def find_message(self, session: TargetSession, message_id: str) -> StoredMessage | None:
        """Return the message that the node would take for one with this id."""
        found = self._iter_stored((session.formerly, session.session_id), [message_id])
        return next((stored for _, stored in found), None)

    def has_message(self, session: TargetSession, message_id: str) -> bool:
        """Return whether the node has a message with this id, which may be any text."""
        return is_valid_id(message_id) and self.find_message(session, message_id) is not None

    def _resolve_user_id(self, conversation: ForeignConversation) -> str | None:
        user = conversation.user_id or conversation.user_uuid
        if user is not None and user in self._renamed:
            return self._renamed[user]
        if conversation.user_id is not None or self._default_user is None:
            return user
        if user is not None and self._replaced_uuid not in {None, user}:
            raise ConfigError(
                f"the export has the accounts {self._replaced_uuid!r} and {user!r}, and --user would give both to "
                f"{self._default_user!r}: leave it out, or name each with --rename-user ACCOUNT ID"
            )
        self._replaced_uuid = user or self._replaced_uuid
        return self._default_user

    def _lookup_owners(self, session_id: str) -> SessionOwners | None:
        if self._node is not None and session_id not in self._existing:
            self._existing[session_id] = self._node.get_session_owners(session_id)
        return self._existing.get(session_id)


def derive_session_id(conversation: ForeignConversation, user_id: str | None, agent_id: str | None = None) -> str:
    """Return the id of the session. Ids are never erased, so it contains only a hash of its owners."""
    owners = [conversation.owner, user_id, *filter(None, [agent_id])]
    if not conversation.is_of_user or not any(owners):
        return conversation.session_id
    return id_or_hash(f"{conversation.session_id}-{id_or_hash('', conversation.session_id, *owners)}")


def _legacy_session_id(conversation: ForeignConversation, user_id: str | None) -> str:
    """Return the session id in versions in which it contained the user's id."""
    if conversation.formerly:
        return id_or_hash(f"{conversation.formerly}-{user_id}") if user_id else conversation.formerly
    if not conversation.is_of_user:
        return conversation.session_id
    name = (
        id_or_hash(f"{conversation.session_id}-{conversation.owner}") if conversation.owner else conversation.session_id
    )
    return id_or_hash(f"{name}-{user_id}") if user_id else name
