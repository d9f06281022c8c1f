"""The date of a prompt, on a clock that moves."""

from collections.abc import Callable
from typing import Any

import pytest
from aiohttp import ClientSession

from engram.api.http.times import format_local_time
from tests.api import node as test_node
from tests.api.handlers.test_users import send_request
from tests.chat_apis.rules import sign_prefix

FRIDAY_MS, MINUTE_MS, DAY_MS = test_node.NOW_MS, 60_000, 86_400_000


@pytest.fixture
def set_clock(monkeypatch: pytest.MonkeyPatch) -> Callable[[int], None]:
    return lambda now_ms: monkeypatch.setattr(test_node, "NOW_MS", now_ms)


async def add(http: ClientSession, role: str, content: Any) -> None:
    await send_request(http, "POST", "/users/ann/messages", {"role": role, "content": content})


async def read_prompt(http: ClientSession, **fields: Any) -> Any:
    return (
        await send_request(http, "POST", "/users/ann/prompt", {"format": "anthropic", "cache_markers": False, **fields})
    )["arguments"]


async def run_tool(http: ClientSession, prompt: Any) -> None:
    thinking = {"type": "thinking", "thinking": "", "signature": sign_prefix(None, prompt["messages"])}
    await add(http, "assistant", [thinking, {"type": "tool_use", "id": "c", "name": "book", "input": {}}])
    await add(http, "user", [{"type": "tool_result", "tool_use_id": "c", "content": "Booked."}])


@pytest.mark.parametrize("sends_now", [False, True])
async def test_a_turn_keeps_its_date_and_thinking_over_midnight(
    http: ClientSession, set_clock: Callable[[int], None], *, sends_now: bool
) -> None:
    prompts = []
    set_clock(FRIDAY_MS + DAY_MS - MINUTE_MS)
    await add(http, "user", "Book a table.")
    for now_ms in (FRIDAY_MS + DAY_MS - 1, FRIDAY_MS + DAY_MS + 180 * MINUTE_MS):
        set_clock(now_ms)
        prompts.append(await read_prompt(http, now=format_local_time(now_ms, "+00:00") if sends_now else None))
        await run_tool(http, prompts[-1])

    first, second = (each["messages"] for each in prompts)
    assert second[0] == first[0]
    assert ("Friday, 2026-05-01" in str(first), "signature" in str(second)) == (True, True)


async def test_a_question_that_has_waited_for_days_gets_todays_date(
    http: ClientSession, set_clock: Callable[[int], None]
) -> None:
    await add(http, "user", "Book a table.")
    set_clock(FRIDAY_MS + 2 * DAY_MS)

    first = await read_prompt(http)
    await run_tool(http, first)

    assert "Sunday, 2026-05-03" in str(first)
    assert (await read_prompt(http))["messages"][0] == first["messages"][0]


async def test_a_time_that_is_not_the_present_gives_the_date(http: ClientSession) -> None:
    await add(http, "user", "Book a table.")

    assert "Monday, 2026-06-01" in str(await read_prompt(http, now="2026-06-01T00:10:00+02:00"))


@pytest.mark.parametrize("offset", ["Z", "+00:00", "-00:00", "+01:00"])
@pytest.mark.parametrize(("route", "options"), [("prompt", {}), ("context", {"prompt": "openai"})])
async def test_a_prompt_is_repeated_a_day_later_without_its_trace(
    http: ClientSession, set_clock: Callable[[int], None], offset: str, route: str, options: dict[str, str]
) -> None:
    earlier = {"role": "user", "content": "I keep bees.", "session": {"user_id": "ann"}}
    await send_request(http, "POST", "/sessions/earlier/messages", earlier)
    await add(http, "user", "Book a table.")
    body = {**options, "query": "Book a table.", "now": format_local_time(FRIDAY_MS, offset)}
    then = await send_request(http, "POST", f"/users/ann/{route}", body)
    await send_request(http, "POST", "/sessions/later/messages", earlier)
    await send_request(http, "DELETE", "/sessions/later")
    assert await send_request(http, "GET", "/recalls") == {"recalls": []}
    set_clock(FRIDAY_MS + DAY_MS)

    repeated = await send_request(http, "POST", f"/users/ann/{route}?as_of={then['index']}", body)
    assert repeated["arguments"] == then["arguments"]
    assert ("bees" in then["context"], "Friday" in then["context"]) == (True, True)
