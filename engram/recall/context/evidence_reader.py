"""Reads what the rules of admission need to know."""

from collections.abc import Mapping, Sequence
from functools import partial

from engram.projections.primary.private_exchanges import list_not_recalled
from engram.projections.primary.rows import MessageKey, message_key
from engram.projections.primary.turns import OrdinalQuery
from engram.recall.context.admission.evidence import Evidence
from engram.recall.context.admission.pleas import Pleas, prepare_pleas
from engram.recall.context.admission.secrets import Secrets
from engram.recall.context.admission.wishes import Wishes
from engram.recall.context.inputs import ContextInputs, ContextReads, ContextSources
from engram.recall.context.kinds.instructions import Instructions
from engram.recall.context.kinds.knowledge import read_ended_sources
from engram.recall.context.kinds.noted_messages import NotedMessages
from engram.recall.context.layout.reply_remarks import read_short_link
from engram.recall.context.selection.exchanges import group_partners
from engram.recall.context.threads import run_on_messages
from engram.recall.hits.search_types import PleaHit, SearchHit, SearchResult
from engram.recall.index.session import IS_PRIVATE
from engram.recall.ranking.scope_rows import IS_LINKED


async def read_evidence(
    reads: ContextReads,
    inputs: ContextInputs,
    result: SearchResult,
    instructions: Instructions,
    noted: NotedMessages,
    *,
    masks_codes: bool,
    has_standing_pleas: bool,
    has_remarks: bool,
) -> Evidence:
    """Return the evidence for the proposals in `result`."""
    sources = inputs.sources
    selection = result.selection
    guessed = [*selection.long_answers, *selection.guesses]
    if guessed:
        guessed += [*selection.repeats, *selection.partners]
    ended_sources = await _read_ended_sources(reads, inputs, guessed)
    ended_wishes: Mapping[MessageKey, int] = noted.ended_wishes if inputs.request.include_profile else {}
    proposed = selection.list_proposed()
    messages = [hit.message for hit in proposed]
    texts = {message_key(message): message.text for message in messages}
    whole = {message_key(hit.message) for hit in selection.long_answers if hit.anchor is None}
    partners = [hit for hit in selection.partners if message_key(hit.message) not in whole]  # a partner is cut
    secrets = Secrets(
        result.standing.secrets,
        proposed,
        inputs.question,
        result.message_count,
        masks_codes=masks_codes,
        by_shape=inputs.mask_codes,
    )
    return Evidence(
        session_key=None if sources.session is None else sources.session.session_key,
        conversation=set(map(message_key, (*sources.task, *sources.recent))),
        is_mere_reply=inputs.question is not None and inputs.question.is_mere_reply,
        without=inputs.request.without,
        private=inputs.request.private,
        of_other_speakers=await _read_other_speakers(reads, inputs, proposed),
        other_prompts=await _read_other_prompts(reads, sources, selection.matches),
        outdated=noted.outdated | ended_sources,
        delicate=noted.delicate,
        secrets=secrets,
        wishes=Wishes(instructions.in_force, instructions.ended, noted.wish_quotes, ended_wishes),
        pleas=_choose_pleas(inputs, result.standing.pleas, secrets, has_standing_pleas=has_standing_pleas),
        partners=await run_on_messages(partial(group_partners, partners, texts), messages),
        shared_users=sources.shared.keys(),
        parents=_find_parents(proposed) if has_remarks else {},
        not_recalled=await _find_in_private_hits(reads, proposed, list_not_recalled),
    )


def _find_parents(proposed: Sequence[SearchHit]) -> dict[MessageKey, SearchHit | None]:
    """A reply to the message right before it needs no remark."""
    links = {message_key(hit.message): read_short_link(hit.message) for hit in proposed if hit.flags & IS_LINKED}
    if not links:
        return {}
    by_id = {(hit.message.session_key, hit.message.message_id): hit for hit in proposed}
    parents = {key: by_id.get((key[0], link)) for key, link in links.items() if link is not None}
    return {key: hit for key, hit in parents.items() if hit is None or hit.message.ordinal != key[1] - 1}


def _choose_pleas(
    inputs: ContextInputs, found: Sequence[PleaHit], secrets: Secrets, *, has_standing_pleas: bool
) -> Pleas:
    request = inputs.request
    if request.turns or not found:
        return Pleas()
    return prepare_pleas(
        [plea for plea in found if request.without.filter_hits([plea.hit])],
        secrets,
        max_tokens=request.max_tokens if has_standing_pleas else 0,
        count_tokens=inputs.count_tokens,
    )


async def _read_ended_sources(reads: ContextReads, inputs: ContextInputs, hits: Sequence[SearchHit]) -> set[MessageKey]:
    """Return the keys of those hits that are the source of a statement which has ended."""
    if not hits:
        return set()
    sessions = (inputs.sources.session, *[hit.session for hit in hits])
    with_records = {row.session_key: row for row in sessions if row is not None and row.record_count}
    ended = await read_ended_sources(reads, inputs, with_records.values())
    return {message_key(hit.message) for hit in hits if (hit.session.session_id, hit.message.message_id) in ended}


async def _read_other_speakers(
    reads: ContextReads, inputs: ContextInputs, hits: Sequence[SearchHit]
) -> set[MessageKey]:
    """Return the keys of what is private to other speakers, in the sessions of the private hits."""
    finder = inputs.sources.others_finder
    if finder is None or inputs.request.private == "never":
        return set()
    return await _find_in_private_hits(reads, hits, finder)


async def _find_in_private_hits(
    reads: ContextReads, hits: Sequence[SearchHit], finder: OrdinalQuery
) -> set[MessageKey]:
    private = sorted((hit for hit in hits if hit.flags & IS_PRIVATE), key=lambda hit: hit.message.ordinal)
    last_hits = {hit.session.session_key: hit for hit in private}
    return {
        (session_key, ordinal)
        for session_key, hit in last_hits.items()
        for ordinal in await reads.find_ordinals(hit.session, hit.message.ordinal + 1, finder)
    }


async def _read_other_prompts(
    reads: ContextReads, sources: ContextSources, hits: Sequence[SearchHit]
) -> set[MessageKey]:
    """Return the keys of the system prompts of the hits' sessions. A session without a prompt may recall its user's."""
    if not sources.opening:
        return set()
    last_ordinals = dict(sorted([message_key(hit.message) for hit in hits if hit.message.role == "system"]))
    last_ordinals.pop(sources.opening[0].session_key, None)
    return {
        message_key(message)
        for session_key, last_ordinal in last_ordinals.items()
        for message in await reads.opening_messages(session_key, last_ordinal + 1)
    }
