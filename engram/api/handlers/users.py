"""Users: list them, count their data, manage their facts, and forget them."""

from collections.abc import Sequence
from typing import Final

import msgspec

from engram.api.handlers.deletions import NOTHING_DELETED, reply_when_erased
from engram.api.handlers.facts import FACT_ID, pin, reply_with_facts
from engram.api.http.cursors import read_cursor, write_cursor
from engram.api.http.responses import DELETED, Reply, json_reply
from engram.api.http.times import format_time
from engram.api.query_params import PageQuery, PastQuery, ReadQuery
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import ADD_PROBLEMS, READ_PROBLEMS, WRITE_PROBLEMS, Route
from engram.api.schemas.resources import FactList, FactView, NewFact, SessionIfNew
from engram.api.schemas.users import ListedUser, UserCounts, UserFact, UserGone, UserList, UserView
from engram.errors import TimedOutError
from engram.projections.primary.rows import SessionRow
from engram.session_ids import is_of_client, labels_of

NAMED_MAX: Final = 10_000
"""Sessions, and namespaces, that the response to a deletion names."""

WAITS_MAX: Final = 5
"""A user can have thousands of sessions. A retry after a timeout could not name them any more."""

_fact = msgspec.json.Decoder(UserFact)


async def list_users(call: QueryContext[PageQuery]) -> Reply:
    """List the users who have sessions, facts or documents."""
    of, limit, cursor = ("users", call.memory.tenant), call.query.limit, call.query.cursor
    found = await call.memory.users.page(None if cursor is None else read_cursor(cursor, of), limit + 1)
    more = write_cursor(found[limit - 1].user_hash, of) if len(found) > limit else None
    return json_reply(UserList(users=[ListedUser(user_id=user.user_id) for user in found[:limit]], next_cursor=more))


async def get_user(call: QueryContext[ReadQuery]) -> Reply:
    """Return how much data is stored for a user."""
    [user_id] = call.segments
    return json_reply(_view(user_id, await call.memory.users.find(user_id)))


async def delete_user(call: RequestContext) -> Reply:
    """Forget a user: every session, fact and document, at once. The response is sent when the data is erased from disk."""
    forgotten = await call.memory.users.forget(call.segments[0])
    for log_index in await call.memory.users.pending(forgotten.log_index):  # a retry waits for the first try
        await _wait_erased(call, log_index)
    sessions = list(filter(is_of_client, forgotten.session_ids))
    namespaces = [list(labels) for labels in map(labels_of, forgotten.session_ids) if labels is not None]
    gone = UserGone(
        sessions=sessions[:NAMED_MAX],
        session_count=len(sessions),
        namespaces=namespaces[:NAMED_MAX],
        keys=list(forgotten.key_ids),
    )
    return json_reply(gone, log_index=forgotten.log_index)


async def pin_user_fact(call: RequestContext) -> Reply:
    """Pin a fact of a user: it is in the contexts of all of that user's sessions."""
    [user_id] = call.segments
    wanted = await call.body(_fact)
    home = call.memory.users.home(user_id)
    call.memory.users.check_level()
    owner = SessionIfNew(user_id=user_id)
    return await pin(call, home, NewFact(fact=wanted.fact, id=wanted.id, replaces=wanted.replaces, session=owner))


async def list_user_facts(call: QueryContext[PastQuery]) -> Reply:
    """List the facts of a user in the order in which they were pinned, without those of single sessions."""
    facts = await call.memory.core(call.memory.users.home(call.segments[0]))
    return reply_with_facts(facts or ())


async def unpin_user_fact(call: RequestContext) -> Reply:
    """Delete a fact of a user."""
    user_id, fact_id = call.segments
    home = call.memory.users.home(user_id)
    await call.see_acknowledged()
    if await call.memory.session(home) is None:
        return NOTHING_DELETED
    return await reply_when_erased(call, await call.memory.unpin_fact(home, fact_id))


async def _wait_erased(call: RequestContext, log_index: int) -> None:
    """Wait like other deletions, but for WAITS_MAX times as long."""
    for tries_left in reversed(range(WAITS_MAX)):
        try:
            await call.wait_erased(log_index)
            break
        except TimedOutError:
            if not tries_left:
                raise


def _view(user_id: str, sessions: Sequence[SessionRow]) -> UserView:
    conversations = [session for session in sessions if is_of_client(session.session_id)]
    return UserView(
        user_id=user_id,
        created_at=format_time(min(session.created_at_ms for session in sessions)),
        updated_at=format_time(max(session.updated_at_ms for session in sessions)),
        counts=UserCounts(
            sessions=len(conversations),
            messages=sum(session.message_count for session in conversations),
            facts=sum(session.fact_count for session in sessions),
            documents=sum(session.record_count for session in sessions if labels_of(session.session_id) is not None),
        ),
    )


ROUTES: Sequence[Route] = (
    Route(
        "GET", "/users", list_users, needs="read", tag="users", answer=UserList,
        problems=["invalid_cursor", *READ_PROBLEMS],
    ),
    Route(
        "GET", "/users/{user_id}", get_user, needs="read", tag="users", answer=UserView,
        problems=["user_not_found", *READ_PROBLEMS],
    ),
    Route(
        "DELETE", "/users/{user_id}", delete_user, needs="forget", tag="users", answer=UserGone,
        problems=["user_not_found", "nodes_too_old", *WRITE_PROBLEMS],
    ),
    Route(
        "PUT", "/users/{user_id}/core-memory", pin_user_fact, needs="write", tag="users", request=[UserFact],
        representation=FactView, request_headers=["Idempotency-Key", "Prefer"], answer_headers=[FACT_ID],
        problems=["user_not_found", "fact_not_found", "fact_conflict", "nodes_too_old", *ADD_PROBLEMS],
        example={"fact": "Ann is allergic to peanuts."},
    ),
    Route(
        "GET", "/users/{user_id}/core-memory", list_user_facts, needs="read", tag="users", answer=FactList,
        problems=["answer_too_large", "user_not_found", *READ_PROBLEMS],
    ),
    Route(
        "DELETE", "/users/{user_id}/core-memory/{fact_id}", unpin_user_fact, needs="forget", tag="users",
        answer_headers=[DELETED], problems=["user_not_found", *WRITE_PROBLEMS],
    ),
)  # fmt: skip
