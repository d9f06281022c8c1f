"""Reads a prompt, step by step."""

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from engram.chat_formats.decoding import decode_once
from engram.projections.primary.private_exchanges import OtherSpeakersFinder
from engram.projections.primary.rows import MessageRow, SessionRow
from engram.projections.primary.speaker_role import speaker_role
from engram.projections.primary.turns import CallFinder, is_request
from engram.recall.context.conversation_reader import LOOK_BACK_MESSAGES
from engram.recall.context.inputs import ContextInputs, ContextSources
from engram.recall.context.packing.originals import recover_words
from engram.recall.context.packing.response import Context
from engram.recall.context.recent_messages import find_current_task
from engram.recall.context.request import ContextRequest, PromptRequest
from engram.recall.context.steps import ContextSteps, Recalled
from engram.recall.context.threads import run_packing
from engram.recall.prompt.arguments import build_arguments
from engram.recall.prompt.budget import Reservation, Stock, divide_budget, is_short, measure_shared_room
from engram.recall.prompt.chat.chat import WINDOW_COUNT_MAX, Chat, OpenTurn, prepare_chat
from engram.recall.prompt.chat.history import (
    drop_earlier_conversations,
    follow_links,
    mark_old_turns,
    mark_other_speakers,
    read_history,
)
from engram.recall.prompt.chat.sensitive_turns import SensitiveMessageFinder
from engram.recall.prompt.chat.turns import ChatTurnReader
from engram.recall.prompt.memory.first_block import FirstBlockBuilder
from engram.recall.prompt.memory.packing import MemoryPacker
from engram.recall.prompt.memory.reader import Beginning, MemoryReader, RecalledMemory, list_empty_memories
from engram.recall.prompt.memory.stock import take_stock
from engram.recall.prompt.packing import PackedPrompt, PromptPacker, TurnRoom
from engram.recall.prompt.run.layout import lay_out_run
from engram.recall.prompt.run.reader import read_run
from engram.recall.prompt.run.run import Run, count_task_tokens, find_valid_thinking
from engram.recall.prompt.run.window import build_run_window
from engram.recall.prompt.steps.outlines import Outliner
from engram.recall.prompt.window.cut import (
    find_first_ordinal,
    find_window_start,
    fits_whole,
    needs_compaction,
    take_latest_messages,
)
from engram.recall.prompt.window.packing import WindowPacker
from engram.recall.prompt.window.pins import choose_pins, read_pin_candidates
from engram.session_ids import is_default_session

STEPS_PER_MESSAGE: Final = 2
"""Laying out so many steps takes as long as packing a message."""

CATCH_UP_TOKENS: Final = 500
"""The recall model begins to read a memory so long before that stops fitting: a long exchange, or half a dozen short ones."""


class PromptDraft(NamedTuple):
    """A prompt that is packed, but not yet in the provider's format."""

    prompt: PromptRequest
    steps: ContextSteps
    recalled: Recalled
    shared: Recalled | None
    """What was found in shared memories."""
    packed: PackedPrompt
    question: MessageRow | None
    stored: Sequence[MessageRow]
    """The latest messages of the session."""
    log_index: int
    thread_note: str


async def read_prompt(turns: ChatTurnReader, request: ContextRequest, prompt: PromptRequest) -> Context:
    """Return a context with the `arguments` of a call to a model.

    Raises:
        NotFoundError: The session is unknown.
        InvalidError: The budget has no room for `system`, or for the question.
    """
    with decode_once():
        draft = await draft_prompt(turns, request, prompt)
        return await finish_prompt(draft, draft.packed.window.conversation)


async def draft_prompt(turns: ChatTurnReader, request: ContextRequest, prompt: PromptRequest) -> PromptDraft:
    """Return the chat and what is recalled for it, within the budget; raises like `read_prompt`."""
    # 1. Go back to the question, so that each step of its turn gets the same beginning.
    turn, request, steps = await turns.find_turn_start(request)
    max_tokens = request.max_tokens

    # 2. Read the chat up to there.
    sources = await _load_sources(steps, request, turn.question)
    messages_max = 4 * (prompt.window_count or WINDOW_COUNT_MAX)
    history = await read_history(steps.loader.reads, sources, turn.question, max_tokens, messages_max)
    if request.recall == "off":
        history = drop_earlier_conversations(history, sources.session)
    history = history._replace(messages=[recover_words(each, steps.tokens.count) for each in history.messages])
    history = await mark_old_turns(history, steps, sources.session, request.private)
    history = await mark_other_speakers(history, steps, sources)
    history = await follow_links(history, steps, turn.question, request.private)
    if history.thread is not None:
        sources = sources._replace(thread=history.thread.messages)
    prepare = partial(prepare_chat, history, sources, turn, prompt, max_tokens, steps.tokens)
    chat = await run_packing(prepare, max_tokens, len(history.messages))
    memory_reader = MemoryReader(turns, steps, await steps.loader.load_shared(request, sources))
    reader = _PromptReader(turns, steps, request, prompt, sources, chat, turn, memory_reader)
    chat = await reader.add_kept_messages()
    reader = reader._replace(chat=chat)

    # 3. Divide the budget, whatever is asked. A long chat is cut, and a long run is compacted.
    stock = take_stock(sources, chat, has_date=request.include_date)
    reservation = divide_budget(chat, stock, chat.pins.tokens)

    # 4. Show the whole memory if it fits. Recall once for the question, and fill the rest.
    pack = reader.pack_run if needs_compaction(chat, reservation) else reader.pack_chat
    (recalled, shared, _), packed = await pack(stock, reservation)
    stored = [*history.messages, *turn.replies]
    return PromptDraft(
        prompt, steps, recalled, shared, packed, turn.question, stored, turns.log_index, chat.thread_note
    )


async def finish_prompt(draft: PromptDraft, conversation: list[MessageRow]) -> Context:
    """Return the response, with `conversation` and the memory in the provider's format."""
    build = partial(_build_response, draft, conversation)
    context = await run_packing(build, draft.recalled.inputs.request.max_tokens, len(conversation))
    if context.explain is None or draft.shared is None:
        return context
    empty = await list_empty_memories(draft.steps, draft.shared.inputs)
    return replace(context, explain=replace(context.explain, shared_without_memory=empty))


def _build_response(draft: PromptDraft, conversation: list[MessageRow]) -> Context:
    sent = draft.packed._replace(window=replace(draft.packed.window, conversation=conversation))
    arguments = build_arguments(sent, draft.question, draft.prompt, draft.stored, draft.thread_note)
    context = draft.steps.build_response(draft.recalled, draft.packed.join(), draft.shared)
    return replace(context, arguments=arguments, index=draft.log_index)


async def _load_sources(steps: ContextSteps, request: ContextRequest, question: MessageRow | None) -> ContextSources:
    """Load them with as many messages as Redis keeps for a prompt."""
    count = 2 * steps.loader.short_term_count + LOOK_BACK_MESSAGES
    sources = await steps.loader._replace(short_term_count=count).load(request)
    if question is None or not is_request(question):
        return sources
    return sources._replace(
        others_finder=OtherSpeakersFinder.for_speaker_of(question)
    )  # a colleague may have written since


def _choose_beginning(beginnings: Sequence[Beginning], room: TurnRoom) -> tuple[Beginning, int]:
    """Return the first that the replies have not displaced, and what they cost when they displaced the last one."""
    displaced_tokens = 0
    for beginning in beginnings:
        tokens = 0 if beginning.block is None else room.find_displacement(beginning.block)
        if not tokens:
            return beginning, displaced_tokens
        displaced_tokens = max(displaced_tokens, tokens)
    return Beginning(), displaced_tokens


class _Cut(NamedTuple):
    """A chat from the beginning of its window on."""

    inputs: ContextInputs
    packer: PromptPacker
    room: TurnRoom
    builder: FirstBlockBuilder


class _PromptReader(NamedTuple):
    """Reads the memory and the window of one prompt."""

    turns: ChatTurnReader
    steps: ContextSteps
    request: ContextRequest
    prompt: PromptRequest
    sources: ContextSources
    chat: Chat
    turn: OpenTurn
    memory: MemoryReader

    async def add_kept_messages(self) -> Chat:
        """Return the chat with what must stay of its earlier part."""
        chat, reads = self.chat, self.turns.loader.reads
        if not chat.messages:
            return chat
        if self.prompt.keep_tools:
            calls = await reads.find_ordinals(self._session, self._end, CallFinder(self.prompt.keep_tools))
            chat = chat._replace(kept_calls=calls)
        if is_short(chat) or self.prompt.window_count or is_default_session(self._session.session_id):
            return chat
        candidates = await read_pin_candidates(reads, self._session, chat)
        return chat._replace(pins=await self._run(partial(choose_pins, chat, candidates, self._outliner)))

    async def pack_chat(self, stock: Stock, reservation: Reservation) -> tuple[RecalledMemory, PackedPrompt]:
        """Return the prompt of a chat that is whole or cut, unless the replies call for compaction."""
        cut = await self._cut(find_window_start(self.chat, reservation), reservation)
        if cut.room.is_outgrown:
            memory = await self.memory.recall(cut.inputs, Beginning())
            run = await self._read_run()
            return memory, await self._compact(run, stock, cut.packer, memory.packer, cut.room.reply_tokens_max)
        beginnings: Sequence[Beginning] = ()
        if len(cut.room.window.conversation) > cut.room.window.opening_count:
            cut, beginnings = await self._list_beginnings(cut, stock, reservation)
        beginning, displaced_tokens = _choose_beginning(beginnings, cut.room)
        memory = await self.memory.recall(cut.inputs, beginning, self._measure_rest(stock, cut.room, beginning))
        return memory, await self._run(partial(cut.packer.pack, cut.room, memory.packer, displaced_tokens))

    async def _cut(self, start: int, reservation: Reservation) -> _Cut:
        inputs = self._build_inputs(self.chat.messages[start:])
        packer = self._open_packer(inputs, reservation)
        room = await self._run(partial(packer.measure_room, start))
        builder = FirstBlockBuilder(self.chat, room.window, room.whole_tokens, self.steps.tokens, start)
        return _Cut(inputs, packer, room, builder)

    async def _list_beginnings(
        self, cut: _Cut, stock: Stock, reservation: Reservation
    ) -> tuple[_Cut, Sequence[Beginning]]:
        """Return what may open the window. For shared memories or a profile, a chat is cut where it would soon be cut anyway."""
        if not fits_whole(self.chat, reservation):
            profile = await self.memory.read_profile(cut.inputs, stock, cut.builder)
            beginnings = [self.memory.leave_room_for_shared(profile, cut.inputs, cut.builder)]
        elif (start := self._find_start_beside_shared(stock, reservation)) and (
            beginning := await self.memory.read_beginning_for_cut(cut.inputs, stock, cut.builder)
        ):
            return await self._cut(start, reservation), [beginning]
        else:
            beginnings = await self.memory.list_beginnings(cut.inputs, stock, cut.builder)
        block = beginnings[0].block
        if block is None or block.needed_tokens <= cut.builder.budget:
            return cut, beginnings
        start = find_window_start(self.chat, reservation._replace(least=reservation.beside_cut))
        if start > cut.builder.start:
            shorter = await self._cut(start, reservation)
            beginning = await self.memory.read_profile(shorter.inputs, stock, shorter.builder)
            if beginning.block is not None and beginning.block.needed_tokens <= shorter.builder.budget:
                return shorter, [self.memory.leave_room_for_shared(beginning, shorter.inputs, shorter.builder)]
        return cut, ()

    async def pack_run(self, stock: Stock, reservation: Reservation) -> tuple[RecalledMemory, PackedPrompt]:
        """Return the prompt of a run that did not fit when its question was asked."""
        run = await self._read_run()
        # "Continue" follows up on a task that may lie far back.
        latest = take_latest_messages(self.chat)
        first = min(message.ordinal for message in latest)
        requests = await self._read_messages(each.ordinal for each in run.list_requests() if each.ordinal < first)
        inputs = self._build_inputs([*requests, *latest])
        memory = await self.memory.recall(inputs, Beginning())
        return memory, await self._compact(run, stock, self._open_packer(inputs, reservation), memory.packer, -1)

    def _measure_rest(self, stock: Stock, room: TurnRoom, beginning: Beginning) -> int:
        """Return up to which size the user's memory, with this chat, will need no ranking; 0 if it does now, or can at any step."""
        is_whole = not stock.messages or (beginning.own is not None and not beginning.own.is_incomplete)
        has_tools = any(speaker_role(message) == "tool" for message in self.chat.messages)  # a result can displace it
        if not is_whole or has_tools or stock.files or self.prompt.window_count:
            return 0
        tokens = min(room.whole_tokens + sum(self.chat.tokens_from[:1]) - stock.lists, self.request.whole_memory_tokens)
        return max(tokens - CATCH_UP_TOKENS, 0)

    def _find_start_beside_shared(self, stock: Stock, reservation: Reservation) -> int:
        """Return where to cut a chat that leaves shared memories too little: where it would soon be cut anyway."""
        if not self.memory.shared:
            return 0
        stock = stock._replace(shared=measure_shared_room(self.request.max_tokens))
        least = divide_budget(self.chat, stock, self.chat.pins.tokens).least
        return find_window_start(self.chat, Reservation(least, max(least, reservation.beside_cut)))

    def _build_inputs(self, window: Sequence[MessageRow]) -> ContextInputs:
        task = find_current_task(window, window) or self.sources.task
        sources = self.sources._replace(opening=self.chat.opening, recent=window, task=task)
        return self.steps.build_inputs(self.request, sources)

    def _open_packer(self, inputs: ContextInputs, reservation: Reservation) -> PromptPacker:
        windows = WindowPacker(
            self.chat,
            self.turn.question,
            self.request.max_tokens,
            self.prompt.format,
            self.steps.tokens,
            inputs.now_ms,
            self.sources.time_zone,
        )
        return PromptPacker(windows, self.turn, reservation)

    async def _compact(
        self, run: Run, stock: Stock, packer: PromptPacker, memory: MemoryPacker, reply_room: int
    ) -> PackedPrompt:
        """`reply_room` is what the replies had in the window that they have outgrown; -1 if the turn had none."""
        time_zone = self.sources.time_zone
        memory_tokens = divide_budget(self.chat, stock, count_task_tokens(run, self.chat.room)).least
        lay_out = partial(lay_out_run, run, self.chat.room, memory_tokens + self.chat.thread_note_tokens, time_zone)
        layout = await run_packing(lay_out, self.request.max_tokens, len(run.steps) // STEPS_PER_MESSAGE)
        rows = {message.ordinal: message for message in await self._read_messages(layout.ordinals)}

        def pack() -> PackedPrompt:
            thinking: set[int] = set()
            if self.turn.question is not None and self.turn.thinking_start is not None:
                valid = find_valid_thinking(run, layout.batch, self.turn.question.ordinal, reply_room, time_zone)
                thinking.update(filter(self.turn.keeps_thinking, valid))
            window = build_run_window(layout, rows, thinking, self._outliner)
            window = window._replace(messages=self.chat.add_remarks(window.messages))
            return packer.pack_compacted(window, memory, memory_tokens)

        longest_tokens = max((row.tokens for row in rows.values()), default=0)  # a result is read whole to shorten it
        return await run_packing(pack, max(self.request.max_tokens, longest_tokens), len(rows))

    async def _read_run(self) -> Run:
        ordinals = range(find_first_ordinal(self.chat), self._end)
        finder = SensitiveMessageFinder(self.steps.mask_codes)
        run = await read_run(
            self.turns.loader.reads, self._session, ordinals, self.chat, self._outliner, finder, self.turn
        )
        return run._replace(kept_tools=self.prompt.keep_tools)

    async def _read_messages(self, ordinals: Iterable[int]) -> list[MessageRow]:
        return await self.turns.loader.reads.messages_at([(self._session.session_key, each) for each in ordinals])

    async def _run[T](self, pack: Callable[[], T]) -> T:
        reply_count = len(self.turn.replies) if self.turn.is_complete else 0
        return await run_packing(pack, self.request.max_tokens, len(self.chat.messages) + reply_count)

    @property
    def _end(self) -> int:
        return max(message.ordinal for message in (*self.chat.messages, *self.turn.replies)) + 1

    @property
    def _outliner(self) -> Outliner:
        return Outliner(self.steps.tokens, self.prompt.format, self.prompt.has_memory_tool)

    @property
    def _session(self) -> SessionRow:
        assert self.sources.session is not None, "only a session has messages"
        return self.sources.session
