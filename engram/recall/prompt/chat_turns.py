"""Finds the turn under way in a chat, and the moment at which it began.

A provider caches, and takes Claude's thinking back, only if the prompt began alike before. So each step of a turn is
read as of that moment.
"""

from collections.abc import Awaitable, Callable, Sequence
from typing import Final, NamedTuple

from engram.events import SessionRestriction
from engram.projections.as_of.erasures import ErasingEntry, list_erasures
from engram.projections.primary.rows import MessageRow
from engram.recall.as_of import AsOfReader
from engram.recall.context.packing.call_ids import read_call_and_result_ids
from engram.recall.context.reader import ContextReader
from engram.recall.context.recent_messages import find_open_turn, is_answer
from engram.recall.context.request import ContextRequest
from engram.recall.context.steps import ContextSteps
from engram.recall.prompt.chat import OpenTurn

PROMPT_DELAY_MS_MAX: Final = 60 * 60 * 1000
"""A question that is answered within this time is read at its own time. A `now` so close to the clock means the present."""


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

    def get_reader(self, log_index: int) -> ContextReader:
        """Return the reader of contexts as of a log index."""
        return self.reader if self.as_of is None else self.as_of.services_at(log_index).context_reader

    async def find_turn_start(self, request: ContextRequest) -> TurnStart:
        """Return the turn under way; if the model has answered, an empty one that begins now."""
        messages, erasures = await self.read_open_turn(request)
        if not messages:
            return TurnStart(OpenTurn(), request, self.reader.open_steps(self.tenant, self.restriction))
        question, *replies = messages
        log_index, asked_ms = _find_when_asked(question, replies, erasures)
        time = await self.choose_time(request, asked_ms, replies)
        has_new_erasure = any(erasure.log_index > log_index for erasure in erasures)
        keeps_thinking = time.is_stable and not has_new_erasure and not any(map(is_answer, replies))
        # Replies of the question's batch exist at its log index, and must not be recalled.
        batch = frozenset((str(request.target), reply.message_id) for reply in replies if reply.log_index <= log_index)
        return TurnStart(
            OpenTurn(question, replies, keeps_thinking),
            request._replace(now_ms=time.now_ms, without=request.without._replace(messages=batch)),
            self.get_reader(log_index).open_steps(self.tenant, self.restriction),
        )

    async def read_open_turn(self, request: ContextRequest) -> tuple[Sequence[MessageRow], Sequence[ErasingEntry]]:
        """Return the turn under way, and the erasures since it began. Where those are unknown, one is assumed.

        Raises:
            NotFoundError: The session is unknown.
        """
        if not isinstance(request.target, str):
            return (), ()
        loader = self.get_reader(self.log_index).open_steps(self.tenant, self.restriction).loader
        conversation, messages = await loader.load_conversation(request.target, request)
        turn = find_open_turn(messages.task, messages.recent)
        if not turn or self.as_of is None:
            return turn, [ErasingEntry(self.log_index + 1)]
        reads = self.as_of.services_at(self.log_index).reads
        return turn, await list_erasures(reads, conversation.session, turn[0].log_index)

    async def choose_time(self, request: ContextRequest, asked_ms: int, replies: Sequence[MessageRow]) -> PromptTime:
        """Return the time of the prompts for a question: its own, unless the caller means another or it has waited long."""
        clock_ms = await self.read_time()
        now_ms = clock_ms if request.now_ms is None else request.now_ms
        if abs(now_ms - clock_ms) >= PROMPT_DELAY_MS_MAX:
            return PromptTime(now_ms, is_stable=True)
        first_call_ms = next((reply.at_ms for reply in replies if read_call_and_result_ids(reply)[0]), now_ms)
        if first_call_ms - asked_ms >= PROMPT_DELAY_MS_MAX:
            return PromptTime(first_call_ms, is_stable=False)
        return PromptTime(asked_ms, is_stable=True)


def _find_when_asked(
    question: MessageRow, replies: Sequence[MessageRow], erasures: Sequence[ErasingEntry]
) -> tuple[int, int]:
    """Return the log index and the time of a question, or of the last rewind to it."""
    if replies and replies[0].ordinal <= question.ordinal + 1:  # nothing between them was erased
        return question.log_index, question.at_ms
    for erasure in reversed(erasures):
        is_before_replies = not replies or erasure.log_index < replies[0].log_index
        if erasure.rewound_at_ms and is_before_replies:
            return erasure.log_index, erasure.rewound_at_ms
    return question.log_index, question.at_ms
