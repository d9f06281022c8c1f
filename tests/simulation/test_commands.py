"""Runs operator commands in random order against complete nodes.

See `commands/judge.py` for the guarantees and `commands/operator.py` for the commands.
A failure prints the steps taken and the command that reproduces it. Seeds that found a bug are kept in `kept_seeds.txt`.
"""

from collections.abc import Iterator

import pytest
from blockbuster import BlockBuster

from tests.simulation.run import run_commands
from tests.simulation.test_simulation import HUNG_S, check, check_fresh_seeds, fresh_seed, load_regression_seeds

FRESH = 40
FRESH_THOROUGH = 250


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
@pytest.mark.long
@pytest.mark.timeout(HUNG_S + 10)
def test_many_random_command_orders_lose_no_acknowledged_write() -> None:
    check_fresh_seeds(FRESH_THOROUGH, "--commands")


@pytest.mark.slow
def test_same_seed_repeats_commands_and_responses() -> None:
    first, second = run_commands(11), run_commands(11)

    assert first == second
    assert len(first.commands) > 5
