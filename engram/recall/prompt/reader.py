"""Reads a prompt, step by step."""

from functools import partial

from msgspec.structs import replace

from engram.recall.context.conversation_reader import LOOK_BACK_MESSAGES
from engram.recall.context.inputs import ContextSources
from engram.recall.context.packing.response import Context
from engram.recall.context.recent_messages import find_current_task
from engram.recall.context.request import ContextRequest, PromptRequest
from engram.recall.context.steps import ContextSteps, Recalled, run_packing
from engram.recall.prompt.arguments import build_arguments
from engram.recall.prompt.chat import WINDOW_COUNT_MAX, Chat, prepare_chat
from engram.recall.prompt.chat_turns import ChatTurnReader
from engram.recall.prompt.follow_ups import carry_memories
from engram.recall.prompt.history import read_history
from engram.recall.prompt.memory import MemoryPacker, estimate_reservation
from engram.recall.prompt.packing import PromptPacker
from engram.recall.prompt.small_memory import recall_small_memory
from engram.recall.prompt.window import find_window_start


async def read_prompt(turns: ChatTurnReader, request: ContextRequest, prompt: PromptRequest) -> Context:
    """Return a context with the `arguments` of a call to a model.

    Raises:
        NotFoundError: The session is unknown.
        InvalidError: The budget has no room for `system`, or for the question.
    """
    # 1. Go back to the question, so that each step of its turn gets the same beginning.
    turn, request, steps = await turns.find_turn_start(request)
    max_tokens = request.max_tokens

    # 2. Read the chat up to there.
    sources = await _load_sources(steps, request)
    messages_max = 4 * (prompt.window_count or WINDOW_COUNT_MAX)
    history = await read_history(steps.loader.reads, sources, turn.question, max_tokens, messages_max)
    run = partial(run_packing, tokens=max_tokens, message_count=len(history.messages) + len(turn.replies))
    chat = await run(partial(prepare_chat, history, sources, turn, prompt, max_tokens, steps.tokens))

    # 3. Recall what lies outside the likely window.
    likely_start = find_window_start(chat, estimate_reservation(chat))
    recalled, memory = await _recall(steps, request, sources, chat, likely_start)
    packer = PromptPacker(chat, turn, memory, prompt.format)

    # 4. Give the chat the room that those memories leave. What that cuts from it can be recalled, too.
    start = await run(packer.choose_window_start)
    if start != likely_start:
        recalled, memory = await _recall(steps, request, sources, chat, start)
        packer = PromptPacker(chat, turn, memory, prompt.format)

    # 5. Fill the budget, and append the replies since the question.
    packed = await run(partial(packer.pack, start))

    # 6. Put all into the provider's format.
    arguments = await run(partial(build_arguments, packed, turn.question, prompt))
    return replace(steps.build_response(recalled, packed.join()), arguments=arguments, index=turns.log_index)


async def _load_sources(steps: ContextSteps, request: ContextRequest) -> ContextSources:
    """Load them with as many messages as Redis keeps for a prompt."""
    count = 2 * steps.loader.short_term_count + LOOK_BACK_MESSAGES
    return await steps.loader._replace(short_term_count=count).load(request)


async def _recall(
    steps: ContextSteps, request: ContextRequest, sources: ContextSources, chat: Chat, start: int
) -> tuple[Recalled, MemoryPacker]:
    """Recall for the question, and for what it follows up on. Beside a whole chat, a small memory is whole, too."""
    window = chat.messages[start:]
    task = find_current_task(window, window) or sources.task
    recalled = await steps.recall(request, sources._replace(opening=chat.opening, recent=window, task=task))
    recalled = await carry_memories(steps, recalled)
    is_whole = start == 0 and chat.is_complete and bool(window)
    small_memory = await recall_small_memory(steps, recalled) if is_whole else None
    return recalled, MemoryPacker(recalled.candidates, request.max_tokens, steps.tokens, small_memory)
