"""Rewinding a conversation: one entry erases its end, and adds what replaces that. The fold takes an entry whole or not at all."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from engram.api.memory.tenant_memory import TenantMemory
from engram.api.memory.writes import list_message_verdicts
from engram.commands import MessageDraft, MessageVectors
from engram.errors import ConflictError, InvalidError, NotFoundError
from engram.events import MessageDeleted
from engram.limits import check_id
from engram.projections.primary.rows import SessionRow
from engram.projections.state_machine.state import Outcome, Verdict

ERASED_MESSAGES_MAX: Final = 2_000
"""No other entry is folded while they are deleted."""


class RewindResult(NamedTuple):
    """What a rewind did."""

    log_index: int
    erased_count: int = 0
    added: Sequence[tuple[str, Verdict]] = ()
    """The ids of the replacement, each with its verdict. If one is rejected, nothing was changed."""
    erasure_index: int = 0
    """The entry whose erasure the response waits for: for a repeated request, that of the first. 0: there is none."""


async def rewind(
    memory: TenantMemory,
    session_id: str,
    message_id: str,
    replacement: Sequence[MessageDraft] | None,
    vectors: Sequence[MessageVectors | None],
) -> RewindResult:
    """Erase the messages after one. With a `replacement`, erase that one too, and add those.

    Raises:
        NotFoundError: The session or the message is unknown, and the request repeats no earlier one.
        InvalidError: Too many messages would be erased.
        ConflictError: The replacement has the id of a message that would be erased.
    """
    check_id("to", message_id)
    # Else two edits of one message could both find it, and the conversation would get both replacements.
    async with memory.rewind_lock(session_id):
        session = await memory.session(session_id)
        if session is None:
            raise NotFoundError("session", session_id)
        erased_ids = await _find_erased_ids(memory, session, message_id, replacement)
        if not (erased_ids or replacement):
            return RewindResult(memory.applied_index)
        receipt, events = await memory.replace_messages(session, erased_ids, replacement or (), vectors)
    added = list_message_verdicts(events, receipt)
    erased_count = sum(
        isinstance(event, MessageDeleted) and verdict.outcome is Outcome.ACCEPTED
        for event, verdict in zip(events, receipt.verdicts, strict=True)
    )
    erasure_index = receipt.log_index if erased_ids else added[0][1].first_index
    return RewindResult(receipt.log_index, erased_count, added, erasure_index)


async def _find_erased_ids(
    memory: TenantMemory, session: SessionRow, message_id: str, replacement: Sequence[MessageDraft] | None
) -> Sequence[str]:
    message = await memory.message(session, message_id)
    if message is None:
        if replacement is None or not all([await memory.message(session, each.message_id) for each in replacement]):
            raise NotFoundError("message", message_id)
        return ()
    after = message.ordinal if replacement is None else message.ordinal - 1
    erased_ids = list((await memory.message_ids(session, after=after, limit=ERASED_MESSAGES_MAX + 1)).values())
    if len(erased_ids) > ERASED_MESSAGES_MAX:
        raise InvalidError(
            f"a rewind to {message_id!r} would erase more than the limit of {ERASED_MESSAGES_MAX} messages; "
            "nothing was changed. Rewind to a later message first"
        )
    reused_ids = sorted({draft.message_id for draft in replacement or ()}.intersection(erased_ids))
    if reused_ids:
        raise ConflictError(
            f"the replacement has the id {reused_ids[0]!r} of a message that this rewind erases, and an erased id cannot be "
            "used again; nothing was changed. Give the replacement a new id, or none",
            code="message_conflict",
        )
    return erased_ids
