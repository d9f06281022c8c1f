"""What does the hook for coding agents cost, with a running node?

    python -m benchmarks.speed.bench_hook            twenty of each event, with 20 000 stored turns; writes nothing
    python -m benchmarks.speed.bench_hook --quick    two, and few stored turns

Measured is the processor time of the hook's whole process, in turns with a Python that does nothing.
"""

import resource  # noqa: TID251 - this never runs on Windows
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path

from rich.console import Console
from rich.table import Table

from benchmarks.measurement.random_conversations import ConversationGenerator
from engram_client import Engram
from tests.client.hooks.home import Home

ANSWER_TEXTS = 7
LONG_PROMPT_TEXTS = 300
STORED_TURNS = 20_000
SESSION_TURNS = 20
LOAD_S_MAX = 300


def main(arguments: Sequence[str]) -> int:
    """Measure and show a table."""
    rounds = 2 if "--quick" in arguments else 20
    costs_ms: dict[str, list[float]] = {}
    with tempfile.TemporaryDirectory() as name:
        home = Home(Path(name))
        repository = home.repository("shop", "git@example.com:example/shop")
        try:
            home.event("SessionStart", "first", repository)
            _store_turns(home.wait_for_node(), 100 if "--quick" in arguments else STORED_TURNS)
            for number in range(rounds):
                for event, run in _build_events(home, repository, number).items():
                    costs_ms.setdefault(event, []).append(_measure_children_ms(run))
        finally:
            home.stop_node()
    table = Table("", "median ms", "highest")
    for event, values in costs_ms.items():
        table.add_row(event, f"{statistics.median(values):.0f}", f"{max(values):.0f}")
    Console().print(table)
    Console().print(f"failures of the hook: {home.told or 'none'}")
    return 0


def _store_turns(url: str, count: int) -> None:
    generator = ConversationGenerator(count)
    with Engram(url, timeout_s=LOAD_S_MAX) as engram:
        for number in range(count // SESSION_TURNS):
            session = engram.session(f"earlier-{number}", user_id="me", agent_id="example.com/example/shop")
            session.add_all([(role, generator.text()) for role in ("user", "assistant") * SESSION_TURNS])
        # The node builds its indexes for the first context, which a hook does not wait for.
        engram.context("warm up", user_id="me", agent_id="example.com/example/shop")


def _build_events(home: Home, repository: Path, number: int) -> Mapping[str, Callable[[], object]]:
    generator, session = ConversationGenerator(number), f"session-{number}"
    answer, long_prompt = (" ".join(generator.text() for _ in range(n)) for n in (ANSWER_TEXTS, LONG_PROMPT_TEXTS))
    return {
        "Python alone": partial(subprocess.run, [sys.executable, "-c", ""], check=True),
        "start": partial(home.event, "SessionStart", session, repository),
        "prompt": partial(home.event, "UserPromptSubmit", session, repository, prompt_id="1", prompt=generator.text()),
        "answer": partial(home.event, "Stop", session, repository, prompt_id="1", last_assistant_message=answer),
        "prompt of 50 KB": partial(home.event, "UserPromptSubmit", session, repository, prompt_id="2", prompt=long_prompt),
    }  # fmt: skip


def _measure_children_ms(run: Callable[[], object]) -> float:
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    run()
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return 1000 * (after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
