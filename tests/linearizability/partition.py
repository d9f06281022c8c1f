"""Splits a history into the operations on each object: a single message, or a session's core memory."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from tests.linearizability.history import (
    READS,
    AddedReply,
    AddMessages,
    DeleteMessage,
    FactListReply,
    FactPinnedReply,
    MessageListReply,
    MessageReply,
    Operation,
    Outcome,
    PinFact,
    ReadFacts,
    ReadMessage,
    ReadMessages,
    RefusedReply,
    UnpinFact,
)
from tests.linearizability.specifications import (
    Add,
    Delete,
    Facts,
    Pin,
    PinResult,
    Read,
    ReadAll,
    Unpin,
    WriteOutcome,
)
from tests.linearizability.wgl import OperationSpan

MessageCall = Add | Delete | Read
MessageAnswer = WriteOutcome | str | None
FactsCall = Pin | Unpin | ReadAll
FactsAnswer = PinResult | WriteOutcome | Facts
MessageSpan = OperationSpan[MessageCall, MessageAnswer]
FactsSpan = OperationSpan[FactsCall, FactsAnswer]

REFUSALS = {
    "message_conflict": WriteOutcome.CONFLICT,
    "message_deleted": WriteOutcome.DELETED,
    "fact_conflict": WriteOutcome.CONFLICT,
}


def split_messages(operations: Sequence[Operation]) -> dict[str, list[MessageSpan]]:
    """Return the operations on each message, keyed by session id and message id."""
    ids: dict[str, set[str]] = defaultdict(set)
    for operation in operations:
        ids[operation.session_id].update(_message_ids(operation))
    spans: dict[str, list[MessageSpan]] = defaultdict(list)
    for operation in filter(_is_relevant, operations):
        for message_id, call, answer in _message_calls(operation, ids[operation.session_id]):
            name = f"{operation.session_id}/{message_id}"
            span: MessageSpan = OperationSpan(
                operation.called_ns, _returned_ns(operation), call, answer, _format_label(operation)
            )
            spans[name].append(span)
    return spans


def split_facts(operations: Sequence[Operation]) -> dict[str, list[FactsSpan]]:
    """Return the operations on each session's core memory."""
    spans: dict[str, list[FactsSpan]] = defaultdict(list)
    for operation in filter(_is_relevant, operations):
        for call, answer in _fact_calls(operation):
            span: FactsSpan = OperationSpan(
                operation.called_ns, _returned_ns(operation), call, answer, _format_label(operation)
            )
            spans[operation.session_id].append(span)
    return spans


def _is_relevant(operation: Operation) -> bool:
    """Return whether an operation may have had an effect or has observed one."""
    if isinstance(operation.request, READS):
        return operation.outcome is Outcome.ANSWERED
    return operation.outcome is not Outcome.FAILED


def _returned_ns(operation: Operation) -> int | None:
    return operation.returned_ns if operation.outcome is Outcome.ANSWERED else None


def _format_label(operation: Operation) -> str:
    return f"#{operation.number} by client {operation.client} on node {operation.nodes[-1]}"


def _message_ids(operation: Operation) -> Iterator[str]:
    """Yield the message ids that are named in an operation."""
    request, reply = operation.request, operation.reply
    if isinstance(request, AddMessages):
        yield from (message_id for message_id, _ in request.messages)
    elif isinstance(request, DeleteMessage | ReadMessage):
        yield request.message_id
    if isinstance(reply, MessageListReply):
        yield from (message_id for message_id, _, _ in reply.messages)


def _message_calls(operation: Operation, ids: set[str]) -> Iterator[tuple[str, MessageCall, MessageAnswer]]:
    """Yield the message id, call and result for each message that an operation involves."""
    request, reply = operation.request, operation.reply
    if isinstance(request, AddMessages):
        for (message_id, text), word in zip(request.messages, _write_outcomes(operation), strict=True):
            yield message_id, Add(text), word
    elif isinstance(request, DeleteMessage):
        yield request.message_id, Delete(), WriteOutcome.DONE
    elif isinstance(request, ReadMessage) and isinstance(reply, MessageReply):
        yield request.message_id, Read(), reply.text
    elif isinstance(request, ReadMessages) and request.min_index is None and isinstance(reply, MessageListReply):
        texts = {message_id: text for message_id, text, _ in reply.messages}
        for message_id in ids:
            yield message_id, Read(), texts.get(message_id)


def _write_outcomes(operation: Operation) -> list[WriteOutcome | None]:
    """Return the reported outcome of each message in a batch; None if the outcome is unknown."""
    request, reply = operation.request, operation.reply
    assert isinstance(request, AddMessages)
    if isinstance(reply, AddedReply):
        return [WriteOutcome(word) for word, _ in reply.outcomes]
    if isinstance(reply, RefusedReply):
        assert len(request.messages) == 1, f"which message of a batch was refused cannot be told: {operation}"
        return [REFUSALS[reply.code]]
    return [None] * len(request.messages)


def _fact_calls(operation: Operation) -> Iterator[tuple[FactsCall, FactsAnswer | None]]:
    request, reply = operation.request, operation.reply
    if isinstance(request, PinFact):
        pinned = PinResult(reply.fact_id) if isinstance(reply, FactPinnedReply) else None
        yield Pin(request.fact_id, request.text), REFUSALS[reply.code] if isinstance(reply, RefusedReply) else pinned
    elif isinstance(request, UnpinFact):
        yield Unpin(request.fact_id), WriteOutcome.DONE
    elif isinstance(request, ReadFacts) and isinstance(reply, FactListReply):
        yield ReadAll(), reply.facts
