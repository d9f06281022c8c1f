"""A packed prompt as the arguments of a provider's call: the app's words, the conversation, and what is recalled. Pure.

The block of memories begins the user's last turn; after an answer, it is a turn of its own. A memory that fits opens
the first turn instead, except after a mere greeting. A second block then has what only the question brings: passages of
files, or a secret that it asks for. With OpenAI's cache markers, the arguments also have `prompt_cache_options`.
"""

from collections.abc import Sequence

from engram.chat_formats.decoding import decode
from engram.chat_formats.reasoning_fields import add_required_fields
from engram.chat_formats.render import Message
from engram.errors import InvalidError
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import speaker_role
from engram.recall.context.layout.render import join_sections
from engram.recall.context.packing.cache_markers import TEXT_TYPES, add_marker, choose_marked_positions
from engram.recall.context.packing.prompt_turns import build_prompt_turns
from engram.recall.context.request import PromptRequest
from engram.recall.prompt.memory.packing import PackedMemory
from engram.recall.prompt.packing import PackedPrompt
from engram.recall.prompt.steps.shortening import split_mark


def build_arguments(
    packed: PackedPrompt,
    question: MessageRow | None,
    prompt: PromptRequest,
    stored: Sequence[MessageRow],
    thread_note: str,
) -> Message:
    """Return the arguments, given the latest `stored` messages. Raises InvalidError if the budget had no room for the question."""
    head = _build_system_messages(packed, prompt)
    changing = _join_changing_notes(packed.memory, prompt, thread_note)
    messages = _build_turns(packed, question, prompt, changing)
    if prompt.format == "openai":
        messages = add_required_fields(messages, (decode(each).sent for each in stored if each.role == "assistant"))
    if prompt.cache_markers:
        # After a system message that changes with each question, only the steps of one turn begin alike.
        changes_early = prompt.memory_role == "system" and packed.memory.depends_on_question
        has_note = question is None or bool(changing) or changes_early
        for position in choose_marked_positions(messages, prompt.format, last_turn_stays=not has_note):
            if not changes_early or position == len(messages) - 1:
                messages[position] = add_marker(messages[position], prompt.format)
    if prompt.format == "anthropic":
        return {"system": head[0]["content"], "messages": messages} if head else {"messages": messages}
    arguments: Message = {"input" if prompt.format == "responses" else "messages": [*head, *messages]}
    if prompt.cache_markers:
        arguments["prompt_cache_options"] = {"mode": "explicit"}
    return arguments


def _build_system_messages(packed: PackedPrompt, prompt: PromptRequest) -> list[Message]:
    """Return one, or none if it would be empty. Its cache marker comes before what may change with the question."""
    window, memory, _ = packed
    stable = join_sections(message.text for message in window.conversation[: window.opening_count])
    changing = ""
    if prompt.memory_role == "system":
        stable = join_sections([stable, memory.first_block.text])
        changing = memory.context.block.text
    if not (stable and prompt.cache_markers):
        text = join_sections([stable, changing])
        return [{"role": "system", "content": text}] if text else []
    message = add_marker({"role": "system", "content": stable}, prompt.format)
    if changing:
        message["content"].append({"type": TEXT_TYPES[prompt.format], "text": changing})
    return [message]


def _build_turns(
    packed: PackedPrompt, question: MessageRow | None, prompt: PromptRequest, changing: str
) -> list[Message]:
    window, memory, _ = packed
    conversation = window.conversation[window.opening_count :]
    ordinals = [message.ordinal for message in conversation]
    if question is not None and not conversation:
        raise InvalidError("max_tokens is too small for the last message, even if that is shortened")
    notes = dict(window.notes)
    last_note = ""
    is_running = bool(conversation) and speaker_role(conversation[-1]) == "tool"
    if question is not None:
        _prepend_note(notes, question.ordinal if question.ordinal in ordinals else ordinals[0], changing)
    elif is_running and not (memory.depends_on_question or memory.time_note):
        # The system prompt is the task, and a note at the end would interrupt the run.
        _prepend_note(notes, ordinals[0], changing)
    else:
        last_note = changing
    if prompt.memory_role == "user" and ordinals:
        _prepend_note(notes, ordinals[0], memory.first_block.text)
    # A model copies what it finds in its own turn, so the mark of a shortened reply begins the next one.
    for position, message in enumerate(conversation):
        text, mark = split_mark(message)
        if not (mark and message.role == "assistant" and message.ordinal in packed.compacted_tokens):
            continue
        conversation[position] = message._replace(text=text or "…")
        if position + 1 < len(ordinals):
            _prepend_note(notes, ordinals[position + 1], mark)
        else:
            last_note = join_sections([mark, last_note])
    return build_prompt_turns(conversation, notes, window.left_out_tokens, last_note, prompt.format)


def _join_changing_notes(memory: PackedMemory, prompt: PromptRequest, thread_note: str) -> str:
    """Return what stands before the question, and is gone from there in the next turn."""
    block = memory.context.block.text if prompt.memory_role == "user" else ""
    return join_sections([block, memory.time_note, thread_note])


def _prepend_note(notes: dict[int, str], ordinal: int, text: str) -> None:
    if text:
        notes[ordinal] = join_sections([text, notes.get(ordinal, "")])
