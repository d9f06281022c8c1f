"""The user's standing instructions, taken from a search result. Pure."""

from collections.abc import Sequence
from functools import partial
from operator import attrgetter

from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import has_user_text
from engram.recall.context.render import INSTRUCTIONS_HEADING, format_memory_prefix
from engram.recall.context.response_items import build_message_item
from engram.recall.context.sections import ListSection
from engram.recall.search_types import InstructionHit, SearchHit, SearchResult
from engram.recall.text.instructions import NumberedMessage, is_request, resolve_standing_instructions
from engram.recall.text.small_talk import is_comment_on_previous_turn


def drop_instruction_hits(result: SearchResult, instructions: Sequence[MessageRow]) -> list[SearchHit]:
    """Return the hits without those that the instructions section shows whole, and without revoked instructions."""
    active_texts = {(instruction.session_key, instruction.ordinal): instruction.text for instruction in instructions}
    disputed = _find_disputed_instructions(result.instruction_hits)
    texts_by_key = {
        key: active_texts.get(key)
        for each in result.instruction_hits
        if each.is_instruction and (key := each.message[:2]) not in disputed
    }
    texts_by_key |= active_texts
    return (
        [hit for hit in result.hits if texts_by_key.get(hit.message[:2], "") not in (None, hit.message.text)]
        if texts_by_key
        else result.hits
    )


def extract_active_instructions(instruction_hits: Sequence[InstructionHit]) -> Sequence[MessageRow]:
    """Return the messages whose instructions are still in force, each with its text reduced to these instructions."""
    user_messages = [
        NumberedMessage(each.message.text, position)
        for position, each in enumerate(instruction_hits)
        if has_user_text(each.message)
    ]
    disputed = _find_disputed_instructions(instruction_hits)
    texts_by_position: dict[int, list[str]] = {}
    for instruction in resolve_standing_instructions(user_messages):
        if (
            instruction_hits[instruction.position].is_instruction
            and instruction_hits[instruction.position].message[:2] not in disputed
        ):
            texts_by_position.setdefault(instruction.position, []).append(instruction.text)
    return [
        instruction_hits[position].message._replace(text=" ".join(texts))
        for position, texts in texts_by_position.items()
    ]


def _find_disputed_instructions(instruction_hits: Sequence[InstructionHit]) -> set[tuple[int, int]]:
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


def build_instructions_section(instructions: Sequence[MessageRow], utc_offset_min: int = 0) -> ListSection:
    """Return the section of standing instructions, oldest first: each is its message, with only the text of the instruction."""
    return ListSection(
        name="wishes",
        heading=INSTRUCTIONS_HEADING,
        rows=instructions,
        by_priority=instructions[::-1],
        format_prefix=partial(format_memory_prefix, utc_offset_min=utc_offset_min),
        get_id=attrgetter("message_id"),
        build_item=build_message_item,
        has_whole_texts=False,
    )
