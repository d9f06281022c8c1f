"""The note with the time of day."""

from engram.recall.index.session import EPISODE_GAP_MS
from engram.recall.prompt.memory.time_note import PAUSES_MAX, find_messages_before_pauses
from tests.recall.rows import message


def test_of_many_pauses_the_latest_are_named():
    doses = [message(n, f"I took dose {n}.", at_ms=2 * n * EPISODE_GAP_MS) for n in range(PAUSES_MAX + 4)]

    assert find_messages_before_pauses(doses, 0) == doses[3:-1]
