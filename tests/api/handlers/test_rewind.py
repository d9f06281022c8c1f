"""`POST /sessions/{id}/rewind`: regenerating and editing, as one write that happens whole or not at all."""

from typing import Any

import pytest
from aiohttp import ClientSession

from engram.api.memory.rewinds import ERASED_MESSAGES_MAX
from tests.api.handlers.test_users import send_request
from tests.api.node import Node

EDITED = {"id": "new", "role": "user", "content": "Make it Bergen."}
ALL_IDS = ["q1", "a1", "q2", "a2"]


@pytest.fixture(autouse=True)
async def conversation(http: ClientSession) -> None:
    messages = [
        {"id": each, "role": "user" if "q" in each else "assistant", "content": f"text {each}"} for each in ALL_IDS
    ]
    await send_request(http, "POST", "/sessions/s/messages", {"messages": messages, "session": {"user_id": "ann"}})


async def rewind(http: ClientSession, to: str, **body: Any) -> Any:
    return await send_request(http, "POST", "/sessions/s/rewind", {"to": to, **body})


async def list_ids(http: ClientSession) -> list[str]:
    return [message["id"] for message in (await send_request(http, "GET", "/sessions/s/messages"))["messages"]]


@pytest.mark.parametrize(
    ("to", "replacement", "erased", "remaining"),
    [
        ("q1", None, 3, ["q1"]),
        ("a2", None, 0, ALL_IDS),
        ("q2", [], 2, ["q1", "a1"]),
        ("q2", [EDITED], 2, ["q1", "a1", "new"]),
        ("q1", [EDITED], 4, ["new"]),
    ],
)
async def test_a_rewind_erases_the_end_once(
    http: ClientSession, node: Node, to: str, replacement: Any, erased: int, remaining: list[str]
) -> None:
    first = await rewind(http, to, replacement=replacement)
    entries = len(node.entries)
    repeated = await rewind(http, to, replacement=replacement)

    assert (first["erased"], repeated["erased"]) == (erased, 0)
    assert [each["status"] for each in first["messages"] + repeated["messages"]] == (
        ["created", "duplicate"] if replacement else []
    )
    assert entries == 1 + bool(erased)
    assert await list_ids(http) == remaining
    assert (await send_request(http, "GET", "/sessions/s"))["user_id"] == "ann"


async def test_a_repeated_edit_leaves_the_answer_to_it(http: ClientSession) -> None:
    await rewind(http, "q2", replacement=[EDITED])
    await send_request(http, "POST", "/sessions/s/messages", {"id": "a3", "role": "assistant", "content": "Done."})

    await rewind(http, "q2", replacement=[EDITED])

    assert await list_ids(http) == ["q1", "a1", "new", "a3"]


async def test_an_edit_with_an_idempotency_key_needs_no_ids(http: ClientSession) -> None:
    body = {"to": "q2", "replacement": [{"role": "user", "content": "Make it Bergen."}]}

    statuses = [
        (await http.post("/sessions/s/rewind", json=body, headers={"Idempotency-Key": "k"})).status for _ in "ab"
    ]

    assert statuses == [200, 200]
    assert len(await list_ids(http)) == 3


@pytest.mark.parametrize(
    ("to", "body", "error"),
    [
        ("q3", {}, (404, "message_not_found")),
        ("q3", {"replacement": []}, (404, "message_not_found")),
        ("q3", {"replacement": [EDITED]}, (404, "message_not_found")),
        ("q2", {"replacement": [EDITED | {"id": "q2"}]}, (409, "message_conflict")),
        ("q2", {"replacement": [EDITED, EDITED | {"id": "q1"}]}, (409, "message_conflict")),
        ("q2", {"replacement": [EDITED, EDITED | {"id": "gone"}]}, (409, "message_deleted")),
        ("q2", {"replacement": [EDITED | {"content": " "}]}, (400, "invalid_value")),
        ("q2", {"replacement": [EDITED] * 501}, (400, "invalid_value")),
        ("q2", {"replace": [EDITED]}, (400, "invalid_value")),
    ],
)
async def test_a_rewind_that_fails_changes_nothing(http: ClientSession, to: str, body: Any, error: Any) -> None:
    await send_request(http, "DELETE", "/sessions/s/messages/gone")

    assert await rewind(http, to, **body) == error
    assert await list_ids(http) == ALL_IDS


@pytest.mark.slow
async def test_a_rewind_over_the_limit_is_refused(http: ClientSession) -> None:
    for _ in range(ERASED_MESSAGES_MAX // 500):
        await send_request(http, "POST", "/sessions/s/messages", {"messages": [{"role": "user", "content": "a"}] * 500})

    response = await http.post("/sessions/s/rewind", json={"to": "q2"})

    assert f"limit of {ERASED_MESSAGES_MAX}" in await response.text()
    assert (await rewind(http, "a2"))["erased"] == ERASED_MESSAGES_MAX
