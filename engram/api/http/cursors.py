"""Pages of lists, and cursors: opaque positions, each valid only for the list that it was made for.

A cursor carries a position and a keyed digest over the position and the list's own parameters. The key is no
secret: the digest is there to catch cursors that were edited, cut, or used with another list, before they
silently give the wrong page.
"""

import binascii
import struct
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Awaitable, Callable, Sequence
from hashlib import blake2s
from typing import Final

import msgspec

from engram.api.http.responses import Reply, json_reply
from engram.errors import InvalidError

PAGE_BYTES_MAX: Final = 4 * 1024 * 1024
"""A page ends before this, unless one item is larger: the pages of many clients have to fit the memory."""

ROWS_PER_READ: Final = 32
"""Rows that are read at once of those that can be long, each up to 1 MiB of text."""

_ENVELOPE_BYTES: Final = 1024
"""Upper limit for the size of a page without its items."""


_POSITION = struct.Struct(">q")
_DIGEST_BYTES = 10
"""With the position 18 bytes: in Base64 they have no padding and no unused bits, so each cursor has only one spelling."""
_CURSOR_CHARACTERS = 24


def encode_cursor(position: int, list_key: Sequence[object]) -> str:
    """Return the cursor that continues after `position` in the list with the parameters `list_key`."""
    packed = _POSITION.pack(position)
    return urlsafe_b64encode(packed + _cursor_digest(packed, list_key)).decode()


def decode_cursor(cursor: str, list_key: Sequence[object]) -> int:
    """Return the position of a cursor.

    Raises:
        InvalidError: It was not made by `encode_cursor` for the list with the parameters `list_key`.
    """
    try:
        data = urlsafe_b64decode(cursor.encode("ascii"))
    except binascii.Error, ValueError:
        data = b""
    packed = data[: _POSITION.size]
    if (
        len(packed) < _POSITION.size
        or data[_POSITION.size :] != _cursor_digest(packed, list_key)
        or urlsafe_b64encode(data).decode() != cursor
    ):
        raise InvalidError("cursor is not valid for this list; start without one", code="invalid_cursor")
    position: int = _POSITION.unpack(packed)[0]
    return position


def encode_name_cursor(name: str, list_key: Sequence[object]) -> str:
    """Return the cursor that continues after `name` in a list that is sorted by names."""
    return encode_cursor(0, [*list_key, name]) + name.encode().hex()


def decode_name_cursor(cursor: str, list_key: Sequence[object]) -> str:
    """Return the name in such a cursor; raises like `decode_cursor`."""
    try:
        name = bytes.fromhex(cursor[_CURSOR_CHARACTERS:]).decode()
    except ValueError:
        name = ""  # the digest does not match then
    decode_cursor(cursor[:_CURSOR_CHARACTERS], [*list_key, name])
    return name


def page_reply(items: Sequence[object], page: Callable[[int], object]) -> Reply:
    """Return `page` of all `items`, or of as many from the start as fit PAGE_BYTES_MAX, but of at least one."""
    reply = json_reply(page(len(items)))
    if reply.body is None or len(reply.body) <= PAGE_BYTES_MAX:
        return reply
    free_bytes = PAGE_BYTES_MAX - _ENVELOPE_BYTES
    count = 0
    for item in items:
        free_bytes -= len(msgspec.json.encode(item)) + 1
        if free_bytes < 0:
            break
        count += 1
    return json_reply(page(max(1, count)))


async def read_page_rows[Row](
    read: Callable[[int | None, int], Awaitable[Sequence[Row]]],
    after: int | None,
    limit: int,
    *,
    position: Callable[[Row], int],
    size: Callable[[Row], int],
) -> tuple[Sequence[Row], bool]:
    """Return `limit` rows after `after`, or fewer when those fill a page, and whether none is left."""
    rows: list[Row] = []
    while True:
        batch_size = min(ROWS_PER_READ, limit + 1 - len(rows))
        batch = await read(after, batch_size)
        rows += batch
        if len(batch) < batch_size:
            return rows, True
        if len(rows) > limit or sum(map(size, rows)) > PAGE_BYTES_MAX:
            return rows[:limit], False
        after = position(rows[-1])


def _cursor_digest(packed: bytes, list_key: Sequence[object]) -> bytes:
    return blake2s(
        packed + repr(tuple(list_key)).encode("utf-8", "surrogatepass"), digest_size=_DIGEST_BYTES, key=b"engram cursor"
    ).digest()
