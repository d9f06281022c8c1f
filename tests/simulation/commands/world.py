"""The simulation of one seed: machines, an operator's commands, clients that write, and a faulty network."""

import asyncio
import random
import uuid
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from unittest.mock import patch

from engram.errors import EngramError
from engram.log.consensus.types import Entry
from engram.log.options import ReplicaOptions
from tests.simulation.commands.judge import GuaranteeChecker
from tests.simulation.commands.machine import SimulatedMachine, SimulatedProcess
from tests.simulation.commands.wire import FakeGrpcNetwork
from tests.simulation.seeded_random import SeededRandom

THINK_S = 0.3
WRITE_TIMEOUT_S = 3.0


class World:
    """The machines, the network and the checker of one run."""

    def __init__(self, seed: int) -> None:
        self.rng = SeededRandom(seed)
        rng = self.rng
        self.checker = GuaranteeChecker()
        self.network = FakeGrpcNetwork(rng, rng.pick((0.001, 0.005, 0.03)))
        self.flush_s = rng.pick((0.001, 0.01, 0.05))
        self.options = ReplicaOptions(
            tick_s=0.1, heartbeat_ticks=2, election_ticks=8, snapshot_threshold=rng.pick((8, 30, 1000))
        )
        self.replaces_lost_disks = rng.chance(0.5)
        self.has_copies = SeededRandom(seed + 1).chance(0.3)
        """Whether the run ends by copying a disk. Uses a separate generator, so that older seeds still reproduce their bugs."""
        self.machines = [SimulatedMachine(number, self) for number in range(1, 4 + rng.chance(0.3))]
        self.lines: list[str] = []
        """The steps taken, with their outcomes."""
        self._names = 0
        self._writes = 0

    def new_random(self) -> random.Random:
        """Return a seeded random generator for a process."""
        return random.Random(self.rng.below(2**50))

    def new_store_id(self) -> str:
        """Return a unique store id."""
        self._names += 1
        return f"store-{self._names}"

    def record_step(self, line: str) -> None:
        """Append a timestamped step to `lines`."""
        self.lines.append(f"{asyncio.get_running_loop().time():7.2f} s  {line}")

    @contextmanager
    def patch_environment(self) -> Iterator[None]:
        """Make nodes use the simulated network and seeded UUIDs."""
        with (
            self.network.patch_transport(),
            patch.object(uuid, "uuid4", lambda: uuid.UUID(int=self.rng.below(2**50), version=4)),
        ):
            yield

    async def write_for_ever(self) -> None:
        """Act as a client that keeps writing to random nodes."""
        while True:
            await asyncio.sleep(THINK_S * 2 * self.rng.random())
            process = self.rng.pick(self.machines).running
            if process is not None and process.takes_writes:
                await self.write(process)

    async def write(self, process: SimulatedProcess) -> bool:
        """Write a new entry; return whether it was acknowledged."""
        self._writes += 1
        writing = process.spawn(self._write(process, b"%d" % self._writes))
        await asyncio.wait([writing])
        return not writing.cancelled() and writing.result()

    async def check_periodically(self) -> None:
        """Check all nodes at a fixed interval."""
        while True:
            self.check_nodes()
            await asyncio.sleep(0.5)

    def check_nodes(self) -> None:
        """Check all nodes; raise `InvariantViolation` if a guarantee is violated."""
        for machine in self.machines:
            process = machine.process
            if process is None or not process.is_alive:
                continue
            if process.task.done() and not process.refusal:
                error = None if process.task.cancelled() else process.task.exception()
                self.checker.record_violation(f"node {machine.number} ended by itself: {_unwrap_first_error(error)!r}")
            elif process.is_serving:
                self.checker.check_process(process)
        self.checker.check()

    async def _write(self, process: SimulatedProcess, data: bytes) -> bool:
        with suppress(EngramError, TimeoutError):
            position = process.replica.propose(data)
            async with asyncio.timeout(WRITE_TIMEOUT_S):
                while process.replica.applied_index < position.log_index:
                    await process.replica.wait_state_change()
            [entry] = process.machine.disk.read(position.log_index - 1, position.log_index)
            if entry == Entry(position.term, position.log_index, data=data):
                self.checker.on_acknowledged(process, entry)
                return True
        return False


def _unwrap_first_error(error: BaseException | None) -> BaseException | None:
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return error
