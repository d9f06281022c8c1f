"""The daily budget holds against parallel calls, and against one restricted key."""

import asyncio
import threading
from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.errors import BudgetSpentError, OverloadedError
from engram.learning.state import SHARES_MAX, DailyUsage
from engram.util.clock import DAY_MS
from engram.workers.learning.budget import QUESTIONS_MAX, WAITING_QUESTIONS_MAX, Call, TenantBudget
from tests.deadlines import DEADLINE_S

QUESTION = {"question": "What is the boat?"}


async def start_calls(budget, call, count):
    """Return the tasks of so many reservations, once each has begun, waits, or was refused."""
    tasks = [asyncio.get_running_loop().create_task(budget.reserve(call)) for _ in range(count)]
    await asyncio.wait(tasks, timeout=0)
    return tasks


def count_outcomes(tasks):
    return Counter(type(task.exception()).__name__ if task.done() else "waits" for task in tasks)


@pytest.mark.parametrize(("used", "expected"), [(100, None), (1000, BudgetSpentError)])
async def test_call_waits_for_the_reservations_before_it(clock, used, expected):
    budget, call = TenantBudget("t", DailyUsage(), 1000, clock), Call(None, 400, 600, is_question=False)
    _, second = await start_calls(budget, call, 2)
    assert not second.done()

    budget.settle(call, used)

    [outcome] = await asyncio.gather(second, return_exceptions=True)
    assert (outcome and type(outcome)) is expected


async def test_restricted_key_leaves_places_for_the_questions_of_others(clock):
    budget = TenantBudget("t", DailyUsage(), 10**9, clock)

    restricted = await start_calls(budget, Call("bob", 1, 1, is_question=True), 100)
    others = await start_calls(budget, Call(None, 1, 1, is_question=True), 100)
    notes = await start_calls(budget, Call(None, 1, 1, is_question=False), 1)

    half = {"NoneType": QUESTIONS_MAX // 2, "waits": WAITING_QUESTIONS_MAX // 2}
    assert count_outcomes(restricted) == count_outcomes(others) == half | {OverloadedError.__name__: 60}
    assert notes[0].done()
    for task in (*restricted, *others):
        task.cancel()


@pytest.mark.slow
@given(st.lists(st.tuples(st.integers(0, 2 * SHARES_MAX), st.integers(1, 1000)), min_size=40))
def test_spending_of_a_key_is_never_underestimated_and_ends_with_the_day(calls):
    usage, spent = DailyUsage(), Counter()
    for key, tokens in calls:
        usage = usage.add(tokens, 0, str(key))
        spent[str(key)] += tokens

    assert all(0 <= usage.share_at(0, key) - tokens <= usage.tokens / SHARES_MAX for key, tokens in spent.items())
    assert len(usage.shares) <= SHARES_MAX
    assert not any(usage.share_at(DAY_MS, key) for key in spent)


async def ask(api, user="ann"):
    async with api.http.post(f"/users/{user}/answer", json=QUESTION, headers=api.headers) as response:
        return response.status


@pytest.mark.slow
async def test_parallel_questions_exceed_the_budget_by_one_call_at_most(start):
    async with start(budget=3000) as api:
        await api.say("s", "The boat is called Otter. " * 100)
        one_call = sum((await api.call("POST", "/users/ann/answer", QUESTION))["usage"].values())

        statuses = await asyncio.gather(*(ask(api) for _ in range(30)))

        assert set(statuses) == {200, 403}
        assert 3000 <= (await api.call("GET", "/learning"))["tokens_today"] < 3000 + one_call


@pytest.mark.slow
async def test_restricted_key_gets_half_of_the_day_under_every_leader(start):
    async with start(budget=8000) as api:
        for user in ("ann", "bob"):
            await api.say(user, "The boat is called Otter. " * 100, user=user)
        api.headers = await api.create_key(rights=["operator"])
        ann, bob, second_bob = [await api.create_key(user_id=user) for user in ("ann", "bob", "bob")]
        api.headers = bob
        assert set(await asyncio.gather(*(ask(api, "bob") for _ in range(20)))) == {200, 403}
    async with start(budget=8000) as api:
        api.headers = second_bob
        refused = await api.call("POST", "/users/bob/answer", QUESTION, status=403)
        blocked = await api.call("POST", "/users/bob/learn")
        api.headers = ann

        assert "it may use 4000" in refused["detail"]
        assert "it may use 4000" in blocked["waiting_for"]
        assert (await api.call("GET", "/learning"))["tokens_today"] < 5000  # the last answer may exceed the share
        assert await ask(api) == 200


@pytest.mark.slow
async def test_messages_of_a_restricted_key_leave_tokens_for_the_notes_of_others(start):
    async with start(budget=12_000, delay_s=0) as api:
        operator = api.headers = await api.create_key(rights=["operator"]) | {"Engram-Tenant": "default"}
        api.headers = await api.create_key(user_id="bob")
        await api.say("b", *["hello"] * 300, user="bob")
        api.headers = operator
        await api.wait_for("/learning", lambda status: "its share" in (status["waiting_for"] or ""))
        await api.say("a", "[diet] no meat")

        await api.wait_for("/users/ann/notes", lambda page: page["notes"])


@pytest.mark.slow
async def test_call_is_counted_at_the_quota_of_sessions(api):
    await api.call("PUT", "/tenants/acme", {"sessions": 1})
    api.headers = {"Engram-Tenant": "acme"}
    await api.say("s", "The boat is called Otter.")

    usage = (await api.call("POST", "/users/ann/answer", QUESTION))["usage"]

    assert (await api.call("GET", "/learning"))["tokens_today"] == sum(usage.values()) > 0


@pytest.mark.slow
async def test_waiting_question_is_not_sent_after_the_model_was_turned_off(start, model):
    reached, released = threading.Event(), threading.Event()
    model.override = lambda _: reached.set() or (released.wait(DEADLINE_S) and None)
    async with start(budget=1000) as api:
        await api.say("s", "The boat is called Otter.")
        questions = asyncio.gather(ask(api), ask(api))
        await asyncio.to_thread(reached.wait, DEADLINE_S)
        await api.call("PATCH", "/learning", {"enabled": False})
        released.set()

        assert (sorted(await questions), len(model.requests)) == ([200, 409], 1)
