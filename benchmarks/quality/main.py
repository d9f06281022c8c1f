"""The common part of the quality benchmarks: check the options, start servers, run, write the results and show them."""

import argparse
import hashlib
import sys
from collections.abc import Callable, Sequence

import msgspec
from rich.console import Console

from benchmarks.quality import plot, servers
from benchmarks.quality.benchmark import Benchmark, build_run_config
from benchmarks.quality.client import ServerError
from benchmarks.quality.comparison import ComparisonRun
from benchmarks.quality.data import BenchmarkQuestion, InvalidDatasetError
from benchmarks.quality.qa import QaRun
from benchmarks.quality.report import ServerInfo, aggregate_metrics, format_markdown, print_metrics
from benchmarks.quality.results import (
    ResultsFile,
    RetrievalResult,
    resume_run,
    to_pretty_json,
    write_atomically,
)
from benchmarks.quality.run import BenchmarkRunner

EXIT_BAD_INPUT = 2
EXIT_INCOMPLETE = 3
"""Some answers or verdicts failed."""
EXIT_INTERRUPTED = 130


def run_benchmark(options: argparse.Namespace, prog: str, load: Callable[[], Benchmark]) -> int:
    """Run a benchmark; return the exit code. An error in the input or of a server is reported in one line."""
    try:
        _check_options(options)
        benchmark = _select_questions(load(), options)
        _check_question_ids(benchmark)
        if options.mode == "qa":
            run_type = ComparisonRun if options.compare else QaRun
            return 0 if run_type(options, benchmark).run() else EXIT_INCOMPLETE
        _run_retrieval(options, benchmark)
    except (InvalidDatasetError, ServerError, OSError) as error:
        sys.stderr.write(f"{prog}: {error}\n")
        return EXIT_BAD_INPUT
    except KeyboardInterrupt:
        sys.stderr.write(f"{prog}: interrupted; continue with --resume\n")
        return EXIT_INTERRUPTED
    return 0


def _check_options(options: argparse.Namespace) -> None:
    for name in ("learn", "judge", "compare", "dry_run"):
        if getattr(options, name) and options.mode != "qa":
            raise InvalidDatasetError(f"--{name.replace('_', '-')} needs --mode qa")
    if options.learn and not options.start_engram:
        raise InvalidDatasetError("--learn is for a node that is started: add --start-engram")


def _select_questions(benchmark: Benchmark, options: argparse.Namespace) -> Benchmark:
    haystacks = []
    for haystack in benchmark.haystacks:
        questions = _keep_first_of_each_kind(haystack.questions) if options.one_per_kind else haystack.questions
        questions = _sample(questions, options.sample)
        haystacks.append(haystack._replace(questions=questions[: options.questions or None]))
    return benchmark._replace(haystacks=haystacks)


def _keep_first_of_each_kind(questions: Sequence[BenchmarkQuestion]) -> Sequence[BenchmarkQuestion]:
    first_by_kind: dict[str, BenchmarkQuestion] = {}
    for question in questions:
        first_by_kind.setdefault(question.kind, question)
    return list(first_by_kind.values())


def _sample(questions: Sequence[BenchmarkQuestion], size: int) -> Sequence[BenchmarkQuestion]:
    if not size:
        return questions
    # By a hash, since `random.sample` may change with the version of Python.
    return sorted(questions, key=lambda each: hashlib.sha256(each.question_id.encode()).digest())[:size]


def _check_question_ids(benchmark: Benchmark) -> None:
    ids = [question.question_id for haystack in benchmark.haystacks for question in haystack.questions]
    if not ids:
        raise InvalidDatasetError("the data has no question that matches the options")
    duplicates = sorted({one for one in ids if ids.count(one) > 1}) if len(set(ids)) < len(ids) else []
    if duplicates:
        raise InvalidDatasetError(f"the data has two questions {duplicates[0]}")


def _run_retrieval(options: argparse.Namespace, benchmark: Benchmark) -> None:
    results = options.output_dir / f"{benchmark.prefix}retrieval_results.json"
    config, config_path = build_run_config(options, benchmark), options.output_dir / f"{benchmark.prefix}run.json"
    if options.resume:
        config = resume_run(config_path, config)
    options.output_dir.mkdir(parents=True, exist_ok=True)
    write_atomically(config_path, to_pretty_json(config))
    results_file = ResultsFile(results, RetrievalResult, resume=options.resume)
    with servers.connect_to_server(options) as memory:
        BenchmarkRunner(options, memory, benchmark.ids, config.run_id).run_retrieval(benchmark.haystacks, results_file)
        server = ServerInfo(memory.embedder_name(), memory.rss_mb())
    metrics = aggregate_metrics(benchmark.dataset, options.dataset.name, results_file.rows, config.settings, server)
    write_atomically(
        options.output_dir / f"{benchmark.prefix}retrieval_metrics.json",
        to_pretty_json({**metrics.means, **_to_dict(metrics)}),
    )
    summary = options.output_dir / f"{benchmark.prefix}retrieval_summary.md"
    write_atomically(summary, format_markdown(metrics, results.name).encode())
    console = Console()
    print_metrics(metrics, console)
    picture = options.output_dir / f"{benchmark.prefix}retrieval.png"
    plot_note = (
        f" and {picture.name}"
        if options.plot and plot.plot_recall_vs_latency({metrics.dataset: metrics}, picture)
        else ""
    )
    console.print(
        f"written to {options.output_dir}: {results.name}, its metrics, {summary.name}{plot_note}", highlight=False
    )


def _to_dict(metrics: object) -> dict[str, object]:
    plain: dict[str, object] = msgspec.to_builtins(metrics)
    return plain
