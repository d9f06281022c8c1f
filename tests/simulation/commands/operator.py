"""What operators do, in any order: sensible or not. Each command is the product's own, asked as `engram cluster` asks it."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import TYPE_CHECKING, Any, TypeVar

from engram.errors import CatchUpError, ConfigError, EngramError, NotClusteredError, NotLeaderError
from engram.log.cluster import Cluster
from engram.log.consensus.types import Entry
from tests.simulation.commands.place import Disk, Place, Process

if TYPE_CHECKING:
    from tests.simulation.commands.world import World

T = TypeVar("T")
Ask = Callable[[Cluster], Awaitable[None]]

REDIRECTS_MAX = 5
OFTEN = 3


class Operator:
    """Gives commands, and shows the judge what was answered."""

    def __init__(self, world: "World", group: asyncio.TaskGroup) -> None:
        self._world = world
        self._group = group
        self._backups: list[Sequence[Entry]] = []
        self._moves = 0
        common = (self.init, self.add, self.add, self.start, self.restart, self.write)
        self._commands: Sequence[Callable[[], Coroutine[Any, Any, None]]] = (
            *common * OFTEN,
            self.change,
            self.remove,
            self.remove,
            self.stop,
            self.kill,
            self.back_up,
            self.restore,
            self.restore,
            self.wipe,
            self.wipe,
            self.move,
            self.name_others,
            self.rename,
            self.recover,
            self.cut,
            self.mend,
            self.hand_over,
        )

    async def begin(self) -> None:
        """Set the machines up, as somebody would who has read half of the manual."""
        dice, places = self._world.dice, self._world.places
        self.name_all()
        if dice.chance(0.3):
            await self.name_others()
        for place in places:
            if place.number == 1 and dice.chance(0.7):
                await self._run_alone(place)
            await self._start(place)
        if dice.chance(0.7):
            await self._ask("init", lambda cluster: cluster.initialize(), places[0])

    async def one(self) -> None:
        """Give a command."""
        command = self._world.dice.pick(self._commands)
        before = len(self._world.lines)
        await command()
        if len(self._world.lines) == before:
            self._world.say(command.__name__)

    # Commands for a cluster.

    async def init(self) -> None:
        await self._ask("init", lambda cluster: cluster.initialize())

    async def add(self) -> None:
        world = self._world
        place = world.dice.pick(world.places)
        node_id = place.node_id or 1

        async def add(cluster: Cluster) -> None:
            await cluster.add_learner(node_id, place.address, None)
            voters = [member.node_id for member in cluster.status().members if member.is_voter]
            if node_id not in voters:
                await cluster.change_membership([*voters, node_id], retain=False)

        await self._ask(f"add {node_id} {place.address}", add)

    async def remove(self) -> None:
        node_id = self._world.dice.pick(self._world.places).node_id or 1

        async def remove(cluster: Cluster) -> None:
            members = cluster.status().members
            voters = [member.node_id for member in members if member.is_voter and member.node_id != node_id]
            if voters and node_id in {member.node_id for member in members}:
                await cluster.change_membership(voters, retain=False, remove=[node_id])

        await self._ask(f"remove {node_id}", remove)

    async def change(self) -> None:
        dice = self._world.dice
        retain = dice.chance(0.5)

        async def change(cluster: Cluster) -> None:
            members = [member.node_id for member in cluster.status().members]
            if members:
                wanted = sorted(dice.some(members, 1 + dice.below(len(members))))
                await cluster.change_membership(wanted, retain=retain)

        await self._ask("change the voters", change)

    async def hand_over(self) -> None:
        async def transfer(cluster: Cluster) -> None:
            await cluster.transfer_leadership(None)

        await self._ask("transfer", transfer)

    async def write(self) -> None:
        """Let clients write for a moment."""
        await asyncio.sleep(1)

    # Commands on a machine.

    async def start(self) -> None:
        for place in self._world.places:
            await self._start(place)

    async def restart(self) -> None:
        place = self._world.dice.pick(self._world.places)
        await place.stop()
        await self._start(place)

    async def stop(self) -> None:
        place = self._world.dice.pick(self._world.places)
        await place.stop()
        self._world.say(f"stop {place.number}")

    async def kill(self) -> None:
        place = self._world.dice.pick(self._world.places)
        place.kill()
        self._world.say(f"kill {place.number}")

    async def back_up(self) -> None:
        place = self._world.dice.pick(self._world.places)
        state = place.disk.state
        if state is not None and state.commit:
            self._backups.append(place.disk.read(0, state.commit))
            self._world.say(f"back up {place.number}, up to {state.commit}")

    async def restore(self) -> None:
        dice = self._world.dice
        if not self._backups:
            await self.back_up()
        if not self._backups:
            return
        backup = dice.pick(self._backups)
        for place in dice.some(self._world.places, 1 + dice.below(len(self._world.places))):
            await self._empty(place)
            await place.restore(backup)
            self._world.say(f"restore {place.number}, up to {backup[-1].index}")
            await self._start(place)

    async def wipe(self) -> None:
        place = self._world.dice.pick(self._world.places)
        await self._empty(place)
        self._world.say(f"empty the disk of {place.number}")
        if self._world.dice.chance(0.8):
            await self._start(place)

    async def copy(self) -> None:
        """Start a copy of a member's disk on another machine that reaches it, for a while."""
        first, second = self._world.dice.some(self._world.places, 2)
        state = first.disk.state
        if state is None or not state.cluster_id or state.node_id not in self._world.judge.history(state).book:
            return  # copies of a node that is alone are two such nodes
        self._world.network.mend()
        await second.stop()
        await first.stop()
        own = second.disk, second.node_id
        second.disk, second.node_id = first.disk.copy(), first.node_id
        await self._start(first)
        await self._start(second)
        if second.running is None:
            await asyncio.sleep(3)
        second.kill()  # at once where all members had moved, too, so that none could tell: nothing holds after that
        second.disk, second.node_id = own
        await self._start(second)

    async def recover(self) -> None:
        place = self._world.dice.pick(self._world.places)
        await place.stop()
        before = place.disk.state
        try:
            done = await place.recover()
        except ConfigError as error:
            self._refused(f"recover {place.number}", error)
        else:
            assert before is not None
            self._world.judge.recovered(before, done, place.disk)
            self._world.say(f"recover {place.number}: up to {done.committed_index}/{done.last_index}")
        await self._start(place)

    # Settings.

    async def move(self) -> None:
        """Start some machines with other addresses."""
        world = self._world
        moved = world.dice.some(world.places, 1 + world.dice.below(len(world.places)))
        for place in moved:
            await place.stop()
            self._moves += 1
            place.address = f"10.0.{self._moves}.{place.number}:4000"
        if world.dice.chance(0.7):
            self.name_all()
        for place in moved:
            world.say(f"move {place.number} to {place.address}")
            await self._start(place)

    async def name_others(self) -> None:
        """Write any others into CLUSTER_PEERS."""
        world = self._world
        place = world.dice.pick(world.places)
        others = [one for one in world.places if one is not place]
        some = world.dice.some(others, world.dice.below(len(others) + 1))
        place.peers = {one.node_id or 1: one.address for one in some if one.node_id != place.node_id}
        world.say(f"CLUSTER_PEERS of {place.number}: {sorted(place.peers)}")
        if place.running is not None:
            await place.stop()
            await self._start(place)

    async def rename(self) -> None:
        """Start a machine with another NODE_ID, or with none."""
        world = self._world
        place = world.dice.pick(world.places)
        await place.stop()
        before = place.node_id
        place.node_id = world.dice.pick((None, 1, 2, 3, 7))
        await self._start(place)
        if world.dice.chance(0.7):
            await place.stop()
            place.node_id = before
            await self._start(place)

    def name_all(self) -> None:
        """Let CLUSTER_PEERS name all others, on each machine."""
        places = self._world.places
        for place in places:
            others = {one.node_id: one.address for one in places if one.node_id is not None}
            place.peers = {node_id: address for node_id, address in others.items() if node_id != place.node_id}

    # The network.

    async def cut(self) -> None:
        one, other = self._world.dice.some(self._world.places, 2)
        self._world.network.cut(one.number, other.number)
        self._world.say(f"cut {one.number} from {other.number}")

    async def mend(self) -> None:
        self._world.network.mend()

    # How.

    async def _start(self, place: Place) -> None:
        refusal = await place.start()
        self._world.say(f"start {place.number} as {place.node_id}: {refusal or 'ok'}")
        if refusal:
            self._world.judge.refused("config", refusal)

    async def _run_alone(self, place: Place) -> None:
        """Let a node run standalone for a moment, and somebody write to it."""
        own_id, place.node_id = place.node_id, None
        await self._start(place)
        process = place.running
        assert process is not None
        await process.replica.wait_ready()
        for _ in range(3):
            await self._world.write(process)
        await place.stop()
        place.node_id = own_id

    async def _empty(self, place: Place) -> None:
        await place.stop()
        self._world.look()
        place.disk = Disk()

    async def _ask(self, name: str, ask: Ask, place: Place | None = None) -> None:
        """Ask any node that runs, and whichever it names. Who has waited long enough goes on; the node does, too."""
        world = self._world
        places = [place for place in world.places if place.running is not None]
        if not places:
            return
        asking = self._group.create_task(self._answered(name, place or world.dice.pick(places), ask))
        await asyncio.wait([asking], timeout=world.dice.pick((0.05, 2, 20, 60)))

    async def _answered(self, name: str, place: Place, ask: Ask) -> None:
        for _ in range(REDIRECTS_MAX):
            process = place.running
            if process is None:
                return
            asked = process.do(_asked(process, ask))
            await asyncio.wait([asked])
            told = f"{name}, asked of {place.number}"
            error = None if asked.cancelled() else asked.exception()
            if isinstance(error, NotLeaderError):
                place = self._leader(process) or place
                continue
            if isinstance(error, EngramError):
                self._refused(told, error)
            elif error is not None:
                raise error
            else:
                self._world.say(f"{told}: {'the node ended' if asked.cancelled() else 'ok'}")
            if not isinstance(error, CatchUpError):  # that one is asked again, as the command does
                return

    def _leader(self, process: Process) -> Place | None:
        """Return who leads, as a node says when it sends somebody there."""
        address = None if process.cluster is None else process.cluster.leader_http_address()
        return next((place for place in self._world.places if place.http_address == address), None)

    def _refused(self, name: str, error: EngramError) -> None:
        self._world.say(f"{name}: {error} ({error.code})")
        self._world.judge.refused(error.code, str(error))


async def _asked(process: Process, ask: Ask) -> None:
    if process.cluster is None:
        raise NotClusteredError("the node runs standalone; NODE_ID and RAFT_ADDR make it part of a cluster")
    await ask(process.cluster)
