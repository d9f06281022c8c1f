"""Snapshot transfers: the log's rows for a node that lacks too many of them, and then the snapshot message.

They have a connection of their own, so that they delay no heartbeats. They are sent part by part, and neither end has more than a
few parts in memory. All rows are committed; so staged rows stay valid whichever node sent them, and a transfer that broke is
resumed after them.

A part is staged only if the digest of all rows up to its end fits. The log never deletes rows: a sender without the row after the
receiver's last one has lost it, and reports that.
"""

import asyncio
import hashlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, replace
from typing import Any, Protocol

from engram.log.consensus.types import Entry, Message, entry_bytes
from engram.log.wire import codec
from engram.log.wire.codec import Hello, MalformedMessageError, SnapshotFrame, SnapshotPart, SnapshotResponse, Welcome
from engram.log.wire.grpc_io import OutgoingStream, StreamError
from engram.log.wire.handshake import StreamRefusedError
from engram.log.wire.peer_connection import PeerOptions

PART_BYTES_MAX = 512 * 1024
"""Rows are sent in parts of this size; one row may be larger."""

PART_ROWS_MAX = 512
"""However small they are: encoding takes some milliseconds, in which no heartbeat is sent."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SnapshotProgress:
    """Progress of the current transfer to a node, or else of the last."""

    node_id: int
    is_running: bool
    sent_rows: int
    sent_bytes: int
    index: int
    """Rows up to this one are sent, or were there before; 0 until that is known."""
    up_to: int
    last_error: str
    """Why it failed; empty while it runs, and if it did not."""


class SenderTransport(Protocol):
    """What the sender of snapshots needs from the transport that owns it."""

    def get_peer_address(self, node_id: int) -> str | None:
        """Return the address of a peer; None if the node is not a peer."""

    def dial_snapshot(self, node_id: int, address: str) -> AbstractAsyncContextManager[OutgoingStream]:
        """Open a snapshot stream to a node."""

    def build_hello(self, node_id: int) -> Hello:
        """Return the first message of a new stream to a node."""

    def check_welcome(self, node_id: int, welcome: Welcome) -> None:
        """Raise RefusedError unless `welcome` comes from that node."""

    async def read_snapshot_rows(self, after: int, up_to: int) -> Sequence[Entry]:
        """Return the first rows of (after, up_to]; raises StreamError if they cannot be read."""

    def report_snapshot(self, node_id: int, *, ok: bool) -> None:
        """Report the outcome of a transfer."""


class SnapshotSender:
    """Sends snapshots to one node at a time; the others wait."""

    def __init__(self, transport: SenderTransport, options: PeerOptions) -> None:
        self._transport = transport
        self._options = options
        self._task: asyncio.Task[None] | None = None
        self._waiting: dict[int, Message] = {}
        self._wake = asyncio.Event()
        self._current: Message | None = None
        self._transfer: asyncio.Task[str] | None = None
        self._report_timers: dict[int, asyncio.TimerHandle] = {}
        self._progress: dict[int, SnapshotProgress] = {}
        self._next_part_s = 0.0

    def start(self, group: asyncio.TaskGroup) -> None:
        """Send queued snapshots, in tasks of `group`."""
        self._task = group.create_task(self._run(group))

    def cancel(self) -> None:
        """End now, and report nothing more."""
        for timer in self._report_timers.values():
            timer.cancel()
        if self._task is not None:
            self._task.cancel()
        self._cancel_current()

    def forget_peer(self, node_id: int) -> None:
        """Cancel the transfers to `node_id`, without a report."""
        self._cancel_pending(node_id)
        self._progress.pop(node_id, None)
        if self._current is not None and self._current.to == node_id:
            self._cancel_current()

    def send(self, message: Message) -> None:
        """Send the rows that `message` needs, then `message`; an earlier transfer to the same node is cancelled."""
        if self._current is not None and self._current.to == message.to:
            if self._current == message:
                return
            self._cancel_current()
        self._cancel_pending(message.to)
        self._waiting[message.to] = message
        self._wake.set()

    def progress(self) -> Mapping[int, SnapshotProgress]:
        """Return the progress of the transfers, by receiver."""
        return dict(self._progress)

    def _cancel_pending(self, node_id: int) -> None:
        self._waiting.pop(node_id, None)
        timer = self._report_timers.pop(node_id, None)
        if timer is not None:
            timer.cancel()

    def _cancel_current(self) -> None:
        self._current = None
        if self._transfer is not None:
            self._transfer.cancel()

    async def _run(self, group: asyncio.TaskGroup) -> None:
        while True:
            while not self._waiting:
                self._wake.clear()
                await self._wake.wait()
            message = self._current = self._waiting.pop(next(iter(self._waiting)))
            transfer = self._transfer = group.create_task(self._try_transfer(message))
            await asyncio.wait([transfer])
            if self._current is message:  # else it was interrupted
                self._finish_transfer(message.to, transfer.result())
            self._current = self._transfer = None

    def _finish_transfer(self, node_id: int, error: str) -> None:
        self._update_progress(node_id, is_running=False, last_error=error)
        pause_s = self._options.snapshot_pause_s if error else 0
        self._report_timers[node_id] = asyncio.get_running_loop().call_later(
            pause_s, self._report_outcome, node_id, not error
        )

    def _report_outcome(self, node_id: int, ok: bool) -> None:  # noqa: FBT001  only the timer calls it
        del self._report_timers[node_id]
        self._transport.report_snapshot(node_id, ok=ok)

    async def _try_transfer(self, message: Message) -> str:
        """Send the rows and the message; return the error, empty on success."""
        assert message.snapshot is not None
        self._progress[message.to] = SnapshotProgress(
            node_id=message.to,
            is_running=True,
            sent_rows=0,
            sent_bytes=0,
            index=0,
            up_to=message.snapshot.meta.index,
            last_error="",
        )
        try:
            await self._transfer_snapshot(message)
        except (StreamError, StreamRefusedError, MalformedMessageError) as error:
            return str(error)
        except TimeoutError:
            return "no progress in time"
        return ""

    async def _transfer_snapshot(self, message: Message) -> None:
        address = self._transport.get_peer_address(message.to)
        if address is None:
            raise StreamError(f"node {message.to} is not a peer")
        async with self._transport.dial_snapshot(message.to, address) as stream:
            after = await self._send_offer(stream, message)
            self._update_progress(message.to, index=after)
            digest = await self._send_rows(stream, message, after)
            await self._write_part(stream, SnapshotPart(rows=b"", sha256=digest, is_last=True))
            await stream.close_send()
            if not (await self._read_response(stream, self._options.snapshot_progress_s)).is_installed:
                raise MalformedMessageError("the receiver did not confirm the installation")

    async def _send_offer(self, stream: OutgoingStream, message: Message) -> int:
        first_frame = SnapshotFrame(hello=self._transport.build_hello(message.to), offer=message)
        async with asyncio.timeout(self._options.handshake_timeout_s):
            await stream.write(codec.encode_snapshot_frame(first_frame))
        welcome = (await self._read_response(stream, self._options.handshake_timeout_s)).welcome
        if welcome is None:
            raise MalformedMessageError("the receiver sent no welcome")
        self._transport.check_welcome(message.to, welcome)
        after = (await self._read_response(stream, self._options.snapshot_progress_s)).after
        if after is None:
            raise MalformedMessageError("the receiver sent no index to resume from")
        return after

    async def _send_rows(self, stream: OutgoingStream, message: Message, after: int) -> bytes:
        """Send the rows after `after`, and return their digest."""
        assert message.snapshot is not None
        up_to = message.snapshot.meta.index
        digest = hashlib.sha256()
        while after < up_to:
            entries = await self._transport.read_snapshot_rows(after, up_to)
            _check_rows_contiguous(entries, after)
            for part in _split_into_parts(entries):
                rows = codec.encode_rows(part)
                digest.update(rows)
                await self._throttle(len(rows))
                await self._write_part(stream, SnapshotPart(rows=rows, sha256=digest.digest(), is_last=False))
                after = part[-1].index
                self._record_sent_part(message.to, part, len(rows))
        return digest.digest()

    async def _throttle(self, size: int) -> None:
        now_s = asyncio.get_running_loop().time()
        due_s = max(now_s, self._next_part_s)
        self._next_part_s = due_s + size / self._options.snapshot_bytes_per_s
        await asyncio.sleep(due_s - now_s)

    async def _write_part(self, stream: OutgoingStream, part: SnapshotPart) -> None:
        async with asyncio.timeout(self._options.snapshot_progress_s):
            await stream.write(codec.encode_snapshot_frame(SnapshotFrame(part=part)))

    async def _read_response(self, stream: OutgoingStream, timeout_s: float) -> SnapshotResponse:
        async with asyncio.timeout(timeout_s):
            return codec.decode_snapshot_response(await stream.read())

    def _record_sent_part(self, node_id: int, part: Sequence[Entry], size: int) -> None:
        progress = self._progress.get(node_id)
        if progress is not None:
            self._update_progress(
                node_id,
                index=part[-1].index,
                sent_rows=progress.sent_rows + len(part),
                sent_bytes=progress.sent_bytes + size,
            )

    def _update_progress(self, node_id: int, **changes: Any) -> None:
        progress = self._progress.get(node_id)
        if progress is not None:  # else it was forgotten
            self._progress[node_id] = replace(progress, **changes)


def _check_rows_contiguous(entries: Sequence[Entry], after: int) -> None:
    for index, entry in enumerate(entries, after + 1):
        if entry.index != index:
            raise StreamError(f"row {index} is not in the log of this node any more")
    if not entries:
        raise StreamError(f"row {after + 1} is not in the log of this node any more")


def _split_into_parts(entries: Sequence[Entry]) -> Iterator[Sequence[Entry]]:
    part: list[Entry] = []
    size = 0
    for entry in entries:
        if len(part) == PART_ROWS_MAX or (part and size + entry_bytes(entry) > PART_BYTES_MAX):
            yield part
            part, size = [], 0
        part.append(entry)
        size += entry_bytes(entry)
    yield part
