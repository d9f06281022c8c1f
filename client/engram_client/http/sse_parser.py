"""An incremental parser of server-sent events. Pure."""

from typing import NamedTuple

import msgspec

from engram_client.wire import EventView

_decode_event = msgspec.json.Decoder(EventView).decode


class SseBlock(NamedTuple):
    """A block of the stream."""

    event_id: str
    """The `Last-Event-ID` to resume from, if the stream ends here."""
    event: EventView | None
    """None: a heartbeat."""


class SseParser:
    """Splits the bytes of one stream into blocks."""

    def __init__(self) -> None:
        self._partial_block = b""

    def feed(self, data: bytes) -> list[SseBlock]:
        """Return the blocks that are complete with `data`.

        Raises:
            msgspec.MsgspecError: The data of one is not an event.
        """
        *blocks, self._partial_block = (self._partial_block + data).split(b"\n\n")
        return [block for block in map(_parse_block, blocks) if block is not None]


def _parse_block(block: bytes) -> SseBlock | None:
    event_id, event = "", None
    for line in block.split(b"\n"):
        name, _, value = line.partition(b": ")
        if name == b"id":
            event_id = value.decode()
        elif name == b"data":
            event = _decode_event(value)
    return SseBlock(event_id, event) if event_id else None
