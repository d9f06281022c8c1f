"""A QA run: show the cost, have notes taken and questions answered, have the answers judged, and report."""

import argparse
import os
import sys
from collections.abc import Sequence
from contextlib import closing
from functools import partial
from pathlib import Path

import msgspec
from rich.console import Console

from benchmarks.quality import cost, servers
from benchmarks.quality.accuracy import compute_accuracy, format_accuracy
from benchmarks.quality.answers import build_answer_request, build_judge_request, parse_verdict
from benchmarks.quality.benchmark import Benchmark, build_run_config
from benchmarks.quality.data import BenchmarkQuestion, InvalidDatasetError
from benchmarks.quality.interruption import Interruption
from benchmarks.quality.learning import Learner, build_node_settings
from benchmarks.quality.ledger import Ledger
from benchmarks.quality.models import OPTION_PREFIXES, ChatModel, Step, Usage, check_keys, select_endpoints
from benchmarks.quality.results import (
    QaResult,
    ResultsFile,
    RunConfig,
    Verdict,
    resume_run,
    to_pretty_json,
    write_atomically,
)
from benchmarks.quality.run import BenchmarkRunner, create_progress
from engram import __version__
from engram.inference.chat import ChatError, ChatRequest
from engram.settings.catalog import BOOLEAN_VALUES


class QaRun:
    """One run, or the rest of an interrupted one. Nothing is written or sent before `run`."""

    def __init__(self, options: argparse.Namespace, benchmark: Benchmark) -> None:
        self._options = options
        self._benchmark = benchmark
        self._is_extended = options.learn or options.judge
        """Plain QA asks for no agreement and leaves the node's settings alone: scripts rely on that."""
        self._questions = {each.question_id: each for haystack in benchmark.haystacks for each in haystack.questions}
        self._endpoints = select_endpoints(options)
        self._interruption = Interruption()
        self._ledger = Ledger(self._path("qa_ledger.json"), resume=options.resume)
        self._results = ResultsFile(self._path("qa_details.json"), QaResult, resume=options.resume)
        self._results.replace([row for row in self._results.rows if row.answer_error is None])
        self._config = self._load_config()

    def run(self) -> bool:
        """Return whether every question has its answer and verdict; a dry run returns True.

        Raises:
            ServerError: The user does not agree, or a server does not work.
        """
        if self._options.dry_run:
            self._show_estimate()
            return True
        check_keys(self._endpoints)
        if self._is_extended and self._show_estimate() and not self._options.yes:
            cost.require_agreement()
        self._options.output_dir.mkdir(parents=True, exist_ok=True)
        write_atomically(self._path("run.json"), to_pretty_json(self._config))
        with self._interruption.defer():
            if self._find_unanswered():
                self._answer_all()
            if self._options.judge:
                self._judge_all()
        rows = [row for row in self._results.rows if row.question_id in self._questions]
        self._write_report(rows)
        return not self._list_failures(rows)

    def _path(self, name: str) -> Path:
        return Path(self._options.output_dir, self._benchmark.prefix + name)

    def _load_config(self) -> RunConfig:
        config = build_run_config(self._options, self._benchmark)
        config.settings |= {f"{OPTION_PREFIXES[step]}_model": each.model for step, each in self._endpoints.items()}
        if not self._options.resume:
            if self._is_extended and self._path("qa_ledger.json").exists():
                raise InvalidDatasetError(
                    f"{self._options.output_dir} has a run that was paid for: add --resume, or name another --output-dir"
                )
            return config
        # A model that has produced nothing may change: its name may have been mistyped.
        rows, state = self._results.rows, self._ledger.state
        has_notes = state.unread_messages and state.usage["notes"].calls
        has_results = {
            "notes_model": rows or has_notes or state.check == "passed",
            "llm_model": rows,
            "judge_model": any(row.verdict for row in rows),
        }
        changeable = ["limit", "questions", *(name for name, results in has_results.items() if not results)]
        return resume_run(self._path("run.json"), config, changeable)

    def _find_unanswered(self) -> list[BenchmarkQuestion]:
        answered = self._results.finished_question_ids
        return [question for question in self._questions.values() if question.question_id not in answered]

    def _show_estimate(self) -> bool:
        """Print the cost of what is left to do; return whether there is any."""
        unanswered, state = self._find_unanswered(), self._ledger.state
        usage: dict[Step, Usage] = {"answers": self._estimate_answers(unanswered)}
        if self._options.learn and unanswered:
            haystacks = [haystack for haystack in self._benchmark.haystacks if haystack.questions]
            usage["notes"] = cost.estimate_notes(haystacks, state.unread_messages)
            if state.check != "passed" and BOOLEAN_VALUES.get(os.environ.get("KNOWLEDGE_CHECK", "").lower(), True):
                usage["notes"] += cost.estimate_check()
        if self._options.judge:
            judged = {row.question_id for row in self._results.rows if row.verdict is not None}
            usage["judging"] = cost.estimate_verdicts([q for name, q in self._questions.items() if name not in judged])
        lines = [
            f"{self._benchmark.dataset}: {len(unanswered)} of {len(self._questions)} questions to answer. Estimated cost:",
            *cost.format_cost(usage, self._endpoints),
            "This is no upper limit: a model that reasons writes several times as much.",
        ]
        sys.stdout.write("\n".join(lines) + "\n\n")
        sys.stdout.flush()
        return any(each.calls for each in usage.values())

    def _estimate_answers(self, questions: Sequence[BenchmarkQuestion]) -> Usage:
        return cost.estimate_answers(questions, self._options.max_tokens)

    def _build_node_settings(self) -> dict[str, str]:
        if not self._is_extended:
            return {}
        # With other models in its environment, the node would pay for calls that the estimate does not have.
        settings = {"SUMMARIZER": "extractive", "KNOWLEDGE_EXTRACTOR": "rules"}
        if not self._options.start_local_embed_server:
            settings["EMBEDDER"] = self._options.embedder or "builtin"
        if self._options.learn:
            settings |= build_node_settings(self._endpoints["notes"])
            settings["ENGRAM_DATA_DIR"] = str(self._path("node").resolve())
        return settings

    def _answer_all(self) -> None:
        options, model = self._options, self._open_model("answers")
        with closing(model), servers.connect_to_server(options, self._build_node_settings()) as memory:
            learner = Learner(options, memory, self._ledger, self._interruption) if options.learn else None
            runner = BenchmarkRunner(options, memory, self._benchmark.ids, self._config.run_id, learner)
            try:
                runner.run_qa(self._benchmark.haystacks, self._results, partial(self._answer, model))
            finally:
                answered = [row for row in self._results.rows if row.answer_error is None]
                lines = [{"question_id": row.question_id, "hypothesis": row.hypothesis} for row in answered]
                write_atomically(self._path("hypothesis.jsonl"), msgspec.json.Encoder().encode_lines(lines))

    def _answer(self, model: ChatModel, question: BenchmarkQuestion, context: str) -> str:
        asked = question if self._options.timestamps else question._replace(now=None)
        hypothesis = self._complete(
            "answers", model, build_answer_request(asked, context, has_preface=self._is_extended)
        )
        self._benchmark.on_answer(question, hypothesis)
        return hypothesis

    def _judge_all(self) -> None:
        unjudged = [
            (position, row)
            for position, row in enumerate(self._results.rows)
            if row.question_id in self._questions and row.answer_error is None and row.verdict is None
        ]
        with closing(self._open_model("judging")) as model, create_progress(Console(stderr=True)) as progress:
            for count, (position, row) in enumerate(progress.track(unjudged, description="judging"), 1):
                question = self._questions[row.question_id]
                try:
                    row.verdict, row.verdict_error = self._judge(model, question, row.hypothesis), None
                except ChatError as error:
                    row.verdict_error = str(error)
                self._results.update(position, row)
                if count % self._options.progress_every == 0:
                    sys.stderr.write(f"{count} of {len(unjudged)} judged\n")

    def _judge(self, model: ChatModel, question: BenchmarkQuestion, hypothesis: str) -> Verdict:
        return parse_verdict(self._complete("judging", model, build_judge_request(question, hypothesis)))

    def _open_model(self, step: Step) -> ChatModel:
        return ChatModel(step, self._endpoints[step], self._options, self._interruption)

    def _complete(self, step: Step, model: ChatModel, request: ChatRequest) -> str:
        try:
            return model.complete(request)
        finally:
            self._ledger.save(step, model.usage)

    def _list_failures(self, rows: Sequence[QaResult]) -> list[str]:
        errors = ((row.question_id, row.answer_error or (self._options.judge and row.verdict_error)) for row in rows)
        return [f"- `{question_id}`: {error}" for question_id, error in errors if error]

    def _write_report(self, rows: Sequence[QaResult]) -> None:
        page = [f"# {self._benchmark.dataset} QA", "", *self._describe_run(rows)]
        if self._options.judge:
            accuracy = compute_accuracy(rows, self._questions)
            page += ["", "## Accuracy, as the judging model labelled it", "", *format_accuracy(accuracy)]
            metrics = {"version": __version__, "run": self._config, "accuracy": accuracy, "ledger": self._ledger.state}
            write_atomically(self._path("qa_metrics.json"), to_pretty_json(metrics))
        if failures := self._list_failures(rows):
            page += ["", f"## Failed and not scored: {len(failures)}; `--resume` tries them again", "", *failures]
        page += ["", "## Used so far", "", *cost.format_cost(self._ledger.state.usage, self._endpoints)]
        write_atomically(self._path("qa_summary.md"), ("\n".join(page) + "\n").encode())
        sys.stdout.write("\n".join(page) + f"\n\nwritten to {self._path('qa_summary.md')}\n")

    def _describe_run(self, rows: Sequence[QaResult]) -> list[str]:
        options, state = self._options, self._ledger.state
        unknown = sum(row.hypothesis.lower().startswith("i don't know") for row in rows)
        haystacks = [haystack for haystack in self._benchmark.haystacks if haystack.questions]
        learning = (
            f"{sum(state.note_counts.values())} current notes by `{self._endpoints['notes'].model}`; its check: "
            f"{state.check}; notes dropped: {state.dropped_notes}; messages skipped: {state.skipped_messages}"
            if options.learn
            else "not asked for"
        )
        return [
            f"- Data: `{options.dataset.name}`; conversations: {len(haystacks)}; turns: {sum(len(h.turns) for h in haystacks)}",
            f"- Answers for the official evaluator: `{self._path('hypothesis.jsonl').name}`",
            f"- Contexts and answers: `{self._results.path.name}`",
            f"- Questions: {len(rows)}, of them answered with I don't know: {unknown}",
            f"- Model: `{options.llm_model}`; budget of a context: {options.max_tokens} tokens",
            f"- Learning: {learning}",
            f"- Context over HTTP: p50 {sorted(row.context_ms for row in rows)[len(rows) // 2]:.2f} ms",
        ]
