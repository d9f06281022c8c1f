"""One seed: some machines, the commands that an operator gives, clients that write, and a network that fails."""

import asyncio
import random
import uuid
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from unittest.mock import patch

from engram.errors import EngramError
from engram.log.consensus.types import Entry
from engram.log.options import ReplicaOptions
from tests.simulation.commands.judge import Judge
from tests.simulation.commands.place import Place, Process
from tests.simulation.commands.wire import Network
from tests.simulation.dice import Dice

THINK_S = 0.3
PATIENCE_S = 3.0


class World:
    """What there is."""

    def __init__(self, seed: int) -> None:
        self.dice = Dice(seed)
        dice = self.dice
        self.judge = Judge()
        self.network = Network(dice, dice.pick((0.001, 0.005, 0.03)))
        self.flush_s = dice.pick((0.001, 0.01, 0.05))
        self.options = ReplicaOptions(
            tick_s=0.1, heartbeat_ticks=2, election_ticks=8, snapshot_threshold=dice.pick((8, 30, 1000))
        )
        self.replaces_lost_disks = dice.chance(0.5)
        self.has_copies = Dice(seed + 1).chance(0.3)
        """Whether the day ends with a disk that is copied. By dice of its own, so that older seeds repeat what they found."""
        self.places = [Place(number, self) for number in range(1, 4 + dice.chance(0.3))]
        self.lines: list[str] = []
        """What was done, and what became of it."""
        self._names = 0
        self._writes = 0

    def new_random(self) -> random.Random:
        """Return chance for a process."""
        return random.Random(self.dice.below(2**50))

    def new_name(self) -> str:
        """Return a name that nothing else has."""
        self._names += 1
        return f"store-{self._names}"

    def say(self, line: str) -> None:
        """Note what happened."""
        self.lines.append(f"{asyncio.get_running_loop().time():7.2f} s  {line}")

    @contextmanager
    def made_up(self) -> Iterator[None]:
        """Let nodes live in this world: its network, and its names."""
        with (
            self.network.in_place_of_grpc(),
            patch.object(uuid, "uuid4", lambda: uuid.UUID(int=self.dice.below(2**50), version=4)),
        ):
            yield

    async def write_for_ever(self) -> None:
        """Be a client."""
        while True:
            await asyncio.sleep(THINK_S * 2 * self.dice.random())
            process = self.dice.pick(self.places).running
            if process is not None and process.takes_writes:
                await self.write(process)

    async def write(self, process: Process) -> bool:
        """Write something new; return whether it was acknowledged."""
        self._writes += 1
        writing = process.do(self._write(process, b"%d" % self._writes))
        await asyncio.wait([writing])
        return not writing.cancelled() and writing.result()

    async def watch(self) -> None:
        """Look at all nodes, again and again."""
        while True:
            self.look()
            await asyncio.sleep(0.5)

    def look(self) -> None:
        """Look at all nodes; raises a Foul if anything is wrong."""
        for place in self.places:
            process = place.process
            if process is None or not process.is_alive:
                continue
            if process.task.done() and not process.refusal:
                error = None if process.task.cancelled() else process.task.exception()
                self.judge.note(f"node {place.number} ended by itself: {_first(error)!r}")
            elif process.is_serving:
                self.judge.look(process)
        self.judge.check()

    async def _write(self, process: Process, data: bytes) -> bool:
        with suppress(EngramError, TimeoutError):
            position = process.replica.propose(data)
            async with asyncio.timeout(PATIENCE_S):
                while process.replica.applied_index < position.log_index:
                    await process.replica.wait_state_change()
            [entry] = process.place.disk.read(position.log_index - 1, position.log_index)
            if entry == Entry(position.term, position.log_index, data=data):
                self.judge.acknowledged(process, entry)
                return True
        return False


def _first(error: BaseException | None) -> BaseException | None:
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return error
