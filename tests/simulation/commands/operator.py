"""Operator actions in any order, sensible or not. Each command is the product's own, called as `engram cluster` calls it."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import TYPE_CHECKING, Any

from engram.errors import CatchUpError, ConfigError, EngramError, NotClusteredError, NotLeaderError
from engram.log.cluster import Cluster
from engram.log.consensus.types import Entry
from tests.simulation.commands.machine import InMemoryDisk, SimulatedMachine, SimulatedProcess

if TYPE_CHECKING:
    from tests.simulation.commands.world import World

ClusterCommand = Callable[[Cluster], Awaitable[None]]

REDIRECTS_MAX = 5
COMMON_WEIGHT = 3


class Operator:
    """Issues commands and passes their responses to the `GuaranteeChecker`."""

    def __init__(self, world: World, group: asyncio.TaskGroup) -> None:
        self._world = world
        self._group = group
        self._backups: list[Sequence[Entry]] = []
        self._moves = 0
        common = (self.init, self.add, self.add, self.start, self.restart, self.write)
        self._commands: Sequence[Callable[[], Coroutine[Any, Any, None]]] = (
            *common * COMMON_WEIGHT,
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

    async def set_up(self) -> None:
        """Configure and start the machines, sometimes with mistakes or omitted steps."""
        rng, machines = self._world.rng, self._world.machines
        self.configure_all_peers()
        if rng.chance(0.3):
            await self.name_others()
        for machine in machines:
            if machine.number == 1 and rng.chance(0.7):
                await self._run_standalone(machine)
            await self._start(machine)
        if rng.chance(0.7):
            await self._submit("init", lambda cluster: cluster.initialize(), machines[0])

    async def run_random_command(self) -> None:
        """Run one randomly chosen command."""
        command = self._world.rng.pick(self._commands)
        before = len(self._world.lines)
        await command()
        if len(self._world.lines) == before:
            self._world.record_step(command.__name__)

    # Commands for a cluster.

    async def init(self) -> None:
        await self._submit("init", lambda cluster: cluster.initialize())

    async def add(self) -> None:
        world = self._world
        machine = world.rng.pick(world.machines)
        node_id = machine.node_id or 1

        async def add(cluster: Cluster) -> None:
            await cluster.add_learner(node_id, machine.address, None)
            voters = [member.node_id for member in cluster.status().members if member.is_voter]
            if node_id not in voters:
                await cluster.change_membership([*voters, node_id], retain=False)

        await self._submit(f"add {node_id} {machine.address}", add)

    async def remove(self) -> None:
        node_id = self._world.rng.pick(self._world.machines).node_id or 1

        async def remove(cluster: Cluster) -> None:
            members = cluster.status().members
            voters = [member.node_id for member in members if member.is_voter and member.node_id != node_id]
            if voters and node_id in {member.node_id for member in members}:
                await cluster.change_membership(voters, retain=False, remove=[node_id])

        await self._submit(f"remove {node_id}", remove)

    async def change(self) -> None:
        rng = self._world.rng
        retain = rng.chance(0.5)

        async def change(cluster: Cluster) -> None:
            members = [member.node_id for member in cluster.status().members]
            if members:
                new_voters = sorted(rng.sample(members, 1 + rng.below(len(members))))
                await cluster.change_membership(new_voters, retain=retain)

        await self._submit("change the voters", change)

    async def hand_over(self) -> None:
        async def transfer(cluster: Cluster) -> None:
            await cluster.transfer_leadership(None)

        await self._submit("transfer", transfer)

    async def write(self) -> None:
        """Let clients write for a moment."""
        await asyncio.sleep(1)

    # Commands on a machine.

    async def start(self) -> None:
        for machine in self._world.machines:
            await self._start(machine)

    async def restart(self) -> None:
        machine = self._world.rng.pick(self._world.machines)
        await machine.stop()
        await self._start(machine)

    async def stop(self) -> None:
        machine = self._world.rng.pick(self._world.machines)
        await machine.stop()
        self._world.record_step(f"stop {machine.number}")

    async def kill(self) -> None:
        machine = self._world.rng.pick(self._world.machines)
        machine.kill()
        self._world.record_step(f"kill {machine.number}")

    async def back_up(self) -> None:
        machine = self._world.rng.pick(self._world.machines)
        state = machine.disk.state
        if state is not None and state.commit:
            self._backups.append(machine.disk.read(0, state.commit))
            self._world.record_step(f"back up {machine.number}, up to {state.commit}")

    async def restore(self) -> None:
        rng = self._world.rng
        if not self._backups:
            await self.back_up()
        if not self._backups:
            return
        backup = rng.pick(self._backups)
        for machine in rng.sample(self._world.machines, 1 + rng.below(len(self._world.machines))):
            await self._wipe_disk(machine)
            await machine.restore(backup)
            self._world.record_step(f"restore {machine.number}, up to {backup[-1].index}")
            await self._start(machine)

    async def wipe(self) -> None:
        machine = self._world.rng.pick(self._world.machines)
        await self._wipe_disk(machine)
        self._world.record_step(f"empty the disk of {machine.number}")
        if self._world.rng.chance(0.8):
            await self._start(machine)

    async def copy(self) -> None:
        """Briefly run a copy of a member's disk on another machine that can reach the member."""
        first, second = self._world.rng.sample(self._world.machines, 2)
        state = first.disk.state
        if (
            state is None
            or not state.cluster_id
            or state.node_id not in self._world.checker.get_history(state).address_book
        ):
            return  # copies of a node that is alone are two such nodes
        self._world.network.heal()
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
        machine = self._world.rng.pick(self._world.machines)
        await machine.stop()
        before = machine.disk.state
        try:
            done = await machine.recover()
        except ConfigError as error:
            self._record_refusal(f"recover {machine.number}", error)
        else:
            assert before is not None
            self._world.checker.on_recovered(before, done, machine.disk)
            self._world.record_step(f"recover {machine.number}: up to {done.committed_index}/{done.last_index}")
        await self._start(machine)

    # Settings.

    async def move(self) -> None:
        """Restart some machines with new addresses."""
        world = self._world
        moved = world.rng.sample(world.machines, 1 + world.rng.below(len(world.machines)))
        for machine in moved:
            await machine.stop()
            self._moves += 1
            machine.address = f"10.0.{self._moves}.{machine.number}:4000"
        if world.rng.chance(0.7):
            self.configure_all_peers()
        for machine in moved:
            world.record_step(f"move {machine.number} to {machine.address}")
            await self._start(machine)

    async def name_others(self) -> None:
        """Set one machine's CLUSTER_PEERS to a random subset of the other machines."""
        world = self._world
        machine = world.rng.pick(world.machines)
        others = [one for one in world.machines if one is not machine]
        some = world.rng.sample(others, world.rng.below(len(others) + 1))
        machine.peers = {one.node_id or 1: one.address for one in some if one.node_id != machine.node_id}
        world.record_step(f"CLUSTER_PEERS of {machine.number}: {sorted(machine.peers)}")
        if machine.running is not None:
            await machine.stop()
            await self._start(machine)

    async def rename(self) -> None:
        """Start a machine with another NODE_ID, or with none."""
        world = self._world
        machine = world.rng.pick(world.machines)
        await machine.stop()
        before = machine.node_id
        machine.node_id = world.rng.pick((None, 1, 2, 3, 7))
        await self._start(machine)
        if world.rng.chance(0.7):
            await machine.stop()
            machine.node_id = before
            await self._start(machine)

    def configure_all_peers(self) -> None:
        """Set each machine's CLUSTER_PEERS to all the other machines."""
        machines = self._world.machines
        for machine in machines:
            others = {one.node_id: one.address for one in machines if one.node_id is not None}
            machine.peers = {node_id: address for node_id, address in others.items() if node_id != machine.node_id}

    # The network.

    async def cut(self) -> None:
        one, other = self._world.rng.sample(self._world.machines, 2)
        self._world.network.cut(one.number, other.number)
        self._world.record_step(f"cut {one.number} from {other.number}")

    async def mend(self) -> None:
        self._world.network.heal()

    # How.

    async def _start(self, machine: SimulatedMachine) -> None:
        refusal = await machine.start()
        self._world.record_step(f"start {machine.number} as {machine.node_id}: {refusal or 'ok'}")
        if refusal:
            self._world.checker.on_refused("config", refusal)

    async def _run_standalone(self, machine: SimulatedMachine) -> None:
        """Run a node standalone briefly, and write to it."""
        own_id, machine.node_id = machine.node_id, None
        await self._start(machine)
        process = machine.running
        assert process is not None
        await process.replica.wait_ready()
        for _ in range(3):
            await self._world.write(process)
        await machine.stop()
        machine.node_id = own_id

    async def _wipe_disk(self, machine: SimulatedMachine) -> None:
        await machine.stop()
        self._world.check_nodes()
        machine.disk = InMemoryDisk()

    async def _submit(self, name: str, command: ClusterCommand, machine: SimulatedMachine | None = None) -> None:
        """Send a command to `machine` or a random running node, following redirects.

        After a random timeout the operator moves on, while the node continues with the command.
        """
        world = self._world
        machines = [machine for machine in world.machines if machine.running is not None]
        if not machines:
            return
        task = self._group.create_task(
            self._run_following_redirects(name, machine or world.rng.pick(machines), command)
        )
        await asyncio.wait([task], timeout=world.rng.pick((0.05, 2, 20, 60)))

    async def _run_following_redirects(self, name: str, machine: SimulatedMachine, command: ClusterCommand) -> None:
        for _ in range(REDIRECTS_MAX):
            process = machine.running
            if process is None:
                return
            task = process.spawn(_run_on_cluster(process, command))
            await asyncio.wait([task])
            description = f"{name}, asked of {machine.number}"
            error = None if task.cancelled() else task.exception()
            if isinstance(error, NotLeaderError):
                machine = self._find_leader(process) or machine
                continue
            if isinstance(error, EngramError):
                self._record_refusal(description, error)
            elif error is not None:
                raise error
            else:
                self._world.record_step(f"{description}: {'the node ended' if task.cancelled() else 'ok'}")
            if not isinstance(error, CatchUpError):  # that one is asked again, as the command does
                return

    def _find_leader(self, process: SimulatedProcess) -> SimulatedMachine | None:
        """Return the machine that `process` would redirect to as the leader."""
        address = None if process.cluster is None else process.cluster.leader_http_address()
        return next((machine for machine in self._world.machines if machine.http_address == address), None)

    def _record_refusal(self, name: str, error: EngramError) -> None:
        self._world.record_step(f"{name}: {error} ({error.code})")
        self._world.checker.on_refused(error.code, str(error))


async def _run_on_cluster(process: SimulatedProcess, command: ClusterCommand) -> None:
    if process.cluster is None:
        raise NotClusteredError("the node runs standalone; NODE_ID and RAFT_ADDR make it part of a cluster")
    await command(process.cluster)
