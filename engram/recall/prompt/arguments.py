"""A packed prompt as the arguments of a provider's call: the app's words, the conversation, and what is recalled. Pure.

The block of memories begins the user's last turn; after an answer, it is a turn of its own. A small memory opens the
first turn instead, except after a mere greeting. A second block then has what only the question brings: passages of
files, or a secret that it asks for. With OpenAI's cache markers, the arguments also have `prompt_cache_options`.
"""

from engram.chat_formats.render import Message
from engram.errors import InvalidError
from engram.projections.primary.rows import MessageRow
from engram.recall.context.layout.render import join_sections
from engram.recall.context.packing.cache_markers import TEXT_TYPES, add_marker, choose_marked_positions
from engram.recall.context.packing.prompt_turns import build_prompt_turns
from engram.recall.context.request import PromptRequest
from engram.recall.prompt.packing import PackedPrompt


def build_arguments(packed: PackedPrompt, question: MessageRow | None, prompt: PromptRequest) -> Message:
    """Return the arguments. Raises InvalidError if the budget had no room for the question."""
    head = _build_system_messages(packed, prompt)
    messages = _build_turns(packed, question, prompt)
    if prompt.cache_markers:
        # After a system message that changes with each question, only the steps of one turn begin alike.
        changes_early = prompt.memory_role == "system" and packed.memory.depends_on_question
        for position in choose_marked_positions(messages, prompt.format):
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
        stable = join_sections([stable, memory.stable_block.text])
        changing = memory.context.block.text
    if not (stable and prompt.cache_markers):
        text = join_sections([stable, changing])
        return [{"role": "system", "content": text}] if text else []
    message = add_marker({"role": "system", "content": stable}, prompt.format)
    if changing:
        message["content"].append({"type": TEXT_TYPES[prompt.format], "text": changing})
    return [message]


def _build_turns(packed: PackedPrompt, question: MessageRow | None, prompt: PromptRequest) -> list[Message]:
    window, memory, _ = packed
    conversation = window.conversation[window.opening_count :]
    ordinals = [message.ordinal for message in conversation]
    if question is not None and not conversation:
        raise InvalidError("max_tokens is too small for the last message, even if that is shortened")
    notes = dict(window.notes)
    is_users = prompt.memory_role == "user"
    changing = join_sections([memory.context.block.text if is_users else "", memory.time_note])
    last_note = ""
    if question is not None:
        _prepend_note(notes, question.ordinal if question.ordinal in ordinals else ordinals[0], changing)
    else:
        last_note = changing
    if is_users and ordinals:
        _prepend_note(notes, ordinals[0], memory.stable_block.text)
    return build_prompt_turns(conversation, notes, window.left_out_tokens, last_note, prompt.format)


def _prepend_note(notes: dict[int, str], ordinal: int, text: str) -> None:
    if text:
        notes[ordinal] = join_sections([text, notes.get(ordinal, "")])
