# Made from asynchronous/user.py by tools/generate_sync_client.py: change it there.
"""A user: messages, searches, contexts, facts and statements across that user's sessions, and the deletion of everything."""

from collections.abc import Generator, Iterable, Mapping
from datetime import datetime
from typing import Any, Never

from engram_client import routes
from engram_client.call import ApiCall, AsOf, check_identifier, encode_json, make_json_reader
from engram_client.errors import InvalidError
from engram_client.identifiers import default_session_id, new_id
from engram_client.message_batches import MessageInput
from engram_client.owner_queries import (
    build_context_params,
    build_owner,
    build_owner_context_call,
    build_owner_search_call,
    build_search_params,
)
from engram_client.responses import read_fact_id, was_deleted
from engram_client.synchronous.backup_export import stream_download
from engram_client.synchronous.facts import unpin_fact
from engram_client.synchronous.knowledge import USER_KNOWLEDGE_ROUTES, Knowledge
from engram_client.synchronous.learning import USER_NOTE_ROUTES, Notes, build_answer_call, build_learn_call
from engram_client.synchronous.session import Session
from engram_client.synchronous.transport import Transport
from engram_client.wire import (
    AnswerView,
    Context,
    ContextTurns,
    ContextWithout,
    FactList,
    FactView,
    Filter,
    Format,
    LearningProgress,
    Role,
    SearchResults,
    UserGone,
    UserView,
    Written,
)

_read_facts = make_json_reader(FactList)
_read_deleted_user = make_json_reader(UserGone)
_read_user = make_json_reader(UserView)


class User:
    """A user, who need not exist yet: the first message, fact or document creates the user."""

    def __init__(self, transport: Transport, user_id: str) -> None:
        self.user_id = check_identifier("user_id", user_id)
        self._transport = transport
        self.knowledge = Knowledge(transport, USER_KNOWLEDGE_ROUTES, self.user_id)
        """What is known of the user, in all sessions."""
        self.notes = Notes(transport, USER_NOTE_ROUTES, self.user_id, {})
        """What a model has noted about the user, in all sessions."""

    def session(
        self, session_id: str | None = None, *, agent_id: str | None = None, metadata: Mapping[str, Any] | None = None
    ) -> Session:
        """Return a session that the user owns, without sending a request; without an id, the default session that `add` writes to.

        Session ids are shared by all users, so make them unique.

        Raises:
            InvalidError: `agent_id` or `metadata` is given without an id.
        """
        if session_id is None and (agent_id is not None or metadata is not None):
            raise InvalidError("the default session takes no agent_id or metadata; pass a session_id with them")
        return Session(
            self._transport,
            default_session_id(self.user_id) if session_id is None else session_id,
            {"user_id": self.user_id, "agent_id": agent_id, "metadata": metadata},
        )

    def add(
        self,
        content: str,
        *,
        role: Role = "user",
        id: str | None = None,  # noqa: A002 - as the API calls it
        name: str | None = None,
        at: datetime | None = None,
        metadata: Mapping[str, Any] | None = None,
        data: Any = None,
    ) -> Written:
        """Add a message to the user's default session. The arguments are those of a session's `add`."""
        return self.session().add(content, role=role, id=id, name=name, at=at, metadata=metadata, data=data)

    def add_all(self, messages: Iterable[MessageInput]) -> list[Written]:
        """Add messages to the user's default session, in order. They are given as for a session's `add_all`."""
        return self.session().add_all(messages)

    def search(
        self,
        query: str,
        *,
        agent_id: str | None = None,
        top_k: int = 10,
        filter: Filter | Mapping[str, Any] | None = None,  # noqa: A002 - as the API calls it
        min_score: float | None = None,
        relevant_only: bool = False,
        now: datetime | None = None,
        as_of: AsOf = None,
        explain: bool = False,
    ) -> SearchResults:
        """Return the messages of all the user's sessions that fit a query best, best first; none for an unknown user.

        The options are those of `engram.search`. `user.session().forget(hit)` erases a hit, whichever session it is in.
        """
        params = build_search_params(
            query,
            top_k=top_k,
            filter=filter,
            min_score=min_score,
            relevant_only=relevant_only,
            now=now,
            explain=explain,
        )
        owner = build_owner(self.user_id, agent_id)
        return self._transport.request(build_owner_search_call(owner, params, as_of))

    def context(
        self,
        query: str | None = None,
        *,
        agent_id: str | None = None,
        max_tokens: int = 8000,
        format: Format = "text",  # noqa: A002 - as the API calls it
        long_term_top_k: int | None = None,
        similarity_threshold: float | None = None,
        now: datetime | None = None,
        today: bool | None = None,
        profile: bool = True,
        as_of: AsOf = None,
        explain: bool = False,
        without: ContextWithout | Mapping[str, Any] | None = None,
        turns: ContextTurns | Mapping[str, Any] | None = None,
    ) -> Context:
        """Return what a model should know to answer `query`: facts, statements, standing instructions and related messages.

        It covers all the user's sessions, and is empty for an unknown user. The options are those of `engram.context`. For a context
        that also has the running conversation, call `user.session().context(scope="user")`.
        """
        params = build_context_params(
            query, max_tokens=max_tokens, format=format, long_term_top_k=long_term_top_k, now=now, today=today,
            similarity_threshold=similarity_threshold, profile=profile, as_of=as_of, explain=explain,
        )  # fmt: skip
        call = build_owner_context_call(build_owner(self.user_id, agent_id), params, without=without, turns=turns)
        return self._transport.request(call)

    def view(self) -> UserView:
        """Return the counts of what is stored for the user.

        Raises:
            NotFoundError: Nothing is stored.
        """
        return self._transport.request(
            ApiCall(route=routes.GET_USER, read_response=_read_user, path_params=[self.user_id])
        )

    def pin(self, fact: str, *, id: str | None = None, replaces: str | None = None) -> str:  # noqa: A002 - as the API calls it
        """Put a fact into every context of the user's sessions, and return its id. The same text again is the same fact.

        `replaces` is the id of a fact that is erased in the same step.

        Raises:
            ConflictError: `id` is taken by another fact.
            NotFoundError: There is no fact `replaces`.
        """
        fact_id = new_id() if id is None else id
        call = ApiCall(
            route=routes.PIN_USER_FACT,
            read_response=read_fact_id,
            path_params=[self.user_id],
            body=encode_json({"fact": fact, "id": fact_id, "replaces": replaces}),
            written_ids=[fact_id],
        )
        return self._transport.request(call)

    def unpin(self, fact_id: str | FactView) -> bool:
        """Erase a fact of the user, given by its id, its text or as `facts` has it; return whether there was one."""
        call = ApiCall(route=routes.UNPIN_USER_FACT, read_response=was_deleted, path_params=[self.user_id])
        return unpin_fact(self._transport, call, fact_id, self)

    def facts(self, *, as_of: AsOf = None) -> list[FactView]:
        """Return the facts of the user in the order of pinning, without those of single sessions."""
        call = ApiCall(
            route=routes.LIST_USER_FACTS, read_response=_read_facts, path_params=[self.user_id], query={"as_of": as_of}
        )
        return (self._transport.request(call)).facts

    def learn(self, *, wait: int = 30, again: bool = False, after: int | None = None) -> LearningProgress:
        """Have the node's model read the user's unread messages now, also old and imported ones; repeat while some are pending.

        It returns after `wait` seconds at most (0 to 50; 0 only counts), whatever the client's timeout. `again` also reads messages
        that were read with another model or other settings. The result has the notes recorded meanwhile, or after the log index `after`.

        Raises:
            ConflictError: The node has no model (`no_model`), or the tenant has turned it off (`learning_off`).
            NotFoundError: Nothing is stored for the user.
        """
        return self._transport.request(
            build_learn_call(routes.LEARN_USER, self.user_id, {}, wait=wait, again=again, after=after)
        )

    def answer(self, question: str, *, max_tokens: int = 4000, now: datetime | None = None) -> AnswerView:
        """Have the node's model answer from a context of `max_tokens`. Rely on the answer only if it is `supported`.

        It waits up to three minutes, whatever the client's timeout, and asks the model once. `now` is what "last week" is relative to.

        Raises:
            ConflictError: The node has no model (`no_model`), or the tenant has turned it off (`learning_off`).
            DeniedError: The day's tokens are used (`budget_spent`).
            UnavailableError: The model gave no usable answer (`model_failed`).
            OutcomeUnknownError: No response came; tokens may have been spent.
        """
        fields = {"question": question, "max_tokens": max_tokens}
        return self._transport.request(build_answer_call(routes.ANSWER_FOR_USER, self.user_id, {}, fields, now))

    def export(self, *, after: int = 0) -> Generator[bytes]:
        """Yield all data of the user as JSON lines, oldest first."""
        return stream_download(self._transport, routes.GET_EXPORT, {"after": after, "user_id": self.user_id})

    def forget(self, *args: Never, **kwargs: Never) -> UserGone:
        """Erase all sessions, facts and documents of the user from every file; return what was erased.

        If an agent continues to write to an erased session, it is created anew. It belongs to the user again only if the agent passes
        the user's id.

        Raises:
            TypeError: An argument is given, so the caller meant to erase less. Nothing is erased.
        """
        if args or kwargs:
            raise TypeError(
                "user.forget() erases the whole user and takes no arguments; nothing was erased. "
                "To erase one message call user.session().forget(hit), for a fact user.unpin(fact)"
            )
        return self._transport.request(
            ApiCall(route=routes.DELETE_USER, read_response=_read_deleted_user, path_params=[self.user_id])
        )
