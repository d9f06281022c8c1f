"""A packed prompt as the arguments of a provider's call: the app's words, the conversation, and what is recalled. Pure.

## Prompts

The rules of [messages for a model](rules.md#messages-for-a-model) apply, and these:

* Roles alternate, and the user is first and last. Neighbouring turns of one role are joined, and a missing turn is filled with a note such
  as `(no answer)`. A system message after the opening ones, of which eight count, comes in a user's turn as `system: …`.
* The system message may take three quarters of `max_tokens`. A longer `system` is refused; a longer stored one is shortened, with a mark.
* The chat is whole if it fits beside facts, files and matches. These take at most two fifths of what the system message leaves, and matches
  alone a quarter. Guesses get the rest.
* A longer chat begins with `[… messages left out …]`, and `omitted` lists the ten messages before that. It leaves up to 2 400 tokens
  for recalled messages (4 000 in a large budget), and its cut moves by a sixth or a third of the room at a time. Where a cut after
  a long message would leave little, that message is shortened instead, and only the system message stays cached.
* If `SHORT_TERM_COUNT` is set, a long chat has so many to twice as many messages. Otherwise the limits are 20 000 messages and 16 million
  characters. A default session shows a private message only while it is among the last 40.
* Without `max_matches`, matches beyond the best 20 get only the room of guesses.
* A short message, or one with a word such as "that", keeps the best matches of the request before it, for up to four turns. If it has few
  uncommon words, it keeps more: in place of up to half of its guesses, and after a personal request in up to 1 000 further tokens. Secrets are
  masked again. With `query`, `long_term_top_k` or `similarity_threshold` nothing is kept.
* A whole memory of 256 to 2 000 tokens opens the first turn while it fits beside the whole chat, except after a mere greeting. A second
  block has what only the question brings: passages of files, or a secret that it asks for.
* The memory and the date are those of the question. One that has waited over an hour gets the current date, and its turn keeps no thinking.
  A `now` within an hour of the node's clock sets only the time zone. After an answer, the block is a turn of its own.
* While tools run, the prompt only grows, unless something is erased or room is lacking. Then guesses give way, and then it is compacted.
* Cache markers that were stored with messages are left out. With OpenAI's markers, `arguments` also has `prompt_cache_options`.
* If an item of the Responses API is missing, or its reasoning takes over a quarter of the budget and does not fit, the others come back
  without reasoning and ids.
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
    last_note = ""
    if prompt.memory_role == "user":
        block = memory.context.block.text
        if question is None:
            last_note = block
        else:
            _prepend_note(notes, question.ordinal if question.ordinal in ordinals else ordinals[0], block)
        if ordinals:
            _prepend_note(notes, ordinals[0], memory.stable_block.text)
    return build_prompt_turns(conversation, notes, window.left_out_tokens, last_note, prompt.format)


def _prepend_note(notes: dict[int, str], ordinal: int, text: str) -> None:
    if text:
        notes[ordinal] = join_sections([text, notes.get(ordinal, "")])
