"""The rules by which a prompt divides its budget."""

from itertools import accumulate

from hypothesis import given
from hypothesis import strategies as st

from engram.recall.prompt.budget import MEMORY_SHARE_MAX, Stock, divide_budget, shrink_guesses
from tests.recall.prompt.chats import TASK, build_chat, say

CHAT = build_chat([say(TASK)])
SIZES = st.integers(0, 4_000)


@given(st.builds(Stock, SIZES, SIZES, SIZES, st.just(0)), SIZES)
def test_a_memory_gets_its_share_and_no_more_than_it_holds(stock, task_tokens):
    least, beside_cut = divide_budget(CHAT, stock, task_tokens)

    assert least <= beside_cut <= CHAT.room * MEMORY_SHARE_MAX
    assert min(sum(stock), (CHAT.room - task_tokens) // 6) <= least <= sum(stock)


@given(st.lists(st.integers(1, 900), min_size=1, max_size=30))
def test_guesses_give_way_seldom_and_only_when_the_replies_need_it(costs):
    totals = [total for total in accumulate(costs) if total <= 2_700]

    rooms = [shrink_guesses(2_000, 300, 3_000, totals[:step]).tokens for step in range(len(totals) + 1)]

    assert len(set(rooms)) <= 4
    for before, room, total in zip(rooms, rooms[1:], totals, strict=False):
        assert 300 <= room <= 3_000 - total
        assert room == before or before + total > 3_000
        assert before < 2_000 or room >= min(2_000, (3_000 - total) * 0.85)
