"""Keeps a message a duplicate that is sent again after an upgrade, although its release read fewer of its words.

The fold compares texts, and must judge alike in every version. So such a message is written with the text that is stored.
"""

from collections.abc import Sequence

from engram.api.request_context import RequestContext
from engram.chat_formats.stored_words import has_unread_text, may_have_unread_words
from engram.commands import MessageDraft


async def take_stored_texts(context: RequestContext, drafts: Sequence[MessageDraft]) -> Sequence[MessageDraft]:
    """Return the drafts for the session in the request's path, each with the text of the stored message that it repeats."""
    if not any(may_have_unread_words(draft.original) for draft in drafts):
        return drafts
    session = await context.memory.session(context.path_params[0])
    if session is None:
        return drafts

    async def take_stored_text(draft: MessageDraft) -> MessageDraft:
        if not may_have_unread_words(draft.original):
            return draft
        stored = await context.memory.message(session, draft.message_id)
        return draft._replace(text=stored.text) if stored and has_unread_text(stored, draft.text) else draft

    return [await take_stored_text(draft) for draft in drafts]
