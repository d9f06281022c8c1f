"""Builds synthetic histories for tests. Operations are sequential and equally long unless their times are given."""

import itertools

from tests.linearizability.history import (
    READS,
    AddedReply,
    AddMessages,
    MessageListReply,
    Operation,
    Outcome,
    ReadMessages,
    Reply,
    Request,
)


class HistoryBuilder:
    """Builds a history one operation at a time."""

    def __init__(self, session_id: str = "s") -> None:
        self.operations: list[Operation] = []
        self._session_id = session_id
        self._clock = itertools.count(1)
        self._highest = 0

    def add_operation(
        self,
        request: Request,
        reply: Reply | None,
        *,
        log_index: int = 0,
        outcome: Outcome = Outcome.ANSWERED,
        between: tuple[int, int] | None = None,
        session_id: str | None = None,
        status: int | None = None,
    ) -> Operation:
        """Add an operation; `between` are the times of its call and return."""
        called, returned = between or (10 * next(self._clock), 10 * next(self._clock))
        self._highest = max(self._highest, log_index)
        operation = Operation(
            number=len(self.operations),
            client=0,
            session_id=session_id or self._session_id,
            request=request,
            called_ns=called,
            returned_ns=returned,
            outcome=outcome,
            nodes=(1,),
            status=status,
            reply=reply if outcome is Outcome.ANSWERED else None,
            log_index=log_index or (self._highest if isinstance(request, READS) else 0),
        )
        self.operations.append(operation)
        return operation

    def append(
        self,
        *message_ids: str,
        at: int,
        word: str = "created",
        outcome: Outcome = Outcome.ANSWERED,
        between: tuple[int, int] | None = None,
        session_id: str | None = None,
    ) -> Operation:
        """Add an operation that appends messages to the list; `at` is its log index."""
        request = AddMessages(tuple((message_id, f"says {message_id}") for message_id in message_ids))
        reply = AddedReply(tuple((word, at) for _ in message_ids))
        return self.add_operation(
            request,
            reply,
            log_index=at if outcome is Outcome.ANSWERED else 0,
            outcome=outcome,
            between=between,
            session_id=session_id,
        )

    def read(
        self,
        *messages: tuple[str, int],
        min_index: int | None = None,
        seen: int = 0,
        between: tuple[int, int] | None = None,
    ) -> Operation:
        """Add a read of the list; `messages` are ids with log indexes, and `seen` is the log index that the node had reached."""
        listed = MessageListReply(
            tuple((message_id, f"says {message_id}", log_index) for message_id, log_index in messages)
        )
        return self.add_operation(ReadMessages(min_index), listed, log_index=seen, between=between)
