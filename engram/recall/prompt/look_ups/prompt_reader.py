"""Reads a prompt that offers `search_memory`, and answers the calls in it.

A result is a function of the log up to its call, less what was erased. It is cached until one of its sessions loses
something, and never stored.
"""

import sys
from collections.abc import Hashable, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from engram.chat_formats.decoding import decode_once
from engram.chat_formats.look_ups import list_look_ups
from engram.chat_formats.render import Dialect, Message
from engram.errors import EngramError, InvalidError
from engram.observability.analysis_failures import log_analysis_failure
from engram.projections.primary.cache import MESSAGE_BYTES
from engram.projections.primary.private_exchanges import OtherSpeakersFinder
from engram.projections.primary.rows import MessageRow, message_key
from engram.projections.primary.turns import find_turn_starts, is_answer
from engram.recall.context.layout.render import build_conversation_section
from engram.recall.context.packing.response import Context, LookUpView
from engram.recall.context.packing.tool_calls import drop_thinking
from engram.recall.context.request import ContextRequest, PromptRequest
from engram.recall.prompt.chat.chat import FRAME_TOKENS, LABEL_TOKENS
from engram.recall.prompt.chat.turns import ChatTurnReader
from engram.recall.prompt.look_ups.arguments import LookUp
from engram.recall.prompt.look_ups.definition import define_tool
from engram.recall.prompt.look_ups.page import Result, Shown
from engram.recall.prompt.look_ups.reader import LookUpSource, choose_size, read_result
from engram.recall.prompt.look_ups.room import TurnResults
from engram.recall.prompt.look_ups.steps import (
    NOT_KEPT,
    CallKey,
    LookUpCall,
    ModelStep,
    insert_results,
    is_tool_closed,
    split_model_steps,
)
from engram.recall.prompt.packing import PackedPrompt
from engram.recall.prompt.reader import PromptDraft, draft_prompt, finish_prompt
from engram.recall.prompt.steps.outlines import Outliner
from engram.recall.text.call_text import describe_message

RESERVE_SHARE: Final = 1 / 5
RESERVE_TOKENS_MAX: Final = 6_000
"""What the rest of a prompt leaves for results. They also get what it does not use."""

MAX_TOKENS_MIN: Final = 1_000

KEPT_TURNS: Final = 3
"""The results of the last turn that had some stay for so many more, which may follow up on its answer."""

FAILED: Final = Result("This look-up has failed. Try other words.", 0, degraded=True)


async def read_prompt_with_tool(turns: ChatTurnReader, request: ContextRequest, prompt: PromptRequest) -> Context:
    """Return a prompt with the tool's definition and results, which count towards its budget.

    Raises:
        NotFoundError: The session is unknown.
        InvalidError: The budget is too small.
    """
    if request.max_tokens < MAX_TOKENS_MIN:
        raise InvalidError(f"max_tokens is {request.max_tokens}; with memory_tool it must be at least {MAX_TOKENS_MIN}")
    with decode_once():
        return await _ToolPromptReader(turns, request, prompt).read()


class _Answers(NamedTuple):
    own: Mapping[CallKey, Result]
    earlier: Mapping[CallKey, Result]
    stale_count: int
    """So many messages were made beside other results, and lose their thinking."""


class _ShownSoFar:
    """What the model has up to a step. Only a look-up needs that, and most steps of a long run have none."""

    def __init__(self, packed: PackedPrompt) -> None:
        self._packed = packed
        self._shown = _list_recalled(packed)
        self._end = 0

    def extend_to(self, end: int) -> Shown:
        messages = self._packed.window.conversation[self._end : end]
        self._shown = self._shown.union(_list_whole(messages, self._packed))
        self._end = end
        return self._shown


class _ToolPromptReader:
    def __init__(self, turns: ChatTurnReader, request: ContextRequest, prompt: PromptRequest) -> None:
        steps = turns.reader.open_steps(turns.tenant, turns.restriction)
        self._turns = turns
        self._prompt = prompt
        self._tokens = steps.tokens
        self._cache = steps.loader.reads.open_result_cache()
        self._max_tokens = request.max_tokens
        self._definition = define_tool(prompt.format, has_shared=bool(request.shared))
        self._definition_tokens = self._count_definition(self._definition)
        set_aside = min(int(request.max_tokens * RESERVE_SHARE), RESERVE_TOKENS_MAX)
        set_aside += self._count_definition(define_tool(prompt.format))
        self._reserve = set_aside - self._definition_tokens  # the words on shared memories must not cost a fact
        self._request = request._replace(max_tokens=request.max_tokens - set_aside)

    def _count_definition(self, definition: Message) -> int:
        return self._tokens.count(msgspec.json.encode(definition).decode())

    async def read(self) -> Context:
        dialect = self._prompt.format
        draft = await draft_prompt(self._turns, self._request, self._prompt)
        window = draft.packed.window
        own, earlier, stale_count = await self._answer_turn(draft, await self._read_earlier_results(draft))
        is_closed = is_tool_closed(draft.stored[_find_open_turn(draft.stored, draft) :])
        if is_closed and dialect == "openai":  # other tools are another beginning
            stale_count = len(window.conversation)
        conversation = [*map(drop_thinking, window.conversation[:stale_count]), *window.conversation[stale_count:]]
        steps = split_model_steps(conversation, dialect)
        results = {**earlier, **own}
        answered = list(insert_results(steps, results))
        window = replace(
            window,
            text=build_conversation_section(answered, window.gaps, window.days).text if results else window.text,
            tokens=window.tokens + self._definition_tokens + sum(result.tokens for result in results.values()),
        )
        context = await finish_prompt(draft._replace(packed=draft.packed._replace(window=window)), answered)
        return replace(
            context,
            max_tokens=self._max_tokens,
            arguments={**(context.arguments or {}), **_offer_tool(self._definition, dialect, is_closed=is_closed)},
            look_ups=[_build_view(each, results.get(each.key, NOT_KEPT)) for step in steps for each in step.look_ups],
            degraded=context.degraded or any(result.degraded for result in results.values()),
        )

    async def _answer_turn(self, draft: PromptDraft, earlier: Mapping[CallKey, Result]) -> _Answers:
        packed = draft.packed
        conversation = packed.window.conversation
        start = _find_open_turn(conversation, draft)
        steps = split_model_steps(conversation[start:], self._prompt.format)
        if not (earlier or any(step.look_ups for step in steps)):
            return _Answers({}, {}, 0)
        results = TurnResults(partial(self._read_result, draft), self._reserve, earlier, self._tokens.count)
        count = Outliner(self._tokens, self._prompt.format, has_memory_tool=True).count
        notes = packed.window.notes
        budget = self._max_tokens - self._definition_tokens
        free_tokens = budget - packed.memory.context.tokens - FRAME_TOKENS
        free_tokens -= self._tokens.count(draft.thread_note) if draft.thread_note else 0
        shown = _ShownSoFar(packed)
        end = stale_count = 0
        for step in (ModelStep((), conversation[:start]), *steps):
            messages = [*step.replies, *step.later]
            end += len(messages)
            # It errs on the safe side, and must depend on no later message.
            free_tokens -= sum(count(each) + 2 * LABEL_TOKENS * (each.ordinal in notes) for each in messages)
            if end == len(conversation):
                free_tokens = min(free_tokens, budget - packed.tokens)
            if await results.add_step(step, partial(shown.extend_to, end), max(free_tokens, self._reserve)):
                stale_count = end
        if steps[-1].look_ups and not any(result.degraded for result in results.own.values()):
            key = self._build_key(draft, draft.recalled.inputs.request, max(each.log_index for each in draft.stored))
            own = results.own.values()
            session_keys = {draft.stored[-1].session_key}.union(*(result.session_keys for result in own))
            self._cache.put(key, results.own, session_keys, sum(map(_estimate_bytes, own)))
        return _Answers(results.own, results.earlier, stale_count)

    async def _read_earlier_results(self, draft: PromptDraft) -> Mapping[CallKey, Result]:
        """Return those of the last finished turn that had some, as the prompt after its last look-up showed them."""
        conversation = draft.packed.window.conversation
        finished = conversation[: _find_open_turn(conversation, draft)]
        starts = [start for start in find_turn_starts(finished) if start < len(finished) - 1]
        first = min(starts[-KEPT_TURNS:], default=0)
        steps = split_model_steps(finished[first:], self._prompt.format)
        step = next((step for step in reversed(steps) if step.look_ups), None)
        if step is None or self._turns.as_of is None:
            return {}
        later_count = min(find_turn_starts(step.later), default=len(step.later))
        log_index = max(each.log_index for each in (*step.replies, *step.later[:later_count]))
        turns = self._turns._replace(reader=self._turns.get_reader(log_index), log_index=log_index)
        turn, request, _ = await turns.find_turn_start(self._request)
        is_same_speaker = (
            OtherSpeakersFinder.for_speaker_of(turn.question) == draft.recalled.inputs.sources.others_finder
        )
        if request.private == "always" and not is_same_speaker:  # they may have that speaker's private messages
            return {}
        key = self._build_key(draft, request, log_index)
        results: Mapping[CallKey, Result] | None = self._cache.get(key)
        if results is None:
            results = (await self._answer_turn(await draft_prompt(turns, self._request, self._prompt), {})).own
        ordinals = {message.ordinal for message in finished if list_look_ups(message)}
        return {key: self._reword(result) for key, result in results.items() if key[0] in ordinals and result.tokens}

    def _reword(self, result: Result) -> Result:
        if not result.later_text:
            return result
        return result._replace(text=result.later_text, tokens=self._tokens.count(result.later_text))

    async def _read_result(
        self, draft: PromptDraft, call: LookUpCall, look_up: LookUp, shown: Shown, tokens_max: int
    ) -> Result:
        turns, message = self._turns, call.message
        tokens_max = min(tokens_max, choose_size(look_up, self._request.max_tokens))
        key = (
            self._build_key(draft, draft.recalled.inputs.request, message.log_index),
            call.key,
            look_up,
            shown.fingerprint,
            draft.recalled.inputs.sources.time_zone,
            tokens_max,
        )
        cached: Result | None = self._cache.get(key)
        if cached is not None:
            return cached
        steps = turns.get_reader(message.log_index).open_steps(turns.tenant, turns.restriction)
        source = LookUpSource(steps, draft.recalled, message, draft.question.ordinal if draft.question else 0)
        try:
            result = await read_result(look_up, source, shown, tokens_max)
        except EngramError:
            raise
        except Exception as error:  # noqa: BLE001 - one query must not cost its chat every prompt
            log_analysis_failure("the look-up fails", error, message_id=message.message_id, log_index=message.log_index)
            return FAILED
        if not result.degraded:
            self._cache.put(key, result, result.session_keys, _estimate_bytes(result))
        return result

    def _build_key(self, draft: PromptDraft, request: ContextRequest, log_index: int) -> Hashable:
        """The cache does not count its keys, so they have only a hash of the options: `system` can be long."""
        sources = draft.recalled.inputs.sources
        if draft.shared is not None:
            sources = sources.add_shared(draft.shared.inputs.sources.shared)
        options = hash(request._replace(explain=False, max_tokens=self._max_tokens))
        # A frontend sees an erasure in the store before it is told to clear its caches.
        versions = [(row.session_key, row.deletions) for row in sources.scope if row.session_key <= log_index]
        versions += [(row.session_key, row.record_count) for row in sources.file_sessions]
        return self._turns.tenant, self._turns.restriction, request.target, log_index, options, hash(tuple(versions))


def _find_open_turn(messages: Sequence[MessageRow], draft: PromptDraft) -> int:
    """Return the position of its first reply. Without a question, the system prompt is the task."""
    if draft.question is None:
        is_finished = any(map(is_answer, draft.stored[-1:]))
        return len(messages) if is_finished else 0
    ordinals = [message.ordinal for message in messages]
    return ordinals.index(draft.question.ordinal) + 1 if draft.question.ordinal in ordinals else 0


def _list_recalled(packed: PackedPrompt) -> Shown:
    memory = packed.memory.context
    files = (section for section in memory.sections if section.name == "files")
    return Shown.of_hits(memory.memories, ((row.log_index, each.get_id(row)) for each in files for row in each.rows))


def _list_whole(messages: Sequence[MessageRow], packed: PackedPrompt) -> Shown:
    texts = {
        message_key(message): describe_message(message)
        for message in messages
        if message.ordinal not in packed.window.left_out_tokens and message.ordinal not in packed.compacted_tokens
    }
    return Shown(texts, frozenset(texts))


def _offer_tool(definition: Message, dialect: Dialect, *, is_closed: bool) -> Message:
    """Ollama's client takes no `tool_choice`, so Chat Completions loses the tool instead."""
    tools = {"tools": [definition]}
    if not is_closed:
        return tools
    if dialect == "openai":
        return {}
    return {**tools, "tool_choice": "none" if dialect == "responses" else {"type": "none"}}


def _build_view(look_up: LookUpCall, result: Result) -> LookUpView:
    return LookUpView(
        message_id=look_up.message.message_id,
        call_id=look_up.call.call_id or "",
        arguments=dict(look_up.call.arguments),
        result=result.text,
        tokens=result.tokens,
        items=list(result.items),
    )


def _estimate_bytes(result: Result) -> int:
    return (
        MESSAGE_BYTES * (1 + 2 * len(result.items)) + 2 * sys.getsizeof(result.text) + sys.getsizeof(result.later_text)
    )
