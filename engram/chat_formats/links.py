"""Reads `reply_to`, the id of the message that a message answers. Pure.

It is stored with the other fields of the message as it was sent, where every release has kept it. So it needs no event of
its own, and exports and imports carry it unchanged.
"""

from typing import Final
from zlib import crc32

import msgspec

LINK_FIELD: Final = "reply_to"
LINK_MARKER: Final = f'"{LINK_FIELD}"'
"""Part of the JSON of every message that has one."""


class _Linked(msgspec.Struct):
    reply_to: str | None = None


_decoder: Final = msgspec.json.Decoder(_Linked)


def read_link(original: str | None) -> str | None:
    """Return the `reply_to` of a message's stored JSON. A value that is no string, which 0.8.0 accepted, links to nothing."""
    if original is None or LINK_MARKER not in original:
        return None
    try:
        return _decoder.decode(original).reply_to or None
    except msgspec.ValidationError:
        return None


def hash_link(message_id: str) -> int:
    """Return what stands for a link after its message is erased: an app may have put anything into that field."""
    return crc32(message_id.encode(errors="surrogatepass"))
