"""The rules by which a prompt divides its budget."""

from itertools import accumulate

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.recall.context.packing.packing import pack_context
from engram.recall.prompt.budget import MEMORY_SHARE_MAX, MemorySize, divide_budget, shrink_guesses
from engram.recall.prompt.chat import build_conversation
from engram.recall.prompt.memory import MemoryPacker
from engram.recall.search_types import SearchHit
from tests.recall.prompt.chats import TASK, build_chat, say
from tests.recall.rows import TOKENS, message, session

CHAT = build_chat([say(TASK)])
SIZES = st.integers(0, 4_000)


@given(st.builds(MemorySize, SIZES, SIZES, SIZES, SIZES), SIZES)
def test_matches_have_their_room_and_change_no_other(memory, task_tokens):
    reservation = divide_budget(CHAT, memory, task_tokens)

    assert max(reservation) == reservation.steady <= CHAT.room * MEMORY_SHARE_MAX
    assert reservation[1:] == divide_budget(CHAT, memory._replace(matches=0), task_tokens)[1:]
    assert reservation.needed >= min(memory.sections + memory.matches, (CHAT.room - task_tokens) // 4)
    assert reservation.beside_run >= min(memory.sections + memory.stored, (CHAT.room - task_tokens) // 6)


@given(st.lists(st.integers(1, 900), min_size=1, max_size=30))
def test_guesses_give_way_seldom_and_only_when_the_replies_need_it(costs):
    totals = [total for total in accumulate(costs) if total <= 2_700]

    rooms = [shrink_guesses(2_000, 300, 3_000, totals[:step]).tokens for step in range(len(totals) + 1)]

    assert len(set(rooms)) <= 4
    for before, room, total in zip(rooms, rooms[1:], totals, strict=False):
        assert 300 <= room <= 3_000 - total
        assert room == before or before + total > 3_000
        assert before < 2_000 or room >= min(2_000, (3_000 - total) * 0.85)


@pytest.mark.parametrize(("budget", "is_shown"), [(200, False), (1_000, True)])
def test_a_small_memory_is_shown_only_within_its_budget(budget, is_shown):
    small_memory = [
        SearchHit(
            session=session(2), message=message(0, "I keep bees. " * 100, session_key=2), score=0, similarity=None
        )
    ]
    window = pack_context(build_conversation(CHAT.messages, None), 8_000, TOKENS)

    packed = MemoryPacker(build_conversation((), None), 8_000, TOKENS, small_memory).pack(window, budget)

    assert ("bees" in packed.stable_block.text, packed.context.tokens <= budget) == (is_shown, True)
