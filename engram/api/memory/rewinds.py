"""Erasing messages by their position: the end of a conversation, or all of it. What was stored after a request began is never erased."""

from collections.abc import Sequence
from functools import partial
from typing import Final, NamedTuple

from engram.api.memory.attempt import Attempt
from engram.api.memory.tenant_memory import TenantMemory
from engram.api.memory.writes import list_message_verdicts
from engram.commands import MessageDraft, MessageVectors
from engram.errors import ConflictError, InvalidError, NotFoundError
from engram.limits import BATCH_MESSAGES_MAX, check_id
from engram.projections.primary.rows import MessageRow, SessionRow
from engram.projections.state_machine.state import Outcome, Verdict

ERASED_MESSAGES_MAX: Final = 2_000
"""No other entry is folded while they are deleted."""

RACE_MS: Final = 100
"""An edit counts as later than a message that was stored so shortly after it began: both were under way together."""


class RewindRequest(NamedTuple):
    """What a rewind is to do."""

    message_id: str
    replacement: Sequence[MessageDraft] | None
    keep: bool = False
    """The messages are set aside first."""


class RewindResult(NamedTuple):
    """What a rewind did."""

    log_index: int
    erased_count: int = 0
    added: Sequence[tuple[str, Verdict]] = ()
    """The ids of the replacement, each with its verdict. If one is rejected, nothing was changed."""


async def rewind(
    memory: TenantMemory,
    attempt: Attempt,
    session_id: str,
    request: RewindRequest,
    vectors: Sequence[MessageVectors | None],
) -> RewindResult:
    """Erase the messages after one. With a `replacement`, erase that one too, and add those, in one entry.

    The session must be locked, and `attempt.find_earlier` called since.

    Raises:
        NotFoundError: The session or the message is unknown, and the request repeats no earlier one.
        InvalidError: Too many messages would be erased.
        ConflictError: The replacement has the id of a message that would be erased, or would follow a later message.
    """
    message_id, replacement, keep = request
    check_id("to", message_id)
    if earlier := attempt.earlier:
        added = [(draft.message_id, Verdict(Outcome.DUPLICATE, earlier[0].log_index)) for draft in replacement or ()]
        return RewindResult(earlier[0].log_index, earlier[0].detail, added)
    session = await memory.session(session_id)
    if session is None:
        raise NotFoundError("session", session_id)
    message = await memory.message(session, message_id)
    if message is None:
        await _check_repeated(memory, session, message_id, replacement)
    erased_ids = await _find_erased_ids(memory, attempt.began_ms, session, message, replacement) if message else ()
    if not (erased_ids or replacement):
        return RewindResult(memory.applied_index)
    if keep and message and erased_ids:
        first = message.ordinal + (replacement is None)
        await memory.set_aside.copy(session, range(first, session.next_ordinal))
    attempt.detail = len(erased_ids)
    drafts, marks = replacement or (), memory.private_marks
    marked = await marks.mark_replacement(session, message, drafts) if message and drafts else drafts
    replace = partial(memory.replace_messages, session, erased_ids, vectors=vectors)
    receipt, events = await marks.write(session_id, drafts, marked, replace)
    return RewindResult(receipt.log_index, len(erased_ids), list_message_verdicts(events, receipt))


async def clear(memory: TenantMemory, attempt: Attempt, session: SessionRow) -> int:
    """Erase the messages that a session had when the first attempt began; return the index of the last entry, or 0 without any."""
    log_index = await memory.delete_set_aside(session.session_id)
    earlier = await attempt.find_earlier()
    attempt.is_resumable, attempt.detail = True, earlier[0].detail if earlier else attempt.began_ms
    before_index = earlier[0].log_index if earlier else memory.applied_index + 1
    read_ids = partial(memory.message_ids, session, until_ms=attempt.detail, before_index=before_index)
    last_ordinal = -1
    while ids_by_ordinal := await read_ids(after=last_ordinal, limit=BATCH_MESSAGES_MAX):
        log_index = (await memory.delete_messages(session.session_id, ids_by_ordinal.values())).log_index
        last_ordinal = max(ids_by_ordinal)
    return log_index


async def _check_repeated(
    memory: TenantMemory, session: SessionRow, to: str, replacement: Sequence[MessageDraft] | None
) -> None:
    """Raise NotFoundError for the unknown message `to`, unless this replacement has taken its place."""
    is_repeated = replacement is not None and await memory.was_deleted(session, to)
    if not (is_repeated and all([await memory.message(session, each.message_id) for each in replacement or ()])):
        raise NotFoundError("message", to)


async def _find_erased_ids(
    memory: TenantMemory,
    began_ms: int,
    session: SessionRow,
    message: MessageRow,
    replacement: Sequence[MessageDraft] | None,
) -> Sequence[str]:
    after = message.ordinal if replacement is None else message.ordinal - 1
    read_ids = partial(memory.message_ids, session, after=after, limit=ERASED_MESSAGES_MAX + 1)
    erased_ids = list((await read_ids(until_ms=began_ms + (RACE_MS if replacement else 0))).values())
    if replacement and len(erased_ids) < len(await read_ids(until_ms=await memory.now_ms())):
        raise ConflictError("the edit would erase messages that were stored after it began", code="session_changed")
    if len(erased_ids) > ERASED_MESSAGES_MAX:
        raise InvalidError(
            f"a rewind to {message.message_id!r} would erase more than the limit of {ERASED_MESSAGES_MAX} messages; "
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
