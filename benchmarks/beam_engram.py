"""Does a memory find the turns of BEAM that answer its questions? Over HTTP, against any engram.

    python benchmarks/beam_engram.py --dataset BEAM/chats/100K --output-dir out --start-engram --top-k 100
    python benchmarks/beam_engram.py --dataset BEAM/chats --tier 500K --output-dir out --mode qa --llm-model gpt-4o

The data is BEAM's folder of chats, a JSON file of chats, or a list of entries. Retrieval writes
beam_retrieval_results.json, beam_retrieval_metrics.json and beam_retrieval_summary.md; QA writes beam_hypothesis.jsonl
and, for each chat, the file of answers that BEAM's own evaluator reads. benchmarks/README.md says more.
"""

import argparse
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import msgspec

from benchmarks.quality import main as quality_main
from benchmarks.quality.beam import DEFAULT_FIELD_NAMES, PROBING_FILE, BeamSelection, QuestionFile, load_beam
from benchmarks.quality.benchmark import Benchmark
from benchmarks.quality.data import BenchmarkQuestion
from benchmarks.quality.options import build_parser
from benchmarks.quality.results import to_pretty_json, write_atomically
from benchmarks.quality.run import MessageIdScheme

PROG = "beam_engram"


class AnswerFileWriter:
    """BEAM's questions with the answers beside them: OUT/CHAT/engram_answers.json, as its evaluator reads them."""

    def __init__(
        self, folder: Path, name: str, question_files: dict[str, QuestionFile], *, copies: bool, resume: bool
    ) -> None:
        self._folder = folder
        self._name = name
        self._question_files = question_files
        self._copies_questions = copies
        self._resume = resume
        self._answers_by_chat: dict[str, Any] = {}

    def write(self, question: BenchmarkQuestion, hypothesis: str) -> None:
        """Put an answer into the file of its chat, if it belongs to one."""
        if question.location is None:
            return
        chat, group, position = question.location
        if chat not in self._answers_by_chat:
            self._answers_by_chat[chat] = self._prepare_chat_file(chat)
        self._answers_by_chat[chat][group][position]["llm_response"] = hypothesis
        write_atomically(self._folder / chat / self._name, to_pretty_json(self._answers_by_chat[chat]))

    def _prepare_chat_file(self, chat: str) -> Any:
        path = self._folder / chat / self._name
        path.parent.mkdir(parents=True, exist_ok=True)
        question_file = self._question_files[chat]
        if self._copies_questions:
            copy = self._folder / chat / PROBING_FILE
            copy.parent.mkdir(exist_ok=True)
            if question_file.path is None:
                write_atomically(copy, to_pretty_json(question_file.questions))
            else:
                shutil.copyfile(question_file.path, copy)
        earlier = path.read_bytes() if self._resume and path.exists() else msgspec.json.encode(question_file.questions)
        return msgspec.json.decode(earlier)


def main(arguments: Sequence[str]) -> int:
    """Run and return the exit code."""
    parser = build_parser(PROG, (__doc__ or "").splitlines()[0])
    group = parser.add_argument_group("BEAM")
    group.add_argument("--dataset-format", choices=("auto", "json", "beam-chats"), default="auto")
    group.add_argument("--tier", default="", help="100K (or 128K), 500K, 1M")
    for field_name in DEFAULT_FIELD_NAMES:
        group.add_argument(
            f"--{field_name.replace('_', '-')}-key", default="", help=f"field of an entry's {field_name}"
        )
    group.add_argument(
        "--max-message-chars", type=_parse_character_count, default=4000, help="longer messages are split (4000)"
    )
    group.add_argument("--result-file-name", default="engram_answers.json", help="of each chat's answers, in QA")
    group.add_argument("--copy-probing-questions", action=argparse.BooleanOptionalAction, default=True)
    options = parser.parse_args(arguments)
    return quality_main.run_benchmark(options, PROG, lambda: _load_benchmark(options))


def _load_benchmark(options: argparse.Namespace) -> Benchmark:
    keys = {field_name: getattr(options, f"{field_name}_key") for field_name in DEFAULT_FIELD_NAMES}
    selection = BeamSelection(options.dataset, options.dataset_format, options.tier, keys, options.limit)
    haystacks, question_files = load_beam(selection)
    files = AnswerFileWriter(
        options.output_dir,
        options.result_file_name,
        question_files,
        copies=options.copy_probing_questions,
        resume=options.resume,
    )
    settings = {"max_message_chars": options.max_message_chars, "tier": options.tier}
    ids = MessageIdScheme("beam-", options.max_message_chars)
    return Benchmark("BEAM", "beam_", ids, haystacks, settings, files.write)


def _parse_character_count(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text!r} is no number of characters, 1 or more")
    return int(text)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
