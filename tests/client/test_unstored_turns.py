"""The bounds of the turns that a client keeps during an outage."""

from types import SimpleNamespace

from engram_client.unstored_turns import BYTES_MAX, TURNS_MAX, UnstoredTurn, UnstoredTurns


def build_turn(session_id, user_id=None, size_bytes=1):
    session = SimpleNamespace(session_id=session_id)
    return UnstoredTurn(session=session, user_id=user_id, messages=[], size_bytes=size_bytes, ended_s=0)


def test_the_oldest_turn_is_dropped_and_reported_beyond_each_limit(caplog):
    turns, first, large = UnstoredTurns(), build_turn("first"), build_turn("large", size_bytes=BYTES_MAX)
    for turn in (first, *(build_turn("other") for _ in range(TURNS_MAX))):
        turns.add(turn)
    assert (first in turns, len(caplog.records)) == (False, 1)

    turns.add(large)

    assert turns.list_due("other", None) == [large]
    assert len(caplog.records) == TURNS_MAX + 1


def test_a_call_sends_all_turns_of_its_user_and_a_few_of_others(caplog):
    turns = UnstoredTurns()
    for number in range(10):
        turns.add(build_turn(f"chat {number}", "ann" if number % 2 else "bob"))

    assert [turn.user_id for turn in turns.list_due("new chat", "ann")] == ["ann"] * 5 + ["bob"] * 3
    turns.drop_all()
    assert caplog.text.count("its client was closed") == 10
