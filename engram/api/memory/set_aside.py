"""The branches that a chat has left. They are kept in a second session of the same owner, which no chat recalls."""

from collections.abc import Iterator, Sequence
from typing import Final

from engram.api.memory.writes import MemoryWriter, copy_attributes, list_message_verdicts, raise_first_rejection
from engram.api.schemas.resources import SessionIfNew
from engram.commands import MessageDraft, append_messages
from engram.errors import ConflictError
from engram.limits import BATCH_BYTES_MAX
from engram.projections.primary.private_exchanges import list_private
from engram.projections.primary.rows import MessageRow, SessionRow
from engram.session_ids import SET_ASIDE_SUFFIX, set_aside_session_id

CHAT_LABEL: Final = "set_aside_from"
"""Tells such a session from one that an app has given the same id."""

_PAGE_MESSAGES: Final = 50
_BYTES_PER_CHARACTER_MAX: Final = 4


def is_set_aside(session: SessionRow) -> bool:
    """Return whether a session has the branches of a chat."""
    return session.session_id.endswith(SET_ASIDE_SUFFIX) and CHAT_LABEL in session.metadata


class SetAside(MemoryWriter):
    """Finds and fills such sessions."""

    async def find(self, chat_id: str) -> SessionRow | None:
        """Return the session with a chat's branches, if it has any."""
        session = await self.session(set_aside_session_id(chat_id))
        return session if session is not None and session.metadata.get(CHAT_LABEL) == chat_id else None

    async def copy(self, chat: SessionRow, ordinals: range) -> None:
        """Copy messages of a chat under their ids, so that a repetition adds nothing.

        Raises:
            ConflictError: An app has taken the id of the second session.
        """
        session_id = set_aside_session_id(chat.session_id)
        existing = await self.session(session_id)
        if existing is not None and not is_set_aside(existing):
            raise ConflictError(f"session {session_id!r} exists, so nothing can be set aside", code="session_conflict")
        attributes = SessionIfNew(metadata={CHAT_LABEL: chat.session_id}, recall=False)
        if existing is not None:
            attributes = copy_attributes(existing)
        attributes.user_id, attributes.agent_id = chat.user_id, chat.agent_id
        private = set(await self._reads.run_query(lambda each: list_private(each, chat.session_key, ordinals)))
        last = ordinals.start - 1
        while rows := await self.messages(chat, after=last, limit=_PAGE_MESSAGES, descending=False):
            last = rows[-1].ordinal
            for batch in _split_batches([row for row in rows if row.ordinal in ordinals]):
                await self._append(session_id, attributes, [_build_draft(row, row.ordinal in private) for row in batch])

    async def _append(self, session_id: str, attributes: SessionIfNew, drafts: Sequence[MessageDraft]) -> None:
        receipt, events = await self._write_creating_session(
            session_id,
            attributes,
            lambda at_ms: append_messages(
                tenant=self.tenant, session_id=session_id, drafts=drafts, vectors=[None] * len(drafts), at_ms=at_ms
            ),
        )
        raise_first_rejection("message", list_message_verdicts(events, receipt))


def _split_batches(rows: Sequence[MessageRow]) -> Iterator[Sequence[MessageRow]]:
    """Yield all rows at once if one entry surely holds them, or else one by one."""
    if sum(row.characters for row in rows) * _BYTES_PER_CHARACTER_MAX > BATCH_BYTES_MAX:
        yield from ([row] for row in rows)
    elif rows:
        yield rows


def _build_draft(row: MessageRow, is_private: bool) -> MessageDraft:  # noqa: FBT001
    return MessageDraft(
        row.message_id, row.role, row.text, row.name, row.when_ms, row.metadata, row.tokens, row.data, row.original,
        row.utc_offset_min, is_private,
    )  # fmt: skip
