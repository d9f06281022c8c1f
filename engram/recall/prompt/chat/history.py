"""Reads as much of a chat as a prompt can show."""

import asyncio
from collections.abc import Sequence
from functools import partial
from typing import Final

from engram.chat_formats.links import read_link
from engram.projections.primary.private_exchanges import list_not_recalled, list_private
from engram.projections.primary.rows import MessageRow, SessionRow
from engram.recall.context.conversation_reader import (
    PAGE_MESSAGES_MAX,
    PREFIX_TOKENS_MIN,
    READ_CHARACTERS_MAX,
    MessageReads,
    estimate_least_structure,
)
from engram.recall.context.inputs import ContextSources
from engram.recall.context.layout.reply_remarks import read_short_link
from engram.recall.context.recent_messages import RUNNING_MESSAGES, take_running_conversation
from engram.recall.context.request import PrivateMode
from engram.recall.context.steps import ContextSteps
from engram.recall.context.threads import run_on_messages, run_packing
from engram.recall.prompt.chat.chat import History
from engram.recall.prompt.chat.hidden_turns import HiddenTurns
from engram.recall.prompt.chat.sensitive_turns import SensitiveMessageFinder
from engram.recall.prompt.chat.thread_note import admit_thread
from engram.recall.text.pleas import asks_off_the_record
from engram.session_ids import is_default_session

COUNTED_SHARE: Final = 1 / 4
"""A message counts as this share of the budget at most: a longer one may be shortened, so that older ones fit."""


def drop_earlier_conversations(history: History, session: SessionRow | None) -> History:
    """Return the history of a prompt without memory. Of a default session, which has all conversations, that is the running one."""
    if session is None or not is_default_session(session.session_id):
        return history
    return History(take_running_conversation(history.messages))


async def mark_old_turns(
    history: History, steps: ContextSteps, session: SessionRow | None, private: PrivateMode
) -> History:
    """Return the history with the marks of the turns that leave the window of a default session."""
    latest = history.messages[-RUNNING_MESSAGES:]
    if not latest or session is None or not is_default_session(session.session_id):
        return history
    end = latest[0].ordinal - (RUNNING_MESSAGES - len(latest))
    find_ordinals = partial(steps.loader.reads.find_ordinals, session)
    # Its running messages can be of any age, so those that are not recalled leave it at once.
    marks = await find_ordinals(latest[-1].ordinal, list_not_recalled) if session.deletions else ()
    if end <= 0:
        return history._replace(hidden=HiddenTurns(marks))
    if private != "always":
        marks = sorted({*marks, *await find_ordinals(end, list_private)})
    old = history.messages[:-RUNNING_MESSAGES]
    find_sensitive = partial(SensitiveMessageFinder(steps.mask_codes), old)
    sensitive = await run_packing(find_sensitive, sum(message.tokens for message in old), len(old))
    return history._replace(hidden=HiddenTurns(marks, sensitive, end))


async def mark_other_speakers(history: History, steps: ContextSteps, sources: ContextSources) -> History:
    """Return the history with the marks of what is private to others than the person who asks."""
    if not history.messages or sources.session is None or sources.others_finder is None:
        return history
    ordinals = await steps.loader.reads.find_ordinals(
        sources.session, history.messages[-1].ordinal + 1, sources.others_finder
    )
    return history._replace(hidden=history.hidden._replace(of_others=ordinals))


async def follow_links(
    history: History, steps: ContextSteps, question: MessageRow | None, private: PrivateMode
) -> History:
    """Return the history with the links that lead to a message, and with the thread that the question continues."""
    if links := {link for each in history.messages if each.original and (link := read_short_link(each))}:
        linked_ids = await steps.loader.reads.stored_message_ids(history.messages[-1].session_key, links)
        history = history._replace(linked_ids=linked_ids)
    if question is None or read_link(question.original) is None:
        return history
    thread = await steps.loader.reads.thread(question, asks_off_the_record)
    if thread is None:
        return history
    if thread.parent.ordinal in history.hidden.of_others:
        private = "never"
    admit = partial(admit_thread, thread, private, mask_by_shape=steps.mask_codes)
    return history._replace(thread=await run_on_messages(admit, thread.messages))


async def read_history(
    reads: MessageReads, sources: ContextSources, question: MessageRow | None, max_tokens: int, messages_max: int
) -> History:
    """Return the latest messages up to the question: all of them, or enough to exceed one of the limits."""
    page: Sequence[MessageRow] = sources.latest
    if question is not None:
        page = [*(message for message in page if message.ordinal < question.ordinal), question]
    page = page[::-1]
    newest_first: list[MessageRow] = []
    counted_max = int(max_tokens * COUNTED_SHARE)
    tokens = characters = 0
    while page:
        newest_first += page
        oldest = page[-1]
        if oldest.ordinal == 0:
            break
        tokens += sum(min(message.tokens, counted_max) + PREFIX_TOKENS_MIN for message in page)
        tokens += sum(map(estimate_least_structure, page))
        characters += sum(message.characters for message in page)
        is_enough = tokens > max_tokens or characters > READ_CHARACTERS_MAX or len(newest_first) > messages_max
        limit = 1 if is_enough else min(len(newest_first), PAGE_MESSAGES_MAX)
        if limit == PAGE_MESSAGES_MAX:
            await asyncio.sleep(0)  # a page is read on the event loop
        page = await reads.messages(oldest.session_key, after=oldest.ordinal, limit=limit, descending=True)
        if page and is_enough:
            earlier_tokens = await reads.tokens_before(oldest.session_key, oldest.ordinal)
            return History(newest_first[::-1], earlier_tokens, is_complete=False)
    return History(newest_first[::-1])
