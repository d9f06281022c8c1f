import pytest
from aiohttp import ClientSession

from tests.api.node import Node


async def test_a_session_can_be_created_without_a_body(http: ClientSession) -> None:
    response = await http.post("/sessions")

    assert response.status == 200
    assert list(await response.json()) == ["session_id"]


async def test_a_new_session_is_readable_at_once(http: ClientSession) -> None:
    body = {"session_id": "s1", "agent_id": "a1", "user_id": None, "metadata": {"team": "red"}}

    assert await (await http.post("/sessions", json=body)).json() == {"session_id": "s1"}

    assert await (await http.get("/sessions/s1")).json() == {
        "session_id": "s1",
        "agent_id": "a1",
        "user_id": None,
        "metadata": {"team": "red"},
        "project": None,
        "recall": True,
        "version": 1,
        "visibility": "Private",
        "created_at": "2026-05-01T00:00:00.000Z",
        "updated_at": "2026-05-01T00:00:00.000Z",
        "index": 1,
        "counts": {"messages": 0, "facts": 0, "tokens": 0, "summaries": 0, "summarized_messages": 0},
        "pending": {"embedding": 0},
        "abandoned": {"embedding": 0, "summary": 0},
    }


async def test_the_labels_of_a_session_may_be_lists(http: ClientSession) -> None:
    body = {"session_id": "s1", "metadata": {"teams": ["red", "blue"], "plan": "pro"}}

    assert [(await http.post("/sessions", json=body)).status for _ in range(2)] == [200, 200]
    other = await http.post("/sessions", json=body | {"metadata": {"teams": ["red"], "plan": "pro"}})

    assert (other.status, (await other.json())["code"]) == (409, "session_conflict")
    assert (await (await http.get("/sessions/s1")).json())["metadata"] == body["metadata"]
    [event] = (await (await http.get("/sessions/s1/history")).json())["events"]
    assert event["metadata"] == body["metadata"]


async def test_the_same_idempotency_key_leads_to_the_same_session(http: ClientSession, node: Node) -> None:
    responses = [await http.post("/sessions", headers={"Idempotency-Key": key}) for key in ("k1", "k1", "k2")]

    first, repeated, other = [(await response.json())["session_id"] for response in responses]
    assert first == repeated != other
    assert [response.headers["Engram-Index"] for response in responses] == ["1", "1", "3"]


async def test_a_name_wins_over_an_idempotency_key(http: ClientSession) -> None:
    response = await http.post("/sessions", headers={"Idempotency-Key": "k1"}, json={"session_id": "s1"})

    assert await response.json() == {"session_id": "s1"}


async def test_the_same_key_for_another_session_is_a_conflict(http: ClientSession) -> None:
    await http.post("/sessions", headers={"Idempotency-Key": "k1"}, json={"agent_id": "a1"})

    response = await http.post("/sessions", headers={"Idempotency-Key": "k1"}, json={"agent_id": "a2"})

    assert (response.status, (await response.json())["code"]) == (409, "session_conflict")


@pytest.mark.parametrize("body", [{}, {"session_id": "s1"}])
@pytest.mark.parametrize("key", ["", "x" * 201])
async def test_an_idempotency_key_has_the_limits_of_an_id(
    http: ClientSession, node: Node, key: str, body: dict[str, str]
) -> None:
    response = await http.post("/sessions", headers={"Idempotency-Key": key}, json=body)

    assert (response.status, (await response.json())["code"]) == (400, "invalid_id")
    assert node.entries == []


async def test_sessions_are_paged_in_creation_order(http: ClientSession) -> None:
    for number in range(5):
        await http.post("/sessions", json={"session_id": f"s{number}", "agent_id": "ab"[number % 2]})

    first = await (await http.get("/sessions", params={"limit": "2"})).json()
    second = await (await http.get("/sessions", params={"limit": "3", "cursor": first["next_cursor"]})).json()
    of_agent = await (await http.get("/sessions", params={"agent_id": "b"})).json()

    names = [[session["session_id"] for session in page["sessions"]] for page in (first, second, of_agent)]
    assert names == [["s0", "s1"], ["s2", "s3", "s4"], ["s1", "s3"]]
    assert second["next_cursor"] is None


async def test_a_cursor_of_another_agents_list_is_refused(http: ClientSession) -> None:
    for number in range(3):
        await http.post("/sessions", json={"session_id": f"s{number}"})
    cursor = (await (await http.get("/sessions", params={"limit": "1"})).json())["next_cursor"]

    response = await http.get("/sessions", params={"cursor": cursor, "agent_id": "a"})

    assert (response.status, (await response.json())["code"]) == (400, "invalid_cursor")


async def test_a_deleted_session_is_unknown_and_its_deletion_can_be_repeated(http: ClientSession) -> None:
    await http.post("/sessions", json={"session_id": "s1"})

    assert (await http.delete("/sessions/s1")).status == 204
    assert (await http.get("/sessions/s1")).status == 404
    assert (await http.delete("/sessions/s1")).status == 204


@pytest.mark.slow
@pytest.mark.usefixtures("impatient")
async def test_a_deletion_is_not_acknowledged_before_the_text_is_gone_from_disk(
    http: ClientSession, node: Node
) -> None:
    await http.post("/sessions", json={"session_id": "s1"})
    node.may_erase.clear()

    response = await http.delete("/sessions/s1")

    assert (response.status, (await response.json())["code"]) == (504, "outcome_unknown")
    node.may_erase.set()
    assert (await http.delete("/sessions/s1")).status == 204


@pytest.mark.parametrize("word", ["Shared", "shared", "SHARED"])
async def test_a_session_is_opened_in_any_case(http: ClientSession, word: str) -> None:
    assert (await http.put("/sessions/s1/visibility", json={"visibility": word})).status == 204
    assert (await (await http.get("/sessions/s1")).json())["visibility"] == "Shared"


async def test_prefer_representation_returns_the_session(http: ClientSession) -> None:
    prefer = {"Prefer": "return=representation"}

    response = await http.post("/sessions", json={"session_id": "s1"}, headers=prefer)
    opened = await http.put("/sessions/s1/visibility", json={"visibility": "Shared"}, headers=prefer)

    assert (await response.json())["visibility"] == "Private"
    assert (opened.status, (await opened.json())["visibility"]) == (200, "Shared")


class TestPrefix:
    """Sessions whose ids begin alike."""

    @pytest.fixture(autouse=True)
    async def sessions(self, http: ClientSession) -> None:
        for session_id, user_id in (
            ("chat/1", "ann"), ("draft", "ann"), ("chat/", "bob"), ("chat/\U0010ffff", "ann"), ("chat0", "ann"), ("Chat/2", "ann"),
        ):  # fmt: skip
            assert (await http.post("/sessions", json={"session_id": session_id, "user_id": user_id})).status == 200

    async def list_sessions(self, http: ClientSession, **params: str) -> tuple[list[str], str | None]:
        page = await (await http.get("/sessions", params=params)).json()
        return [session["session_id"] for session in page["sessions"]], page["next_cursor"]

    async def test_sessions_with_a_prefix_are_listed_in_creation_order(self, http: ClientSession) -> None:
        assert await self.list_sessions(http, prefix="chat/") == (["chat/1", "chat/", "chat/\U0010ffff"], None)
        assert await self.list_sessions(http, prefix="chat/", user_id="ann") == (["chat/1", "chat/\U0010ffff"], None)
        assert await self.list_sessions(http, prefix="chat%") == ([], None)

    async def test_sessions_with_a_prefix_are_paged(self, http: ClientSession) -> None:
        first, cursor = await self.list_sessions(http, prefix="chat/", user_id="ann", limit="1")
        assert cursor is not None
        rest, end = await self.list_sessions(http, prefix="chat/", user_id="ann", limit="1", cursor=cursor)

        assert (first, rest, end) == (["chat/1"], ["chat/\U0010ffff"], None)
        assert (await http.get("/sessions", params={"prefix": "chat", "cursor": cursor})).status == 400

    async def test_a_prefix_has_the_limits_of_an_id(self, http: ClientSession) -> None:
        assert [(await http.get("/sessions", params={"prefix": text})).status for text in ("", "x" * 201)] == [400] * 2


async def test_an_outline_marks_facts_summaries_and_deletions(http: ClientSession) -> None:
    messages = [{"role": "user", "content": f"text {number}", "id": f"m{number}"} for number in range(4)]
    await http.post("/sessions/s1/messages", json={"messages": messages[:2]})
    await http.put("/sessions/s1/core-memory", json={"fact": "likes tea"})
    await http.post("/sessions/s1/messages", json={"messages": messages[2:]})
    await http.delete("/sessions/s1/messages/m0")

    async with http.get("/sessions/s1/outline") as response:
        marks = (await response.json())["marks"]

    assert marks == [{"kind": "fact", "position": 2, "index": 2}, {"kind": "deletion", "position": 4, "index": 4}]


async def test_sessions_are_listed_the_newest_first_if_asked_for(http: ClientSession) -> None:
    for name in ("a1", "b", "a2", "a3"):
        await http.post("/sessions", json={"session_id": name})

    async def listed(**query: str) -> list[str]:
        session_ids: list[str] = []
        cursor: dict[str, str] = {}
        while True:
            async with http.get("/sessions", params={"limit": "2", "order": "desc", **query, **cursor}) as response:
                page = await response.json()
            session_ids += [session["session_id"] for session in page["sessions"]]
            if page["next_cursor"] is None:
                return session_ids
            cursor = {"cursor": page["next_cursor"]}

    assert await listed() == ["a3", "a2", "b", "a1"]
    assert await listed(prefix="a") == ["a3", "a2", "a1"]


async def test_an_outline_has_both_ends_and_evenly_spaced_points(http: ClientSession) -> None:
    batch = [{"role": "user", "content": f"text {number}", "id": str(number)} for number in range(100)]
    async with http.post("/sessions/long/messages", json={"messages": batch}) as response:
        assert response.status == 200
    for number in (0, 50):
        async with http.delete(f"/sessions/long/messages/{number}") as response:
            assert response.status == 204

    async with http.get("/sessions/long/outline?parts=5") as response:
        outline = await response.json()

    assert outline["messages"] == 98
    assert [point["position"] for point in outline["points"]] == [1, 24, 49, 74, 99]
    assert {point["index"] for point in outline["points"]} == {1}
