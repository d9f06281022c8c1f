"""Ids of sessions that engram creates itself: one for each namespace of documents, and one for the home of each user.

They begin with a control character, which no client's id or key prefix can contain. So a namespace or a home is never mistaken for a
session of a client, and everything that works for sessions (erasure, history, export, quotas) works for them.
"""

from collections.abc import Sequence
from hashlib import blake2b
from typing import Final

MARK: Final = "\x1f"
_NAMESPACE: Final = f"{MARK}d"
_HOME: Final = f"{MARK}u"


def namespace_id(labels: Sequence[str]) -> str:
    """Return the session id of a namespace. It is a prefix of the ids of all nested namespaces."""
    return _NAMESPACE + "".join(label + MARK for label in labels)


def labels_of(session_id: str) -> tuple[str, ...] | None:
    """Return the labels of a namespace; None if the session is not a namespace."""
    if not session_id.startswith(_NAMESPACE):
        return None
    return tuple(session_id.removeprefix(_NAMESPACE).split(MARK)[:-1])


def home_id(user_id: str) -> str:
    """Return the session id of a user's home. It is hashed, because the id of a session stays in the log after its deletion."""
    return _HOME + blake2b(user_id.encode("utf-8", "surrogatepass"), digest_size=16).hexdigest()


def is_home(session_id: str) -> bool:
    """Return whether a session is the home of a user."""
    return session_id.startswith(_HOME)


def title_of(session_id: str) -> str:
    """Return a display name for a session: the client's id, the namespace's labels, or "home of a user"."""
    labels = labels_of(session_id)
    if labels is not None:
        return f"namespace {'.'.join(labels)}"
    return "home of a user" if is_home(session_id) else session_id


def is_of_client(session_id: str) -> bool:
    """Return whether this is an ordinary session, whose id a client chose or received, and not a namespace or a home."""
    return not session_id.startswith(MARK)
