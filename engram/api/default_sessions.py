"""Default sessions: where `user.add` of the clients writes. A user has one for each agent, and one for callers without an agent.

The clients name all of them by the same *plain* id, a hash of the user's id, and add `DEFAULT_SESSION_HEADER`. Any program may have
chosen an id of that form for another session, so it is not reserved. Where the plain id does not suit the caller, the session has an
*owned* id instead, with which only its own user and agent can create a session.

The ids are hashes, because those of erased sessions are kept. Stored data and both clients depend on the formulas.

* The plain id is `user-` and the first 32 hexadecimal digits of the SHA-256 of `engram default session:` followed by
  the user's id. It suits the caller if its session belongs to the user and the key's agent, or if it is free and the
  key has neither an agent nor a prefix.
* The owned id is the key's prefix, the plain id, `.default-`, and the first 16 digits of the SHA-256 of
  `engram default agent:` followed by the agent's id.
"""

import re
from collections.abc import Awaitable, Callable
from hashlib import sha256
from typing import Final

from engram.errors import ConflictError
from engram.events import SessionRestriction
from engram.projections.primary.rows import SessionRow

DEFAULT_SESSION_HEADER: Final = "Engram-Default-Session"

_DEFAULT_ID: Final = re.compile(r"(?P<plain>user-[0-9a-f]{32})(?P<agent>\.default-[0-9a-f]{16})?")
_OWNED_ID_ENDING: Final = re.compile(r"user-[0-9a-f]{32}\.default-[0-9a-f]{16}\Z")


def build_plain_id(user_id: str) -> str:
    """Return the id by which clients name a user's default session."""
    return f"user-{_hash(f'engram default session:{user_id}')[:32]}"


def build_owned_id(plain_id: str, agent_id: str | None) -> str:
    """Return the id of the default session that only this user and agent can have."""
    digest = _hash("engram default agent:" + (agent_id or ""))
    return f"{plain_id}.default-{digest[:16]}"


def is_owned_id(session_id: str) -> bool:
    """Return whether an id is an owned one, with or without a key's prefix."""
    return _OWNED_ID_ENDING.search(session_id) is not None


def check_default_owner(session_id: str, user_id: str | None, agent_id: str | None) -> None:
    """Refuse to create a session for this user and agent under the owned id of others.

    Raises:
        ConflictError: The id is reserved for another user or agent.
    """
    if is_owned_id(session_id) and not _is_owned_id_of(session_id, user_id, agent_id):
        raise ConflictError(
            f"the id {session_id!r} is reserved for the default session of another user or agent",
            code="session_conflict",
        )


async def resolve_default_session(
    requested_id: str, reach: SessionRestriction, find_session: Callable[[str], Awaitable[SessionRow | None]]
) -> str:
    """Return the id of the default session that a caller with `reach` means; `find_session` sees all sessions of the tenant."""
    match, prefix = _DEFAULT_ID.fullmatch(requested_id), reach.session_prefix or ""
    if match is None:
        return requested_id
    plain_id = match["plain"]
    owned_id = requested_id if match["agent"] else build_owned_id(plain_id, reach.agent_id)
    existing = await find_session(plain_id)
    if existing is None:
        is_plain = not (match["agent"] or reach.agent_id or prefix or await find_session(owned_id))
    else:
        is_plain = plain_id.startswith(prefix) and _is_owned_id_of(owned_id, existing.user_id, existing.agent_id)
    return plain_id if is_plain else prefix + owned_id


def _is_owned_id_of(session_id: str, user_id: str | None, agent_id: str | None) -> bool:
    return user_id is not None and session_id.endswith(build_owned_id(build_plain_id(user_id), agent_id))


def _hash(text: str) -> str:
    return sha256(text.encode(errors="replace")).hexdigest()
