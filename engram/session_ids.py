"""Ids of sessions that engram creates itself: for namespaces of documents, homes of users, files, and a tenant's learning.

They begin with a control character, which no client's id or key prefix can contain. So a namespace or a home is never mistaken for a
session of a client, and everything that works for sessions (erasure, history, export, quotas) works for them.
"""

import re
from collections.abc import Sequence
from hashlib import blake2b
from typing import Final, Literal

INTERNAL_ID_MARK: Final = "\x1f"
_NAMESPACE_PREFIX: Final = f"{INTERNAL_ID_MARK}d"
HOME_PREFIX: Final = f"{INTERNAL_ID_MARK}u"
_FILES_PREFIX: Final = f"{INTERNAL_ID_MARK}f"

LEARNING_SESSION_ID: Final = f"{INTERNAL_ID_MARK}l"
"""Has a tenant's settings for learning, and its spending."""

SET_ASIDE_SUFFIX: Final = ".set-aside"
_SET_ASIDE_STEM_MAX: Final = 190


def set_aside_session_id(chat_id: str) -> str:
    """Return the id of the session with a chat's old branches. Apps read it, so it is a client's id, with the same prefix."""
    if len(chat_id) > _SET_ASIDE_STEM_MAX:
        chat_id = f"{chat_id[: _SET_ASIDE_STEM_MAX - 33]}.{_hash_owner_id(chat_id, None)}"
    return chat_id + SET_ASIDE_SUFFIX


def namespace_session_id(labels: Sequence[str]) -> str:
    """Return the session id of a namespace. It is a prefix of the ids of all nested namespaces."""
    return _NAMESPACE_PREFIX + "".join(label + INTERNAL_ID_MARK for label in labels)


def parse_namespace_labels(session_id: str) -> tuple[str, ...] | None:
    """Return the labels of a namespace; None if the session is not a namespace."""
    if not session_id.startswith(_NAMESPACE_PREFIX):
        return None
    return tuple(session_id.removeprefix(_NAMESPACE_PREFIX).split(INTERNAL_ID_MARK)[:-1])


def home_session_id(user_id: str, project: str | None = None) -> str:
    """Return the id of a user's home, or of one project's. It is hashed, because the id of a session stays in the log after its deletion."""
    return HOME_PREFIX + _hash_owner_id(user_id, project)


def files_session_id(kind: Literal["user", "agent"], owner_id: str, project: str | None = None) -> str:
    """Return the id of the session with the files of a user, a user's project or an agent. It is hashed like that of a home."""
    return _FILES_PREFIX + kind[0] + _hash_owner_id(owner_id, project)


def get_general_session_id(session_id: str) -> str:
    """Return the id of the general home or files, given that of a project's; any other id as it is."""
    return session_id.partition("-")[0] if is_named_after_owner(session_id) else session_id


def is_files_session(session_id: str) -> bool:
    """Return whether a session has the files of a user or an agent."""
    return session_id.startswith(_FILES_PREFIX)


def is_home_session(session_id: str) -> bool:
    """Return whether a session is the home of a user."""
    return session_id.startswith(HOME_PREFIX)


def is_named_after_owner(session_id: str) -> bool:
    """Return whether a session is a home or has files. Its id is a hash of its owner, so it cannot get another."""
    return is_home_session(session_id) or is_files_session(session_id)


def is_forgotten_user_id(user_id: str) -> bool:
    """Return whether an id is the placeholder of a user who was forgotten."""
    return re.fullmatch(f"{INTERNAL_ID_MARK}[0-9a-f]{{32}}", user_id) is not None


def is_default_session(session_id: str) -> bool:
    """Return whether an id has the form that `api/default_sessions.py` gives those of `user.add`, with or without a key's prefix."""
    return re.search(r"user-[0-9a-f]{32}(?:\.default-[0-9a-f]{16})?\Z", session_id) is not None


def describe_session(session_id: str) -> str:
    """Return a display name for a session: the client's id, the namespace's labels, or what else it is."""
    if session_id == LEARNING_SESSION_ID:
        return "state of learning"
    if is_files_session(session_id):
        return "files of a user" if session_id.startswith(f"{_FILES_PREFIX}u") else "files of an agent"
    labels = parse_namespace_labels(session_id)
    if labels is not None:
        return f"namespace {'.'.join(labels)}"
    return "home of a user" if is_home_session(session_id) else session_id


def is_client_session(session_id: str) -> bool:
    """Return whether this is an ordinary session, whose id a client chose or received, and not one that engram creates."""
    return not session_id.startswith(INTERNAL_ID_MARK)


def _hash_owner_id(owner_id: str, project: str | None) -> str:
    names = [owner_id] if project is None else [owner_id, owner_id + INTERNAL_ID_MARK + project]
    return "-".join(blake2b(name.encode("utf-8", "surrogatepass"), digest_size=16).hexdigest() for name in names)
