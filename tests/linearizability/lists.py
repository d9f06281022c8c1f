"""Checks append-only lists in linear time, using the log index that every append returns.

The log indexes leave only one order to try. A history of appends and reads is linearizable if the indexes follow real
time, and every read is a prefix of the same list, contains everything that was observed before the read was sent, and
contains nothing that was sent after the read returned.
"""

import bisect
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field

from tests.linearizability.history import (
    READS,
    AddedReply,
    AddMessages,
    DeleteMessage,
    MessageListReply,
    Operation,
    Outcome,
    ReadMessages,
)


@dataclass
class ObservedMessage:
    """What the clients observed about one message id in one session."""

    session_id: str
    message_id: str
    log_indexes: set[int] = field(default_factory=set)
    """The log indexes reported for the message; more than one is a fault."""
    texts: set[str] = field(default_factory=set)
    called_ns: float = float("inf")
    """The send time of the earliest request that may have written the message."""
    seen_ns: float = float("inf")
    """When a response first showed that the message exists."""
    batch: tuple[str, ...] = ()

    @property
    def log_index(self) -> int:
        return min(self.log_indexes, default=0)

    def __str__(self) -> str:
        return f"{self.session_id}/{self.message_id}"

    def record_seen(self, log_index: int, at_ns: int) -> None:
        """Record that a response received at `at_ns` showed the message at `log_index`."""
        self.log_indexes.add(log_index)
        self.seen_ns = min(self.seen_ns, at_ns)


MessagesBySession = dict[str, dict[str, ObservedMessage]]
"""Observed messages by session id, then by message id."""


def find_faults(operations: Sequence[Operation]) -> list[str]:
    """Return one line for each fault in a history; the list is empty if there are none."""
    messages = _collect_messages(operations)
    everything = [message for session in messages.values() for message in session.values()]
    faults = [*_find_index_faults(everything), *_find_order_faults(everything), *_find_stale_reads(operations)]
    deleting = {operation.session_id for operation in operations if isinstance(operation.request, DeleteMessage)}
    for session_id, session in messages.items():
        if session_id not in deleting:
            faults += _find_read_faults(session, [op for op in operations if op.session_id == session_id])
    return faults


def _collect_messages(operations: Iterable[Operation]) -> MessagesBySession:
    messages: MessagesBySession = defaultdict(dict)
    for operation in operations:
        session = messages[operation.session_id]
        if isinstance(operation.request, AddMessages) and operation.outcome is not Outcome.FAILED:
            _record_added(session, operation, operation.request)
        elif isinstance(operation.reply, MessageListReply):
            for message_id, text, log_index in operation.reply.messages:
                message = session.setdefault(message_id, ObservedMessage(operation.session_id, message_id))
                message.record_seen(log_index, operation.returned_ns)
                message.texts.add(text)
    return messages


def _record_added(session: dict[str, ObservedMessage], operation: Operation, request: AddMessages) -> None:
    batch = tuple(message_id for message_id, _ in request.messages)
    for position, message_id in enumerate(batch):
        message = session.setdefault(message_id, ObservedMessage(operation.session_id, message_id))
        message.called_ns = min(message.called_ns, operation.called_ns)
        message.batch = batch
        if isinstance(operation.reply, AddedReply):
            message.record_seen(operation.reply.outcomes[position][1], operation.returned_ns)


def _find_index_faults(messages: Sequence[ObservedMessage]) -> Iterator[str]:
    """Check that every message has one log index and one text, and that every log index belongs to one batch."""
    owners: dict[int, tuple[str, tuple[str, ...]]] = {}
    for message in messages:
        if len(message.log_indexes) > 1:
            yield f"{message} stands in several places of the log: {sorted(message.log_indexes)}"
        if len(message.texts) > 1:
            yield f"{message} has several texts: {sorted(message.texts)}"
        if message.log_indexes and message.called_ns == float("inf"):
            yield f"{message} is there, and no request can have written it"
        if message.log_indexes:
            batch = (message.session_id, message.batch)
            owner = owners.setdefault(message.log_index, batch)
            if owner != batch:
                yield f"{message} has the place {message.log_index} of the log, and so have {owner[1]} of {owner[0]}"


def _find_order_faults(messages: Sequence[ObservedMessage]) -> Iterator[str]:
    """Check that a message observed before another one was sent also precedes it in the log."""
    placed = [message for message in messages if message.log_indexes]
    by_seen = sorted(placed, key=lambda message: message.seen_ns)
    highest: ObservedMessage | None = None
    seen = 0
    for message in sorted(placed, key=lambda message: message.called_ns):
        while seen < len(by_seen) and by_seen[seen].seen_ns < message.called_ns:
            if highest is None or by_seen[seen].log_index > highest.log_index:
                highest = by_seen[seen]
            seen += 1
        if highest is not None and message.log_index < highest.log_index:
            yield (
                f"{message} was first sent after {highest} was known to be there, "
                f"and stands before it: {message.log_index} < {highest.log_index}"
            )


def _find_stale_reads(operations: Sequence[Operation]) -> Iterator[str]:
    """Check that linearizable reads include all writes acknowledged earlier anywhere, and other reads reach `min_index`."""
    answered = [operation for operation in operations if operation.outcome is Outcome.ANSWERED]
    writes = sorted(
        (operation for operation in answered if not isinstance(operation.request, READS)),
        key=lambda operation: operation.returned_ns,
    )
    reads = sorted(
        (operation for operation in answered if isinstance(operation.request, READS)),
        key=lambda operation: operation.called_ns,
    )
    floor = done = 0
    for read in reads:
        while done < len(writes) and writes[done].returned_ns < read.called_ns:
            floor = max(floor, writes[done].log_index)
            done += 1
        required_index = floor
        if isinstance(read.request, ReadMessages) and read.request.min_index is not None:
            required_index = read.request.min_index
        if read.log_index < required_index:
            yield f"{read} has seen the log up to {read.log_index}, and should up to {required_index}"


def _find_read_faults(session: dict[str, ObservedMessage], operations: Sequence[Operation]) -> Iterator[str]:
    """Check the reads of one session."""
    reads = [(operation, operation.reply) for operation in operations if isinstance(operation.reply, MessageListReply)]
    whole: MessageListReply = max(
        (reply for _, reply in reads), key=lambda reply: len(reply.messages), default=MessageListReply(())
    )
    yield from _find_list_faults(session, whole)
    by_seen = sorted(session.values(), key=lambda message: message.seen_ns)
    seen_ns = [message.seen_ns for message in by_seen]
    for operation, reply in reads:
        if reply.messages != whole.messages[: len(reply.messages)]:
            yield f"{operation} is no beginning of {whole.messages}"
        assert isinstance(operation.request, ReadMessages)
        listed_ids = {message_id for message_id, _, _ in reply.messages}
        if operation.request.min_index is None:
            required_messages = by_seen[: bisect.bisect_left(seen_ns, operation.called_ns)]
        else:
            required_messages = [message for message in by_seen if 0 < message.log_index <= operation.request.min_index]
        for message in required_messages:
            if message.message_id not in listed_ids:
                yield f"{operation} does not have {message}, known to be there at place {message.log_index}"
        for message_id in listed_ids:
            if session[message_id].called_ns > operation.returned_ns:
                yield f"{operation} has {session[message_id]}, which nobody had asked for yet"


def _find_list_faults(session: dict[str, ObservedMessage], whole: MessageListReply) -> Iterator[str]:
    """Check that the list is in log order, has no duplicates, and contains each batch whole and contiguous."""
    ids = [message_id for message_id, _, _ in whole.messages]
    log_indexes = [log_index for _, _, log_index in whole.messages]
    if len(set(ids)) != len(ids):
        yield f"twice in one list: {sorted({message_id for message_id in ids if ids.count(message_id) > 1})}"
        return
    if log_indexes != sorted(log_indexes):
        yield f"not in the order of the log: {whole.messages}"
    at = {message_id: position for position, message_id in enumerate(ids)}
    for message in session.values():
        positions = [at[message_id] for message_id in message.batch if message_id in at]
        if positions and positions != list(range(positions[0], positions[0] + len(message.batch))):
            yield f"{message} was written with {message.batch}, and the list has of them {positions}"
