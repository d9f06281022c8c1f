"""What does an agent's prompt keep of a run that outgrows its budget, and what does it cost?

    python -m benchmarks.recall.agent_runs    a few minutes; needs `make data`; writes nothing

It plays public runs through `prompt` over HTTP, beside the whole run, a sliding window and cleared results, which are simulated.
No model is called: the next call is that of a model which saw the whole run.

Of the steps at which the run is larger than the budget:
    task     the user's first message is whole
    said     the share of the user's messages that are whole
    calls    the share of the different earlier calls that are shown in any form: the name, and 50 letters and digits of the values
    values   the prompt has all ids, paths and names that the next call repeats from messages other than the system prompt
    lines    the share of the lines of code that the next call repeats, as an edit does, that are shown
    newest   the newest message is whole
    recent   the share of the last three results that are whole
    cached   the share of the tokens in messages that also began the prompt before; none below 1 024 tokens
Of all steps:
    bill     cached tokens at 0.1 and others at 1.25, divided by the same for the whole run
    fits     every message is whole, while the run takes at most three quarters of the budget
    bad      the number of prompts that are over 5% above the budget, or have a call or a result without the other
    resume   the task is whole after the user ends the run with "continue"

Last, it compares the node's processor time for a prompt at steps 100 and 1 000 of a generated run.
"""

import argparse
import json
import lzma
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from statistics import fmean
from typing import Final
from uuid import uuid4

from rich.console import Console
from rich.table import Table

from benchmarks.measurement.cpu_time import tree_cpu_time_s, wait_idle
from benchmarks.recall.run_messages import (
    Call,
    Message,
    Messages,
    clear_results,
    format_message,
    parse_message,
    slide_window,
)
from benchmarks.recall.run_scores import Policy, Scorecard
from engram_client import Engram
from tests.server_process import ServerProcess, find_free_port
from tools.public_data import CONVERSATIONS_DIR, HOW_TO_DOWNLOAD

RUNS_FILE: Final = "agent_runs_dev.json.xz"
BUDGETS: Final = {"service": (4000, 8000), "coding": (8000, 16_000, 32_000)}
COLUMNS: Final = ("task", "resume", "said", "calls", "values", "lines", "newest", "recent", "cached", "bill", "fits")

BASELINES: Final[Mapping[str, Policy]] = {
    "whole run": lambda history, _: history,
    "sliding window": slide_window,
    "cleared results": clear_results,
}

TIMED_STEPS: Final = (100, 1000)
TIMED_BUDGET: Final = 16_000
TIMED_PROMPTS: Final = 20
"""So many steps up to each timed one count, since a prompt's work depends on where in a batch it is."""


class StoredRun:
    """A run in a node, with a user of its own."""

    def __init__(self, engram: Engram) -> None:
        name = str(uuid4())
        self._session = engram.session(name, user_id=name)
        self._next_position = 1  # after the system prompt

    def store(self, history: Messages) -> None:
        """Add the messages that are new."""
        self._session.add_all(map(format_message, history[self._next_position :]))
        self._next_position = len(history)

    def fetch_prompt(self, history: Messages, budget: int) -> Messages:
        """Store the run so far, and return its prompt."""
        self.store(history)
        return tuple(map(parse_message, self._session.prompt(system=history[0].text, max_tokens=budget)["messages"]))


def main() -> int:
    """Measure, and show a table for each set and budget."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", choices=[*BUDGETS, "time"], help="one set of runs, or the processor time")
    only = parser.parse_args().only
    path = CONVERSATIONS_DIR / RUNS_FILE
    if only != "time" and not path.exists():
        parser.error(f"{path} is missing; {HOW_TO_DOWNLOAD}")
    console = Console(width=150)
    with (
        tempfile.TemporaryDirectory() as folder,
        ServerProcess(Path(folder), find_free_port(), {}) as server,
        Engram(server.url) as engram,
    ):
        for name in (name for name in BUDGETS if only in {None, name}):
            runs = load_runs(path, name)
            for budget in BUDGETS[name]:
                console.print(_build_table(f"{name}, {budget} tokens", score_policies(engram, runs, budget)))
        if only in {None, "time"}:
            early_s, late_s = measure_prompt_times(server, engram)
            console.print(
                f"processor time of a prompt of {TIMED_BUDGET} tokens: {early_s * 1000:.1f} ms at step {TIMED_STEPS[0]}, "
                f"{late_s * 1000:.1f} ms at step {TIMED_STEPS[1]}; ratio {late_s / early_s:.2f}"
            )
    return 0


def load_runs(path: Path, set_name: str) -> list[Messages]:
    """Return the runs of a set."""
    runs = [run for run in json.loads(lzma.decompress(path.read_bytes()))["runs"] if run["set"] == set_name]
    return [(Message("system", run["system"]), *map(parse_message, run["messages"])) for run in runs]


def score_policies(engram: Engram, runs: Sequence[Messages], budget: int) -> dict[str, dict[str, float]]:
    """Return the figures of `prompt` and of each baseline."""
    cards = {name: Scorecard(budget) for name in ("prompt", *BASELINES)}
    for run in runs:
        cards["prompt"].play(run, StoredRun(engram).fetch_prompt)
        for name, policy in BASELINES.items():
            cards[name].play(run, policy)
    return {name: card.summarize() for name, card in cards.items()}


def generate_run(steps: int) -> Messages:
    """Return a run that reads a file of about 400 tokens at each step. A longer run begins with each shorter one."""
    messages = [Message("system", "You maintain a shop's code."), Message("user", "Check the rates in all modules.")]
    for step in range(steps):
        call = Call(f"call_{step}", "read_file", json.dumps({"path": f"shop/module_{step}.py"}))
        code = "\n".join(f"rate_{step}_{line} = load_rate(region, {line})" for line in range(30))
        messages.append(Message("assistant", f"Module {step} is next.", (call,)))
        messages.append(Message("tool", code, answered_id=call.call_id))
    return tuple(messages)


def measure_prompt_times(server: ServerProcess, engram: Engram) -> list[float]:
    """Return a prompt's mean seconds at each of `TIMED_STEPS`. Two copies of the run take turns, so that other load hits both."""
    runs = {step: StoredRun(engram) for step in TIMED_STEPS}
    times_s: dict[int, list[float]] = {step: [] for step in TIMED_STEPS}
    for step, run in runs.items():
        run.fetch_prompt(generate_run(step - TIMED_PROMPTS), TIMED_BUDGET)
    for remaining in reversed(range(TIMED_PROMPTS)):
        for step, run in runs.items():
            history = generate_run(step - remaining)
            run.store(history)
            wait_idle(server)
            before_s = tree_cpu_time_s(server.pid)
            run.fetch_prompt(history, TIMED_BUDGET)
            times_s[step].append(tree_cpu_time_s(server.pid) - before_s)
    return list(map(fmean, times_s.values()))


def _build_table(title: str, rows: Mapping[str, Mapping[str, float]]) -> Table:
    table = Table("", *COLUMNS, "bad", title=title)
    for name, figures in rows.items():
        cells = [f"{figures[column]:.2f}" if column in figures else "-" for column in COLUMNS]
        table.add_row(name, *cells, f"{figures['bad']:.0f}")
    return table


if __name__ == "__main__":
    sys.exit(main())
