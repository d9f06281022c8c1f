"""Erases the hits of a search that are no messages."""

from engram_client.asynchronous.knowledge import SESSION_KNOWLEDGE_ROUTES, USER_KNOWLEDGE_ROUTES, AsyncKnowledge
from engram_client.asynchronous.transport import AsyncTransport
from engram_client.errors import ConflictError, InvalidError
from engram_client.http import routes
from engram_client.http.call import ApiCall
from engram_client.http.responses import was_deleted
from engram_client.owner_queries import Owner, build_owner
from engram_client.wire import HitView


async def forget_other_kind(transport: AsyncTransport, hit: HitView, owner: Owner) -> bool:
    """Erase the fact, statement or note of a hit, and return whether it was there.

    Raises:
        ConflictError: It does not belong to `owner`.
        InvalidError: It is a passage of a file.
    """
    if hit.kind == "files":
        agent_id = hit.source.agent_id if hit.source and not hit.source.user_id else None
        files = "user.files" if agent_id is None else f"engram.files(agent_id={agent_id!r})"
        if hit.source and hit.source.project:
            files = f"engram.files(user_id={hit.source.user_id!r}, project={hit.source.project!r})"
        raise InvalidError(f"a passage cannot be erased alone; {files}.forget({hit.file!r}) erases the whole file")
    holder = hit.session_id
    if not holder:
        holder = (hit.source and hit.source.user_id) or ""
        if owner.get("user_id", holder) != holder:
            raise ConflictError(f"the hit is about user {holder!r}, not {owner['user_id']!r}", code="session_conflict")
        owner = build_owner(None, None, hit.source.project if hit.source else None)
    if hit.kind == "statements":
        knowledge_routes = SESSION_KNOWLEDGE_ROUTES if hit.session_id else USER_KNOWLEDGE_ROUTES
        return await _forget_statement(AsyncKnowledge(transport, knowledge_routes, holder, owner=owner), hit.id)
    if hit.kind == "notes":
        route = routes.FORGET_SESSION_NOTE
    elif hit.kind == "facts":
        route = routes.UNPIN_FACT if hit.session_id else routes.UNPIN_USER_FACT
    else:
        raise InvalidError(f"the hit's kind is {hit.kind!r}; this client erases messages, facts, statements and notes")
    return await transport.delete(
        ApiCall(route=route, read_response=was_deleted, path_params=[holder, hit.id], owner=owner)
    )


async def _forget_statement(knowledge: AsyncKnowledge, statement_id: str) -> bool:
    """Erase a statement with its repeats: they are one hit, and the next one would take its place."""
    for edge in await knowledge.history():
        if any(source.statement_id == statement_id for source in edge.sources):
            return await knowledge.forget(edge)
    return False
