"""A packed prompt as the arguments of a provider's call: the app's words, the conversation, and what is recalled. Pure.

## Prompts

The rules of [messages for a model](rules.md#messages-for-a-model) apply, and these:

* Roles alternate, and the user is first and last. Neighbouring turns of one role are joined, and a missing turn is filled with a note such
  as `(no answer)`. A system message after the opening ones, of which eight count, comes in a user's turn as `system: …`.
* The system message may take three quarters of `max_tokens`. A longer `system` is refused; a longer stored one is shortened, with a mark.
* The conversation has `SHORT_TERM_COUNT` to twice as many messages, in up to half of what the system message leaves. If a long message does
  not allow that, only the system message stays cached.
* The memory and the date are those of the question. One that has waited over an hour gets the current date, and its turn keeps no thinking.
  A `now` within an hour of the node's clock sets only the time zone. After an answer, the block is a turn of its own.
* While tools run, the prompt only grows, unless something is erased or room is lacking. Calls and results have at least an eighth of the
  budget. When they outgrow it, memories and older turns give way, then long texts are cut, and then the oldest calls are left out.
* Cache markers that were stored with messages are left out. With OpenAI's markers, `arguments` also has `prompt_cache_options`.
* If an item of the Responses API is missing, or its reasoning takes over a quarter of the budget and does not fit, the others come back
  without reasoning and ids.
"""

from itertools import chain
from typing import Final

from engram.chat_formats.render import Message
from engram.errors import InvalidError
from engram.projections.primary.rows import message_key
from engram.recall.context.layout.memory_block import build_memory_block
from engram.recall.context.layout.render import join_sections
from engram.recall.context.packing.cache_markers import add_marker, choose_marked_positions
from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.packing.packing import PackedContext
from engram.recall.context.packing.prompt import PromptRequest
from engram.recall.context.packing.prompt_turns import build_prompt_turns

EARLY_BLOCK_TOKENS_MIN: Final = 256
"""A shorter block saves too little in a cache to be moved away from the question."""


def build_prompt_arguments(candidates: ContextCandidates, packed: PackedContext, prompt: PromptRequest) -> Message:
    """Return the arguments. Raises InvalidError if the budget had no room for the question."""
    opening, conversation = packed.conversation[: packed.opening_count], packed.conversation[packed.opening_count :]
    dialect, question, ordinals = prompt.format, prompt.question, [message.ordinal for message in conversation]
    if question is not None and not conversation:
        raise InvalidError("max_tokens is too small for the last message, even if that is shortened")
    block, notes = build_memory_block(packed.background), dict(packed.notes)
    if block and question is not None:
        is_early = question.ordinal not in ordinals or _is_whole_memory(candidates, packed)
        ordinal = ordinals[0] if is_early else question.ordinal
        notes[ordinal], block = join_sections([block, notes.get(ordinal, "")]), ""
    messages = build_prompt_turns(conversation, notes, packed.left_out_tokens, block, dialect)
    system = join_sections(message.text for message in opening)
    head = [{"role": "system", "content": system}] if system else []
    if prompt.cache_markers:
        head = [add_marker(message, dialect) for message in head]
        for position in choose_marked_positions(messages, dialect):
            messages[position] = add_marker(messages[position], dialect)
    if dialect == "anthropic":
        return {**({"system": head[0]["content"]} if head else {}), "messages": messages}
    options = {"prompt_cache_options": {"mode": "explicit"}} if prompt.cache_markers else {}
    return {"input" if dialect == "responses" else "messages": [*head, *messages], **options}


def _is_whole_memory(candidates: ContextCandidates, packed: PackedContext) -> bool:
    """Return whether all that can be recalled is shown, and uncut. Then the next question most likely gets the same."""
    shown = {message_key(message) for message in (*packed.conversation, *(hit.message for hit in packed.memories))}
    hits = chain(candidates.hits, candidates.reserve, *candidates.long_answers, *candidates.guesses)
    return (
        EARLY_BLOCK_TOKENS_MIN <= sum(packed.section_tokens[:-1]) < candidates.guess_tokens
        and all(message_key(hit.message) in shown and not hit.left_out_tokens for hit in hits)
        and all(each.reason != "budget" for each in packed.omitted)
        and all(section.name != "files" for section in packed.sections)
    )
