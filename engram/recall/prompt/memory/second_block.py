"""What a question adds to a first block: passages, secrets that it asks for, and what may not be guessed. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import chain

from msgspec.structs import replace

from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageKey, MessageRow, message_key
from engram.recall.context.layout.render import join_sections
from engram.recall.context.layout.sections import ListSection, sort_for_display
from engram.recall.context.layout.token_costs import TokenCosts
from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.packing.packing import (
    PLACEHOLDER_TOKENS,
    PackedContext,
    order_chronologically,
    render_memories,
)
from engram.recall.context.steps import Recalled
from engram.recall.prompt.memory.first_block import FirstBlock
from engram.recall.search_types import SearchHit
from engram.recall.text.masking import MASK


def add_reports(recalled: Recalled, first: FirstBlock) -> Recalled:
    """Return what was found for the question, with what the first block has withheld or failed to read."""
    candidates = recalled.candidates
    known = {message_key(hit.message) for hit in (*_list_found(candidates), *candidates.withheld)}
    withheld = {message_key(hit.message): hit for hit in first.recalled.candidates.withheld}
    candidates = replace(
        candidates,
        withheld=[*candidates.withheld, *(hit for key, hit in withheld.items() if key not in known)],
        unrelated=[hit for hit in candidates.unrelated if message_key(hit.message) not in withheld],
    )
    degraded = recalled.result.degraded or first.recalled.result.degraded
    return recalled._replace(candidates=candidates, result=recalled.result._replace(degraded=degraded))


def list_shown(candidates: ContextCandidates, first: FirstBlock) -> list[MessageRow]:
    """Return the messages that a second block must not repeat."""
    fuller = {message_key(hit.message) for hit in _list_found(candidates) if _says_more(hit, first)}
    messages = [hit.message for key, hit in first.hits.items() if key not in fuller]
    return [*messages, *first.covered, *_list_whole_wishes(first)]


def subtract_lists(candidates: ContextCandidates, first: FirstBlock) -> ContextCandidates:
    """Of a list that the first block has, keep only the rows that the question has brought."""
    names = {section.name for section in first.sections}
    offered = {each.name: set(map(each.get_id, each.rows)) for each in first.recalled.candidates.sections}
    sections: list[ListSection] = []
    for section in candidates.sections:
        if section.name not in names:
            sections.append(section)
        elif rows := [row for row in section.rows if section.get_id(row) not in offered[section.name]]:
            sections.append(replace(section, rows=rows, by_priority=rows))
    return replace(candidates, sections=sections)


def join_blocks(
    first: FirstBlock, second: PackedContext, candidates: ContextCandidates, tokens: TokenCounter
) -> PackedContext:
    """Return both as one context, for the response. Its `block` is the second."""
    hits = _mark_matches(first.hits, candidates) | {message_key(hit.message): hit for hit in second.memories}
    memories = list(order_chronologically(hits, candidates.time_zone))
    sections = _join_lists(first.sections, second.sections)
    texts = [*(section.text_section for section in sections), render_memories(memories, candidates)]
    section_tokens = TokenCosts(tokens).count_sections(texts)
    total_tokens = first.block.tokens + second.block.tokens + PLACEHOLDER_TOKENS
    return replace(
        second,
        background=join_sections(section.text for section in texts),
        sections=sections,
        memories=memories,
        tokens=total_tokens,
        section_tokens=[*section_tokens, total_tokens - sum(section_tokens)],
        omitted=[each for each in second.omitted if each.section != "memories" or each.message_key not in hits],
    )


def _list_found(candidates: ContextCandidates) -> Iterator[SearchHit]:
    repeats = (each.hits or () for each in candidates.repeats.values())
    return chain(candidates.hits, candidates.reserve, *candidates.carried, *candidates.companions.values(), *repeats)


def _says_more(hit: SearchHit, first: FirstBlock) -> bool:
    """Return whether the question gets more of a message than the first block has, such as its secret."""
    stable = first.hits.get(message_key(hit.message))
    if stable is None or stable.message.text == hit.message.text:
        return False
    return bool(stable.left_out_tokens) or hit.message.text.count(MASK) < stable.message.text.count(MASK)


def _list_whole_wishes(first: FirstBlock) -> Iterator[MessageRow]:
    for section in first.sections:
        keys = section.find_whole_messages(section.rows)
        yield from (row for row in section.rows if isinstance(row, MessageRow) and message_key(row) in keys)


def _join_lists(first: Sequence[ListSection], second: Sequence[ListSection]) -> list[ListSection]:
    sections = {section.name: section for section in first}
    for section in second:
        earlier = sections.setdefault(section.name, section)
        if earlier is not section:
            rows = [*earlier.rows, *section.rows]
            sections[section.name] = replace(
                section, rows=rows, masked_rows=[*earlier.masked_rows, *section.masked_rows]
            )
    return sort_for_display(sections.values())


def _mark_matches(hits: Mapping[MessageKey, SearchHit], candidates: ContextCandidates) -> dict[MessageKey, SearchHit]:
    """Give the lines that match their reasons and scores, so that the response tells them from the guesses."""
    matches = [hit for hit in (*candidates.hits, *candidates.reserve) if message_key(hit.message) in hits]
    if candidates.has_match_limit:
        del matches[candidates.memories_max :]
    else:
        matches += [hit for each in candidates.repeats.values() for hit in each.hits or ()]
    marked = dict(hits)
    for match in reversed(matches):
        key = message_key(match.message)
        if line := hits.get(key):
            marked[key] = replace(match, message=line.message, left_out_tokens=line.left_out_tokens, rules=line.rules)
    return marked
