"""Run the simulation: `python -m tests.simulation.run --seed 7`, or `--count 1000` for as many seeds from there on."""

import argparse
import logging
import os
import sys
import time
from collections.abc import Iterable, Iterator
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from functools import partial

from tests.simulation.bad_disks import BadDiskWorld, run_with_bad_disks
from tests.simulation.commands.scenario import run_scenario
from tests.simulation.commands.world import World as CommandWorld
from tests.simulation.healing import heal_and_check_recovery
from tests.simulation.trace import Trace
from tests.simulation.world import World

SEEDS_PER_CHUNK = 50
"""Seeds that a process takes at a time."""


TRACE_STEPS = 60
"""How many final steps of a failed run are shown."""


@dataclass(frozen=True, slots=True)
class SeedResult:
    """The result of running one seed."""

    seed: int
    events: int
    failure: str = ""
    """Empty if the run passed."""
    projections: bool = False
    commands: tuple[str, ...] = ()
    """The operator's commands and their outcomes, in a run with `--commands`."""
    basic: bool = False
    bad_disks: bool = False

    @property
    def command(self) -> str:
        """The command line that reproduces the run."""
        options = " PROJECTIONS=1" * self.projections + " ARGS=--commands" * bool(self.commands)
        options += " ARGS=--basic" * self.basic + " ARGS=--bad-disks" * self.bad_disks
        return f"make simulate SEED={self.seed}{options}"


def run_seed(seed: int, *, trace: Trace | None = None, projections: bool = False, basic: bool = False) -> SeedResult:
    """Run one seed to its end or its first failure."""
    world = World(seed, trace=trace, projections=projections, basic=basic)
    try:
        world.start()
        world.run(world.scenario.moves)
        heal_and_check_recovery(world)
    except Exception as error:  # noqa: BLE001 - whatever it is, the seed that led there must be named
        return SeedResult(seed, world.events, f"{type(error).__name__}: {error}", projections, basic=basic)
    finally:
        world.model.close()
    return SeedResult(seed, world.events, projections=projections, basic=basic)


def run_bad_disks(seed: int, *, trace: Trace | None = None) -> SeedResult:
    """Run one seed with disks that are set back or stay full, to its end or its first failure."""
    world, failure = BadDiskWorld(seed, trace=trace), ""
    try:
        run_with_bad_disks(world)
    except Exception as error:  # noqa: BLE001 - as above
        failure = f"{type(error).__name__}: {error}"
    return SeedResult(seed, world.events, failure, bad_disks=True)


def run_commands(seed: int) -> SeedResult:
    """Run one seed of randomly ordered operator commands to its end or its first failure."""
    world, failure = CommandWorld(seed), ""
    try:
        run_scenario(world)
    except Exception as error:  # noqa: BLE001 - as above
        failure = f"{type(error).__name__}: {error}"
    return SeedResult(seed, len(world.lines), failure, commands=tuple(world.lines))


def run_seeds(
    seeds: Iterable[int],
    *,
    projections: bool = False,
    commands: bool = False,
    basic: bool = False,
    bad_disks: bool = False,
) -> list[SeedResult]:
    """Run seeds one after the other."""
    if bad_disks:
        return list(map(run_bad_disks, seeds))
    return [run_commands(seed) if commands else run_seed(seed, projections=projections, basic=basic) for seed in seeds]


def format_failure(outcome: SeedResult, *, steps_max: int = TRACE_STEPS) -> str:
    """Return the last steps before a failure, found by rerunning the seed, and the command that reproduces it."""
    if outcome.commands:
        steps = "\n".join(outcome.commands[-steps_max:])
        return f"{steps}\n{outcome.failure}\nREPRODUCE: {outcome.command}"
    trace = Trace(lines_max=steps_max)
    if outcome.bad_disks:
        rerun = run_bad_disks(outcome.seed, trace=trace)
    else:
        rerun = run_seed(outcome.seed, trace=trace, projections=outcome.projections, basic=outcome.basic)
    steps = "\n".join(trace.lines)
    return f"{steps}\n{rerun.failure}\nREPRODUCE: {outcome.command}"


def main() -> int:
    """Run the seeds given on the command line; return 1 if any of them failed."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1, help="the first seed")
    parser.add_argument("--count", type=int, default=1, help="how many seeds")
    parser.add_argument("--seconds", type=float, default=float("inf"), help="stop after that long, whatever is left")
    parser.add_argument("--jobs", type=int, default=1, help="processes")
    parser.add_argument("--projections", action="store_true", help="with real events, folded on every node; slower")
    parser.add_argument("--commands", action="store_true", help="operators' commands in any order, on whole nodes")
    parser.add_argument("--basic", action="store_true", help="only the basic faults, as kept seeds of that kind need")
    parser.add_argument("--bad-disks", action="store_true", help="disks that are set back to a copy, or stay full")
    parser.add_argument("--steps", type=int, default=TRACE_STEPS, help="how many steps before a failure are shown")
    parser.add_argument("--digest", action="store_true", help="print a digest of the whole trace of the first seed")
    parser.add_argument("--until-failure", action="store_true", help="stop at the first failure")
    parser.add_argument("--quiet", action="store_true", help="print no traces")
    arguments = parser.parse_args()
    logging.disable()  # what nodes have to say of all this
    if arguments.digest and arguments.commands:
        outcome = run_commands(arguments.seed)
        sys.stdout.write("\n".join((*outcome.commands, outcome.failure)) + "\n")
        return 1 if outcome.failure else 0
    if arguments.digest:
        trace = Trace()
        outcome = run_seed(arguments.seed, trace=trace, projections=arguments.projections, basic=arguments.basic)
        sys.stdout.write(f"{trace.digest()} {outcome.events} events\n")
        return 1 if outcome.failure else 0
    return _run_many(arguments)


def _run_many(arguments: argparse.Namespace) -> int:
    started_s = time.perf_counter()
    seeds = events = failures = 0
    for outcome in _iter_results(arguments):
        seeds += 1
        events += outcome.events
        if outcome.failure:
            failures += 1
            summary = f"seed {outcome.seed}: {outcome.failure}"
            sys.stdout.write(f"{summary if arguments.quiet else format_failure(outcome, steps_max=arguments.steps)}\n")
            sys.stdout.flush()
        if time.perf_counter() - started_s >= arguments.seconds or (failures and arguments.until_failure):
            break
    took_s, cpu_s = time.perf_counter() - started_s, sum(os.times()[:4])
    sys.stdout.write(
        f"{seeds} seeds, {failures} failed, {events} events in {took_s:.1f} s,"
        f" {events / cpu_s:.0f} in each second of a processor\n"
    )
    return 1 if failures else 0


def _iter_results(arguments: argparse.Namespace) -> Iterator[SeedResult]:
    seeds = range(arguments.seed, arguments.seed + arguments.count)
    work = partial(
        run_seeds,
        projections=arguments.projections,
        commands=arguments.commands,
        basic=arguments.basic,
        bad_disks=arguments.bad_disks,
    )
    if arguments.jobs == 1:
        for seed in seeds:
            yield from work([seed])
        return
    chunks = [seeds[start : start + SEEDS_PER_CHUNK] for start in range(0, len(seeds), SEEDS_PER_CHUNK)]
    with ProcessPoolExecutor(arguments.jobs) as pool:
        try:
            for outcomes in pool.map(work, chunks):
                yield from outcomes
        finally:
            pool.shutdown(cancel_futures=True)


if __name__ == "__main__":
    sys.exit(main())
