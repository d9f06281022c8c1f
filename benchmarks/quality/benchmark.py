"""What a quality benchmark consists of, and the options that identify a run of it."""

import argparse
import secrets
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from benchmarks.quality.data import BenchmarkQuestion, Haystack
from benchmarks.quality.results import RunConfig
from benchmarks.quality.run import MessageIdScheme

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


def build_run_config(options: argparse.Namespace, benchmark: Benchmark) -> RunConfig:
    """Return the configuration of a new run."""
    settings = {name: getattr(options, name) for name in SETTINGS} | dict(benchmark.settings)
    settings |= {
        name: value for name in ("questions", "sample", "one_per_kind", "compare") if (value := getattr(options, name))
    }
    size = options.dataset.stat().st_size if options.dataset.is_file() else "folder"
    return RunConfig(
        run_id=f"quality-{secrets.token_hex(4)}",
        mode=options.mode,
        dataset=f"{options.dataset.name} ({size})",
        settings={name: str(value) for name, value in settings.items()},
    )
