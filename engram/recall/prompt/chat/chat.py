"""The chat of a prompt: the app's words, the messages up to the question, and what each of them costs. Pure."""

from bisect import bisect_right
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from datetime import tzinfo
from itertools import accumulate, pairwise
from typing import Final, NamedTuple

from engram.errors import InvalidError
from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageRow, message_key
from engram.projections.primary.threads import Thread
from engram.projections.primary.turns import find_turn_starts
from engram.recall.context.inputs import ContextSources
from engram.recall.context.layout.render import SECTION_JOINER, format_turn_prefix, label_day_changes
from engram.recall.context.layout.reply_remarks import add_remarks
from engram.recall.context.layout.token_costs import TokenCosts
from engram.recall.context.packing.budget_fill import OPENING_SHARE
from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.packing.tool_calls import drop_thinking, prepare_for_chat_api
from engram.recall.context.recent_messages import find_current_task, move_resumed_turns
from engram.recall.context.request import PromptRequest
from engram.recall.prompt.chat.hidden_turns import HiddenTurns, describe_posts
from engram.recall.prompt.chat.thread_note import format_thread_note

FRAME_TOKENS: Final = 24
"""What a conversation costs besides its messages: its heading, the mark of a cut, and turns that are filled in."""

LABEL_TOKENS: Final = 9
"""What a date or the mark of a gap costs."""

PREFIX_TOKENS: Final = 3

CALLS_SHARE: Final = 1 / 12

THREAD_SHARE_MAX: Final = 1 / 2
"""Of the budget. In one of a hundred tokens, the headings of the note would push out the question."""

WINDOW_COUNT_MAX: Final = 10_000
"""Stands for `SHORT_TERM_COUNT` where that is not set, to bound the work for a very large budget."""


class OpenTurn(NamedTuple):
    """The turn under way."""

    question: MessageRow | None = None
    """The message that began it; None if the last turn is finished."""
    replies: Sequence[MessageRow] = ()
    """The messages since then; only the latest if they exceed the budget."""
    thinking_start: int | None = None
    """The ordinal from which on its steps are sure to have got the present memory; None if none is."""
    is_complete: bool = True
    """Whether `replies` has all."""
    foreign_ordinals: Collection[int] = ()
    """In a group: of the messages since the question that belong to other turns. Its prompt shows none of them."""

    def keeps_thinking(self, ordinal: int) -> bool:
        """Return whether the memory allows the step at an ordinal to keep its thinking."""
        return self.thinking_start is not None and ordinal >= self.thinking_start


class History(NamedTuple):
    """The latest messages of a session, as they are stored."""

    messages: Sequence[MessageRow]
    earlier_tokens: int = 0
    """Of the texts before them."""
    is_complete: bool = True
    hidden: HiddenTurns = HiddenTurns()
    thread: Thread | None = None
    """What the question answers by its link, as it may be shown."""
    linked_ids: Collection[str] = ()
    """Of the stored messages that its short ones link to."""


class Pin(NamedTuple):
    """A message that can stay before a cut, and what it costs there."""

    message: MessageRow
    tokens: int


class Pins(NamedTuple):
    """Those of a chat."""

    task: Sequence[Pin] = ()
    system: Sequence[Pin] = ()
    system_tokens: int = 0
    """The room for those, wherever the cut is."""

    @property
    def tokens(self) -> int:
        """What a window that is cut leaves for them."""
        return sum(pin.tokens for pin in self.task) + self.system_tokens

    def list_before(self, ordinal: int) -> list[MessageRow]:
        """Return the task and the latest system messages that fit. An older one alone may have been revoked."""
        newest_first = [pin for pin in reversed(self.system) if pin.message.ordinal < ordinal]
        count = bisect_right([*accumulate(pin.tokens for pin in newest_first)], self.system_tokens)
        messages = (pin.message for pin in (*self.task, *newest_first[:count]))
        return sorted((each for each in messages if each.ordinal < ordinal), key=message_key)


class Chat(NamedTuple):
    """All that the window of a prompt is chosen from."""

    opening: Sequence[MessageRow]
    """The app's words."""
    messages: Sequence[MessageRow]
    """They end with the question."""
    turn_starts: Sequence[int]
    """The positions at which a window can begin; the first is 0."""
    tokens_from: Sequence[int]
    """What the messages from each position on cost; the last is 0."""
    offsets: Sequence[int]
    """About how many tokens the session has before each message. Later turns do not change them."""
    is_complete: bool
    """Whether the session has no earlier messages."""
    hidden: HiddenTurns
    private: Sequence[MessageRow]
    """Those that are left out for their mark."""
    gaps: Collection[int]
    """Ordinals of the messages that follow those."""
    room: int
    """What the app's words leave of the budget."""
    window_count: int
    pins: Pins = Pins()
    kept_calls: Sequence[int] = ()
    """The ordinals of the replies that call a tool which the app wants kept, also after the question."""
    has_memory_tool: bool = False
    linked_ids: Collection[str] = ()
    thread_note: str = ""
    thread_note_tokens: int = 0
    """The question's cost includes them."""

    @property
    def call_tokens(self) -> int:
        """What a turn's first prompt leaves for the model's look-ups themselves, so that these move nothing."""
        return int(self.room * CALLS_SHARE) if self.has_memory_tool else 0

    def add_remarks(self, window: Sequence[MessageRow]) -> list[MessageRow]:
        """Return some of its messages with the remarks that they have among themselves."""
        return add_remarks(window, self.linked_ids, self.messages[-1] if self.thread_note else None)

    @property
    def opening_end(self) -> int:
        """The first ordinal after the app's words."""
        return max((message.ordinal + 1 for message in self.opening), default=0)


def prepare_chat(
    history: History,
    sources: ContextSources,
    turn: OpenTurn,
    prompt: PromptRequest,
    max_tokens: int,
    tokens: TokenCounter,
) -> Chat:
    """Return the chat.

    Raises:
        InvalidError: `system` would be shortened.
    """
    opening, stored = _split_opening(history, sources, turn)
    if prompt.system:
        opening.insert(0, _build_system_message(prompt, sources, max_tokens, tokens))
    opening_tokens = sum(count_messages(opening, {}, max_tokens, tokens))

    ordered, _ = move_resumed_turns(stored)
    private = _select_hidden(stored, history.hidden) if history.hidden.has_marks else {}
    gaps = {later.ordinal for earlier, later in pairwise(ordered) if earlier.ordinal in private}
    thread_note, thread_note_tokens = _describe_thread(history, max_tokens, sources.time_zone, tokens)
    shown = [drop_thinking(message) for message in ordered if message.ordinal not in private]
    messages = add_remarks(shown, history.linked_ids, turn.question if thread_note else None)

    offsets = _measure_offsets(history)
    extra_tokens = _count_structures(messages, turn, prompt, max_tokens, tokens)
    for ordinal in (*label_day_changes(messages, sources.time_zone), *gaps):
        extra_tokens[ordinal] += LABEL_TOKENS
    if thread_note:
        extra_tokens[history.messages[-1].ordinal] += thread_note_tokens
    costs = count_messages(messages, extra_tokens, max_tokens, tokens)
    return Chat(
        opening=opening,
        messages=messages,
        turn_starts=sorted({0, *find_turn_starts(messages)}),
        tokens_from=[*accumulate(reversed(costs), initial=0)][::-1],
        offsets=[offsets[message.ordinal] for message in messages],
        is_complete=history.is_complete,
        hidden=history.hidden,
        private=list(private.values()),
        gaps=gaps,
        room=max(max_tokens - min(opening_tokens, int(max_tokens * OPENING_SHARE)) - FRAME_TOKENS, 0),
        window_count=prompt.window_count or WINDOW_COUNT_MAX,
        has_memory_tool=prompt.has_memory_tool,
        linked_ids=history.linked_ids,
        thread_note=thread_note,
        thread_note_tokens=thread_note_tokens,
    )


def _count_structures(
    messages: Sequence[MessageRow], turn: OpenTurn, prompt: PromptRequest, max_tokens: int, tokens: TokenCounter
) -> Counter[int]:
    """Return what the messages cost besides their texts, by their ordinals, if all are whole."""
    conversation = build_conversation(messages, turn.question, has_memory_tool=prompt.has_memory_tool)
    ordinals = {message.ordinal for message in messages}
    prepared = prepare_for_chat_api(conversation, max_tokens, tokens.count, prompt.format, ordinals)
    return Counter(prepared.structure_tokens)


def _split_opening(
    history: History, sources: ContextSources, turn: OpenTurn
) -> tuple[list[MessageRow], list[MessageRow]]:
    """Return the stored words of the app that the chat begins with, and its other messages."""
    opening_ordinals = {message.ordinal for message in sources.opening}
    stored = [message for message in history.messages if message.ordinal not in opening_ordinals]
    if turn.question is None and all(message.role == "system" for message in stored):  # the assistant speaks first
        return [*sources.opening, *(message for message in stored if message.text)], []
    return list(sources.opening), stored


def _describe_thread(history: History, max_tokens: int, time_zone: tzinfo, tokens: TokenCounter) -> tuple[str, int]:
    """Return the note on the question's thread, and its tokens. A reply to the message right before it needs none."""
    thread = history.thread
    if thread is None or any(each.ordinal == thread.parent.ordinal for each in history.messages[-2:-1]):
        return "", 0
    note = format_thread_note(thread, max_tokens, time_zone, tokens)
    note_tokens = tokens.count(note + SECTION_JOINER)
    return (note, note_tokens) if note_tokens <= max_tokens * THREAD_SHARE_MAX else ("", 0)


def build_conversation(
    messages: Sequence[MessageRow], question: MessageRow | None, *, has_memory_tool: bool = False
) -> ContextCandidates:
    """Return candidates that have nothing but these messages."""
    return ContextCandidates(
        recent=messages,
        task=find_current_task(messages, messages) if question is None else [question],
        hits=(),
        question_message=None,
        memories_max=0,
        similarity_threshold=None,
        has_block=True,
        has_memory_tool=has_memory_tool,
    )


def count_messages(
    messages: Sequence[MessageRow], extra_tokens: Mapping[int, int], max_tokens: int, tokens: TokenCounter
) -> list[int]:
    """Return what each message costs with the extra tokens of its ordinal; an estimate if it exceeds the budget."""
    costs = TokenCosts(tokens)

    def count(message: MessageRow) -> int:
        if message.tokens > max_tokens:
            return message.tokens
        text_tokens = costs.count_line(format_turn_prefix(message), message.text)
        return text_tokens + extra_tokens.get(message.ordinal, 0)

    return list(map(count, messages))


def _build_system_message(
    prompt: PromptRequest, sources: ContextSources, max_tokens: int, tokens: TokenCounter
) -> MessageRow:
    text = prompt.system or ""
    session_key = 0 if sources.session is None else sources.session.session_key
    message = MessageRow(session_key, -1, "system", "system", None, text, tokens.count(text), None, 0, 0, {}, "done")
    cost = TokenCosts(tokens).count_line(format_turn_prefix(message), text)
    cost_max = int(max_tokens * OPENING_SHARE)
    if cost > cost_max:
        budget = "what memory_tool leaves of max_tokens" if prompt.has_memory_tool else "max_tokens"
        raise InvalidError(f"system has {cost} tokens; it may have {cost_max}, three quarters of {budget}")
    return message


def _select_hidden(messages: Sequence[MessageRow], hidden: HiddenTurns) -> dict[int, MessageRow]:
    """Return those that leave the window, by their ordinals. The last one never does."""
    ordinals = hidden.select(describe_posts(messages))
    return {message.ordinal: message for message in messages[:-1] if message.ordinal in ordinals}


def _measure_offsets(history: History) -> dict[int, int]:
    sums = accumulate((message.tokens for message in history.messages), initial=history.earlier_tokens)
    return {
        message.ordinal: text_tokens + PREFIX_TOKENS * message.ordinal
        for message, text_tokens in zip(history.messages, sums, strict=False)
    }
