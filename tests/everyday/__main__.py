"""Plays everyday situations on a node, and prints which get a good context.

python -m tests.everyday                    all
python -m tests.everyday yes short          those that have all words in title or theme
python -m tests.everyday yes --report       what is wrong, with a context as the agent got it
"""

import argparse
import itertools
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from tests.everyday.reading import FOLDER, load_situations
from tests.everyday.verdicts import (
    Verdict,
    format_heading,
    format_with_margin,
    load_expected_failures,
    save_expected_failures,
    start_stage,
)


def parse_arguments() -> argparse.Namespace:
    """Parse the command line."""
    parser = argparse.ArgumentParser(
        prog="python -m tests.everyday", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("words", nargs="*", metavar="WORD", help="only situations with all words in title or theme")
    parser.add_argument("--folder", type=Path, default=FOLDER, help="another folder with situation files")
    parser.add_argument("--report", action="store_true", help="every fault, and a context of each situation that fails")
    parser.add_argument("--contexts", action="store_true", help="every context, also of situations that pass")
    parser.add_argument("--keep", action="store_true", help="write into open.txt which fail, when many have changed")
    return parser.parse_args()


def format_table(verdicts: Sequence[Verdict]) -> Iterator[str]:
    """Yield a line for each theme with its pass count, followed by a line for each of its situations."""
    for theme, group in itertools.groupby(verdicts, lambda verdict: verdict.situation.theme):
        of_theme = list(group)
        yield f"\n{theme}: {sum(not verdict.failed for verdict in of_theme)} of {len(of_theme)} passed"
        for verdict in of_theme:
            yield f"  {'FAILED' if verdict.failed else 'passed'}  {verdict.situation.title}"
            if verdict.failed:
                yield f"            {verdict.reason}"


def list_unexpected_outcomes(verdicts: Sequence[Verdict]) -> Iterator[str]:
    """Yield a line for each situation whose outcome disagrees with open.txt."""
    expected_failures = load_expected_failures()
    for verdict in verdicts:
        if bool(verdict.failed) != (verdict.situation.title in expected_failures):
            advice = "put it into" if verdict.failed else "take it out of"
            yield f"{advice} open.txt, or find out why: {verdict.situation.title}"


def format_reports(verdicts: Sequence[Verdict], *, all_contexts: bool) -> Iterator[str]:
    """Yield a report for each failed situation or, with `all_contexts`, every context of every situation."""
    for verdict in verdicts:
        if all_contexts:
            yield "\n".join(
                [
                    format_heading(verdict.situation),
                    *(format_with_margin(context) for context, _ in verdict.contexts),
                    "",
                ]
            )
        elif verdict.failed:
            yield verdict.report() + "\n"


def main() -> int:
    """Run the command, and return 1 if a situation failed."""
    options = parse_arguments()
    words = [word.lower() for word in options.words]
    chosen = [
        one
        for one in load_situations(options.folder)
        if all(word in f"{one.theme} {one.title}".lower() for word in words)
    ]
    with start_stage(chosen) as stage:
        verdicts = [stage.judge(situation) for situation in chosen]
    lines = [*format_reports(verdicts, all_contexts=options.contexts)] if options.contexts or options.report else []
    lines += format_table(verdicts)
    lines += ["", f"{sum(not verdict.failed for verdict in verdicts)} of {len(verdicts)} passed"]
    if options.folder == FOLDER:
        if options.keep:
            save_expected_failures(verdicts)
        lines += list_unexpected_outcomes(verdicts)
    sys.stdout.write("\n".join(lines) + "\n")
    return int(any(verdict.failed for verdict in verdicts))


if __name__ == "__main__":
    sys.exit(main())
