"""Whatever two tenants do on one node, under the same ids: one of them is answered as if it were there alone."""

import asyncio
from collections.abc import Sequence
from contextlib import AsyncExitStack
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from engram.api.auth.rights import NODE_LEVEL_RIGHTS
from engram.api.routes import ROUTES
from engram.events import TENANT_DEFAULT
from tests.projections.histories import scratch_folder
from tests.property.asking import CASES, MOVES, Ask, Home, Move, owned_by, sought

OURS, THEIRS = "acme", TENANT_DEFAULT

Step = tuple[bool, Ask] | Move
Names = tuple[str, str]
"""Of us and of them: what an event has that was given no tenant would do no harm to one of the two."""


def test_every_route_that_is_about_a_tenant_has_a_case() -> None:
    memory = {route.operation_id for route in ROUTES if route.needs not in NODE_LEVEL_RIGHTS and route.tag != "access"}

    assert set(CASES) == memory


async def compare(shared: Home, alone: Home, steps: Sequence[Step], names: Names = (OURS, THEIRS)) -> None:
    """Live through steps, of ours (True) and of theirs, and compare what we are told with what we would be told without them."""
    for home in (shared, alone):
        made = await home.http.put(f"/tenants/{OURS}")
        assert made.status == 200  # without any key a request is of the tenant that it names
    ours, theirs = (shared.caller(**{"Engram-Tenant": name}) for name in names)
    private = alone.caller(**{"Engram-Tenant": names[0]})
    for step in steps:
        if isinstance(step, str):
            await shared.move(step)
            await alone.move(step)
            continue
        is_ours, wanted = step
        if is_ours:
            await shared.settle()
            await alone.settle()
            answered, expected = await ours.ask(wanted), await private.ask(wanted)
            assert answered == expected, wanted
        else:
            await theirs.ask(wanted)


async def _compare(steps: Sequence[Step], names: Names) -> None:
    async with AsyncExitStack() as opened:
        homes = [Home(Path(opened.enter_context(scratch_folder()))) for _ in range(2)]
        shared, alone = [await opened.enter_async_context(home) for home in homes]
        await compare(shared, alone, steps, names)


def _said(item: str, text: str) -> Ask:
    return Ask("add_messages", ("s1",), body={"role": "user", "content": text, "id": item, "session": owned_by("ann")})


THEY_WRITE = (
    _said("i1", "a cat sat"),
    _said("i2", "the boat sails"),
    Ask("pin_fact", ("s1",), body={"id": "i1", "fact": "oil and ice"}),
    Ask("create_session", body={"session_id": "s2", "user_id": "ann"}),
)
WE_READ = (
    Ask("list_facts", ("s1",)),
    Ask("list_messages", ("s1",)),
    Ask("get_message", ("s1", "i2")),
    Ask("get_context", ("s1",), {"query": "a boat", "scope": "user"}),
    Ask("search", ("s1",), body=sought("a boat", scope="agent")),
    Ask("get_difference", ("s1",), {"query": "a boat"}),
    Ask("get_outline", ("s1",)),
    Ask("list_recalls"),
    Ask("get_history", ("s1",)),
    Ask("list_sessions"),
    Ask("list_sessions", query={"prefix": "s", "limit": 1}),
    Ask("list_sessions", query={"user_id": "ann"}),
    Ask("get_context_of_owner", query={"query": "a boat", "user_id": "ann"}),
    Ask("search_of_owner", body=sought("a boat", user_id="ann")),
    Ask("search_of_owner", body=sought("a boat", everybody=True)),
    Ask("list_sessions", query={"order": "active", "preview": "true"}),
    Ask("find_facts"),
    Ask("find_facts", query={"query": "oil", "user_id": "ann"}),
    Ask("list_events"),
    Ask("list_events", query={"order": "desc"}),
    Ask("get_export"),
)
WE_ASK = (
    Ask("get_session", ("s1",)),
    Ask("create_session", body={"session_id": "s2", "user_id": "bob"}),
    *WE_READ,
    Ask("delete_message", ("s1", "i1")),
    _said("i1", "tea at eight"),
    *WE_READ,
    Ask("get_context", ("s1",), {"query": "a boat", "scope": "user"}, writes_ago=1),
    Ask("import_events", body=("s1", "i2", "oil and ice")),
    Ask("delete_session", ("s1",)),
    Ask("list_sessions"),
)
THEY_DELETE = (
    Ask("delete_message", ("s1", "i1")),
    Ask("pin_fact", ("s1",), body={"id": "i1", "fact": "a cat sat"}),
    Ask("unpin_fact", ("s1", "i2")),
    Ask("put_visibility", ("s1",), body={"visibility": "Shared"}),
    Ask("delete_session", ("s2",)),
)
ALL: Sequence[Step] = [
    *((False, wanted) for wanted in THEY_WRITE),
    *((True, wanted) for wanted in (*WE_ASK, *THEY_WRITE, Ask("pin_fact", ("s1",), body={"id": "i2", "fact": "tea"}))),
    *((False, wanted) for wanted in THEY_DELETE),
    *((True, wanted) for wanted in WE_READ),
    *MOVES,
    *((True, wanted) for wanted in WE_READ),
]
ASKS = st.lists(st.tuples(st.booleans(), st.one_of(*CASES.values())), min_size=4, max_size=15)
STEPS = st.builds(
    lambda before, move, after: [*before, *([move, *after] if move else [])],
    ASKS,
    st.none() | st.sampled_from(MOVES),
    ASKS,
)
NAMES: Sequence[Names] = ((OURS, THEIRS), (THEIRS, OURS))


@pytest.mark.thorough
@settings(deadline=None)
@example(steps=ALL, names=NAMES[0])
@example(steps=ALL, names=NAMES[1])
@given(steps=STEPS, names=st.sampled_from(NAMES))
def test_a_tenant_sees_nothing_of_another(steps: Sequence[Step], names: Names) -> None:
    asyncio.run(_compare(steps, names))
