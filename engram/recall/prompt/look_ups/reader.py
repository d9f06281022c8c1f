"""Reads the result of one look-up, as of the log index of its call."""

import asyncio
import re
import sys
from datetime import date
from functools import partial
from typing import Final, NamedTuple

from engram.projections.primary.rows import MessageKey, MessageRow, message_key
from engram.projections.primary.speaker_role import speaker_role
from engram.recall.context.admission.stage import Admission
from engram.recall.context.evidence_reader import read_evidence
from engram.recall.context.fault_isolation import skip_faulty_messages
from engram.recall.context.inputs import ContextInputs
from engram.recall.context.kinds.profile import Profile
from engram.recall.context.layout.render import find_hours_start, format_date
from engram.recall.context.message_recall import CANDIDATES_MIN, build_search_request
from engram.recall.context.packing.response import build_memory_item
from engram.recall.context.selection.exclusions import NO_EXCLUSIONS
from engram.recall.context.steps import ContextSteps, Recalled, choose_profile, list_source_sessions
from engram.recall.context.threads import run_packing
from engram.recall.files.selection import PassageQuery
from engram.recall.hits.search_types import ANY_QUERY, SearchHit, SearchResult
from engram.recall.index.session import HAS_SECRET
from engram.recall.prompt.look_ups import notes
from engram.recall.prompt.look_ups.arguments import ANY_SPEAKER, LookUp
from engram.recall.prompt.look_ups.excerpts import find_end, shorten_hit
from engram.recall.prompt.look_ups.message_lines import MessageWriter
from engram.recall.prompt.look_ups.page import SHARED_NOTE, Counts, Page, Result, Shown
from engram.recall.prompt.look_ups.passage_lines import (
    FoundPassages,
    PassageWriter,
    find_days,
    list_ranked,
    list_unranked,
)
from engram.recall.prompt.look_ups.search_result import Findings, write_search
from engram.recall.prompt.look_ups.selection import SearchSelector, select_around
from engram.recall.ranking.candidates import RowSelector, Selection
from engram.util.time_zones import get_region, to_local_ms

SEARCH_TOKENS: Final = 1_200
LIST_TOKENS: Final = 1_600
READ_SHARE: Final = 2 / 3
"""The sizes of results. That of a message or a chat which is read is a share of the prompt's budget."""

NOTE_TOKENS: Final = 24

_EVER_MS: Final = -sys.maxsize

_MESSAGE_REFERENCE: Final = re.compile(r"\[?(?:[\d: -]{10,17}+#|#)?(?:(\d{1,15}):)?(\d{1,15})\]?")
"""A model may copy all of `[2026-03-20 #41:3]`."""

_CHAT_REFERENCE: Final = re.compile(r"\[?#?(\d{1,15}):\*?\]?")


class LookUpSource(NamedTuple):
    """Where a look-up is made."""

    steps: ContextSteps
    """As of the call."""
    recalled: Recalled
    """What the prompt has found for the user's question."""
    call: MessageRow | None = None
    """None: it is made by itself."""
    turn_start: int = 0
    """The ordinal of that question."""
    limit: int | None = None
    """Of matches and guesses together."""


def choose_size(look_up: LookUp, budget: int) -> int:
    """Return how many tokens a result may have in a prompt with this budget."""
    if _MESSAGE_REFERENCE.fullmatch(look_up.read) or _CHAT_REFERENCE.fullmatch(look_up.read):
        return int(budget * READ_SHARE)
    return SEARCH_TOKENS if look_up.query and not look_up.brief else LIST_TOKENS


async def read_result(look_up: LookUp, source: LookUpSource, shown: Shown, tokens_max: int) -> Result:
    """Return the result, without what is `shown`."""
    inputs = await _load_inputs(source, shown)
    result = await _LookUpReader(look_up, source, inputs, shown, tokens_max).read()
    return result._replace(session_keys=list_source_sessions(inputs.sources, source.recalled.notes))


async def _load_inputs(source: LookUpSource, shown: Shown) -> ContextInputs:
    """Return those of the prompt as of the call, and without its question, so that admission releases nothing."""
    prompted = source.recalled.inputs
    loader = source.steps.loader
    shared = await loader.load_shared(prompted.request, prompted.sources)
    if source.call is None:
        return prompted._replace(sources=prompted.sources.add_shared(shared))
    request = prompted.request._replace(time_zone=prompted.sources.time_zone, without=NO_EXCLUSIONS)
    sources = (await loader.load(request)).add_shared(shared)
    recent = [message for message in prompted.sources.recent if message_key(message) in shown.whole]
    sources = sources._replace(
        opening=prompted.sources.opening, recent=recent, task=(), others_finder=prompted.sources.others_finder
    )
    return prompted._replace(request=request, sources=sources, question=None)


class _LookUpReader(NamedTuple):
    look_up: LookUp
    source: LookUpSource
    inputs: ContextInputs
    shown: Shown
    tokens_max: int

    async def read(self) -> Result:
        """Return the result. A bare number is a message of the call's chat if that has so many, and else a chat."""
        if chat := _CHAT_REFERENCE.fullmatch(self.look_up.read):
            return await self._read_chat(int(chat[1]))
        reference = _MESSAGE_REFERENCE.fullmatch(self.look_up.read)
        if reference is None:
            return await self._read_search()
        number, call = int(reference[2]), self.source.call
        if reference[1]:
            return await self._read_message((int(reference[1]), number))
        if call is not None and number <= call.ordinal:
            return await self._read_message((call.session_key, number))
        return await self._read_chat(number)

    async def _read_search(self) -> Result:
        """Return the result of a search, of a list, or of reading a file."""
        passages = await self._find_passages() if self._searches_files else None
        lacks_files = passages is not None and passages.degraded
        if self.look_up.read and not (lacks_files or (passages and passages.matches)):
            return self._reject_reference()
        findings = Findings(
            Selection(), passages, is_standalone=self.source.call is None, has_shared=bool(self.inputs.sources.shared)
        )
        if self.look_up.is_only_for_files:
            found = await self._search(None)
        else:
            selector = await self._build_selector()
            found = await self._search(selector.select)
            findings = findings._replace(outline=selector.outline)
        found = found._replace(degraded=found.degraded or lacks_files)
        return await skip_faulty_messages(partial(self._write_search, findings), found)

    async def _read_chat(self, session_key: int) -> Result:
        """Return a page of a chat. One that is withheld looks like one that does not exist."""
        if session_key not in self.inputs.sources.readable_session_keys:
            return self._reject_reference()
        listing = LookUp(speaker=ANY_SPEAKER, offset=self.look_up.offset, chat=session_key)
        result = await self._replace(look_up=listing).read()
        return self._reject_reference() if result.counts.messages == 0 and not result.degraded else result

    async def _read_message(self, key: MessageKey) -> Result:
        """Return a message with its neighbours. One that is withheld looks like one that does not exist."""
        if key[0] not in self.inputs.sources.readable_session_keys:
            return self._reject_reference()
        found = await self._search(partial(select_around, key=key))
        return await skip_faulty_messages(partial(self._write_message, key), found)

    async def _find_passages(self) -> FoundPassages:
        look_up, inputs = self.look_up, self.inputs
        sessions = inputs.sources.file_sessions
        searcher = self.source.steps.searcher
        if not look_up.is_ranked:
            return await asyncio.to_thread(list_unranked, await searcher.load_files(sessions), look_up)
        query = PassageQuery(
            look_up.query,
            inputs.now_ms,
            max_tokens=sys.maxsize,
            is_broad=True,
            recall_horizon=self._recall_horizon,
            local_now_ms=to_local_ms(inputs.now_ms, inputs.sources.time_zone),
            region=get_region(inputs.sources.time_zone),
            days=find_days(look_up),
        )
        return list_ranked(await searcher.select_passages(sessions, query), look_up, has_guesses=self._has_guesses)

    async def _build_selector(self) -> SearchSelector:
        look_up, sources, call = self.look_up, self.inputs.sources, self.source.call
        ignored: set[MessageKey] = set()
        if call is not None:
            ignored = {message_key(call), (call.session_key, self.source.turn_start)} & self.shown.whole
        with_exact: list[MessageKey] = []
        if look_up.exact:
            with_exact += await self.source.steps.loader.reads.find_messages_with(
                sources.readable_session_keys, look_up.exact, only_users=look_up.speaker == "user"
            )
        return SearchSelector(
            look_up,
            own_sessions=sources.own_session_keys,
            ignored=ignored,
            with_exact=with_exact,
            time_zone=sources.time_zone,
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
            explain=False,
            builtin_keys_only=False,
            recall_horizon=self._recall_horizon,
        )
        found = await self.source.steps.searcher.search(self.inputs.sources.scope, request)
        # An answer may repeat the secret of its request, however old that is.
        secrets = {message_key(hit.message): hit.message for hit in found.selection.flatten() if hit.flags & HAS_SECRET}
        return found._replace(standing=found.standing._replace(secrets=[*found.standing.secrets, *secrets.values()]))

    async def _write_search(self, findings: Findings, found: SearchResult) -> Result:
        findings = findings._replace(messages=found.selection, limits=self._list_limits(found))
        admission = await self._open_admission(found)

        def write() -> Result:
            page = self._open_page()
            passages = PassageWriter(self.look_up, page, admission, self.inputs)
            return write_search(self.look_up, findings, page, self._open_writer(page, admission), passages)

        passage_count = 0 if findings.passages is None else len(findings.passages.matches)
        result = await run_packing(write, _count_tokens(found.selection), len(found.selection.matches) + passage_count)
        return result._replace(degraded=found.degraded)

    async def _write_message(self, key: MessageKey, found: SearchResult) -> Result:
        target = next((hit for hit in found.selection.matches if message_key(hit.message) == key), None)
        if target is None:
            return self._reject_reference()
        if self._is_of_turn(key) and key not in self.shown.whole and speaker_role(target.message) == "tool":
            return self._write_verbatim(target)
        admission = await self._open_admission(found)

        def write() -> Result:
            page = self._open_page()
            if not self._open_writer(page, admission).write_around(target, found.selection.matches):
                return self._reject_reference()
            if found.degraded:
                page.notes.append(notes.INCOMPLETE)
            return page.render()._replace(degraded=found.degraded, counts=Counts(messages=1))

        return await run_packing(write, _count_tokens(found.selection), 0)

    def _write_verbatim(self, hit: SearchHit) -> Result:
        """A tool's result of the turn under way comes as it did before it was shortened: an agent edits by exact text."""
        text, start, count = hit.message.text, self.look_up.offset, self.inputs.count_tokens
        end = find_end(text, start, self.tokens_max - NOTE_TOKENS, count)
        if end == start:
            return self._say(notes.NO_ROOM if start < len(text) else notes.describe_part(text, start, end))
        part = text[start:end]
        hit = shorten_hit(hit, part, count)
        result = self._say(text if part == text else f"{part}\n[{notes.describe_part(text, start, end)}]")
        return result._replace(items=[build_memory_item(hit)], shown=Shown.of_hits([hit]))

    async def _open_admission(self, found: SearchResult) -> Admission:
        recalled = self.source.recalled
        evidence = await read_evidence(
            self.source.steps.loader.reads,
            self.inputs,
            found,
            recalled.instructions._replace(in_force={}),  # a result has no section for them, and must count them
            recalled.notes.messages,
            masks_codes=True,
            has_standing_pleas=True,
            has_remarks=True,
        )
        return Admission(evidence, self.inputs.count_tokens)

    def _open_page(self) -> Page:
        time_zone = self.inputs.sources.time_zone
        hours_from_ms = None
        if self.look_up.has_hours(date.fromisoformat(format_date(self.inputs.now_ms, time_zone))):
            hours_from_ms = _EVER_MS
        elif self.inputs.request.include_date:
            hours_from_ms = find_hours_start(self.inputs.now_ms, time_zone)
        page = Page(self.tokens_max, self.shown, self.source.steps.tokens, time_zone, hours_from_ms, self.source.limit)
        if self.inputs.sources.shared:
            page.reserve(SHARED_NOTE)
        return page

    def _open_writer(self, page: Page, admission: Admission) -> MessageWriter:
        count = self.inputs.count_tokens
        time_zone = self.inputs.sources.time_zone
        annotate = partial(self._profile.messages.annotate, time_zone=time_zone, count_tokens=count)
        return MessageWriter(self.look_up, page, admission, annotate, count)

    def _list_limits(self, found: SearchResult) -> list[str]:
        limits = []
        if found.degraded or found.sessions_left_out:
            limits.append(notes.INCOMPLETE)
        is_first_page = not (self.look_up.offset or self.look_up.chat)
        if is_first_page and self.inputs.sources.file_sessions and not self._searches_files:
            limits.append(notes.FILES_NOT_SEARCHED)
        return limits

    def _is_of_turn(self, key: MessageKey) -> bool:
        call = self.source.call
        return call is not None and key[0] == call.session_key and key[1] >= self.source.turn_start

    def _reject_reference(self) -> Result:
        return self._say(notes.describe_missing(self.look_up.read))

    def _say(self, text: str) -> Result:
        return Result(text, self.inputs.count_tokens(text))

    @property
    def _searches_files(self) -> bool:
        """Beside messages, only the first page has passages, and a list only those of its days."""
        look_up = self.look_up
        if not self.inputs.sources.file_sessions:
            return False
        if look_up.is_only_for_files:
            return True
        if look_up.speaker not in {"", ANY_SPEAKER} or look_up.offset:
            return False
        return look_up.has_days or not look_up.is_list

    @property
    def _recall_horizon(self) -> int:
        return self.source.steps.log_index if self.look_up.query else 0

    @property
    def _has_guesses(self) -> bool:
        return self.inputs.request.recall != "strict"

    @property
    def _profile(self) -> Profile:
        return choose_profile(self.inputs.request, self.source.recalled.notes)


def _count_tokens(selection: Selection[SearchHit]) -> int:
    return sum([hit.message.tokens for hit in selection.flatten()])
