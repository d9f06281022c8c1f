"""Reads the result of one look-up, as of the log index of its call."""

import asyncio
import re
from collections.abc import Sequence
from functools import partial
from typing import Final, NamedTuple

from engram.projections.primary.rows import MessageKey, MessageRow, message_key
from engram.projections.primary.speaker_role import speaker_role
from engram.recall.context.admission.stage import Admission
from engram.recall.context.evidence_reader import read_evidence
from engram.recall.context.fault_isolation import skip_faulty_messages
from engram.recall.context.inputs import ContextInputs
from engram.recall.context.kinds.profile import Profile
from engram.recall.context.message_recall import CANDIDATES_MIN, build_search_request
from engram.recall.context.packing.response import build_memory_item
from engram.recall.context.selection.exclusions import NO_EXCLUSIONS
from engram.recall.context.steps import ContextSteps, Recalled, choose_profile
from engram.recall.context.threads import run_packing
from engram.recall.files.selection import PassageQuery
from engram.recall.index.session import HAS_SECRET
from engram.recall.prompt.look_ups.arguments import LookUp, quote
from engram.recall.prompt.look_ups.excerpts import find_end, shorten_hit
from engram.recall.prompt.look_ups.message_lines import NO_ROOM, MessageWriter, describe_part
from engram.recall.prompt.look_ups.page import Page, Result, Shown
from engram.recall.prompt.look_ups.passage_lines import (
    FILE_SPEAKER,
    OwnedPassage,
    asks_only_for_files,
    list_ranked,
    list_unranked,
    write_passages,
)
from engram.recall.prompt.look_ups.selection import Ranking, SearchSelector, select_around
from engram.recall.ranking.candidates import RowSelector, Selection
from engram.recall.search_types import ANY_QUERY, SearchHit, SearchResult
from engram.util.time_zones import to_local_ms

SEARCH_TOKENS: Final = 1_200
LIST_TOKENS: Final = 1_600
READ_SHARE: Final = 2 / 3
"""The sizes of results. That of a message which is read is a share of the chat's budget."""

LINE_TOKENS_MIN: Final = 12
NOTE_TOKENS: Final = 24

_REFERENCE: Final = re.compile(r"\[?(?:[\d: -]{10,17}+#|#)?(?:(\d{1,15}):)?(\d{1,9})\]?")
"""A model may copy all of `[2026-03-20 #41:3]`."""


class LookUpSource(NamedTuple):
    """Where a look-up is made."""

    steps: ContextSteps
    """As of the call."""
    recalled: Recalled
    """What the prompt has found for the user's question."""
    call: MessageRow
    turn_start: int
    """The ordinal of that question."""


async def read_result(look_up: LookUp, source: LookUpSource, shown: Shown, tokens_max: int) -> Result:
    """Return the result, without what is `shown`."""
    prompted = source.recalled.inputs
    # A request with guesses masks codes, and has the standing pleas.
    request = prompted.request._replace(
        recall="broad",
        time_zone=prompted.sources.time_zone,
        long_term_top_k=None,
        similarity_threshold=None,
        without=NO_EXCLUSIONS,
        explain=False,
    )
    sources = await source.steps.loader.load(request)
    recent = [message for message in prompted.sources.recent if message_key(message) in shown.whole]
    inputs = prompted._replace(
        request=request._replace(query_source="nothing"),
        sources=sources._replace(opening=prompted.sources.opening, recent=recent, task=()),
        question=None,
        guess_tokens=request.guess_tokens,
        recall_horizon=source.call.log_index if look_up.query else 0,
    )
    reader = _LookUpReader(look_up, source, inputs, shown, tokens_max)
    if reference := _REFERENCE.fullmatch(look_up.read):
        reader = reader._replace(tokens_max=min(tokens_max, int(request.max_tokens * READ_SHARE)))
        return await reader.read_message((int(reference[1] or source.call.session_key), int(reference[2])))
    is_search = look_up.query and not look_up.brief
    return await reader._replace(tokens_max=min(tokens_max, SEARCH_TOKENS if is_search else LIST_TOKENS)).search()


class _LookUpReader(NamedTuple):
    look_up: LookUp
    source: LookUpSource
    inputs: ContextInputs
    """They have no question, so that admission releases nothing."""
    shown: Shown
    tokens_max: int

    async def search(self) -> Result:
        """Return the result of a search, of a list, or of reading a file."""
        passages, lacks_files = await self._find_passages()
        if self.look_up.read and not (passages or lacks_files):
            return self._reject_reference()
        if asks_only_for_files(self.look_up):
            found, ranking = await self._search(None), None
        else:
            selector = await self._build_selector()
            found = await self._search(selector.select)
            ranking = selector.ranking
        found = found._replace(degraded=found.degraded or lacks_files)
        return await skip_faulty_messages(partial(self._write_search, passages, ranking), found)

    async def read_message(self, key: MessageKey) -> Result:
        """Return a message with its neighbours. One that is withheld looks like one that does not exist."""
        if key[0] not in self.inputs.sources.own_session_keys:
            return self._reject_reference()
        found = await self._search(partial(select_around, key=key))
        return await skip_faulty_messages(partial(self._write_message, key), found)

    async def _find_passages(self) -> tuple[Sequence[OwnedPassage], bool]:
        """Return them, and whether files are missing."""
        look_up, inputs = self.look_up, self.inputs
        sessions = inputs.sources.file_sessions
        is_narrowed = look_up.speaker or look_up.since or look_up.until or look_up.offset or look_up.is_list
        if not sessions or (is_narrowed and not asks_only_for_files(look_up)):
            return (), False
        searcher = self.source.steps.searcher
        if look_up.exact or not look_up.query:
            scope = await searcher.load_files(sessions)
            return await asyncio.to_thread(list_unranked, scope, look_up), scope.degraded
        query = PassageQuery(
            look_up.query,
            inputs.now_ms,
            inputs.request.max_tokens,
            is_filtered=look_up.speaker != FILE_SPEAKER,
            is_broad=True,
            recall_horizon=inputs.recall_horizon,
            local_now_ms=to_local_ms(inputs.now_ms, inputs.sources.time_zone),
        )
        selection = await searcher.select_passages(sessions, query)
        return list_ranked(selection, look_up, has_guesses=self._has_guesses), selection.degraded

    async def _build_selector(self) -> SearchSelector:
        look_up, sources, call = self.look_up, self.inputs.sources, self.source.call
        ignored = {message_key(call), (call.session_key, self.source.turn_start)} & self.shown.whole
        with_exact: Sequence[MessageKey] = ()
        if look_up.exact:
            reads = self.source.steps.loader.reads
            with_exact = await reads.find_messages_with(
                list(sources.own_session_keys), look_up.exact, only_users=look_up.speaker == "user"
            )
            pattern = look_up.pattern
            ignored |= {key for key in self.shown.whole if not pattern.search(self.shown.texts[key])}
        is_part_enough = look_up.is_list or (look_up.brief and not look_up.exact)
        return SearchSelector(
            look_up,
            own_sessions=sources.own_session_keys,
            shown=self.shown.texts.keys() if is_part_enough else self.shown.whole,
            ignored=ignored,
            with_exact=with_exact,
            time_zone=sources.time_zone,
            count=self.tokens_max // LINE_TOKENS_MIN,
            has_guesses=self._has_guesses,
            shows_private=self.inputs.request.private == "always",
        )

    async def _search(self, selector: RowSelector | None) -> SearchResult:
        """Without a selector, it finds only what admission needs. A reranker would make offsets skip messages."""
        profile = self._profile
        request = build_search_request(self.inputs, profile.messages.search_keys, profile.wish_keys)._replace(
            query=self.look_up.query or self.look_up.exact or ANY_QUERY,
            top_k=0 if selector is None else CANDIDATES_MIN,
            selector=selector,
            rerank=False,
        )
        found = await self.source.steps.searcher.search(self.inputs.sources.scope, request)
        # An answer may repeat the secret of its request, however old that is.
        secrets = {message_key(hit.message): hit.message for hit in found.selection.flatten() if hit.flags & HAS_SECRET}
        return found._replace(standing=found.standing._replace(secrets=[*found.standing.secrets, *secrets.values()]))

    async def _write_search(
        self, passages: Sequence[OwnedPassage], ranking: Ranking | None, found: SearchResult
    ) -> Result:
        admission = await self._open_admission(found)

        def write() -> Result:
            page = self._open_page(found)
            write_passages(passages, self.look_up, page, admission, self.inputs.count_tokens)
            if ranking is not None:
                self._open_writer(page, admission).write_ranking(found.selection, ranking)
            return page.render()._replace(degraded=found.degraded)

        return await run_packing(write, _count_tokens(found.selection), len(passages))

    async def _write_message(self, key: MessageKey, found: SearchResult) -> Result:
        target = next((hit for hit in found.selection.matches if message_key(hit.message) == key), None)
        if target is None:
            return self._reject_reference()
        is_of_turn = key[0] == self.source.call.session_key and key[1] >= self.source.turn_start
        if is_of_turn and key not in self.shown.whole and speaker_role(target.message) == "tool":
            return self._write_verbatim(target)
        admission = await self._open_admission(found)

        def write() -> Result:
            page = self._open_page(found)
            if not self._open_writer(page, admission).write_around(target, found.selection):
                return self._reject_reference()
            return page.render()._replace(degraded=found.degraded)

        return await run_packing(write, _count_tokens(found.selection), 0)

    def _write_verbatim(self, hit: SearchHit) -> Result:
        """A tool's result of the turn under way comes as it did before it was shortened: an agent edits by exact text."""
        text, start, count = hit.message.text, self.look_up.offset, self.inputs.count_tokens
        end = find_end(text, start, self.tokens_max - NOTE_TOKENS, count)
        if end == start:
            return self._say(NO_ROOM if start < len(text) else describe_part(text, start, end))
        part = text[start:end]
        hit = shorten_hit(hit, part, count)
        result = self._say(text if part == text else f"{part}\n[{describe_part(text, start, end)}]")
        return result._replace(items=[build_memory_item(hit)], shown=Shown.of_hits([hit]))

    async def _open_admission(self, found: SearchResult) -> Admission:
        steps, recalled, *_ = self.source
        noted = recalled.notes.messages
        evidence = await read_evidence(steps.loader.reads, self.inputs, found, recalled.instructions, noted)
        return Admission(evidence, self.inputs.count_tokens)

    def _open_page(self, found: SearchResult) -> Page:
        steps, recalled, *_ = self.source
        candidates = recalled.candidates
        page = Page(self.tokens_max, self.shown, steps.tokens, candidates.time_zone, candidates.hours_from_ms)
        if found.degraded or found.sessions_left_out:
            page.notes.append("Not all of the memory could be searched.")
        return page

    def _open_writer(self, page: Page, admission: Admission) -> MessageWriter:
        count = self.inputs.count_tokens
        time_zone = self.inputs.sources.time_zone
        annotate = partial(self._profile.messages.annotate, time_zone=time_zone, count_tokens=count)
        return MessageWriter(self.look_up, page, admission, annotate, count)

    def _reject_reference(self) -> Result:
        reference = quote(self.look_up.read)
        return self._say(f"There is no text at {reference}. Copy a line's reference, or leave read empty and search.")

    def _say(self, text: str) -> Result:
        return Result(text, self.inputs.count_tokens(text))

    @property
    def _has_guesses(self) -> bool:
        return self.source.recalled.inputs.request.recall != "strict"

    @property
    def _profile(self) -> Profile:
        return choose_profile(self.inputs.request, self.source.recalled.notes)


def _count_tokens(selection: Selection[SearchHit]) -> int:
    return sum([hit.message.tokens for hit in selection.flatten()])
