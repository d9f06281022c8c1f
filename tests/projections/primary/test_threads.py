"""What a turn in a thread reads."""

import pytest

from engram.projections.primary.threads import read_thread
from engram.projections.state_machine.state import PRESENT
from engram.recall.text.pleas import asks_off_the_record
from tests.property.test_turns import CALL, HELLO, PRIVATE, REPLY, RESULT, link, query_session

pytestmark = pytest.mark.slow

ANSWERS = {"an answer": [link(REPLY, 0)], "an answer after a call": [link(CALL, 0), RESULT, link(REPLY, 0)]}


def count_work(messages):
    """Return the messages that are parsed for the thread of the last one, and the steps that SQLite takes."""

    def query(connection, _key, rows):
        parsed, steps = [], []
        connection.set_progress_handler(lambda: steps.append(None), 1)
        thread = read_thread(connection, PRESENT, rows[-1], lambda row: bool(parsed.append(row)))
        connection.set_progress_handler(None, 0)
        assert (thread.parent, thread.sibling) == (rows[0], rows[-2])
        return len(parsed), len(steps)

    return query_session(messages, query)


@pytest.mark.parametrize("answer", ANSWERS.values(), ids=ANSWERS)
def test_a_thread_costs_the_same_after_ten_times_as_many_other_messages(answer):
    turn = [link(HELLO, 0), *answer]

    few, many = (
        count_work([HELLO, *turn, PRIVATE, REPLY, *[HELLO, REPLY] * count, *turn, link(HELLO, 0)])
        for count in (300, 3_000)
    )

    assert many == few


def test_what_people_said_before_an_answer_in_a_thread_is_not_parsed():
    few, many = (count_work([*[HELLO] * count, link(REPLY, 0), link(HELLO, 0)])[0] for count in (100, 1_000))

    assert many == few


def test_the_latest_reply_of_a_thread_is_found_however_long_ago_it_was():
    messages = [HELLO, link(REPLY, 0), *[HELLO, REPLY] * 2_100, link(HELLO, 0)]

    thread = query_session(
        messages, lambda connection, _, rows: read_thread(connection, PRESENT, rows[-1], asks_off_the_record)
    )

    assert thread.sibling.ordinal == 1
