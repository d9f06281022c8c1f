"""Samples of the texts in some sessions, the same for the same data."""

from bisect import bisect_right
from collections.abc import Collection, Mapping
from itertools import accumulate
from random import Random
from typing import Final

from engram.disk.bulk import select_by_keys
from engram.disk.database import Connection
from engram.events import FILE_PARTS_COLLECTION

EXCERPT_CHARACTERS: Final = 256

PARTS_MAX: Final = 8
"""Parts of files that are read, of up to 128 kB each."""

_MESSAGE: Final = """
WITH nearby AS (
  SELECT slot, ordinal, role FROM messages WHERE session_key = :key
  AND ordinal <= (SELECT next_ordinal - message_count + :position FROM sessions WHERE session_key = :key) ORDER BY ordinal DESC LIMIT 16)
SELECT substr(text, 1, :characters) FROM contents
WHERE slot = (SELECT slot FROM nearby WHERE role <> 'tool' ORDER BY role = 'user' DESC, ordinal DESC LIMIT 1)
"""
"""What was said last at a position, which counts from the end: the oldest messages expire. Tools write English to everybody."""

_PARTS: Final = f"""
WITH s (session_key) AS (VALUES (?)) SELECT slot FROM s CROSS JOIN records r INDEXED BY records_by_collection
ON r.session_key = s.session_key AND collection = '{FILE_PARTS_COLLECTION}' AND collection <> ''
"""  # noqa: S608 - a constant
_PART_TEXT: Final = "SELECT json_extract(value, '$.text') FROM records WHERE slot = ? AND json_valid(value)"


def sample_messages(connection: Connection, message_counts: Mapping[int, int], limit: int) -> list[str]:
    """Return the beginnings of some messages, of users where possible. `message_counts` is by session key."""
    keys = list(message_counts)
    starts = list(accumulate(message_counts.values(), initial=0))
    texts: list[str] = []
    for position in _choose_positions(starts[-1], limit):
        session = bisect_right(starts, position) - 1
        values = {"key": keys[session], "position": position - starts[session], "characters": EXCERPT_CHARACTERS}
        texts += [text for (text,) in connection.execute(_MESSAGE, values)]
    return texts


def sample_files(connection: Connection, session_keys: Collection[int], limit: int) -> list[str]:
    """Return excerpts of files."""
    slots = sorted(select_by_keys(connection, _PARTS, [(key,) for key in session_keys]))
    chosen = [slots[position] for position in _choose_positions(len(slots), PARTS_MAX)]
    text = " ".join(str(part) for slot in chosen for (part,) in connection.execute(_PART_TEXT, slot))
    starts = [position * EXCERPT_CHARACTERS for position in _choose_positions(len(text) // EXCERPT_CHARACTERS, limit)]
    return [text[start : start + EXCERPT_CHARACTERS] for start in starts]


def _choose_positions(total: int, limit: int) -> list[int]:
    """Return one position in each of `limit` equal stretches. With a fixed step, all could hit the greetings of equal chats."""
    count = min(total, limit)
    random = Random(0)  # noqa: S311 - no secret
    return [random.randrange(total * number // count, total * (number + 1) // count) for number in range(count)]
