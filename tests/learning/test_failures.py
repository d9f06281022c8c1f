"""What a busy server and a refused message cost."""

import json

import pytest

from engram.inference.chat import BUSY_REASON_PREFIX, ChatError
from engram.learning.model_check import load_cases
from engram.workers.learning import checker
from engram.workers.learning.checker import ModelChecker

pytestmark = pytest.mark.slow


def count_sent(model, word):
    return sum(word in prompt for prompt in model.prompts)


@pytest.mark.parametrize("status", [429, 503, 402])
async def test_later_never_counts_against_a_message(api, model, status):
    model.override = lambda prompt: status if "meat" in prompt and count_sent(model, "meat") <= 5 else None
    await api.say("s", "[diet] no meat")
    await api.learn()

    assert await api.texts() == ["no meat"]


async def test_batch_that_is_always_postponed_holds_up_no_other_user(start, model):
    model.override = lambda prompt: 429 if "meat" in prompt else None
    async with start(delay_s=0) as api:
        await api.say("a", "[diet] no meat")
        await api.wait_for("/learning", lambda status: (status["waiting_for"] or "").startswith(BUSY_REASON_PREFIX))
        await api.say("b", "[diet] no fish", user="bob")

        await api.wait_for("/users/bob/notes", lambda page: page["notes"])


async def test_batch_above_a_limit_on_tokens_is_read_in_parts(api, model):
    model.override = lambda prompt: 429 if prompt.count("[likes]") > 2 else None
    await api.say("s", *(f"[likes] number {number}" for number in range(4)))

    assert len(await api.learn()) == 4


@pytest.mark.parametrize("position", [0, 9, 19])
async def test_one_refused_message_among_twenty_is_sent_a_few_times(api, model, position):
    model.override = lambda prompt: 400 if "poison" in prompt else None
    await api.say("s", *("poison" if number == position else f"[likes] number {number}" for number in range(20)))

    assert len(await api.learn()) == 19
    assert count_sent(model, "poison") <= 7
    assert {request["response_format"]["type"] for request in model.requests} == {"json_schema"}


async def test_check_waits_for_a_busy_server_and_repeats_no_finished_call(monkeypatch):
    monkeypatch.setattr(checker, "PAUSE_S", 0)
    outcomes = []

    async def complete(_request):
        outcomes.append(len(outcomes) % 3 == 2)
        if not outcomes[-1]:
            raise ChatError("busy", permanent=False, kind="busy")
        return json.dumps({"notes": []})

    check = ModelChecker(load_cases(), complete)
    await check.run(4, stops_at_failure=False)

    assert len({result.case.id for result in check.results}) == len(check.cases) == sum(outcomes) - 1


@pytest.mark.parametrize(("kind", "expected_calls"), [("busy", checker.PAUSES_MAX + 1), ("unpaid", 1)])
async def test_check_gives_up_if_waiting_does_not_help(monkeypatch, kind, expected_calls):
    monkeypatch.setattr(checker, "PAUSE_S", 0)
    calls = []

    async def complete(request):
        calls.append(request)
        raise ChatError("no", permanent=False, kind=kind)

    with pytest.raises(ChatError):
        await ModelChecker(load_cases(), complete).run(4, stops_at_failure=False)

    assert len(calls) == expected_calls
