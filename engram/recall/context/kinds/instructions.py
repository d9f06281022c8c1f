"""The user's standing instructions, taken from a search result and from notes.

A *local* instruction holds only in the conversation in which it was given. That is its session; a default session never ends, so there it is
the messages up to the next long pause.

Words such as "for now" make an instruction local, and so does a sentence before it that is neither a greeting nor a
fact about the user. In its conversation, it takes the place of a general one.

Among named speakers, only the one who gave an instruction can end it. A short complaint about the next answer ends it,
too, but about half of those are missed.
"""

from collections.abc import Collection, Mapping, Sequence
from functools import partial
from operator import attrgetter
from typing import Final, NamedTuple

from engram.projections.primary.rows import MessageKey, MessageRow, message_key
from engram.projections.primary.speaker_role import has_user_text
from engram.recall.context.inputs import ContextInputs, ContextReads
from engram.recall.context.kinds.profile import Profile
from engram.recall.context.kinds.wish_lines import WishWriter
from engram.recall.context.layout.render import INSTRUCTIONS_HEADING, format_memory_prefix
from engram.recall.context.layout.response_items import build_message_item
from engram.recall.context.layout.sections import ListSection
from engram.recall.context.packing.budget_fill import INSTRUCTIONS_SHARE
from engram.recall.hits.search_types import InstructionHit, SearchResult
from engram.recall.index.session import EPISODE_GAP_MS
from engram.recall.text.instruction_feedback import is_complaint
from engram.recall.text.instructions import (
    NumberedMessage,
    has_local_instruction,
    is_mostly_instructions,
    is_request,
    resolve_standing_instructions,
)
from engram.session_ids import is_default_session

PAGE_MESSAGES: Final = 64


class _Conversation(NamedTuple):
    """The messages whose local instructions hold in a context."""

    session_key: int | None = None
    first_ordinal: int = 0

    def has(self, message: MessageRow) -> bool:
        return message.session_key == self.session_key and message.ordinal >= self.first_ordinal


class Instructions(NamedTuple):
    """The standing instructions of a context."""

    section: ListSection
    in_force: Mapping[MessageKey, str]
    """Their texts by the keys of their messages, also of those that the caller has."""
    ended: Collection[MessageKey]


async def read_instructions(
    reads: ContextReads, inputs: ContextInputs, result: SearchResult, profile: Profile
) -> Instructions:
    """Return the standing instructions, oldest first.

    Each row of the section is a message, with the text of its line.
    """
    without, here = inputs.request.without, await _find_conversation(reads, inputs, result, profile)
    disputed = _find_disputed_instructions(result.standing.instructions)
    found_by_rules = _extract_active_instructions(result.standing.instructions, disputed, here)
    instructions = profile.merge_instructions(found_by_rules, here.has)
    session_ids = {
        **profile.instruction_session_ids,
        **{each.message.log_index: each.session.session_id for each in result.standing.instructions},
    }
    writer = WishWriter(result.standing, inputs)
    # The words around an instruction may be unrelated, and a request without guesses wants none of those.
    tokens_max = int(inputs.request.max_tokens * INSTRUCTIONS_SHARE) if inputs.request.guess_tokens else 0
    lines = writer.write(without.filter_messages(instructions, session_ids), tokens_max, inputs.count_tokens)
    rows = [line.message for line in lines]
    section = ListSection(
        name="wishes",
        heading=INSTRUCTIONS_HEADING,
        rows=rows,
        by_priority=rows[::-1],
        format_prefix=partial(format_memory_prefix, time_zone=inputs.sources.time_zone),
        get_id=attrgetter("message_id"),
        build_item=build_message_item,
        has_whole_texts=False,
        session_ids=session_ids,
        whole_messages={message_key(line.message) for line in lines if line.is_whole},
    )
    in_force = {message_key(instruction): instruction.text for instruction in instructions}
    return Instructions(section, in_force, _find_ended(result.standing.instructions, {*in_force, *disputed}))


async def _find_conversation(
    reads: ContextReads, inputs: ContextInputs, result: SearchResult, profile: Profile
) -> _Conversation:
    """Return the present conversation. In a default session, it is followed back only as far as there are local instructions."""
    session = inputs.sources.session
    if session is None or not is_default_session(session.session_id):
        return _Conversation(None if session is None else session.session_key)
    local = [each.message for each in result.standing.instructions if has_local_instruction(each.message.text)]
    ordinals = [each.ordinal for each in (*local, *profile.local_messages) if each.session_key == session.session_key]
    start, start_ms, oldest = session.next_ordinal, inputs.now_ms, min(ordinals, default=session.next_ordinal)
    while start > oldest and (
        page := await reads.messages(session.session_key, after=start, limit=PAGE_MESSAGES, descending=True)
    ):
        for message in page:
            if start_ms - message.when_ms > EPISODE_GAP_MS:
                return _Conversation(session.session_key, start)
            start, start_ms = message.ordinal, message.when_ms
    return _Conversation(session.session_key, start)


def _find_ended(hits: Sequence[InstructionHit], kept: Collection[MessageKey]) -> set[MessageKey]:
    """Return the messages whose instructions do not hold. A local one is often a small part of a task, which stays whole."""
    return {
        message_key(message)
        for _, message, is_instruction in hits
        if is_instruction and message_key(message) not in kept
        if not has_local_instruction(message.text) or is_mostly_instructions(message.text)
    }


def _extract_active_instructions(
    instruction_hits: Sequence[InstructionHit], disputed: Collection[MessageKey], here: _Conversation
) -> Sequence[MessageRow]:
    """Return the messages whose instructions are still in force, each with its text reduced to these instructions."""
    user_messages = [
        NumberedMessage(each.message.text, position, here.has(each.message), each.message.name)
        for position, each in enumerate(instruction_hits)
        if has_user_text(each.message)
    ]
    texts_by_position: dict[int, list[str]] = {}
    for instruction in resolve_standing_instructions(user_messages):
        if (
            instruction_hits[instruction.position].is_instruction
            and message_key(instruction_hits[instruction.position].message) not in disputed
        ):
            texts_by_position.setdefault(instruction.position, []).append(instruction.text)
    return [
        instruction_hits[position].message._replace(text=" ".join(texts))
        for position, texts in texts_by_position.items()
    ]


def _find_disputed_instructions(instruction_hits: Sequence[InstructionHit]) -> set[MessageKey]:
    """Return the session keys and ordinals of the messages whose answer the user complained about: "that got old fast".

    The complaint may be about something else, so such an instruction remains an ordinary memory.
    """
    return {
        (message.session_key, message.ordinal - 2)
        for _, message, is_instruction in instruction_hits
        if not is_instruction
        and has_user_text(message)
        and not is_request(message.text.lower())
        and is_complaint(message.text)
    }
