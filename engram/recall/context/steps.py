"""The steps that a context and a prompt share: load the sources, recall, and build the response."""

from collections.abc import Awaitable, Callable, Collection, Sequence
from contextlib import AbstractContextManager
from functools import partial, reduce
from itertools import chain
from typing import Final, NamedTuple

from msgspec.structs import replace

from engram.inference.pretrained.sentence_model import describe_model
from engram.inference.tokens import TokenCounter
from engram.observability import tracing
from engram.projections.primary.recall_rows import is_indexed
from engram.projections.primary.rows import MessageKey, message_key
from engram.projections.primary.wide_scope import WideScope
from engram.recall.context.admission.evidence import Evidence
from engram.recall.context.admission.stage import Admission
from engram.recall.context.assembly import admit_candidates
from engram.recall.context.evidence_reader import read_evidence
from engram.recall.context.fault_isolation import skip_faulty_messages
from engram.recall.context.inputs import ContextInputs, ContextReads, ContextSources, SourceLoader
from engram.recall.context.kinds.facts import read_facts_section
from engram.recall.context.kinds.files import FilesSection, read_files_section
from engram.recall.context.kinds.instructions import Instructions, read_instructions
from engram.recall.context.kinds.knowledge import read_knowledge_section
from engram.recall.context.kinds.profile import NO_PROFILE, Profile, read_profile
from engram.recall.context.kinds.summaries import read_summaries_section
from engram.recall.context.layout.sections import ListSection
from engram.recall.context.message_recall import MessageSearcher, choose_recall
from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.packing.packing import PackedContext
from engram.recall.context.packing.response import (
    CandidateExplained,
    Context,
    ContextExplained,
    MessagesWithoutText,
    add_excerpts,
    build_context_response,
    explain_candidates,
)
from engram.recall.context.request import ContextRequest
from engram.recall.context.selection.query import ContextQuery, build_context_query
from engram.recall.context.threads import run_on_messages
from engram.recall.context.without_text import read_messages_without_text
from engram.recall.hits.search_types import PleaHit, SearchHit, SearchResult
from engram.recall.ranking.candidates import Selection
from engram.recall.ranking.explanation import add_scopes
from engram.recall.text.small_talk import resembles_small_talk
from engram.recall.text.text_cache import TEXT_CACHES, TextScope, enter_text_scope
from engram.util.clock import Clock

SECTION_READERS: Final[Sequence[Callable[[ContextReads, ContextInputs], Awaitable[ListSection]]]] = (
    read_facts_section,
    read_knowledge_section,
    read_summaries_section,
)
"""The kinds of memory that need no search. Files do, and the profile and standing instructions depend on which messages are recalled."""

EMPTY_SEARCH_RESULT: Final = SearchResult([], degraded=False)

STAND_IN_QUERY: Final = "What do you know about me?"
"""For a question that cannot be analysed: what it finds is a better guess than nothing."""


class _StageTimer:
    """Records how long each stage took."""

    def __init__(self, clock: Clock) -> None:
        self.took_ms: dict[str, float] = {}
        self._clock = clock
        self._began_s = clock.monotonic_s()

    def end_stage(self, stage: str) -> None:
        now_s = self._clock.monotonic_s()
        self.took_ms[stage] = round(self.took_ms.get(stage, 0.0) + 1000 * (now_s - self._began_s), 3)
        tracing.record_stage(stage, now_s - self._began_s)
        self._began_s = self._clock.monotonic_s()  # only now, or in a trace the stages could overlap


class Recalled(NamedTuple):
    """What was found for a question."""

    inputs: ContextInputs
    candidates: ContextCandidates
    result: SearchResult
    files: FilesSection
    notes: Profile
    instructions: Instructions
    without_text: MessagesWithoutText | None = None
    """It is read only for `explain`."""

    @property
    def outside_count(self) -> int:
        """How many messages were searched besides the conversation."""
        sources = self.inputs.sources
        if sources.shared:
            return self.result.message_count
        stored = [
            message for message in (*sources.opening, *sources.recent) if is_indexed(message) and message.ordinal >= 0
        ]
        return max(self.result.message_count - len(stored), 0)


class ContextSteps:
    """The steps of one request. Sessions that its `loader` may not see are treated as nonexistent."""

    def __init__(
        self, loader: SourceLoader, searcher: MessageSearcher, tokens: TokenCounter, clock: Clock, *, mask_codes: bool
    ) -> None:
        self.loader = loader
        self.mask_codes = mask_codes
        self.searcher = searcher
        self.tokens = tokens
        self._reads = loader.reads
        self.log_index = loader.reads.applied_index
        self._erasure_count = TEXT_CACHES.erasure_count
        self._clock = clock
        self._timer = _StageTimer(clock)

    async def recall(
        self, inputs: ContextInputs, result: SearchResult | None = None, pleas: Sequence[PleaHit] = ()
    ) -> Recalled:
        """Return all that may be shown for the request's query, or for the last message of the user.

        With a `result`, the caller has chosen the messages. `pleas` are those of a user whose sessions are not searched.
        """
        sections = [await read_section(self._reads, inputs) for read_section in SECTION_READERS]
        notes = await self.read_notes(inputs)
        self._timer.end_stage("read")
        if result is None:
            result = await self.search(inputs, notes)
        if pleas:
            result = result._replace(standing=result.standing._replace(pleas=pleas))
        files = await read_files_section(self.searcher, inputs)
        self._timer.end_stage("search")
        recalled = await skip_faulty_messages(partial(self._admit, inputs, sections, files, notes), result)
        if not inputs.request.explain:
            return recalled
        return recalled._replace(without_text=await read_messages_without_text(self._reads, inputs.sources))

    async def read_notes(self, inputs: ContextInputs) -> Profile:
        """Return them if they are shown, or if guesses need them for admission."""
        owner = inputs.sources.note_owner
        if owner is None or not (inputs.request.include_profile or inputs.request.guess_tokens):
            return NO_PROFILE
        return await read_profile(self._reads, owner, self.loader.reach, inputs.sources.asking)

    async def _admit(
        self,
        inputs: ContextInputs,
        sections: Sequence[ListSection],
        files: FilesSection,
        notes: Profile,
        result: SearchResult,
    ) -> Recalled:
        with self.enter_text_scope(inputs, notes):
            instructions = await read_instructions(self._reads, inputs, result, choose_profile(inputs.request, notes))
            sections = [*sections, *files.sections, instructions.section]
            evidence = await self._read_evidence(inputs, result, instructions, notes)
            admission = Admission(evidence, inputs.count_tokens)
            candidates = await _run_admission(inputs, sections, result.selection, notes, admission)
        if admission.has_failed:
            result = result._replace(degraded=True)
        return Recalled(inputs, candidates, result, files, notes, instructions)

    def enter_text_scope(self, inputs: ContextInputs, notes: Profile) -> AbstractContextManager[None]:
        """Tell the caches of texts which sessions these are from.

        A query in the request may be stored anywhere later, and a wide scope does not list its sessions.
        """
        sources = inputs.sources
        is_known = (
            sources.session is not None and inputs.request.query is None and not isinstance(sources.scope, WideScope)
        )
        session_keys = list_source_sessions(sources, notes) if is_known else None
        return enter_text_scope(TextScope(session_keys, self._erasure_count))

    async def _read_evidence(
        self, inputs: ContextInputs, result: SearchResult, instructions: Instructions, notes: Profile
    ) -> Evidence:
        return await read_evidence(
            self._reads,
            inputs,
            result,
            instructions,
            notes.messages,
            masks_codes=inputs.request.guess_tokens > 0,
            has_standing_pleas=inputs.request.long_term_top_k is None and not inputs.is_greeting,
            has_remarks=inputs.request.prompt is not None,
        )

    def build_inputs(self, request: ContextRequest, sources: ContextSources) -> ContextInputs:
        """Return the sources with the question, and with how many guesses it gets."""
        now_ms = self._clock.now_ms() if request.now_ms is None else request.now_ms
        known = {(str(request.conversation), message.message_id) for message in sources.previous_turns}
        request = request._replace(without=request.without._replace(messages=request.without.messages | known))
        question = _build_question(request, sources, now_ms)
        if request.guess_tokens and question is not None and resembles_small_talk(question.own_text):
            question = None
        takes_guesses = request.guess_tokens and question and question.takes_guesses
        guess_tokens = request.guess_tokens if takes_guesses else 0
        horizon = self.log_index if request.guess_tokens else 0
        return ContextInputs(
            request, sources, question, now_ms, self.tokens.count, guess_tokens, horizon, mask_codes=self.mask_codes
        )

    async def search(self, inputs: ContextInputs, notes: Profile) -> SearchResult:
        """Return the messages that are proposed for the question."""
        if not inputs.sources.scope or inputs.request.max_tokens <= 0 or inputs.request.query_source == "nothing":
            return EMPTY_SEARCH_RESULT
        profile = choose_profile(inputs.request, notes)
        return await choose_recall(inputs).search(self.searcher, profile.messages.search_keys, profile.wish_keys)

    async def admit_further(
        self,
        recalled: Recalled,
        inputs: ContextInputs,
        result: SearchResult,
        question: ContextQuery,
        only: Collection[MessageKey] | None = None,
    ) -> Recalled:
        """Return further messages, as far as they may be shown for `question`. Matches besides `only` are mere evidence."""
        with self.enter_text_scope(inputs, recalled.notes):
            return await skip_faulty_messages(partial(self._admit_further, recalled, inputs, question, only), result)

    async def _admit_further(
        self,
        recalled: Recalled,
        inputs: ContextInputs,
        question: ContextQuery,
        only: Collection[MessageKey] | None,
        result: SearchResult,
    ) -> Recalled:
        notes = recalled.notes
        sources = inputs.sources._replace(others_finder=recalled.inputs.sources.others_finder)
        present = inputs._replace(question=question, sources=sources)
        evidence = await self._read_evidence(present, result, recalled.instructions, notes)
        # `recalled` has the pleas for the conversation already.
        admission = Admission(evidence._replace(pleas=evidence.pleas._replace(latest_ms=0)), inputs.count_tokens)
        matches = [hit for hit in result.selection.matches if only is None or message_key(hit.message) in only]
        selection = result.selection._replace(matches=matches)
        candidates = await _run_admission(inputs, (), selection, notes, admission)
        return recalled._replace(inputs=inputs, candidates=replace(candidates, sections=()), result=result)

    def build_response(self, recalled: Recalled, packed: PackedContext, shared: Recalled | None = None) -> Context:
        """Return the response, with an explanation if the request asks for one."""
        self._timer.end_stage("pack")
        request = recalled.inputs.request
        parts = [recalled] if shared is None else [recalled, shared]
        session_id = request.target if isinstance(request.target, str) else ""
        degraded = any(each.result.degraded or each.files.degraded for each in parts)
        context = build_context_response(
            packed, session_id, request.max_tokens, self.log_index, degraded=degraded, context_format=request.format
        )
        if not request.explain:
            return add_excerpts(context, packed, None) if request.with_texts else context
        return replace(add_excerpts(context, packed), explain=self._explain(parts, packed))

    def _explain(self, parts: Sequence[Recalled], packed: PackedContext) -> ContextExplained:
        inputs = parts[0].inputs
        candidates: list[CandidateExplained] = []
        for part in parts:
            is_shared = bool(part.inputs.sources.shared)
            shown = replace(
                packed, memories=[hit for hit in packed.memories if bool(hit.message.shared_by) == is_shared]
            )
            candidates += explain_candidates(
                part.candidates, shown, inputs.request.max_tokens - packed.tokens, self.tokens
            )
        searches = [part.result.explained for part in parts if part.result.explained is not None]
        models = {
            "messages": dict.fromkeys(chain(*(part.result.models for part in parts))),
            "files": dict.fromkeys(chain(*(part.files.models for part in parts))),
        }
        return ContextExplained(
            query=inputs.question and inputs.question.text,
            candidates=candidates,
            search=reduce(add_scopes, searches) if searches else None,
            took_ms=self._timer.took_ms,
            stores=self.loader.short_term.stores,
            vectors={kind: list(map(describe_model, names)) for kind, names in models.items() if names},
            without_text=parts[0].without_text,
        )


async def _run_admission(
    inputs: ContextInputs,
    sections: Sequence[ListSection],
    selection: Selection[SearchHit],
    notes: Profile,
    admission: Admission,
) -> ContextCandidates:
    messages = [*inputs.sources.recent, *(hit.message for hit in selection.list_proposed())]
    admit = partial(admit_candidates, choose_recall(inputs), sections, selection, notes, admission)
    return await run_on_messages(admit, messages)


def _build_question(request: ContextRequest, sources: ContextSources, now_ms: int) -> ContextQuery | None:
    last = sources.task or sources.recent
    match request.query_source:
        case "chat":
            if sources.thread:
                return build_context_query(request.query, last[-1:], sources.thread, now_ms, sources.time_zone)
            before = sources.recent or sources.previous_turns
            return build_context_query(request.query, last, before, now_ms, sources.time_zone)
        case "question":
            own = () if request.query else last[-1:]
            return build_context_query(request.query, own, (), now_ms, sources.time_zone)
        case "stand_in" if request.guess_tokens:
            return build_context_query(STAND_IN_QUERY, (), (), now_ms, sources.time_zone)
        case _:
            return None


def list_source_sessions(sources: ContextSources, notes: Profile) -> frozenset[int]:
    """Return the keys of the sessions whose texts a context may have. Of a wide scope, some are missing."""
    rows = chain(sources.scope, sources.user_sessions, sources.file_sessions, [sources.session, sources.home])
    return frozenset([*(row.session_key for row in rows if row is not None), *notes.session_keys])


def choose_profile(request: ContextRequest, notes: Profile) -> Profile:
    """Return the notes, unless the request has turned them off."""
    return notes if request.include_profile else NO_PROFILE
