"""One run of operator commands: issue them in random order, repair the cluster, then check that the guarantees held."""

import asyncio

from engram.errors import unwrap_exception_group
from tests.simulation.commands.loop import run_in_virtual_time
from tests.simulation.commands.machine import SimulatedMachine
from tests.simulation.commands.operator import Operator
from tests.simulation.commands.world import World
from tests.simulation.invariants import InvariantViolation

PAUSE_S = 2.0
CLIENTS = 2
RECOVERY_S_MAX = 60.0
CHECK_INTERVAL_S = 1.0


def run_scenario(world: World) -> None:
    """Run one scenario; raise `InvariantViolation` if a guarantee is violated."""
    try:
        run_in_virtual_time(_run_scenario(world))
    except BaseExceptionGroup as errors:
        raise unwrap_exception_group(errors) from None


async def _run_scenario(world: World) -> None:
    with world.patch_environment():
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(world.check_periodically())]
            tasks += [group.create_task(world.write_for_ever()) for _ in range(CLIENTS)]
            try:
                await _issue_commands(world, Operator(world, group))
                await _wait_until_healthy(world)
                world.check_nodes()
            finally:
                for task in tasks:
                    task.cancel()
                for machine in world.machines:
                    machine.kill()


async def _issue_commands(world: World, operator: Operator) -> None:
    await operator.set_up()
    for _ in range(4 + world.rng.below(9)):
        await operator.run_random_command()
        await asyncio.sleep(PAUSE_S * world.rng.random())
        world.check_nodes()
    if world.has_copies:
        await operator.copy()
        world.check_nodes()
    await _repair_cluster(world, operator)


async def _repair_cluster(world: World, operator: Operator) -> None:
    """Heal the network and run every machine with its correct settings."""
    world.record_step("all is put right")
    world.network.heal()
    before = {machine.number: machine.node_id for machine in world.machines}
    for machine in world.machines:
        state = machine.disk.state
        machine.node_id = machine.number if state is None else state.node_id
    operator.configure_all_peers()
    for machine in world.machines:
        running = machine.running
        if running is None or running.peers != machine.peers or machine.node_id != before[machine.number]:
            await _restart(machine)


async def _restart(machine: SimulatedMachine) -> None:
    await machine.stop()
    if refusal := await machine.start():
        raise InvariantViolation(f"node {machine.number} does not start with the settings that it had: {refusal}")


async def _wait_until_healthy(world: World) -> None:
    """Wait until every node that is able to serve does so, then check that the leaders accept writes."""
    problems = ["nobody has looked"]
    loop = asyncio.get_running_loop()
    until_s = loop.time() + RECOVERY_S_MAX
    while problems:
        if loop.time() > until_s:
            raise InvariantViolation(problems[0])
        await asyncio.sleep(CHECK_INTERVAL_S)
        world.check_nodes()
        problems = list(world.checker.find_problems(world.machines))
    for history in world.checker.histories_with_quorum(world.machines).values():
        holders = [
            machine.running
            for machine in world.machines
            if machine.running is not None and world.checker.get_history(machine.running.log.state) is history
        ]
        leaders = [one for one in holders if one.takes_writes]
        if leaders and not await world.write(leaders[0]):
            raise InvariantViolation(f"{history.name} takes no write")
