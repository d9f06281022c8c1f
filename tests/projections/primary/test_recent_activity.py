"""Lists that are read in another way for many sessions than for few: both ways give what sorting everything gives."""

import random
from functools import partial
from itertools import product
from pathlib import Path

import pytest

from engram.events import TENANT_DEFAULT, Event, SessionRestriction
from engram.projections.primary import recent_activity
from engram.projections.primary.recent_activity import active_sessions, latest_facts
from tests.projections.histories import appended, apply, created, deleted, open_store, pinned, to_entries, unpinned

REACHES = [
    SessionRestriction(),
    SessionRestriction(agent_id="a0"),
    SessionRestriction(user_id="u1"),
    SessionRestriction(user_id="u1", agent_id="a1"),
    SessionRestriction(session_prefix="s1"),
]


@pytest.mark.slow
@pytest.mark.parametrize("first_walk_rows", [1, 4, 1000])
async def test_latest_sessions_and_facts_are_the_same_however_they_are_found(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, first_walk_rows: int
) -> None:
    monkeypatch.setattr(recent_activity, "FIRST_WALK_ROWS", first_walk_rows)
    rng = random.Random(1)
    history: list[Event] = []
    owners: dict[str, tuple[str, str]] = {}
    positions: dict[str, list[int]] = {}
    facts: list[tuple[str, str]] = []
    for number in range(300):
        session_id, item_id = f"s{rng.randrange(60)}", f"i{number}"
        if session_id not in owners:
            owners[session_id] = user_id, agent_id = f"u{rng.randrange(3)}", f"a{rng.randrange(2)}"
            history.append(created(session_id, user_id=user_id, agent_id=agent_id))
            positions[session_id] = [len(history)]
        elif (action := rng.randrange(6)) < 2:
            history.append(appended(item_id, session_id=session_id))
            positions[session_id].append(len(history))
        elif action < 4:
            history.append(pinned(item_id, item_id, session_id=session_id))
            facts.append((session_id, item_id))
        elif action == 4:
            history += [appended(item_id, session_id=session_id), deleted(item_id, session_id=session_id)]
        else:
            history += [pinned(item_id, item_id, session_id=session_id), unpinned(item_id, session_id=session_id)]
    store = await open_store(tmp_path)
    await apply(store, to_entries(history), batch=7)

    for reach, limit, before in product(REACHES, (1, 5, 100), (None, 200, 20)):
        arguments = {"tenant": TENANT_DEFAULT, "reach": reach, "limit": limit}
        sessions = await store.run_query(partial(active_sessions, before=before, **arguments))
        owned = await store.run_query(partial(latest_facts, **arguments))

        visible = [name for name, owner in owners.items() if reach.allows(name, *owner)]
        expected = [(positions[name][-1], name) for name in visible if before is None or positions[name][-1] < before]
        assert [(index, row.session_id) for row, index in sessions] == sorted(expected, reverse=True)[:limit]
        assert [(each.session_id, each.fact.text) for each in owned] == [f for f in facts[::-1] if f[0] in visible][
            :limit
        ]
        assert all((each.user_id, each.agent_id) == owners[each.session_id] for each in owned)
        assert await store.run_query(partial(active_sessions, before=before, **arguments | {"tenant": "other"})) == []
        assert await store.run_query(partial(latest_facts, **arguments | {"tenant": "other"})) == []
    await store.close()
