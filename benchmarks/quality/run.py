"""One run of a quality benchmark: write each conversation, ask its questions, keep what was found.

The questions of one conversation are asked one after another in the same session: reads change nothing.
"""

import argparse
import itertools
import time
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from functools import partial
from typing import NamedTuple, cast

from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn, TimeRemainingColumn

from benchmarks.quality import contexts
from benchmarks.quality.client import Hit, MemoryClient, Message
from benchmarks.quality.data import BenchmarkQuestion, Haystack, Turn
from benchmarks.quality.learning import Learner
from benchmarks.quality.results import (
    ITEMS_MAX,
    ContextResult,
    Evidence,
    MethodRanking,
    QaResult,
    RankedHit,
    ResultsFile,
    RetrievalResult,
    score_ranking,
)
from benchmarks.recall.datasets import DatasetMessage
from benchmarks.recall.datasets import Question as Plain
from benchmarks.recall.search_quality import PlainBm25, PlainDense, SearchMethod
from engram.events import Role
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.chat import ChatError

type Answerer = Callable[[BenchmarkQuestion, str], str]
"""Returns the answer to a question from its context, or raises a ChatError."""

BASELINES: Mapping[str, Callable[[Sequence[DatasetMessage], BuiltinEmbedder], SearchMethod]] = {
    "plain BM25": PlainBm25,
    "plain vectors": PlainDense,
}

WARM_UP_CHARACTERS = 100
"""Length of the warm-up query, the beginning of the first turn: it builds the index, so that this is not part of any measured search."""

LONG_AGO = datetime.fromisoformat("2024-01-01T00:00:00+00:00")
"""The time of turns that have none: the baseline methods ignore it."""


class MessageIdScheme(NamedTuple):
    """The ids of a benchmark's messages, and how long these may be."""

    prefix: str
    """Part of the ids of markers and messages."""
    characters_max: int | None
    """Longer messages are written in parts; None: no limit."""


class IngestedConversation(NamedTuple):
    """A conversation that was written to the server, with the turn position of each message by its id and by its text."""

    session_id: str
    turns: Sequence[Turn]
    positions_by_id: Mapping[str, int]
    positions_by_text: Mapping[str, Sequence[int]]
    parts: Mapping[int, Mapping[str, str]]
    """For the turn at each place: the texts of its messages, by their ids."""
    messages: int
    ingest_s: float
    first_search_ms: float


class BenchmarkRunner:
    """Writes each conversation to the server, and evaluates its questions."""

    def __init__(
        self,
        options: argparse.Namespace,
        memory: MemoryClient,
        ids: MessageIdScheme,
        run_id: str,
        learner: Learner | None = None,
    ) -> None:
        self._options = options
        self._memory = memory
        self._ids = ids
        self._run_id = run_id
        self._learner = learner
        self._console = Console(stderr=True)

    def run_retrieval(self, haystacks: Sequence[Haystack], results_file: ResultsFile[RetrievalResult]) -> None:
        """Search for each question that is not done."""
        embedder = BuiltinEmbedder() if self._options.baselines else None

        def evaluate(conversation: IngestedConversation) -> Callable[[BenchmarkQuestion], RetrievalResult]:
            messages = [
                DatasetMessage(turn.turn_id, cast(Role, turn.role), turn.text, turn.when or LONG_AGO, turn.session)
                for turn in conversation.turns
            ]
            methods = {} if embedder is None else {name: kind(messages, embedder) for name, kind in BASELINES.items()}
            return partial(self._search, conversation, methods)

        self._run_questions(haystacks, results_file, evaluate)

    def run_qa(
        self,
        haystacks: Sequence[Haystack],
        results_file: ResultsFile[QaResult],
        answer: Answerer,
    ) -> None:
        """Have each question that is not done answered."""

        def evaluate(conversation: IngestedConversation) -> Callable[[BenchmarkQuestion], QaResult]:
            return partial(self._answer_question, conversation, answer)

        self._run_questions(haystacks, results_file, evaluate)

    def _run_questions(
        self,
        haystacks: Sequence[Haystack],
        results_file: ResultsFile,  # type: ignore[type-arg]
        prepare: Callable[[IngestedConversation], Callable[[BenchmarkQuestion], object]],
    ) -> None:
        done = results_file.finished_question_ids
        total = sum(len(haystack.questions) for haystack in haystacks)
        done_count = sum(question.question_id in done for haystack in haystacks for question in haystack.questions)
        with create_progress(self._console) as progress:
            task = progress.add_task("asking", total=total, completed=done_count)
            count = itertools.count(done_count + 1)

            def show(description: str) -> None:
                progress.update(task, description=description)

            try:
                if self._learner is not None:
                    self._learner.wait_for_check(show)
                for haystack in haystacks:
                    questions = [question for question in haystack.questions if question.question_id not in done]
                    if not questions:
                        self._delete_leftover_session(haystack, results_file)
                        continue
                    show(f"writing {haystack.name}")
                    conversation = self._ingest(haystack)
                    if self._learner is not None:
                        self._learner.learn(haystack.name, conversation.session_id, show)
                    evaluate = prepare(conversation)
                    show(f"asking {haystack.name}")
                    for question in questions:
                        results_file.add(evaluate(question))
                        progress.advance(task)
                        self._print_progress(next(count), total, question)
                    self._delete_session(conversation.session_id)
            finally:
                results_file.flush()

    def _delete_leftover_session(self, haystack: Haystack, results_file: ResultsFile) -> None:  # type: ignore[type-arg]
        """Delete the session that a run may have left if it was killed after its last result."""
        if results_file.rows and results_file.rows[-1].question_id in {
            question.question_id for question in haystack.questions
        }:
            self._delete_session(self._session_id(haystack))

    def _delete_session(self, session_id: str) -> None:
        if not self._options.keep_sessions and self._learner is None:  # later questions need the notes
            self._memory.delete_session(session_id)

    def _session_id(self, haystack: Haystack) -> str:
        return f"{self._run_id}:{haystack.name}"[:200]

    def _print_progress(self, number: int, total: int, question: BenchmarkQuestion) -> None:
        if number % self._options.progress_every == 0 or number == total:
            self._console.print(f"{number} of {total}: {question.question_id}", highlight=False)

    def _ingest(self, haystack: Haystack) -> IngestedConversation:
        """Write a conversation and wait until all of it can be found."""
        session_id = self._session_id(haystack)
        is_written = self._learner is not None and self._learner.has_conversation(haystack.name)
        if not is_written:
            session_id = self._memory.open_session(session_id)
        messages, positions = self._build_messages(haystack)
        started_s = time.perf_counter()
        if not is_written:
            self._write(session_id, messages)
        self._memory.wait_until_embedded(
            self._options.queue_metric_name,
            timeout_s=self._options.wait_timeout_secs,
            settle_s=self._options.queue_settle_secs,
            poll_s=self._options.queue_poll_interval_secs,
        )
        written_s = time.perf_counter()
        if haystack.turns:
            self._memory.search(session_id, haystack.turns[0].text[:WARM_UP_CHARACTERS], self._options.top_k, None)
        ready_s = time.perf_counter()
        first_search_ms = round(1000 * (ready_s - written_s), 3)
        texts: dict[str, list[int]] = {}
        parts: dict[int, dict[str, str]] = {}
        for message in messages:
            if message.message_id in positions:
                position = positions[message.message_id]
                texts.setdefault(message.content, []).append(position)
                parts.setdefault(position, {})[message.message_id] = message.content
        return IngestedConversation(
            session_id, haystack.turns, positions, texts, parts, len(messages), written_s - started_s, first_search_ms
        )

    def _write(self, session_id: str, messages: Sequence[Message]) -> None:
        if self._learner is not None:
            self._learner.pause()
        if self._options.sleep_between_messages > 0:
            for message in messages:
                self._memory.write_one(session_id, message)
                time.sleep(self._options.sleep_between_messages)
        else:
            self._memory.write(session_id, messages)

    def _build_messages(self, haystack: Haystack) -> tuple[list[Message], dict[str, int]]:
        """Return the messages to write, and the turn of each. Markers belong to no turn, so they never count as found."""
        messages: list[Message] = []
        positions: dict[str, int] = {}
        session, number, first = "", 0, 0
        for position, turn in enumerate(haystack.turns):
            if turn.session != session:
                session, number, first = turn.session, number + 1, position
                messages += self._build_session_markers(turn, number, haystack.name)
            for part, text in enumerate(split_text(turn.text, self._ids.characters_max), 1):
                message_id = f"{haystack.name}:{self._ids.prefix}msg-{number}-{position - first + 1}-{part}"
                messages.append(Message(message_id, turn.role, text, self._format_timestamp(turn.when)))
                positions[message_id] = position
        return messages, positions

    def _build_session_markers(self, turn: Turn, number: int, name: str) -> list[Message]:
        if not self._options.inject_session_markers:
            return []
        date = "unknown" if turn.when is None else turn.when.date().isoformat()
        text = f"[session {number}] source_id={turn.session} date={date}"
        return [Message(f"{name}:{self._ids.prefix}marker-{number}", "system", text, self._format_timestamp(turn.when))]

    def _format_timestamp(self, when: datetime | None) -> str | None:
        return when.isoformat() if when is not None and self._options.timestamps else None

    def _search(
        self, conversation: IngestedConversation, methods: Mapping[str, SearchMethod], question: BenchmarkQuestion
    ) -> RetrievalResult:
        started_s = time.perf_counter()
        hits = self._memory.search(
            conversation.session_id, question.text, self._options.top_k, self._format_timestamp(question.now)
        )
        search_ms = 1000 * (time.perf_counter() - started_s)
        located_hits = [(hit, _hit_positions(hit, conversation)) for hit in hits]
        ranked = _build_ranking(
            conversation.turns,
            list(itertools.chain.from_iterable(positions for _, positions in located_hits)),
            question,
            search_ms,
        )
        evidence = contexts.select_evidence(question, conversation.turns, [positions for _, positions in located_hits])
        return RetrievalResult(
            question_id=question.question_id,
            question_type=question.kind,
            question=question.text,
            answer=question.answer,
            tier=question.tier,
            is_abstention=question.is_abstention,
            answer_session_ids=sorted(question.sessions),
            answer_turn_ids=sorted(question.turns),
            ranked_session_ids=ranked.ranked_session_ids,
            ranked_turn_ids=ranked.ranked_turn_ids,
            ranked_items=[
                _to_ranked_hit(rank, hit, positions, conversation.turns)
                for rank, (hit, positions) in enumerate(located_hits[:ITEMS_MAX], 1)
            ],
            metrics=ranked.metrics,
            search_ms=ranked.search_ms,
            first_search_ms=conversation.first_search_ms,
            ingest_s=round(conversation.ingest_s, 4),
            messages=conversation.messages,
            evidence=evidence,
            contexts=self._measure_contexts(conversation, question, _evidence_messages(evidence, conversation)),
            baselines={
                name: self._search_baseline(method, conversation.turns, question) for name, method in methods.items()
            },
        )

    def _measure_contexts(
        self, conversation: IngestedConversation, question: BenchmarkQuestion, parts: Mapping[str, Mapping[str, str]]
    ) -> list[ContextResult]:
        now = self._format_timestamp(question.now)
        return [
            contexts.measure_context(self._memory, conversation.session_id, question.text, now, budget, parts)
            for budget in self._options.context_tokens
        ]

    def _search_baseline(
        self, method: SearchMethod, turns: Sequence[Turn], question: BenchmarkQuestion
    ) -> MethodRanking:
        plain_question = Plain(question.text, question.now or LONG_AGO, question.turns, question.sessions)
        started_s = time.perf_counter()
        positions = method.find(plain_question)
        return _build_ranking(
            turns, positions[: self._options.top_k], question, 1000 * (time.perf_counter() - started_s)
        )

    def _answer_question(
        self,
        conversation: IngestedConversation,
        answer: Answerer,
        question: BenchmarkQuestion,
    ) -> QaResult:
        started_s = time.perf_counter()
        now = self._format_timestamp(question.now)
        context = self._memory.context(conversation.session_id, question.text, self._options.max_tokens, now).text
        context_ms = 1000 * (time.perf_counter() - started_s)
        return collect_answer(answer, question, context, context_ms)


def collect_answer(answer: Answerer, question: BenchmarkQuestion, context: str, context_ms: float) -> QaResult:
    """Return the result of a question: its answer, or why the model gave none."""
    try:
        hypothesis, answer_error = answer(question, context), None
    except ChatError as error:
        hypothesis, answer_error = "", str(error)
    return QaResult(
        question_id=question.question_id,
        question_type=question.kind,
        question=question.text,
        answer=question.answer,
        context=context,
        hypothesis=hypothesis,
        context_ms=round(context_ms, 3),
        answer_error=answer_error,
    )


def create_progress(console: Console) -> Progress:
    """Return a progress bar that disappears at its end."""
    columns = (
        TextColumn("{task.description}", markup=False),
        BarColumn(),
        MofNCompleteColumn(),
        TimeElapsedColumn(),
        TimeRemainingColumn(),
    )
    return Progress(*columns, console=console, transient=True)


def split_text(text: str, characters_max: int | None) -> list[str]:
    """Return a text in parts of so many characters at most: whole paragraphs, but those that are too long are cut.

    Blank text has no parts.
    """
    if characters_max is None or len(text) <= characters_max:
        return [text] if text.strip() else []
    parts: list[str] = []
    for paragraph in text.split("\n\n"):
        if parts and len(parts[-1]) + 2 + len(paragraph) <= characters_max:
            parts[-1] += "\n\n" + paragraph
        else:
            parts += [paragraph[at : at + characters_max] for at in range(0, len(paragraph), characters_max)]
    return [part for part in parts if part.strip()]


def _hit_positions(hit: Hit, conversation: IngestedConversation) -> Sequence[int]:
    """Return the turn positions of a hit: one if it has an id, else all with its text; none for a marker."""
    if hit.message_id is None:
        return conversation.positions_by_text.get(hit.text, ())
    return [conversation.positions_by_id[hit.message_id]] if hit.message_id in conversation.positions_by_id else ()


def _evidence_messages(evidence: Evidence, conversation: IngestedConversation) -> dict[str, Mapping[str, str]]:
    """Return the messages of each turn that is evidence."""
    turn_ids = set(evidence.turn_ids)
    return {
        turn.turn_id: conversation.parts[position]
        for position, turn in enumerate(conversation.turns)
        if turn.turn_id in turn_ids
    }


def _build_ranking(
    turns: Sequence[Turn], positions: Sequence[int], question: BenchmarkQuestion, search_ms: float
) -> MethodRanking:
    ranked_turns = [turns[position] for position in dict.fromkeys(positions)]
    sessions = list(dict.fromkeys(turn.session for turn in ranked_turns))
    ids = [turn.turn_id for turn in ranked_turns]
    return MethodRanking(
        search_ms=round(search_ms, 3),
        ranked_session_ids=sessions,
        ranked_turn_ids=ids,
        metrics={} if question.is_abstention else score_ranking(sessions, ids, (question.sessions, question.turns)),
    )


def _to_ranked_hit(rank: int, hit: Hit, positions: Sequence[int], turns: Sequence[Turn]) -> RankedHit:
    sessions = list(dict.fromkeys(turns[position].session for position in positions))
    return RankedHit(rank=rank, id=hit.message_id or "", text=hit.text, score=hit.score, source_session_ids=sessions)
