"""The trace of a run: its last steps as readable text, and a digest of all steps for comparing runs."""

import hashlib
from collections import deque
from typing import TYPE_CHECKING, Any

from engram.log.consensus.types import Entry, Message

if TYPE_CHECKING:
    from tests.simulation.world import Handler, World


class Trace:
    """Keeps the last `lines_max` steps, and a digest of every step and the resulting node states."""

    def __init__(self, *, lines_max: int = 60) -> None:
        self.lines: deque[str] = deque(maxlen=lines_max)
        self._digest = hashlib.sha256()

    def record(self, world: World, handler: Handler, argument: Any) -> None:
        """Record a completed step."""
        line = f"{world.now_us / 1000:10.1f} ms  {_format_handler(handler)} {_format_argument(argument)}".rstrip()
        self.lines.append(line)
        self._digest.update(line.encode())
        for node in world.nodes.values():
            self._digest.update(_format_node_state(node).encode())
        owner = getattr(handler, "__self__", None)
        node_id = getattr(owner, "id", None) or getattr(getattr(argument, "message", None), "to", None)
        if node_id in world.nodes:
            self.lines[-1] = f"{line}\n{'':15}{_format_node_state(world.nodes[node_id])}"

    def digest(self) -> str:
        """Return the SHA-256 of everything recorded, in hexadecimal."""
        return self._digest.hexdigest()


def _format_handler(handler: Handler) -> str:
    owner = getattr(handler, "__self__", None)
    name = handler.__qualname__.rpartition(".<locals>")[0] or handler.__qualname__
    number = getattr(owner, "node_id", None) or getattr(owner, "id", None)
    return name if number is None else f"{name} {number}"


def _format_argument(argument: Any) -> str:
    match argument:
        case Message():
            return format_message(argument)
        case int() | str() | tuple() if not hasattr(argument, "message"):
            return str(argument)
        case _:
            message = getattr(argument, "message", None)
            return format_message(message) if isinstance(message, Message) else ""


def format_message(message: Message) -> str:
    """Return a readable description of a message."""
    parts = [f"{message.sender}->{message.to} {message.type.name} term {message.term}"]
    parts += [f"at {message.index}/{message.log_term}"] if message.index or message.log_term else []
    parts += [" ".join(map(_format_entry, message.entries))] if message.entries else []
    parts += [f"commit {message.commit}"] if message.commit else []
    parts += [f"rejected, hint {message.reject_hint}"] if message.reject else []
    if message.snapshot is not None:
        meta = message.snapshot.meta
        parts.append(f"snapshot {meta.index}/{meta.term} {meta.conf_state.voters}")
    return ", ".join(parts)


def _format_entry(entry: Entry) -> str:
    return f"[{entry.index}/{entry.term} {entry.kind.name.lower()} {len(entry.data)} B]"


def _format_node_state(node: Any) -> str:
    disk = node.disk
    on_disk = f"disk term {disk.state.term} vote {disk.state.vote} last {len(disk.rows)} base {disk.state.base_index}"
    if not node.is_up:
        return f"node {node.id} down; {on_disk}"
    raft = node.raw.raft
    return (
        f"node {node.id} {raft.role.name.lower()} of {raft.leader_id} term {raft.term} vote {raft.vote}"
        f" commit {raft.log.committed} last {raft.log.last_index} applied {node.applied_index}; {on_disk}"
    )
