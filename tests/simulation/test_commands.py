"""Runs operator commands in random order against complete nodes.

See `commands/judge.py` for the guarantees and `commands/operator.py` for the commands.
A failure prints the steps taken and the command that reproduces it. Seeds that found a bug are kept in `kept_seeds.txt`.
"""

import subprocess
import sys
from collections.abc import Iterator

import pytest
from blockbuster import BlockBuster

from tests.simulation.run import run_commands
from tests.simulation.test_simulation import PROJECT, check, fresh_seed, load_regression_seeds

FRESH = 10
FRESH_THOROUGH = 250
HUNG_S = 600
"""The timeout for the fresh seeds, which take about 30 s on one core."""


@pytest.fixture(autouse=True)
def unwatched(blockbuster: BlockBuster) -> Iterator[None]:
    """Allow blocking SQLite calls on the event loop, because the simulation has no other thread."""
    blockbuster.deactivate()
    yield
    blockbuster.activate()


@pytest.mark.slow
@pytest.mark.parametrize("seed", load_regression_seeds("commands"))
def test_regression_seeds_of_operator_commands_pass(seed: int) -> None:
    check(run_commands(seed))


@pytest.mark.slow
def test_random_operator_commands_lose_no_acknowledged_write() -> None:
    first = fresh_seed()
    for seed in range(first, first + FRESH):
        check(run_commands(seed))


@pytest.mark.drill
@pytest.mark.timeout(HUNG_S + 10)
def test_many_random_command_orders_lose_no_acknowledged_write() -> None:
    options = ["--commands", "--seed", str(fresh_seed()), "--count", str(FRESH_THOROUGH), "--jobs", "2"]

    run = subprocess.run(
        [sys.executable, "-m", "tests.simulation.run", *options],
        cwd=PROJECT,
        stdout=subprocess.PIPE,
        text=True,
        timeout=HUNG_S,
        check=False,
    )

    assert run.returncode == 0, run.stdout
    assert f"{FRESH_THOROUGH} seeds, 0 failed" in run.stdout


@pytest.mark.slow
def test_same_seed_repeats_commands_and_responses() -> None:
    first, second = run_commands(11), run_commands(11)

    assert first == second
    assert len(first.commands) > 5
