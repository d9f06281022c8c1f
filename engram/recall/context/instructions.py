"""The user's standing instructions, taken from a search result. Pure."""

from collections.abc import Sequence
from functools import partial
from operator import attrgetter

from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker import user_speaks
from engram.recall.context.items import message_item
from engram.recall.context.render import WISHES_HEADING, memory_prefix
from engram.recall.context.sections import ListSection
from engram.recall.search_types import Hit, InstructionHit, SearchResult
from engram.recall.text.instructions import SaidText, is_request, standing
from engram.recall.text.small_talk import is_remark


def without_wishes(found: SearchResult, wishes: Sequence[MessageRow]) -> list[Hit]:
    """Return the hits without those that the instructions section shows whole, and without revoked instructions."""
    whole = {(wish.session_key, wish.ordinal): wish.text for wish in wishes}
    doubtful = _doubtful(found.wished)
    said = {key: whole.get(key) for each in found.wished if each.is_wish and (key := each.message[:2]) not in doubtful}
    return (
        [hit for hit in found.hits if said.get(hit.message[:2], "") not in (None, hit.message.text)]
        if said
        else found.hits
    )


def wishes_of(wished: Sequence[InstructionHit]) -> Sequence[MessageRow]:
    """Return the messages whose instructions are still in force, each with its text reduced to these instructions."""
    said = [SaidText(each.message.text, place) for place, each in enumerate(wished) if user_speaks(each.message)]
    doubtful = _doubtful(wished)
    held: dict[int, list[str]] = {}
    for wish in standing(said):
        if wished[wish.place].is_wish and wished[wish.place].message[:2] not in doubtful:
            held.setdefault(wish.place, []).append(wish.text)
    return [wished[place].message._replace(text=" ".join(texts)) for place, texts in held.items()]


def _doubtful(wished: Sequence[InstructionHit]) -> set[tuple[int, int]]:
    """Return the session keys and ordinals of the messages whose answer the user commented on: "that got old fast".

    Without a model, a complaint cannot be told from praise. Such an instruction remains an ordinary memory.
    """
    return {
        (message.session_key, message.ordinal - 2)
        for _, message, is_wish in wished
        if not is_wish and user_speaks(message) and is_remark(message.text) and not is_request(message.text.lower())
    }


def standing_wishes(wishes: Sequence[MessageRow], ahead_min: int = 0) -> ListSection:
    """Return the section of standing instructions, oldest first: each is its message, with only the text of the instruction."""
    return ListSection(
        name="wishes",
        heading=WISHES_HEADING,
        rows=wishes,
        by_worth=wishes[::-1],
        prefix=partial(memory_prefix, ahead_min=ahead_min),
        id_of=attrgetter("message_id"),
        item=message_item,
        is_whole=False,
    )
