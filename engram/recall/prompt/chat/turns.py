"""Finds the turn under way in a chat, and the moment at which it began.

A provider caches, and takes Claude's thinking back, only if the prompt began alike before. So each step of a turn is
read as of that moment. In a group, a step that links to a question continues that one's turn, whoever has written since.

A question that has waited longer than PROMPT_DELAY_MS_MAX gets the current date, so its turn keeps no thinking.
"""

from collections.abc import Awaitable, Callable, Collection, Sequence
from functools import partial
from typing import Final, NamedTuple

from engram.chat_formats.links import LINK_MARKER
from engram.chat_formats.tool_use import read_tool_ids
from engram.events import SessionRestriction
from engram.projections.as_of.erasures import ErasingEntry, list_erasures
from engram.projections.primary.replies import DISTANCE_MAX, NO_ROW, Replies, describe_post
from engram.projections.primary.rows import MessageRow, SessionRow
from engram.projections.primary.turns import find_answers, find_turn_starts, is_answer, is_request, list_turn_starts
from engram.recall.context.conversation_reader import MessageReads
from engram.recall.context.inputs import SourceLoader
from engram.recall.context.packing.tool_calls import has_thinking
from engram.recall.context.reader import ContextReader
from engram.recall.context.request import ContextRequest
from engram.recall.context.steps import ContextSteps
from engram.recall.context.threads import run_packing
from engram.recall.past.as_of import AsOfReader
from engram.recall.prompt.chat.chat import OpenTurn

PROMPT_DELAY_MS_MAX: Final = 60 * 60 * 1000
"""A question that is answered within this time is read at its own time. A `now` so close to the clock means the present."""

FIRST_REPLIES: Final = 8
"""Of a long turn, so many are read for the time of its first call."""


class StoredTurn(NamedTuple):
    """A question and the messages since; only the latest if they exceed the budget."""

    session: SessionRow
    question: MessageRow
    replies: Sequence[MessageRow]
    is_complete: bool
    foreign_ordinals: Collection[int] = ()


class PromptTime(NamedTuple):
    """What a prompt takes for now."""

    now_ms: int
    is_stable: bool
    """Whether the earlier steps of its turn had the same."""


class TurnStart(NamedTuple):
    """A turn, with the request and the steps that read its memory as of its beginning."""

    turn: OpenTurn
    request: ContextRequest
    steps: ContextSteps


class ChatTurnReader(NamedTuple):
    """Reads the chats of one caller at one moment."""

    reader: ContextReader
    log_index: int
    read_time: Callable[[], Awaitable[int]]
    as_of: AsOfReader | None
    """None: it cannot look back, so all is read at this moment, and no thinking is kept."""
    tenant: str
    restriction: SessionRestriction
    shared: Sequence[str] = ()
    """As in the request: an erasure in one of these memories changes the prompt, too."""

    def get_reader(self, log_index: int) -> ContextReader:
        """Return the reader of contexts as of a log index."""
        return self.reader if self.as_of is None else self.as_of.services_at(log_index).context_reader

    async def find_turn_start(self, request: ContextRequest) -> TurnStart:
        """Return the turn under way; if the model has answered, an empty one that begins now."""
        stored = await self.read_open_turn(request)
        if stored is None:
            return TurnStart(OpenTurn(), request, self.reader.open_steps(self.tenant, self.restriction))
        session, question, replies, is_complete, foreign_ordinals = stored
        first_replies = replies if is_complete else await self._read_first_replies(question)
        log_index, asked_ms = await self._find_when_asked(session, question, first_replies)
        time = await self.choose_time(request, asked_ms, first_replies)
        thinking_start = await self._find_thinking_start(stored, log_index) if time.is_stable else None
        # Replies of the question's batch exist at its log index, and must not be recalled.
        batch = frozenset(
            (session.session_id, each.message_id) for each in first_replies if each.log_index <= log_index
        )
        return TurnStart(
            OpenTurn(question, replies, thinking_start, is_complete, foreign_ordinals),
            request._replace(now_ms=time.now_ms, without=request.without._replace(messages=batch)),
            self.get_reader(log_index).open_steps(self.tenant, self.restriction),
        )

    @property
    def loader(self) -> SourceLoader:
        """Reads at this moment, whatever is written meanwhile."""
        return self.get_reader(self.log_index).open_steps(self.tenant, self.restriction).loader

    async def read_open_turn(self, request: ContextRequest) -> StoredTurn | None:
        """Return the turn under way, if there is one.

        Raises:
            NotFoundError: The session is unknown.
        """
        if not isinstance(request.target, str):
            return None
        loader = self.loader
        conversation, messages = await loader.load_conversation(request.target, request)
        session, recent = conversation.session, messages.recent
        if not recent or is_answer(recent[-1]):
            return None
        if linked := await _read_linked_turn(loader.reads, session, recent):
            return linked
        if starts := find_turn_starts(recent):
            question, *replies = recent[starts[-1] :]
            return StoredTurn(session, question, replies, is_complete=True)
        ordinals = await loader.reads.find_ordinals(session, recent[0].ordinal + 1, list_turn_starts)
        found = await loader.reads.messages_at([(session.session_key, each) for each in ordinals[-1:]])
        if not found:
            return None
        [question] = found
        replies = [message for message in recent if message.ordinal != question.ordinal]
        return StoredTurn(session, question, replies, is_complete=len(replies) < len(recent))

    async def list_erasures(self, session: SessionRow, after: int, up_to: int) -> Sequence[ErasingEntry]:
        """Return the erasures between two log indexes. Where those are unknown, one is assumed."""
        if self.as_of is None:
            return [ErasingEntry(up_to + 1)]
        return await list_erasures(self.as_of.services_at(up_to).reads, session, after, self.shared)

    async def _read_first_replies(self, question: MessageRow) -> Sequence[MessageRow]:
        """Return those that were written together with the question, and a few more."""
        messages = [question]
        while messages[-1].log_index == question.log_index:
            limit = max(len(messages), FIRST_REPLIES)
            page = await self.loader.reads.messages(question.session_key, after=messages[-1].ordinal, limit=limit)
            if not page:
                break
            messages += page
        return messages[1:]

    async def _find_when_asked(
        self, session: SessionRow, question: MessageRow, replies: Sequence[MessageRow]
    ) -> tuple[int, int]:
        """Return the log index and the time of a question, or of the last rewind to it."""
        next_ordinal = replies[0].ordinal if replies else session.next_ordinal
        if next_ordinal > question.ordinal + 1:  # something between them was erased
            up_to = replies[0].log_index - 1 if replies else self.log_index
            for erasure in reversed(await self.list_erasures(session, question.log_index, up_to)):
                if erasure.rewound_at_ms:
                    return erasure.log_index, erasure.rewound_at_ms
        return question.log_index, question.at_ms

    async def _find_thinking_start(self, turn: StoredTurn, asked_index: int) -> int | None:
        """Return `OpenTurn.thinking_start`. A step has seen an erasure if the message before it was written later."""
        replies = turn.replies
        if not any(map(has_thinking, replies)) or find_answers(replies):
            return None
        after = asked_index if turn.is_complete else replies[0].log_index
        erasures = await self.list_erasures(turn.session, after, self.log_index)
        if turn.is_complete and not erasures:
            return 0
        last_index = max((erasure.log_index for erasure in erasures), default=0)
        return next((reply.ordinal + 1 for reply in replies if reply.log_index > last_index), None)

    async def choose_time(self, request: ContextRequest, asked_ms: int, replies: Sequence[MessageRow]) -> PromptTime:
        """Return the time of the prompts for a question: its own, unless the caller means another or it has waited long."""
        clock_ms = await self.read_time()
        now_ms = clock_ms if request.now_ms is None else request.now_ms
        if abs(now_ms - clock_ms) >= PROMPT_DELAY_MS_MAX:
            return PromptTime(now_ms, is_stable=True)
        first_call_ms = next((reply.at_ms for reply in replies if read_tool_ids(reply).calls), now_ms)
        if first_call_ms - asked_ms >= PROMPT_DELAY_MS_MAX:
            return PromptTime(first_call_ms, is_stable=False)
        return PromptTime(asked_ms, is_stable=True)


async def _read_linked_turn(
    reads: MessageReads, session: SessionRow, recent: Sequence[MessageRow]
) -> StoredTurn | None:
    """Return the turn of the question that the last step links to, if others have spoken since that question."""
    if is_request(recent[-1]) or not any(LINK_MARKER in (message.original or "") for message in recent):
        return None
    for limit in len(recent), len(recent) + DISTANCE_MAX:
        messages = (await reads.messages(session.session_key, limit=limit, descending=True))[::-1]
        rows = await run_packing(partial(_find_linked_turn, messages), 0, len(messages))
        if rows:
            question, *steps = (messages[row] for row in rows)
            foreign = {each.ordinal for each in messages[rows[0] + 1 :]} - {step.ordinal for step in steps}
            return StoredTurn(session, question, steps, is_complete=True, foreign_ordinals=foreign) if foreign else None
    return None


def _find_linked_turn(messages: Sequence[MessageRow]) -> list[int]:
    if not messages:  # the session was deleted a moment ago
        return []
    posts = list(map(describe_post, messages))
    replies = Replies.from_posts(posts)
    rows = replies.find_linked_turn(len(posts) - 1)
    # A reply whose parent or call is earlier than these messages is one to another question.
    steps: list[int] = []
    calls: set[str] = set()
    for row in rows[1:]:
        post = posts[row]
        if (post.link is None or replies.parents[row] != NO_ROW) and post.results <= calls:
            steps.append(row)
            calls |= post.calls
    return [*rows[:1], *steps]
