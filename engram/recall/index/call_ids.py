"""The ids of a message's tool calls or results as one number, by which an index pairs them without a text. Pure.

It is a Bloom filter: a result can answer a call if the call has all of its bits. No row refers to another, so either
can be forgotten.
"""

from collections.abc import Iterable
from hashlib import blake2b
from typing import Final

ANY_CALL: Final = 1
"""Every id has this bit. An empty one has no other, so its result can answer any call."""

BITS_PER_ID: Final = 6


def hash_call_ids(call_ids: Iterable[str]) -> int:
    """Return 64 bits; 0 without any id."""
    bits = 0
    for call_id in call_ids:
        bits |= ANY_CALL
        for byte in blake2b(call_id.encode(), digest_size=BITS_PER_ID).digest() if call_id else ():
            bits |= 2 << byte % 63
    return bits
