"""The common part of the three quality benchmarks: check the options, start servers, run, write the results and show them."""

import argparse
import secrets
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from typing import NamedTuple

import msgspec
from rich.console import Console

from benchmarks.quality import plot, servers
from benchmarks.quality.answers import LlmAnswerer
from benchmarks.quality.client import MemoryClient, ServerError
from benchmarks.quality.data import BenchmarkQuestion, Haystack, InvalidDatasetError
from benchmarks.quality.report import ServerInfo, aggregate_metrics, format_markdown, print_metrics
from benchmarks.quality.results import (
    QaResult,
    ResultsFile,
    RetrievalResult,
    RunConfig,
    resume_or_start_run,
    to_pretty_json,
    write_atomically,
)
from benchmarks.quality.run import BenchmarkRunner, MessageIdScheme

EXIT_BAD_INPUT = 2
EXIT_INTERRUPTED = 130

SETTINGS = (
    "top_k",
    "max_tokens",
    "limit",
    "inject_session_markers",
    "timestamps",
    "baselines",
    "context_tokens",
    "embedder",
    "reranker",
    "llm_model",
)
"""Options that change what is measured: a run is resumed with the same ones."""


class Benchmark(NamedTuple):
    """What differs from one data set to the other."""

    dataset: str
    prefix: str
    """Prefix of the names of the output files."""
    ids: MessageIdScheme
    haystacks: Sequence[Haystack]
    settings: Mapping[str, object]
    """Options of its own that change what is measured."""
    on_answer: Callable[[BenchmarkQuestion, str], None] = lambda _asked, _hypothesis: None
    """Called with each answer of a QA run."""


def run_benchmark(options: argparse.Namespace, prog: str, load: Callable[[], Benchmark]) -> int:
    """Run a benchmark; return the exit code. An error in the input or of a server is reported in one line."""
    try:
        benchmark = load()
        _check_question_ids(benchmark)
        options.output_dir.mkdir(parents=True, exist_ok=True)
        (_run_retrieval if options.mode == "retrieval" else _run_qa)(options, benchmark)
    except (InvalidDatasetError, ServerError, OSError) as error:
        sys.stderr.write(f"{prog}: {error}\n")
        return EXIT_BAD_INPUT
    except KeyboardInterrupt:
        sys.stderr.write(f"{prog}: interrupted; continue with --resume\n")
        return EXIT_INTERRUPTED
    return 0


def _check_question_ids(benchmark: Benchmark) -> None:
    ids = [question.question_id for haystack in benchmark.haystacks for question in haystack.questions]
    if not ids:
        raise InvalidDatasetError("the data has no question that matches the options")
    duplicates = sorted({one for one in ids if ids.count(one) > 1}) if len(set(ids)) < len(ids) else []
    if duplicates:
        raise InvalidDatasetError(f"the data has two questions {duplicates[0]}")


def _run_retrieval(options: argparse.Namespace, benchmark: Benchmark) -> None:
    results = options.output_dir / f"{benchmark.prefix}retrieval_results.json"
    config = _load_run_config(options, benchmark)
    results_file = ResultsFile(results, RetrievalResult, resume=options.resume)
    with servers.connect_to_server(options) as memory:
        _create_runner(options, benchmark, memory, config).run_retrieval(benchmark.haystacks, results_file)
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


def _run_qa(options: argparse.Namespace, benchmark: Benchmark) -> None:
    answerer = LlmAnswerer(options)
    config = _load_run_config(options, benchmark)
    results_file = ResultsFile(
        options.output_dir / f"{benchmark.prefix}qa_details.json", QaResult, resume=options.resume
    )
    hypotheses = options.output_dir / f"{benchmark.prefix}hypothesis.jsonl"
    with closing(answerer), servers.connect_to_server(options) as memory:
        try:
            _create_runner(options, benchmark, memory, config).run_qa(
                benchmark.haystacks, results_file, answerer, benchmark.on_answer
            )
        finally:
            lines = [{"question_id": row.question_id, "hypothesis": row.hypothesis} for row in results_file.rows]
            write_atomically(hypotheses, b"".join(msgspec.json.encode(line) + b"\n" for line in lines))
    unknown = sum(row.hypothesis.lower().startswith("i don't know") for row in results_file.rows)
    page = [
        f"# {benchmark.dataset} QA",
        "",
        f"- Data: `{options.dataset.name}`",
        f"- Answers for the official evaluator, which says how many are right: `{hypotheses.name}`",
        f"- Contexts and answers: `{results_file.path.name}`",
        f"- Questions: {len(results_file.rows)}, of them answered with I don't know: {unknown}",
        f"- Model: `{options.llm_model}`; budget of a context: {options.max_tokens} tokens",
        f"- Context over HTTP: p50 {sorted(row.context_ms for row in results_file.rows)[len(results_file.rows) // 2]:.2f} ms",
    ]
    write_atomically(options.output_dir / f"{benchmark.prefix}qa_summary.md", ("\n".join(page) + "\n").encode())
    Console().print("\n".join(page[2:]), highlight=False, markup=False)


def _create_runner(
    options: argparse.Namespace, benchmark: Benchmark, memory: MemoryClient, config: RunConfig
) -> BenchmarkRunner:
    return BenchmarkRunner(options, memory, benchmark.ids, config.run_id)


def _load_run_config(options: argparse.Namespace, benchmark: Benchmark) -> RunConfig:
    settings = {name: str(getattr(options, name)) for name in SETTINGS} | {
        name: str(value) for name, value in benchmark.settings.items()
    }
    size = options.dataset.stat().st_size if options.dataset.is_file() else "folder"
    config = RunConfig(
        run_id=f"quality-{secrets.token_hex(4)}",
        mode=options.mode,
        dataset=f"{options.dataset.name} ({size})",
        settings=settings,
    )
    return resume_or_start_run(options.output_dir / f"{benchmark.prefix}run.json", config, resume=options.resume)


def _to_dict(metrics: object) -> dict[str, object]:
    plain: dict[str, object] = msgspec.to_builtins(metrics)
    return plain
