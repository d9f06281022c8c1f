"""`--compare`: a model answers from engram's prompt, with and without look-ups, from plain methods with as many tokens, and from the whole history.

The model has the same instructions each time, and the judge is not told the source of an answer.
"""

import argparse
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import closing
from datetime import datetime
from functools import partial
from itertools import groupby
from statistics import fmean
from typing import Final

from rich.console import Console

from benchmarks.quality import cost, servers
from benchmarks.quality.accuracy import ALL
from benchmarks.quality.answers import build_rubric_request, parse_rubric_verdict
from benchmarks.quality.benchmark import Benchmark
from benchmarks.quality.client import ServerError
from benchmarks.quality.data import BenchmarkQuestion, Haystack, InvalidDatasetError, Turn
from benchmarks.quality.look_ups import LookUpLoop
from benchmarks.quality.models import ChatModel, Usage
from benchmarks.quality.qa import QaRun
from benchmarks.quality.report import format_table
from benchmarks.quality.results import LookUps, QaResult, Verdict
from benchmarks.quality.run import LONG_AGO, collect_answer, create_progress
from benchmarks.quality.sources import PROMPT, RECALL_WITH_LOOK_UPS, WHOLE_HISTORY
from benchmarks.recall.plain_contexts import PlainChatContexts
from benchmarks.recall.prompt_client import PromptClient
from benchmarks.recall.public_histories import choose_request_time
from engram.errors import ConfigError
from engram.inference.chat import ChatMessage, ChatRequest
from engram.inference.pretrained.recall_model import load_recall_model
from engram.inference.tokens import TokenCounter

SYSTEM: Final = """You are an assistant with a memory of earlier conversations. Reply to the end of the user's message, and build on \
what was said before where that matters. Be brief, but complete. Turn a time such as "last week" into a date, by the date of its message. \
You may draw conclusions. If you are asked about the past and nothing points to an answer, say that you do not know."""

ESTIMATED_PROMPT_TOKENS: Final = 3_000
ESTIMATED_LOOK_UP_TOKENS: Final = 2_000
"""The estimate assumes one look-up for each question."""


class ComparisonRun(QaRun):
    """A QA run that has each question once for each source. The source is its kind, so the report counts by source."""

    def __init__(self, options: argparse.Namespace, benchmark: Benchmark) -> None:
        """Raise InvalidDatasetError if the options do not suit a comparison."""
        if options.learn or not (options.judge and options.start_engram):
            raise InvalidDatasetError("--compare needs --judge and --start-engram, and does not work with --learn")
        self._sources: list[str] = list(dict.fromkeys(options.sources))
        self._kinds = {each.question_id: each.kind for haystack in benchmark.haystacks for each in haystack.questions}
        haystacks = [
            each._replace(questions=list(_repeat_for_sources(each.questions, self._sources)))
            for each in benchmark.haystacks
        ]
        super().__init__(options, benchmark._replace(haystacks=haystacks))
        self._tokens = TokenCounter()

    def _estimate_answers(self, questions: Sequence[BenchmarkQuestion]) -> Usage:
        usage = Usage()
        for haystack in self._benchmark.haystacks:
            whole_tokens = sum(self._tokens.count_all([_format_line(turn) for turn in haystack.turns]))
            for question in set(questions).intersection(haystack.questions):
                tokens = whole_tokens if question.kind == WHOLE_HISTORY else ESTIMATED_PROMPT_TOKENS
                usage += cost.estimate_answers([question], tokens)
                if question.kind in RECALL_WITH_LOOK_UPS:
                    usage += cost.estimate_answers([question], tokens + ESTIMATED_LOOK_UP_TOKENS)
        return usage

    def _answer_all(self) -> None:
        # Only a lasting folder gets the recall model by itself.
        settings = self._build_node_settings() | {"ENGRAM_RECALL_MODEL": "minilm"}
        unanswered = set(self._find_unanswered())
        with (
            closing(self._open_model("answers")) as model,
            servers.connect_to_server(self._options, settings) as memory,
        ):
            for number, haystack in enumerate(self._benchmark.haystacks):
                if questions := [each for each in haystack.questions if each in unanswered]:
                    history = _History(PromptClient(memory.url), f"user-{number}", haystack, self._tokens)
                    with create_progress(Console(stderr=True)) as progress:
                        for question in progress.track(questions, description=f"asking {haystack.name}"):
                            self._results.add(self._ask(model, history, question))
                            self._results.flush()

    def _ask(self, model: ChatModel, history: _History, question: BenchmarkQuestion) -> QaResult:
        if question.kind not in RECALL_WITH_LOOK_UPS:
            turn = history.build_turn(question.kind, question.text)
            return collect_answer(partial(self._answer_turn, model), question, turn, context_ms=0)
        loop = history.create_loop(RECALL_WITH_LOOK_UPS[question.kind])
        result = collect_answer(partial(self._answer_with_look_ups, model, loop), question, "", context_ms=0)
        result.look_ups = loop.look_ups
        return result

    def _answer_with_look_ups(self, model: ChatModel, loop: LookUpLoop, question: BenchmarkQuestion, _turn: str) -> str:
        try:
            return loop.answer(question.text, model.complete_with_tools)
        finally:
            self._ledger.save("answers", model.usage)

    def _answer_turn(self, model: ChatModel, _question: BenchmarkQuestion, turn: str) -> str:
        messages = [ChatMessage(role="system", content=SYSTEM), ChatMessage(role="user", content=turn)]
        return self._complete("answers", model, ChatRequest(messages, {"temperature": 0}))

    def _judge(self, model: ChatModel, question: BenchmarkQuestion, hypothesis: str) -> Verdict:
        if not question.rubric:
            return super()._judge(model, question, hypothesis)
        reply = self._complete("judging", model, build_rubric_request(question, hypothesis))
        return parse_rubric_verdict(reply, len(question.rubric))

    def _describe_run(self, rows: Sequence[QaResult]) -> list[str]:
        lines = [
            f"- Data: `{self._options.dataset.name}`; model: `{self._options.llm_model}`",
            f"- Prompts and answers: `{self._results.path.name}`",
        ]
        for source in self._sources:
            if source in RECALL_WITH_LOOK_UPS:
                loops = [row.look_ups for row in rows if row.question_type == source]
                lines += self._describe_look_ups(source, [each for each in loops if isinstance(each, LookUps)])
            else:
                tokens = self._tokens.count_all([row.context for row in rows if row.question_type == source])
                lines.append(f"- Mean tokens, {source}: {fmean(tokens):.0f}")
        return [*lines, "", "## Mean score, with partial credit for a rubric", "", *self._format_scores(rows)]

    def _format_scores(self, rows: Sequence[QaResult]) -> list[str]:
        scores: defaultdict[tuple[str, str], list[float]] = defaultdict(list)
        for row in rows:
            if row.verdict is not None:
                question_id, _, source = row.question_id.rpartition("/")
                for kind in (self._kinds[question_id], ALL):
                    scores[kind, source].append(row.verdict.score)
        means = {key: f"{fmean(values):.3f}" for key, values in scores.items()}
        kinds = (*sorted(set(self._kinds.values())), ALL)
        cells = [[kind, *(means.get((kind, source), "none") for source in self._sources)] for kind in kinds]
        return format_table(("kind", *self._sources), cells)

    def _describe_look_ups(self, source: str, loops: Sequence[LookUps]) -> list[str]:
        # The other sources are counted without the instructions, too.
        tokens = [[each - self._tokens.count(SYSTEM) for each in loop.prompt_tokens] for loop in loops]
        once, summed = fmean(each[-1] for each in tokens), fmean(map(sum, tokens))
        calls = [loop.calls for loop in loops if loop.calls]
        return [
            f"- Mean tokens, {source}: {once:.0f} in the last call of the model, {summed:.0f} in all calls",
            f"- Look-ups: {sum(calls)}, for {len(calls)} of {len(loops)} questions; calls of the model: {sum(map(len, tokens))}",
        ]


class _History:
    """A conversation, stored in the node as a user's chats, and in a plain vector store."""

    def __init__(self, client: PromptClient, user_id: str, haystack: Haystack, tokens: TokenCounter) -> None:
        try:
            self._model = load_recall_model(downloads=True)
        except ConfigError as error:
            raise ServerError(str(error)) from None
        self._client, self._user_id, self._tokens = client, user_id, tokens
        last = max(map(_get_time, haystack.turns))
        self._now = choose_request_time(last, max(question.now or last for question in haystack.questions))
        self._lines = [_format_line(turn) for turn in haystack.turns]
        for number, (_, group) in enumerate(groupby(haystack.turns, lambda turn: turn.session)):
            turns = list(group)
            messages = [
                {"role": turn.role, "content": turn.text, "timestamp": _get_time(turn).isoformat()} for turn in turns
            ]
            client.write(f"{user_id}-{number}", user_id, _get_time(turns[0]), messages)
        texts = [turn.text for turn in haystack.turns]
        roles = [turn.role for turn in haystack.turns]
        self._plain = PlainChatContexts(roles, texts, tokens.count_all(self._lines), list(self._model.embed(texts)))
        client.wait_for_vectors()

    def create_loop(self, recall: str) -> LookUpLoop:
        """Return the loop for one question of this user."""
        return LookUpLoop(self._client, self._user_id, self._now, SYSTEM, recall)

    def build_turn(self, source: str, question: str) -> str:
        """Return the user's turn: what a source has for a question, and the question."""
        if source == WHOLE_HISTORY:
            return self._format_turn(self._lines, question)
        prompt = self._client.ask(self._user_id, self._now, [{"role": "user", "content": question}], system=SYSTEM)
        if source == PROMPT:
            return prompt.text
        budget = self._tokens.count(prompt.text) - self._tokens.count(self._format_turn([], question))
        positions = self._plain.fill(question, self._model.embed([question])[0], budget)[source]
        return self._format_turn([self._lines[each] for each in sorted(positions)], question)

    def _format_turn(self, lines: Sequence[str], question: str) -> str:
        return f"Today is {self._now:%A, %Y-%m-%d}. From earlier conversations:\n{''.join(lines)}\n{question}"


def _repeat_for_sources(questions: Sequence[BenchmarkQuestion], sources: Sequence[str]) -> Iterator[BenchmarkQuestion]:
    for question in questions:
        if question.is_abstention and not question.rubric:
            raise InvalidDatasetError(
                f"--compare is for questions with an answer or a rubric, and {question.question_id} has none"
            )
        for source in sources:
            yield question._replace(question_id=f"{question.question_id}/{source}", kind=source, is_abstention=False)


def _format_line(turn: Turn) -> str:
    return f"- [{_get_time(turn):%Y-%m-%d}] {turn.role}: {turn.text}\n"


def _get_time(turn: Turn) -> datetime:
    return turn.when or LONG_AGO
