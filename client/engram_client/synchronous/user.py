# Made from asynchronous/user.py by tools/client_twin.py: change it there.
"""A user: facts and knowledge for all sessions of that user, and the deletion of everything."""

from collections.abc import Generator

from engram_client import routes
from engram_client.call import AsOf, Call, encode, identifier_of, reader
from engram_client.identifiers import new_id
from engram_client.responses import fact_id_of, was_deleted
from engram_client.synchronous.backup_export import read_copy
from engram_client.synchronous.facts import unpin
from engram_client.synchronous.knowledge import OF_USER, Knowledge
from engram_client.synchronous.transport import Exchange
from engram_client.wire import FactList, FactView, UserGone, UserView

_facts = reader(FactList)
_gone = reader(UserGone)
_user = reader(UserView)


class User:
    """A user, who need not exist yet: the first session, fact or document creates the user."""

    def __init__(self, exchange: Exchange, user_id: str) -> None:
        self.user_id = identifier_of("user_id", user_id)
        self._exchange = exchange
        self.knowledge = Knowledge(exchange, OF_USER, self.user_id)
        """What is known of the user, in all sessions."""

    def view(self) -> UserView:
        """Return the counts of what is stored for the user.

        Raises:
            NotFoundError: Nothing is stored.
        """
        return self._exchange.ask(Call(route=routes.GET_USER, read=_user, inside=[self.user_id]))

    def pin(self, fact: str, *, id: str | None = None, replaces: str | None = None) -> str:  # noqa: A002 - as the API calls it
        """Put a fact into every context of the user's sessions, and return its id. The same text again is the same fact.

        `replaces` is the id of a fact that is erased in the same step.

        Raises:
            ConflictError: `id` is taken by another fact.
            NotFoundError: There is no fact `replaces`.
        """
        fact_id = new_id() if id is None else id
        call = Call(
            route=routes.PIN_USER_FACT,
            read=fact_id_of,
            inside=[self.user_id],
            body=encode({"fact": fact, "id": fact_id, "replaces": replaces}),
            written=[fact_id],
        )
        return self._exchange.ask(call)

    def unpin(self, fact_id: str | FactView) -> bool:
        """Erase a fact of the user, given by its id, its text or as `facts` has it; return whether there was one."""
        call = Call(route=routes.UNPIN_USER_FACT, read=was_deleted, inside=[self.user_id])
        return unpin(self._exchange, call, fact_id, self)

    def facts(self, *, as_of: AsOf = None) -> list[FactView]:
        """Return the facts of the user in the order of pinning, without those of single sessions."""
        call = Call(route=routes.LIST_USER_FACTS, read=_facts, inside=[self.user_id], query={"as_of": as_of})
        return (self._exchange.ask(call)).facts

    def export(self, *, after: int = 0) -> Generator[bytes]:
        """Yield all data of the user as JSON lines, oldest first."""
        return read_copy(self._exchange, routes.GET_EXPORT, {"after": after, "user_id": self.user_id})

    def forget(self) -> UserGone:
        """Erase all sessions, facts and documents of the user from every file; return what was erased.

        If an agent continues to write to an erased session, it is created anew. It belongs to the user again only if the agent passes
        the user's id.
        """
        return self._exchange.ask(Call(route=routes.DELETE_USER, read=_gone, inside=[self.user_id]))
