"""Does a memory find the remark that a request of LoCoMo-Plus only implies? Over HTTP, against any engram.

    python benchmarks/locomo_plus_engram.py --dataset locomo_plus.json --locomo locomo10.json --output-dir out --start-engram

The remarks are spread over the first two conversations of --locomo, as in `recall.long_histories`. benchmarks/README.md says more.
"""

import argparse
import sys
from collections.abc import Sequence
from pathlib import Path

from benchmarks.quality import main as quality_main
from benchmarks.quality.benchmark import Benchmark
from benchmarks.quality.data import load_locomo_plus
from benchmarks.quality.options import build_parser
from benchmarks.quality.run import MessageIdScheme

PROG = "locomo_plus_engram"


def main(arguments: Sequence[str]) -> int:
    """Run and return the exit code."""
    parser = build_parser(PROG, (__doc__ or "").splitlines()[0])
    group = parser.add_argument_group("LoCoMo-Plus")
    group.add_argument("--locomo", type=Path, required=True, help="the conversations that lie between the remarks")
    options = parser.parse_args(arguments)
    return quality_main.run_benchmark(options, PROG, lambda: _load_benchmark(options))


def _load_benchmark(options: argparse.Namespace) -> Benchmark:
    haystacks = load_locomo_plus(options.dataset, options.locomo)[: options.limit or None]
    ids = MessageIdScheme("locomo-plus-", None)
    return Benchmark("LoCoMo-Plus", "locomo_plus_", ids, haystacks, {"locomo": options.locomo.name})


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
