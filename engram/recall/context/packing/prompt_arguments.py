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

from collections.abc import Iterable, Mapping, Sequence
from itertools import chain
from typing import Final

import msgspec

from engram.chat_formats.render import Dialect, Message
from engram.errors import InvalidError
from engram.projections.primary.rows import message_key
from engram.recall.context.layout.memory_block import build_memory_block
from engram.recall.context.layout.render import join_sections
from engram.recall.context.packing import chat_messages
from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.packing.packing import PackedContext
from engram.recall.context.packing.prompt import PromptRequest

PLACEHOLDER_LAST_TURN: Final = "(no new message)"
"""APIs refuse a prompt that ends with the assistant's turn."""

PLACEHOLDER_ANSWER: Final = "(no answer)"
"""Strict chat templates refuse a user's turn after a tool's result."""

EARLY_BLOCK_TOKENS_MIN: Final = 256
"""A shorter block saves too little in a cache to be moved away from the question."""

_MARKERS: Final = {"cache_control": {"type": "ephemeral"}, "prompt_cache_breakpoint": {"mode": "explicit"}}
_TEXT_TYPES: Final[Mapping[Dialect, str]] = {"openai": "text", "responses": "input_text", "anthropic": "text"}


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
    if dialect == "anthropic":
        turns = msgspec.to_builtins(chat_messages.build_anthropic_messages(conversation, notes, packed.left_out_tokens))
    else:
        turns = chat_messages.iter_api_messages(conversation, notes, packed.left_out_tokens, dialect)
        turns = msgspec.to_builtins(chat_messages.to_openai_turns(turns)) if dialect == "openai" else turns
    messages = _alternate(map(_drop_markers, turns), dialect)
    if block or not messages or messages[-1].get("role") == "assistant":
        messages = _alternate([*messages, {"role": "user", "content": block or PLACEHOLDER_LAST_TURN}], dialect)
    system = join_sections(message.text for message in opening)
    head = [{"role": "system", "content": system}] if system else []
    if prompt.cache_markers:
        head = [_mark(message, dialect) for message in head]
        for position in _choose_marked_positions(messages, dialect):
            messages[position] = _mark(messages[position], dialect)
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


def _alternate(messages: Iterable[Message], dialect: Dialect) -> list[Message]:
    """Return the messages so that the user begins, and no role follows itself. A model's items of the Responses API stay apart."""
    turns: list[Message] = []
    for message in messages:
        role, last_role = message.get("role"), turns[-1].get("role") if turns else None
        if not turns and role != "user":
            turns.append({"role": "user", "content": chat_messages.PLACEHOLDER_FIRST_TURN})
        elif role == "user" and last_role in {"tool", "function"}:
            turns.append({"role": "assistant", "content": PLACEHOLDER_ANSWER})
        elif role == last_role and (role == "user" or (role == "assistant" and dialect == "openai")):
            contents = [each["content"] for each in (turns[-1], message) if each["content"]]
            turns[-1] |= {**message, "content": chat_messages.join_contents(contents, _TEXT_TYPES[dialect]) or None}
            continue
        turns.append(message)
    return turns


def _choose_marked_positions(messages: Sequence[Message], dialect: Dialect) -> Sequence[int]:
    """Return the last two places up to which a later request begins like this one: one is read, the other written.

    They are before each of the user's turns, and at the end while tools run. OpenAI takes no marker in a model's own message.
    """
    turns = [at for at, each in enumerate(messages) if each.get("role") == "user" and not _has_results(each)]
    ends = [position - 1 for position in turns[1:]] if dialect == "anthropic" else turns[:-1]
    return [*ends, *([len(messages) - 1] if turns[-1] < len(messages) - 1 else [])][-2:]


def _has_results(message: Message) -> bool:
    return isinstance(message["content"], list) and message["content"][0].get("type") == "tool_result"


def _mark(message: Message, dialect: Dialect) -> Message:
    """Return a message with a cache marker at its end, if it can have one."""
    field = "output" if message.get("type") == "function_call_output" else "content"
    name, content = "cache_control" if dialect == "anthropic" else "prompt_cache_breakpoint", message.get(field)
    if not (content and isinstance(content, str | list)) or message.get("role") == "function":
        return message
    *parts, last = [{"type": _TEXT_TYPES[dialect], "text": content}] if isinstance(content, str) else content
    return {**message, field: [*parts, {**last, name: _MARKERS[name]}]}


def _drop_markers(value: Message) -> Message:
    """Return a message or a part without the markers that it was stored with: they add up, and a request may have four."""
    parts = {"content": list(map(_drop_markers, value["content"]))} if isinstance(value.get("content"), list) else {}
    return {key: each for key, each in value.items() if key not in _MARKERS} | parts
