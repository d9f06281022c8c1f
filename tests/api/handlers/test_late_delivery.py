"""A request that arrives again, or late, changes nothing more, and is answered like its first attempt."""

import asyncio
from typing import Any

import pytest
from aiohttp import ClientResponse, ClientSession

from engram.api.routes import ROUTES
from engram.events import RequestAnswered
from tests.api.handlers.test_users import send_request
from tests.api.node import NOW_MS, Node, StoppedClock
from tests.cluster.late_writes import Write, list_stories

STORIES = list_stories("ann")
REWIND = Write("POST", "/sessions/s/rewind", {"to": "q"})
EDIT = REWIND._replace(body={"to": "q", "replacement": [{"id": "edited", "role": "user", "content": "Bergen."}]})
CLEAR = Write("DELETE", "/sessions/s/messages")


async def send(http: ClientSession, write: Write, key: str = "k", **headers: str) -> ClientResponse:
    headers = {name.replace("_", "-"): value for name, value in headers.items()} | write.build_headers(key)
    return await http.request(write.method, write.path, data=write.data, headers=headers)


async def add(http: ClientSession, *ids: str) -> None:
    messages = [{"id": each, "role": "user", "content": f"My salary is {each}."} for each in ids]
    await send_request(http, "POST", "/sessions/s/messages", {"messages": messages, "session": {"user_id": "ann"}})


async def list_ids(http: ClientSession) -> list[str]:
    return [message["id"] for message in (await send_request(http, "GET", "/sessions/s/messages"))["messages"]]


@pytest.mark.parametrize("kind", [kind for kind in STORIES if kind != "tenant"])
async def test_a_late_write_leaves_newer_ones(http: ClientSession, kind: str) -> None:
    story = STORIES[kind]
    for number, write in enumerate((*story.before, story.write, *story.after)):
        assert (await send(http, write, "k" if write is story.write else str(number))).ok

    response = await send(http, story.write)

    assert response.ok
    assert (await (await http.get(story.read_path)).text()).count(story.expected) == 1


def test_every_write_counts_once_unless_it_replaces_nothing() -> None:
    others = {route.path.rpartition("/")[2] for route in ROUTES if route.writes and not route.is_deduplicated}

    assert others == {
        *("sessions", "messages", "import"),  # they add, under ids
        "batch",  # it counts once for each namespace
        *("learn", "answer", "consolidate", "reembed"),  # they derive from what is there
        *("keys", "{key_id}", "rotate"),  # the id of a key is never used again
        *("add-learner", "change-membership", "transfer-leadership", "snapshot"),
    }


async def test_late_settings_do_not_turn_learning_on_again(http: ClientSession) -> None:
    await send(http, Write("PATCH", "/learning", {"enabled": True}))
    await send(http, Write("PATCH", "/learning", {"enabled": False}), "other")

    await send(http, Write("PATCH", "/learning", {"enabled": True}))

    assert (await send_request(http, "GET", "/learning"))["enabled"] is False


async def test_another_request_with_the_same_key_counts(http: ClientSession) -> None:
    await add(http, "q", "a", "b")
    await send(http, REWIND._replace(body={"to": "a"}))

    await send(http, REWIND)

    assert await list_ids(http) == ["q"]


async def test_a_key_that_supplies_the_id_pins_an_erased_fact_again(http: ClientSession) -> None:
    pin = Write("PUT", "/sessions/s/core-memory", {"fact": "Ann keeps bees."})
    await send(http, pin)
    await http.delete("/sessions/s")

    await send(http, pin)

    assert len((await send_request(http, "GET", pin.path))["facts"]) == 1


async def test_a_retried_pin_names_the_fact_that_had_its_text(http: ClientSession) -> None:
    pin = Write("PUT", "/sessions/s/core-memory", {"id": "second", "fact": "Ann keeps bees."})
    await send(http, pin._replace(body={**pin.body, "id": "first"}), "other")

    assert [(await send(http, pin)).headers["Engram-Fact-Id"] for _ in "ab"] == ["first", "first"]


async def test_a_refused_attempt_does_not_count(http: ClientSession) -> None:
    await add(http, "taken", "q")
    edit = REWIND._replace(body={"to": "q", "replacement": [{"id": "taken", "role": "user", "content": "Other."}]})

    assert [(await send(http, edit)).status for _ in "ab"] == [409, 409]


async def test_attempts_at_the_same_time_record_one_entry(http: ClientSession, node: Node) -> None:
    await add(http, "q")

    await asyncio.gather(*(send(http, Write("DELETE", "/sessions/s")) for _ in range(5)))

    assert len(node.entries) == 2


async def test_a_batch_that_only_reads_records_nothing(http: ClientSession, node: Node) -> None:
    await send(http, Write("POST", "/documents/batch", {"ops": [{"get": {"namespace": ["a"], "key": "b"}}]}))
    await send(http, CLEAR)

    assert [type(event) for [event] in node.entries] == [RequestAnswered]


@pytest.mark.parametrize(
    ("write", "expected"),
    [(REWIND, {"erased": 2}), (EDIT, {"erased": 3}), (Write("DELETE", "/users/ann"), {"session_count": 1})],
)
async def test_a_retry_reports_what_was_erased(http: ClientSession, write: Write, expected: Any) -> None:
    await add(http, "q", "a", "b")

    answers = [await (await send(http, write)).json() for _ in "ab"]

    assert [{name: each[name] for name in expected} for each in answers] == [expected, expected]


async def test_a_retry_of_forgetting_mentions_reports_what_was_erased(http: ClientSession) -> None:
    await add(http, "q", "a", "b")
    found = await send_request(http, "POST", "/users/ann/mentions/search", {"subject": "salary"})
    await http.delete("/sessions/s/messages/b")
    forget = Write("POST", "/users/ann/mentions/forget", {"refs": [each["ref"] for each in found["mentions"]]})

    answers = [await (await send(http, forget)).json() for _ in "ab"]

    assert [(each["erased"], each["already_gone"]) for each in answers] == [(2, 1), (2, 1)]


@pytest.mark.parametrize(
    ("path", "was_deleted"),
    [("/sessions/s", "true"), (CLEAR.path, "true"), ("/sessions/other", "false"), (f"{CLEAR.path}/other", "false")],
)
async def test_a_retried_delete_says_whether_it_found_something(
    http: ClientSession, path: str, was_deleted: str
) -> None:
    await add(http, "q")

    assert [(await send(http, Write("DELETE", path))).headers["Engram-Deleted"] for _ in "ab"] == [was_deleted] * 2


@pytest.mark.parametrize("key", ["k", ""])
@pytest.mark.parametrize(
    "write", [REWIND, EDIT, CLEAR, Write("DELETE", "/sessions/s"), Write("DELETE", "/sessions/s/core-memory/f")]
)
async def test_a_retry_is_answered_only_when_the_text_is_gone(
    http: ClientSession, node: Node, write: Write, key: str
) -> None:
    await add(http, "q", "a")
    await send_request(http, "PUT", "/sessions/s/core-memory", {"id": "f", "fact": "Ann keeps bees."})
    async with asyncio.TaskGroup() as tasks, node.eraser.rewrite_lock:
        attempts = []
        for _ in "ab":
            node.waited_on.clear()
            attempts.append(tasks.create_task(send(http, write, key)))
            await node.waited_on.wait()
        answered, _ = await asyncio.wait(attempts, timeout=0.1)

    assert not answered
    assert all(attempt.result().ok for attempt in attempts)


@pytest.fixture
async def added_later(http: ClientSession, monkeypatch: pytest.MonkeyPatch) -> None:
    """The message `later` was stored half a second ago, and the others ten seconds ago."""
    await add(http, "q", "a")
    monkeypatch.setattr(StoppedClock, "now_ms", lambda _: NOW_MS + 9_500)
    await add(http, "later")
    monkeypatch.setattr(StoppedClock, "now_ms", lambda _: NOW_MS + 10_000)


@pytest.mark.usefixtures("added_later")
@pytest.mark.parametrize(
    ("write", "age_ms", "status", "remaining"),
    [
        (REWIND, 1_000, 200, ["q", "later"]),
        (REWIND, 499, 200, ["q"]),
        (CLEAR, 1_000, 204, ["later"]),
        (EDIT, 1_000, 409, ["q", "a", "later"]),
        (EDIT, 550, 200, ["edited"]),
    ],
)
async def test_what_was_stored_after_a_request_began_stays(
    http: ClientSession, write: Write, age_ms: int, status: int, remaining: list[str]
) -> None:
    statuses = [(await send(http, write, Engram_Age_Ms=str(age_ms))).status]
    if status < 300:  # an earlier attempt does not know its age
        statuses = [(await send(http, write)).status]

    assert (statuses, await list_ids(http)) == ([status], remaining)


async def test_an_edit_that_races_with_the_answer_gives_one_of_their_orders(http: ClientSession) -> None:
    results = set()
    for number in range(30):
        await add(http, "q")
        requests = [send(http, EDIT, str(number)), add(http, "answer")]
        await asyncio.gather(*(requests[::-1] if number % 2 else requests))
        results.add(tuple(await list_ids(http)))
        await http.delete("/sessions/s")

    assert results <= {("edited",), ("edited", "answer")}
