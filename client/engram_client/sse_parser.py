"""An incremental parser of server-sent events. Pure."""

from typing import NamedTuple

import msgspec

from engram_client.wire import EventView

_decode = msgspec.json.Decoder(EventView).decode


class Sent(NamedTuple):
    """A block of the stream."""

    event_id: str
    """The `Last-Event-ID` to resume from, if the stream ends here."""
    event: EventView | None
    """None: a heartbeat."""


class EventReader:
    """Splits the bytes of one stream into blocks."""

    def __init__(self) -> None:
        self._rest = b""

    def feed(self, data: bytes) -> list[Sent]:
        """Return the blocks that are complete with `data`.

        Raises:
            msgspec.MsgspecError: The data of one is not an event.
        """
        *blocks, self._rest = (self._rest + data).split(b"\n\n")
        return [sent for sent in map(_sent, blocks) if sent is not None]


def _sent(block: bytes) -> Sent | None:
    event_id, event = "", None
    for line in block.split(b"\n"):
        name, _, value = line.partition(b": ")
        if name == b"id":
            event_id = value.decode()
        elif name == b"data":
            event = _decode(value)
    return Sent(event_id, event) if event_id else None
