"""The send queue for one node: bounded, in order, and emptied when a connection or an attempt at one fails.

Two queued messages for the same node are merged if one can replace both: an append that continues the one before it, an
acknowledgement that includes the earlier. Each message costs both ends some 50 us, and a busy leader has ten where one will do.
"""

from collections import deque

import msgspec

from engram.log.consensus.types import Message, MessageType
from engram.log.wire.codec import estimate_message_bytes

RESERVE_MESSAGES = 1_024
RESERVE_BYTES = 1024 * 1024
"""Extra capacity for small messages: votes and heartbeats still fit when appends have filled the queue."""

MERGED_BYTES_MAX = 256 * 1024
"""Larger messages are not merged: the other end can begin with the first."""

_BULK_TYPES = frozenset({MessageType.APPEND, MessageType.PROPOSE})

_HEARTBEAT_TYPES = frozenset({MessageType.HEARTBEAT, MessageType.HEARTBEAT_RESPONSE})
"""Duplicates of these are not queued."""


class Outbox:
    """A bounded queue. The core repeats messages that are dropped, or taken and lost.

    Args:
        messages_max: How many may wait; others than appends and proposals have RESERVE_MESSAGES besides.
        bytes_max: How many bytes, likewise. One message may exceed it when nothing else waits.
        message_bytes_max: A larger message is never sent: the other end would refuse it.
    """

    def __init__(self, *, messages_max: int, bytes_max: int, message_bytes_max: int) -> None:
        self.bytes = 0
        """Upper bound of the bytes of all queued messages."""
        self.dropped = 0
        """Messages that were never sent, since the start."""
        self._messages_max = messages_max
        self._bytes_max = bytes_max
        self._message_bytes_max = message_bytes_max
        self._queue: deque[tuple[Message, int]] = deque()
        self._queued_heartbeats: set[tuple[MessageType, int, bytes]] = set()
        self._last_acknowledgement: tuple[int, int, int] | None = None
        """The last acknowledgement that was taken: term, session, index."""

    def __len__(self) -> int:
        return len(self._queue)

    def add(self, message: Message) -> bool:
        """Queue `message`, unless it is a heartbeat that equals a queued one; return False if it was dropped."""
        if message.type in _HEARTBEAT_TYPES:
            key = _heartbeat_key(message)
            if key in self._queued_heartbeats:
                return True
        size = estimate_message_bytes(message)
        if self._try_merge(message, size):
            return True
        if not self._fits(message, size):
            self.dropped += 1
            return False
        if message.type in _HEARTBEAT_TYPES:
            self._queued_heartbeats.add(_heartbeat_key(message))
        self._queue.append((message, size))
        self.bytes += size
        return True

    def is_repeated_acknowledgement(self, message: Message) -> bool:
        """Return whether `message` repeats the last acknowledgement, and so may be delayed.

        A follower answers each append, also one that has only a commit index.
        """
        acknowledged = _acknowledgement_key(message)
        return acknowledged is not None and acknowledged == self._last_acknowledgement

    def pop_batch(self, bytes_max: int) -> list[Message]:
        """Remove and return the oldest messages, as many as fit `bytes_max`; at least one if there is any."""
        batch: list[Message] = []
        batch_bytes = 0
        while self._queue and (not batch or batch_bytes + self._queue[0][1] <= bytes_max):
            message, size = self._queue.popleft()
            batch.append(message)
            batch_bytes += size
            if message.type in _HEARTBEAT_TYPES:
                self._queued_heartbeats.discard(_heartbeat_key(message))
            self._last_acknowledgement = _acknowledgement_key(message) or self._last_acknowledgement
        self.bytes -= batch_bytes
        return batch

    def drop_all(self) -> int:
        """Drop everything that waits, and return how many messages that was. What was taken may be lost, too."""
        count = len(self._queue)
        self._last_acknowledgement = None
        self._queue.clear()
        self._queued_heartbeats.clear()
        self.bytes = 0
        self.dropped += count
        return count

    def _try_merge(self, message: Message, size: int) -> bool:
        """Merge `message` into the newest queued one, if possible; return whether it was."""
        if not self._queue:
            return False
        newest, newest_size = self._queue[-1]
        combined = merge_messages(newest, message) if newest_size + size <= MERGED_BYTES_MAX else None
        if combined is None:
            return False
        combined_size = estimate_message_bytes(combined)
        if self.bytes - newest_size + combined_size > self._bytes_max:
            return False
        self._queue[-1] = (combined, combined_size)
        self.bytes += combined_size - newest_size
        return True

    def _fits(self, message: Message, size: int) -> bool:
        if size > self._message_bytes_max:
            return False
        if not self._queue:
            return True
        is_bulk = message.type in _BULK_TYPES
        messages_max = self._messages_max + (0 if is_bulk else RESERVE_MESSAGES)
        bytes_max = self._bytes_max + (0 if is_bulk else RESERVE_BYTES)
        return len(self._queue) < messages_max and self.bytes + size <= bytes_max


def _acknowledgement_key(message: Message) -> tuple[int, int, int] | None:
    if message.type is not MessageType.APPEND_RESPONSE or message.reject:
        return None
    return message.term, message.session, message.index


def _heartbeat_key(message: Message) -> tuple[MessageType, int, bytes]:
    return message.type, message.term, message.context


def merge_messages(earlier: Message, later: Message) -> Message | None:
    """Return one message with the effect of `earlier` and then `later`, both for the same node; None if there is none."""
    if later.type is not earlier.type or (later.term, later.session) != (earlier.term, earlier.session):
        return None
    match later.type:
        case MessageType.APPEND:
            return _merge_appends(earlier, later)
        case MessageType.APPEND_RESPONSE:
            return None if earlier.reject or later.reject or later.index < earlier.index else later
        case _:
            return None


def _merge_appends(earlier: Message, later: Message) -> Message | None:
    end_index, end_term = earlier.index, earlier.log_term
    if earlier.entries:
        end_index, end_term = earlier.entries[-1].index, earlier.entries[-1].term
    if (later.index, later.log_term) != (end_index, end_term):
        return None
    return msgspec.structs.replace(
        earlier, entries=(*earlier.entries, *later.entries), commit=max(earlier.commit, later.commit)
    )
