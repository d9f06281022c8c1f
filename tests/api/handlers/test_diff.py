"""GET /sessions/{id}/diff and GET /users/{id}/diff: what changed between two moments."""

from typing import Any

import pytest
from aiohttp import ClientSession

from engram.events import encode
from engram.recall.past.diff import CHANGES_MAX
from tests.api.node import Node
from tests.api.test_as_of import add_message, pin, worked
from tests.deadlines import DEADLINE_S
from tests.projections.histories import appended, summarized


async def diff(http: ClientSession, **query: str) -> Any:
    response = await http.get("/sessions/s1/diff", params=query)
    assert response.status == 200, await response.text()
    return await response.json()


@pytest.mark.slow
async def test_every_change_is_listed_with_its_index(http: ClientSession) -> None:
    await add_message(http, "m1", "hello")
    since = await pin(http, "f1", "cats bite")
    await add_message(http, "m2", "a boat")
    await pin(http, "f2", "boats float")
    await http.delete("/sessions/s1/messages/m1")
    await http.delete("/sessions/s1/core-memory/f1")
    await http.put("/sessions/s1/visibility", json={"visibility": "Shared"})

    changes = await diff(http, **{"from": str(since)})

    assert (changes["from_index"], changes["to_index"]) == (2, 7)
    assert [(message["id"], message["index"]) for message in changes["added"]] == [("m2", 3)]
    assert changes["deleted"] == [{"id": "m1", "index": 5}]
    assert changes["embedded"] == [{"id": "m2", "index": 3, "model": "letters"}]
    assert [(fact["id"], fact["index"]) for fact in changes["pinned"]] == [("f2", 4)]
    assert changes["unpinned"] == [{"id": "f1", "index": 6}]
    assert (changes["visibility_before"], changes["visibility_after"]) == ("Private", "Shared")
    assert [changes["counts_after"][name] for name in ("messages", "facts", "tokens")] == [1, 1, 2]
    assert changes["context"] is None


async def test_a_later_deletion_is_not_listed(http: ClientSession) -> None:
    await add_message(http, "m1", "hello")
    until = await add_message(http, "m2", "a boat")
    await http.delete("/sessions/s1/messages/m2")

    changes = await diff(http, to=str(until))

    assert [message["id"] for message in changes["added"]] == ["m1"]
    assert changes["deleted"] == []


async def test_a_diff_from_the_start_has_no_previous_state(http: ClientSession) -> None:
    await add_message(http, "m1", "hello")

    changes = await diff(http)

    assert (changes["visibility_before"], changes["counts_before"], changes["from_at"]) == (None, None, None)
    assert changes["counts_after"]["messages"] == 1


async def test_vectors_that_came_later_are_a_change(http: ClientSession, node: Node) -> None:
    node.log.propose(encode([appended("m1", "a boat", session_id="s1")]))
    node.log.propose(encode([worked(node, "m1", 1, "a boat")]))

    changes = await diff(http, **{"from": "1", "min_index": "2"})

    assert (changes["added"], changes["embedded"]) == ([], [{"id": "m1", "index": 2, "model": "letters"}])


async def test_messages_that_were_summarized_are_a_change(http: ClientSession, node: Node) -> None:
    await add_message(http, "m1", "hello")
    await add_message(http, "m2", "a boat")
    node.log.propose(encode([summarized("m1", source_index=1, text="a greeting", session_id="s1")]))
    node.log.propose(encode([summarized("m1", "m2", source_index=2, summary_id="late", session_id="s1")]))

    changes = await diff(http, **{"from": "2", "min_index": "4"})

    assert changes["summarized"] == [{"id": "u1", "index": 3, "text": "a greeting", "consumed_message_ids": ["m1"]}]
    assert (changes["added"], changes["deleted"]) == ([], [])


async def test_a_diff_with_a_query_shows_how_the_context_changed(http: ClientSession) -> None:
    since = await add_message(http, "m1", "hello")
    await add_message(http, "m2", "a boat")

    changes = (await diff(http, **{"from": str(since), "query": "boat"}))["context"]

    assert changes["before"] == "Conversation:\nuser: hello"
    assert changes["after"] == "Conversation:\nuser: hello\nuser: a boat"
    assert changes["added"] == [
        {
            "section": "conversation",
            "id": "m2",
            "session_id": "s1",
            "index": 2,
            "text": "a boat",
            "file": None,
            "name": None,
        }
    ]
    assert changes["removed"] == []


async def test_a_session_that_did_not_exist_at_the_end_is_not_found(http: ClientSession) -> None:
    await add_message(http, "m1", "hello", "other")
    await add_message(http, "m1", "hello")

    response = await http.get("/sessions/s1/diff", params={"to": "1"})

    assert (response.status, (await response.json())["code"]) == (404, "session_not_found")


async def test_a_moment_that_is_not_applied_names_its_parameter(http: ClientSession) -> None:
    await add_message(http, "m1", "hello")

    response = await http.get("/sessions/s1/diff", params={"to": "9"})

    assert (response.status, (await response.json())["detail"][:10]) == (400, "to is 9; t")


async def test_moments_in_the_wrong_order_are_refused(http: ClientSession) -> None:
    await add_message(http, "m1", "hello")
    await add_message(http, "m2", "a boat")

    for query in ({"from": "2", "to": "1"}, {"from": "2035-01-01T00:00:00Z", "to": "1"}):
        response = await http.get("/sessions/s1/diff", params=query)

        assert response.status == 400
        assert "from is log entry 2, which is after to, log entry 1" in (await response.json())["detail"]
    assert (await diff(http, **{"from": "2", "to": "2"}))["added"] == []
    now = await diff(http, **{"from": "2035-01-01T00:00:00Z", "to": "2036-01-01T00:00:00Z"})
    assert (now["from_index"], now["to_index"]) == (2, 2)


@pytest.mark.slow
async def test_the_limit_on_changes_is_for_all_sessions_of_a_user_together(http: ClientSession, node: Node) -> None:
    for session_id in ("s1", "s2"):
        await http.post("/sessions", json={"session_id": session_id, "user_id": "ann"})
    for number in range(CHANGES_MAX):
        node.log.propose(encode([appended(f"m{number}", "hello", session_id=f"s{1 + number % 2}")]))
    await node.projector.wait_applied(CHANGES_MAX + 2, timeout_s=DEADLINE_S)

    response = await http.get("/users/ann/diff")

    assert response.status == 400
    assert "more than 10000 changes of the user" in (await response.json())["detail"]
