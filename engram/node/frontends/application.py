"""Which requests a frontend answers itself: reads of current memory, and writes that only add to it. All others are passed on."""

from typing import Any, Final

from aiohttp import web

from engram.api.app import Application
from engram.api.auth.origin_guard import is_foreign
from engram.api.handlers import facts, messages, search, sessions, summaries
from engram.api.handlers.context import get_context, get_context_of_owner
from engram.api.http.responses import respond_problem
from engram.api.http.router import split_target
from engram.api.request_context import QueryContext
from engram.api.route import Handler
from engram.api.routes import ROUTES
from engram.api.services import Services
from engram.errors import EngramError
from engram.node.frontends.authentication import FrontEntrance
from engram.node.frontends.proxy import ReverseProxy
from engram.node.frontends.rpc_methods import REDIRECT
from engram.node.frontends.shared_state import SharedState
from engram.processes.rpc import Channel

READS: Final[frozenset[Handler]] = frozenset(
    {
        facts.list_facts,
        messages.get_message,
        messages.list_messages,
        get_context,
        get_context_of_owner,
        search.search,
        search.search_of_owner,
        sessions.get_session,
        sessions.list_sessions,
        summaries.list_summaries,
    }
)
WRITES: Final[frozenset[Handler]] = frozenset({messages.add_messages, sessions.create_session})
"""Facts are not among them: a new fact may replace another one, and only the main process can wait until that is erased."""

FOR_THE_CORE: Final = ("as_of", "consistency", "%")
"""Requests with one of these in the name of a query parameter go to the main process: only it reads past states from the log, and asks
other nodes.
"""


class FrontApplication(Application):
    """Answers what it can, and passes on the rest."""

    def __init__(
        self,
        services: Services,
        passage: ReverseProxy,
        channel: Channel,
        board: SharedState,
        entrance: FrontEntrance,
    ) -> None:
        super().__init__(services, ROUTES)
        self._entrance = entrance
        self._passage = passage
        self._channel = channel
        self._board = board

    async def __call__(self, request: web.BaseRequest) -> web.StreamResponse:
        """Answer one request."""
        if not self._entrance.is_current:
            await self._entrance.catch_up()
        if self._is_served_here(request):
            return await super().__call__(request)
        try:
            return await self._passage(request, closes=self._is_draining)
        except EngramError as error:
            return respond_problem(error, request_id=self._request_id(request), applied_index=self._board.applied_index)

    def _is_served_here(self, request: web.BaseRequest) -> bool:
        if not self._lets_in(request):
            return False
        try:
            path, query = split_target(request.raw_path)
            branch, _ = self._paths.locate(path)
            handler = branch.route(request.method).route.handler
        except EngramError:
            return False
        names = [parameter.partition("=")[0] for parameter in query.split("&")] if query else []
        if any(sign in name for name in names for sign in FOR_THE_CORE):
            return False
        if handler in WRITES:
            return self._board.leads
        return handler in READS

    def _lets_in(self, request: web.BaseRequest) -> bool:
        """Return whether the frontend can authorize a request itself.

        The main process decides on unknown keys, other origins, and rate limits.
        """
        visitor = self._entrance.visitor(request.headers, request.method)
        if visitor.is_known:
            return not (is_foreign(request.headers) or self._entrance.counts(visitor, request.headers))
        return self._board.is_open and self._services.guard.trusts(request)

    async def lost_lead(self, call: QueryContext[Any]) -> None:
        """Ask the main process for the leader: it answers with the error that redirects the client there."""
        if not call.visitor.has_key:
            await self._channel.ask(REDIRECT, call.request.raw_path.encode("utf-8", "surrogateescape"))
