"""Skipped messages and dropped notes: how they are counted, who sees them, and how they are read again."""

import pytest

from engram.commands import RecordDraft, put_records
from engram.events import LEARNED_COLLECTION
from engram.learning.state import sum_losses
from tests.api.node import NOW_MS

pytestmark = pytest.mark.slow


def refuse_poison(prompt):
    return 400 if "poison" in prompt else None


async def fetch_losses(api):
    status = await api.call("GET", "/learning")
    skipped, dropped = status["skipped_by_reason"], status["dropped_by_reason"]
    assert (status["skipped_messages"], status["dropped_notes"]) == (sum(skipped.values()), sum(dropped.values()))
    return skipped, dropped


async def test_losses_are_counted_by_reason_also_by_a_later_leader(start, model):
    model.override = lambda prompt: "Sorry." if "riddle" in prompt else refuse_poison(prompt)
    async with start() as api:
        await api.say("a", "poison")
        await api.say("b", "riddle")
        await api.say("c", "[diet] no meat [diet] no meat", "[other] my password is otter")
        [note] = await api.learn()
        await api.call("PATCH", f"/users/ann/notes/{note['id']}", {"text": "no beef"})
    async with start(name="") as api:
        assert await fetch_losses(api) == ({"refused": 1, "unusable": 1}, {"duplicate": 1, "secret": 1})
        await api.call("DELETE", "/users/ann")
        assert await fetch_losses(api) == ({}, {})


async def test_caller_sees_only_the_losses_of_sessions_that_it_can_read(api, model):
    model.override = refuse_poison
    for user in ("ann", "bob"):
        await api.say(user, "poison", user=user, agent_id="cook")
        await api.learn(user)
    await api.call("PUT", "/tenants/acme")
    operator = await api.create_key(rights=["operator"]) | {"Engram-Tenant": "default"}
    api.headers = operator
    limits = [{"user_id": "bob"}, {"user_id": "eve"}, {"agent_id": "cook"}, {"session_prefix": "a"}]
    callers = [operator, operator | {"Engram-Tenant": "acme"}, *[await api.create_key(**each) for each in limits]]

    counts = []
    for api.headers in callers:
        counts.append((await api.call("GET", "/learning"))["skipped_messages"])

    assert counts == [2, 0, 1, 0, 2, 1]


async def test_exactly_the_skipped_messages_are_read_again(start, model):
    model.override = refuse_poison
    async with start(name="old") as api:
        await api.say("s", "[diet] no meat", "[diet] poison", "[diet] no fish")
        await api.learn()
    model.override = None
    async with start(name="new") as api:
        await api.say("s", "[diet] unread")
        await api.wait_for("/learning", lambda status: status["pending_messages"] == 1)
        model.requests.clear()
        await api.learn(query="skipped=true")

        assert [prompt.count("] User:") for prompt in model.prompts] == [1]
        assert await api.texts() == ["no fish", "no meat", "poison"]
        assert await fetch_losses(api) == ({}, {})


async def test_message_that_fails_again_stays_counted_and_ends_the_run(api, model):
    model.override = refuse_poison
    await api.say("s", "poison")
    await api.learn()
    until = (await api.call("POST", "/users/ann/learn?skipped=true&wait=0"))["until"]
    await api.learn(query=f"skipped=true&until={until}")
    model.requests.clear()

    await api.learn(query=f"skipped=true&until={until}")

    assert (model.requests, await fetch_losses(api)) == ([], ({"refused": 1}, {}))
    assert (await api.call("POST", "/users/ann/learn?skipped=true&wait=0"))["pending_messages"] == 1


async def test_message_that_the_first_release_with_learning_gave_up_is_counted_and_read_again(api, node):
    [message_id] = await api.say("s", "[diet] no meat")
    marker = RecordDraft(
        message_id, "{}", LEARNED_COLLECTION, paths=(), message_id=message_id, source_index=node.store.applied_index
    )
    await node.services().recorder.record(put_records(tenant="default", session_id="s", drafts=[marker], at_ms=NOW_MS))

    assert await fetch_losses(api) == ({"unknown": 1}, {})
    assert len(await api.learn(query="skipped=true")) == 1


@pytest.mark.parametrize("query", ["skipped=true&again=true", "until=3"])
async def test_selections_that_contradict_each_other_are_refused(api, query):
    await api.say("s", "hello")

    assert "skipped" in (await api.call("POST", f"/users/ann/learn?{query}", status=400))["detail"]


def test_markers_of_another_form_count_for_nothing():
    assert sum_losses([('{"skipped":7}', 1), ('{"dropped":{"form":-1}}', 1)]) == ({}, {})
