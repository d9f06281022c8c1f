"""The private marks that the node sets: on an answer that repeats a private message, and on the replacement of one.

They are set before the write, and stored like an app's. So they outlast their source, and every reader obeys them. They depend on
what was stored at that time, which is why a repeated write takes the marks of the first.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import cast

from engram.api.memory.writes import MemoryWriter
from engram.api.schemas.resources import SessionIfNew
from engram.commands import MessageDraft
from engram.events import Event, Role, SessionRestriction
from engram.projections.primary.private_exchanges import is_in_private_exchange
from engram.projections.primary.private_sources import PrivateSources, read_private_sources, read_public_texts
from engram.projections.primary.rows import MessageRow, SessionRow, message_key
from engram.projections.primary.session_selection import SessionSelection, select_session, select_sessions
from engram.projections.state_machine.state import Outcome
from engram.recall.private_answers import find_repeating_answers
from engram.writes.recorder import Receipt

type DraftWriter = Callable[[Sequence[MessageDraft]], Awaitable[tuple[Receipt, Sequence[Event]]]]


class PrivateMarks(MemoryWriter):
    """Marks the drafts of one tenant's messages."""

    async def mark_answers(
        self, session_id: str, drafts: Sequence[MessageDraft], if_new: SessionIfNew | None
    ) -> Sequence[MessageDraft]:
        """Return drafts for the end of a session, with the mark on each answer that repeats a private message.

        That includes one with `private: false`: an app that sends the field with every message cannot know what its model repeats.
        """
        if not any(map(_is_unmarked_answer, drafts)):
            return drafts
        session = await self.session(session_id)
        owner = session or self._with_key_owner(if_new) or SessionIfNew()
        repeating = await self._find_repeating(drafts, session, owner.user_id, None)
        return [draft._replace(private=True) if draft.message_id in repeating else draft for draft in drafts]

    async def mark_replacement(
        self, session: SessionRow, replaced: MessageRow, drafts: Sequence[MessageDraft]
    ) -> Sequence[MessageDraft]:
        """Return the drafts that replace a message, with the mark if that was private. One with `private: false` stays public.

        A person's private draft without a name also gets that of the replaced message, or it would be for every speaker.
        """
        if await self._services.reads.run_query(partial(is_in_private_exchange, message=replaced)):
            private = {draft.message_id for draft in drafts}
            drafts = [_inherit_name(draft, replaced) for draft in drafts]
        elif any(map(_is_unmarked_answer, drafts)):
            private = await self._find_repeating(drafts, session, session.user_id, replaced.ordinal)
        else:
            return drafts
        return [
            draft._replace(private=True) if draft.private is None and draft.message_id in private else draft
            for draft in drafts
        ]

    async def repeats_private(self, session: SessionRow, edited: MessageRow, draft: MessageDraft) -> bool:
        """Return whether the new content of a message is an answer that repeats a private message."""
        return _is_unmarked_answer(draft) and bool(
            await self._find_repeating([draft], session, session.user_id, edited.ordinal)
        )

    async def write(
        self, session_id: str, sent: Sequence[MessageDraft], marked: Sequence[MessageDraft], write: DraftWriter
    ) -> tuple[Receipt, Sequence[Event]]:
        """Write the `marked` drafts. After a conflict, write them again with the stored marks where `sent` leaves them open.

        Reading those first would cost every write a query, and miss an earlier attempt that is still under way.
        """
        receipt, events = await write(marked)
        has_conflict = any(verdict.outcome is Outcome.CONFLICT for verdict in receipt.verdicts)
        if not has_conflict or (session := await self.session(session_id)) is None:
            return receipt, events
        drafts = list(marked)
        for position, draft in enumerate(sent):
            is_open = draft.private is None or _is_unmarked_answer(draft)
            if is_open and (stored := await self.message(session, draft.message_id)) is not None:
                drafts[position] = draft._replace(private=stored.private)
        if all(bool(new.private) == bool(old.private) for new, old in zip(drafts, marked, strict=True)):
            return receipt, events
        return await write(drafts)

    async def _find_repeating(
        self, drafts: Sequence[MessageDraft], session: SessionRow | None, user_id: str | None, end: int | None
    ) -> set[str]:
        """Return the ids of the repeating answers among drafts that follow the ordinals before `end`; None: follow all."""
        reads, selection = self._services.reads, self._select_sources(session, user_id)
        if not any(draft.private for draft in drafts) and not (
            selection and await reads.has_private_messages(selection)
        ):
            return set()
        session_key, first_ordinal = (session.session_key, session.next_ordinal) if session else (0, 0)
        rows = [_build_row(draft, session_key, ordinal) for ordinal, draft in enumerate(drafts, first_ordinal)]
        if selection is None:
            return await asyncio.to_thread(find_repeating_answers, rows, PrivateSources({}, ()))
        position = (session_key, first_ordinal if end is None else end) if session else None
        sources = await reads.run_query(partial(read_private_sources, selection=selection, position=position))
        if not await asyncio.to_thread(find_repeating_answers, rows, sources):
            return set()
        first_known = message_key(sources.latest[0]) if sources.latest else position
        public_texts = await reads.run_query(partial(read_public_texts, selection=selection, first_known=first_known))
        return await asyncio.to_thread(find_repeating_answers, rows, sources, public_texts)

    def _select_sources(self, session: SessionRow | None, user_id: str | None) -> SessionSelection | None:
        """Return the sessions whose private messages count. The key must reach them, or a mark would confirm its guesses at them."""
        if user_id is None:
            return None if session is None else select_session(self.tenant, session.session_id)
        reach = SessionRestriction(user_id=user_id).intersect(self._access.reach)
        return None if reach is None else select_sessions(self.tenant, reach)


def _is_unmarked_answer(draft: MessageDraft) -> bool:
    return draft.role == "assistant" and not draft.private


def _inherit_name(draft: MessageDraft, replaced: MessageRow) -> MessageDraft:
    is_same_speaker = draft.name is None and draft.role == replaced.role == "user"
    return draft._replace(name=replaced.name) if is_same_speaker and draft.private is not False else draft


def _build_row(draft: MessageDraft, session_key: int, ordinal: int) -> MessageRow:
    """Return the row that a draft will have, without its times."""
    return MessageRow(
        session_key, ordinal, draft.message_id, cast("Role", draft.role), draft.name, draft.text, draft.tokens,
        occurred_at_ms=None, at_ms=0, log_index=0, metadata=draft.metadata, embedding="pending", original=draft.original,
        private=bool(draft.private),
    )  # fmt: skip
