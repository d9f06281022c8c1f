"""The user's standing instructions, taken from a search result. Pure."""

from collections.abc import Collection, Sequence
from functools import partial
from operator import attrgetter

from engram.projections.primary.rows import MessageKey, MessageRow, message_key
from engram.projections.primary.speaker_role import has_user_text
from engram.recall.context.kinds.profile import Profile
from engram.recall.context.layout.render import INSTRUCTIONS_HEADING, format_memory_prefix
from engram.recall.context.layout.response_items import build_message_item
from engram.recall.context.layout.sections import ListSection
from engram.recall.context.selection.exclusions import Exclusions
from engram.recall.search_types import InstructionHit, SearchHit, SearchResult
from engram.recall.text.instructions import NumberedMessage, is_request, resolve_standing_instructions
from engram.recall.text.small_talk import is_comment_on_previous_turn


def separate_instructions(
    result: SearchResult, profile: Profile, without: Exclusions, utc_offset_min: int
) -> tuple[ListSection, Sequence[SearchHit]]:
    """Return the section of standing instructions, oldest first, and the hits that remain as memories.

    Each row of the section is a message, with only the text of its instruction.
    """
    disputed = _find_disputed_instructions(result.instruction_hits)
    instructions = profile.merge_instructions(_extract_active_instructions(result.instruction_hits, disputed))
    session_ids = {
        **profile.instruction_session_ids,
        **{each.message.log_index: each.session.session_id for each in result.instruction_hits},
    }
    rows = without.filter_messages(instructions, session_ids)
    section = ListSection(
        name="wishes",
        heading=INSTRUCTIONS_HEADING,
        rows=rows,
        by_priority=rows[::-1],
        format_prefix=partial(format_memory_prefix, utc_offset_min=utc_offset_min),
        get_id=attrgetter("message_id"),
        build_item=build_message_item,
        has_whole_texts=False,
        session_ids=session_ids,
    )
    return section, without.filter_hits(_drop_instruction_hits(result, instructions, disputed))


def _drop_instruction_hits(
    result: SearchResult, instructions: Sequence[MessageRow], disputed: Collection[MessageKey]
) -> list[SearchHit]:
    """Return the hits without those that the instructions section shows whole, and without revoked instructions."""
    active_texts = {message_key(instruction): instruction.text for instruction in instructions}
    texts_by_key = {
        key: active_texts.get(key)
        for each in result.instruction_hits
        if each.is_instruction and (key := message_key(each.message)) not in disputed
    }
    texts_by_key |= active_texts
    return (
        [hit for hit in result.hits if texts_by_key.get(message_key(hit.message), "") not in (None, hit.message.text)]
        if texts_by_key
        else result.hits
    )


def _extract_active_instructions(
    instruction_hits: Sequence[InstructionHit], disputed: Collection[MessageKey]
) -> Sequence[MessageRow]:
    """Return the messages whose instructions are still in force, each with its text reduced to these instructions."""
    user_messages = [
        NumberedMessage(each.message.text, position)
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
    """Return the session keys and ordinals of the messages whose answer the user commented on: "that got old fast".

    Without a model, a complaint cannot be told from praise. Such an instruction remains an ordinary memory.
    """
    return {
        (message.session_key, message.ordinal - 2)
        for _, message, is_instruction in instruction_hits
        if not is_instruction
        and has_user_text(message)
        and is_comment_on_previous_turn(message.text)
        and not is_request(message.text.lower())
    }
