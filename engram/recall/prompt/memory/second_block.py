"""What a question adds to a first block: passages, secrets that it asks for, and what may not be guessed. Pure."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import reduce
from itertools import chain

from msgspec.structs import replace

from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageKey, MessageRow, message_key
from engram.recall.context.layout.memory_block import SHARED_FACTS_NOTICE, MemoryBlock, build_memory_block
from engram.recall.context.layout.render import join_sections
from engram.recall.context.layout.response_items import ContextPiece
from engram.recall.context.layout.sections import ListSection
from engram.recall.context.layout.token_costs import TokenCosts
from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.packing.packing import (
    PLACEHOLDER_TOKENS,
    PackedContext,
    order_chronologically,
    render_memories,
)
from engram.recall.context.steps import Recalled
from engram.recall.hits.search_types import SearchHit
from engram.recall.prompt.memory.first_block import FirstBlock, Lines, identify_piece
from engram.recall.text.masking import MASK


def add_reports(recalled: Recalled, whole: Recalled) -> Recalled:
    """Return what was found for the question, with what was withheld or unreadable in the `whole` memory."""
    candidates = recalled.candidates
    known = {message_key(hit.message) for hit in (*_list_found(candidates), *candidates.withheld)}
    withheld = {message_key(hit.message): hit for hit in whole.candidates.withheld}
    candidates = replace(
        candidates,
        withheld=[*candidates.withheld, *(hit for key, hit in withheld.items() if key not in known)],
        unrelated=[hit for hit in candidates.unrelated if message_key(hit.message) not in withheld],
    )
    degraded = recalled.result.degraded or whole.result.degraded
    return recalled._replace(candidates=candidates, result=recalled.result._replace(degraded=degraded))


def list_shown(parts: Iterable[ContextCandidates], first: FirstBlock) -> list[MessageRow]:
    """Return the messages that a second block must not repeat."""
    fuller = {message_key(hit.message) for each in parts for hit in _list_found(each) if _says_more(hit, first)}
    messages = [hit.message for key, hit in first.lines.hits.items() if key not in fuller]
    return [*messages, *first.covered, *list_whole_wishes(first.lines.sections)]


def subtract_lists(candidates: ContextCandidates, first: FirstBlock) -> ContextCandidates:
    """Of a list that the first block has, keep only the rows that the question has brought."""
    sections: list[ListSection] = []
    for section in candidates.sections:
        rows = [row for row in section.rows if identify_piece(section, row) not in first.offered]
        if len(rows) == len(section.rows):
            sections.append(section)
        elif rows:
            sections.append(replace(section, rows=rows, by_priority=rows))
    return replace(candidates, sections=sections)


def merge_blocks(
    own: PackedContext, shared: PackedContext, candidates: ContextCandidates, tokens: TokenCounter
) -> PackedContext:
    """Return one block with the user's lines and the shared ones."""
    lines = _get_lines(own).join(_get_lines(shared))
    notices = [*own.block.notices, *shared.block.notices]
    if any(each.section == "core" for each in shared.omitted):
        notices.append(SHARED_FACTS_NOTICE)
    omitted = [*own.omitted, *(each for each in shared.omitted if each.message_key is None or _is_shared(each.piece))]
    block = own.block
    if shared.block.text:
        block = _build_block(lines, list(dict.fromkeys(notices)), candidates, tokens)
    return _describe(replace(own, block=block, omitted=omitted), lines, block.tokens, candidates, tokens)


def join_blocks(
    first: FirstBlock, second: PackedContext, parts: Sequence[ContextCandidates], tokens: TokenCounter
) -> PackedContext:
    """Return both as one context, for the response. Its `block` is the second, with the news."""
    block = second.block
    if any(first.news):
        block = _build_block(first.news.join(_get_lines(second)), block.notices, parts[0], tokens)
    hits = reduce(_mark_matches, parts, first.lines.hits)
    lines = first.lines._replace(hits=hits).join(_get_lines(second))
    omitted = [each for each in second.omitted if each.section != "memories" or each.message_key not in lines.hits]
    joined = replace(second, block=block, omitted=omitted, whole_memory=hits.keys())
    return _describe(joined, lines, first.block.tokens + block.tokens, parts[0], tokens)


def list_whole_wishes(sections: Iterable[ListSection]) -> Iterator[MessageRow]:
    """Yield the messages that the standing instructions show whole."""
    for section in sections:
        keys = section.find_whole_messages(section.rows)
        yield from (row for row in section.rows if isinstance(row, MessageRow) and message_key(row) in keys)


def _is_shared(piece: ContextPiece) -> bool:
    return isinstance(piece, MessageRow) and piece.shared_by is not None


def _get_lines(packed: PackedContext) -> Lines:
    return Lines(packed.sections, {message_key(hit.message): hit for hit in packed.memories})


def _build_block(
    lines: Lines, notices: Sequence[str], candidates: ContextCandidates, tokens: TokenCounter
) -> MemoryBlock:
    return build_memory_block(lines.sections, lines.render_memories(candidates), TokenCosts(tokens), notices)


def _describe(
    packed: PackedContext, lines: Lines, block_tokens: int, candidates: ContextCandidates, tokens: TokenCounter
) -> PackedContext:
    """Return the context with these lines, whose blocks cost `block_tokens`."""
    memories = list(order_chronologically(lines.hits, candidates.time_zone))
    texts = [*(section.text_section for section in lines.sections), render_memories(memories, candidates)]
    section_tokens = TokenCosts(tokens).count_sections(texts)
    total_tokens = block_tokens and block_tokens + PLACEHOLDER_TOKENS
    return replace(
        packed,
        background=join_sections(section.text for section in texts),
        sections=lines.sections,
        memories=memories,
        tokens=total_tokens,
        section_tokens=[*section_tokens, total_tokens - sum(section_tokens)],
    )


def _list_found(candidates: ContextCandidates) -> Iterator[SearchHit]:
    repeats = (each.hits or () for each in candidates.repeats.values())
    return chain(candidates.hits, candidates.reserve, *candidates.carried, *candidates.companions.values(), *repeats)


def _says_more(hit: SearchHit, first: FirstBlock) -> bool:
    """Return whether the question gets more of a message than the first block has, such as its secret."""
    stable = first.lines.hits.get(message_key(hit.message))
    if stable is None or stable.message.text == hit.message.text:
        return False
    return bool(stable.left_out_tokens) or hit.message.text.count(MASK) < stable.message.text.count(MASK)


def _mark_matches(
    hits: Mapping[MessageKey, SearchHit], candidates: ContextCandidates
) -> Mapping[MessageKey, SearchHit]:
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
