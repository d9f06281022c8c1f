import asyncio
import json
from io import BytesIO
from typing import Any, ClassVar

import numpy as np
import pytest
import yarl
from aiohttp import ClientSession

from engram.api.http.router import decode_percent
from engram.events import MessageAppended, MessageEmbedded
from tests.api.fake_cluster import FakeCluster
from tests.api.node import NOW_MS, Node
from tests.api.wire import encode_segment

URL = "/sessions/s1/messages"
HELLO = {"role": "user", "content": "hello there", "id": "m1"}


async def list_messages(http: ClientSession, **query: str) -> Any:
    return await (await http.get(URL, params=query)).json()


async def test_a_message_is_answered_with_its_index_and_id_and_no_body(http: ClientSession) -> None:
    response = await http.post(URL, json=HELLO)

    assert (response.status, await response.read()) == (204, b"")
    assert response.headers["Engram-Index"] == "1"
    assert response.headers["Engram-Message-Id"] == "m1"


async def test_a_message_without_an_id_gets_one(http: ClientSession) -> None:
    response = await http.post(URL, json={"role": "user", "content": "hello", "id": None})

    assert response.status == 204
    [message] = (await list_messages(http))["messages"]
    assert message["id"] == response.headers["Engram-Message-Id"] != ""


async def test_a_message_is_logged_with_its_tokens_and_its_vector(http: ClientSession, node: Node) -> None:
    await http.post(URL, json=HELLO)

    [appended, embedded] = node.entries[0]
    assert isinstance(appended, MessageAppended)
    assert (appended.tokens, appended.at_ms) == (2, NOW_MS)
    assert isinstance(embedded, MessageEmbedded)
    assert (embedded.message_id, embedded.source_index, embedded.model) == ("m1", 0, "letters")
    [chunk] = embedded.chunks
    assert (chunk.start, chunk.end) == (0, len("hello there"))
    assert np.linalg.norm(np.frombuffer(chunk.vector, "<f2").astype(np.float32)) == pytest.approx(1, abs=1e-3)


async def test_a_long_text_is_prepared_in_a_thread_to_the_same_effect(http: ClientSession, node: Node) -> None:
    text = "word " * 5000

    assert (await http.post(URL, json={"role": "user", "content": text})).status == 204
    [appended, embedded] = node.entries[0]
    assert isinstance(appended, MessageAppended)
    assert isinstance(embedded, MessageEmbedded)
    assert (appended.text, appended.tokens) == (text, 5000)


async def test_all_fields_of_a_message_are_returned(http: ClientSession) -> None:
    sent = HELLO | {"name": "Ann", "timestamp": "2026-04-01T10:00:00+02:00", "metadata": {"lang": "en", "n": 1.5}}

    await http.post(URL, json=sent)

    expected = {
        "id": "m1",
        "role": "user",
        "content": "hello there",
        "name": "Ann",
        "timestamp": "2026-04-01T10:00:00.000+02:00",
        "created_at": "2026-05-01T00:00:00.000Z",
        "tokens": 2,
        "index": 1,
        "version": 1,
        "embedding": "done",
        "metadata": {"lang": "en", "n": 1.5},
    }
    assert await list_messages(http) == {"messages": [expected], "next_cursor": None}
    assert await (await http.get(f"{URL}/m1")).json() == expected


async def test_unknown_fields_are_ignored(http: ClientSession) -> None:
    assert (await http.post(URL, json=HELLO | {"agent": "x", "parts": [{"a": None}]})).status == 204


async def test_the_same_message_again_changes_nothing_and_names_the_first_index(http: ClientSession) -> None:
    await http.post(URL, json=HELLO)
    await http.post(URL, json=HELLO | {"id": "m2"})

    repeated = await http.post(URL, json=HELLO)

    assert (repeated.status, repeated.headers["Engram-Index"], repeated.headers["Engram-Message-Id"]) == (
        204,
        "1",
        "m1",
    )
    assert len((await list_messages(http))["messages"]) == 2


async def test_an_id_taken_by_another_message_is_a_conflict(http: ClientSession) -> None:
    await http.post(URL, json=HELLO)

    response = await http.post(URL, json=HELLO | {"content": "goodbye"})

    assert (response.status, (await response.json())["code"]) == (409, "message_conflict")
    assert "'m1'" in (await response.json())["detail"]


async def test_a_deleted_id_cannot_be_reused(http: ClientSession) -> None:
    await http.post(URL, json=HELLO)
    assert (await http.delete(f"{URL}/m1")).status == 204

    response = await http.post(URL, json=HELLO)

    assert (response.status, (await response.json())["code"]) == (409, "message_deleted")
    assert (await http.get(f"{URL}/m1")).status == 404


async def test_deleting_a_missing_message_succeeds(http: ClientSession) -> None:
    assert (await http.delete(f"{URL}/m1")).status == 204
    assert (await http.delete(f"{URL}/m1")).status == 204


async def test_a_batch_is_one_entry_in_its_order(http: ClientSession, node: Node) -> None:
    messages = [{"role": "user", "content": f"number {number}", "id": f"m{number}"} for number in range(3)]

    response = await http.post(URL, json={"messages": messages})

    assert response.status == 200
    assert (await response.json())["messages"] == [
        {"id": f"m{number}", "index": 1, "status": "created"} for number in range(3)
    ]
    assert len(node.entries) == 1


async def test_a_batch_reports_which_messages_are_duplicates(http: ClientSession) -> None:
    await http.post(URL, json=HELLO)

    response = await http.post(URL, json={"messages": [HELLO, HELLO | {"id": "m2"}]})

    assert [(each["index"], each["status"]) for each in (await response.json())["messages"]] == [
        (1, "duplicate"),
        (2, "created"),
    ]


async def test_a_batch_with_one_conflict_is_refused_whole(http: ClientSession) -> None:
    await http.post(URL, json=HELLO)

    response = await http.post(URL, json={"messages": [HELLO | {"id": "m2"}, HELLO | {"content": "goodbye"}]})

    assert (response.status, (await response.json())["code"]) == (409, "message_conflict")
    assert [message["id"] for message in (await list_messages(http))["messages"]] == ["m1"]


async def test_a_wrong_message_of_a_batch_is_named(http: ClientSession) -> None:
    response = await http.post(URL, json={"messages": [HELLO, HELLO | {"id": "m2", "content": " "}]})

    assert (response.status, (await response.json())["detail"]) == (400, "messages[1].content must not be blank")


@pytest.mark.parametrize(("order", "numbers"), [("asc", range(5)), ("desc", range(4, -1, -1))])
async def test_pages_cover_the_list_once_in_order(http: ClientSession, order: str, numbers: range) -> None:
    for number in range(5):
        await http.post(URL, json={"role": "user", "content": "hi", "id": str(number)})

    ids: list[str] = []
    query = {"limit": "2", "order": order}
    while True:
        page = await list_messages(http, **query)
        ids += [message["id"] for message in page["messages"]]
        if page["next_cursor"] is None:
            break
        query["cursor"] = page["next_cursor"]

    assert ids == [str(number) for number in numbers]


async def test_a_full_last_page_has_no_next(http: ClientSession) -> None:
    for number in range(2):
        await http.post(URL, json={"role": "user", "content": "hi", "id": str(number)})

    assert (await list_messages(http, limit="2"))["next_cursor"] is None


async def test_a_list_can_begin_at_any_message_in_both_directions(http: ClientSession) -> None:
    for number in range(6):
        await http.post(URL, json=HELLO | {"id": f"m{number}"})

    later = await list_messages(http, after="m2", limit="2")
    rest = await list_messages(http, after="m2", limit="2", cursor=later["next_cursor"])
    earlier = await list_messages(http, after="m2", order="desc")
    unknown = await http.get(URL, params={"after": "m9"})

    ids = [[each["id"] for each in page["messages"]] for page in (later, rest, earlier)]
    assert ids == [["m3", "m4"], ["m5"], ["m1", "m0"]]
    assert (unknown.status, (await unknown.json())["code"]) == (404, "message_not_found")


async def test_a_cursor_of_the_other_order_is_refused(http: ClientSession) -> None:
    for number in range(3):
        await http.post(URL, json={"role": "user", "content": "hi", "id": str(number)})
    cursor = (await list_messages(http, limit="1"))["next_cursor"]

    response = await http.get(URL, params={"cursor": cursor, "order": "desc"})

    assert (response.status, (await response.json())["code"]) == (400, "invalid_cursor")


async def test_prefer_representation_returns_the_message(http: ClientSession) -> None:
    response = await http.post(URL, json=HELLO, headers={"Prefer": "respond-async, return=representation"})

    assert (response.status, (await response.json())["content"]) == (200, "hello there")
    assert response.headers["Engram-Message-Id"] == "m1"


ODD_IDS = ["a b", "a/b?c#d", "100%", "café", "日本語", "..a", "a+b", "%2F", "🙂", "x" * 200]


@pytest.mark.parametrize("name", ODD_IDS)
async def test_an_id_may_be_any_unicode(http: ClientSession, name: str) -> None:
    session = yarl.URL(f"/sessions/{encode_segment(name)}/messages", encoded=True)
    sent = await http.post(session, json=HELLO | {"id": name})

    assert sent.status == 204
    assert decode_percent("it", sent.headers["Engram-Message-Id"]) == name
    one = await http.get(yarl.URL(f"{session}/{encode_segment(name)}", encoded=True))
    assert (await one.json())["id"] == name


async def test_accepted_messages_are_counted_by_role(http: ClientSession) -> None:
    await http.post(URL, json=HELLO)
    await http.post(URL, json=HELLO)
    await http.post(URL, json={"messages": [HELLO, {"role": "tool", "content": "42"}]})

    metrics = await (await http.get("/metrics")).text()
    assert 'engram_memory_messages_added_total{role="user"} 1' in metrics
    assert 'engram_memory_messages_added_total{role="tool"} 1' in metrics
    assert 'engram_memory_embedding_duration_seconds_count{model="letters"} 3' in metrics


async def test_the_offset_of_a_clients_time_is_recorded(http: ClientSession, node: Node) -> None:
    await http.post(URL, json=HELLO | {"timestamp": "2026-04-01T23:30:00-03:30"})

    [appended, _] = node.entries[0]
    assert isinstance(appended, MessageAppended)
    assert appended.utc_offset_min == -210


KEY = {"Idempotency-Key": "turn-17"}


async def test_an_idempotency_key_deduplicates_a_message(http: ClientSession) -> None:
    message = {"role": "user", "content": "hello"}

    first, repeated = [await http.post(URL, json=message, headers=KEY) for _ in range(2)]
    elsewhere = await http.post("/sessions/s2/messages", json=message, headers=KEY)
    other = await http.post(URL, json=message | {"content": "goodbye"}, headers=KEY)

    assert (
        (first.status, first.headers["Engram-Index"])
        == (repeated.status, repeated.headers["Engram-Index"])
        == (204, "1")
    )
    assert first.headers["Engram-Message-Id"] == repeated.headers["Engram-Message-Id"]
    assert elsewhere.headers["Engram-Message-Id"] != first.headers["Engram-Message-Id"]
    assert (other.status, (await other.json())["code"]) == (409, "message_conflict")
    assert len((await list_messages(http))["messages"]) == 1


async def test_an_idempotency_key_deduplicates_a_batch_whatever_its_ids(http: ClientSession) -> None:
    batch = {"messages": [HELLO, {"role": "user", "content": "hello"}, {"role": "user", "content": "hello"}]}

    first, repeated = [await (await http.post(URL, json=batch, headers=KEY)).json() for _ in range(2)]

    assert [each["status"] for each in first["messages"]] == ["created"] * 3
    assert repeated == {"messages": [each | {"status": "duplicate"} for each in first["messages"]]}
    assert len({each["id"] for each in first["messages"]}) == 3


async def test_an_idempotency_key_accepts_a_longer_batch_and_refuses_a_different_one(http: ClientSession) -> None:
    messages = [{"role": "user", "content": text} for text in ("one", "two", "three", "other")]
    batches = [messages[:2], messages[:3], [messages[0], messages[3]]]

    responses = [await http.post(URL, json={"messages": batch}, headers=KEY) for batch in batches]

    assert [response.status for response in responses] == [200, 200, 409]
    assert [each["status"] for each in (await responses[1].json())["messages"]] == ["duplicate", "duplicate", "created"]
    assert [message["content"] for message in (await list_messages(http))["messages"]] == ["one", "two", "three"]


@pytest.mark.parametrize(
    ("wrong", "reason"),
    [
        ({"tool_calls": "read"}, "tool_calls is 'read'; it takes an array"),
        ({"tool_calls": [5]}, "tool_calls[0] is 5; it takes an object"),
        ({"tool_call_id": 5}, "tool_call_id is 5; it takes a string"),
    ],
)
async def test_an_invalid_tool_call_is_refused(http: ClientSession, wrong: dict[str, object], reason: str) -> None:
    response = await http.post(URL, json={"role": "assistant", "content": "I look.", **wrong})

    assert (response.status, (await response.json())["detail"]) == (400, reason)


@pytest.mark.parametrize("own", [{}, {"id": "m1"}], ids=["needed", "not needed"])
async def test_an_invalid_idempotency_key_is_refused(http: ClientSession, own: dict[str, str]) -> None:
    body = {"role": "user", "content": "hi", **own}
    response = await http.post(URL, json=body, headers={"Idempotency-Key": "x" * 201})

    assert (response.status, (await response.json())["code"]) == (400, "invalid_id")


@pytest.mark.slow
@pytest.mark.parametrize("letter", ["ä", "中", "🙂", "\x01"], ids=["two bytes", "three", "four", "escaped"])
async def test_a_message_of_a_mebibyte_is_taken_however_it_is_escaped(http: ClientSession, letter: str) -> None:
    text = "a" + letter * ((2**20 - 16) // len(letter.encode())) + " the end"

    body = BytesIO(json.dumps({"role": "user", "content": text}).encode())
    assert (await http.post(URL, data=body, headers={"Content-Type": "application/json"})).status == 204

    hits = await (await http.post("/sessions/s1/search", json={"query": "end"})).json()
    assert [hit["text"] == text for hit in hits["results"]] == [True]


class TestTakingOut:
    """Deleting with `Prefer: return=representation`: a queue that several clients pop from."""

    PREFER: ClassVar = {"Prefer": "return=representation"}

    async def test_only_one_of_concurrent_deletes_gets_the_message(self, http: ClientSession) -> None:
        await http.post(URL, json=HELLO | {"data": {"a": 1}})
        stored = await (await http.get(f"{URL}/m1")).json()

        responses = await asyncio.gather(*(http.delete(f"{URL}/m1", headers=self.PREFER) for _ in range(4)))

        assert sorted(response.status for response in responses) == [200, 204, 204, 204]
        [returned] = [await response.json() for response in responses if response.status == 200]
        assert returned == stored
        assert (await http.delete(f"{URL}/m1", headers=self.PREFER)).status == 204

    @pytest.mark.parametrize("path", ["/sessions/nobody/messages/m1", f"{URL}/unknown"])
    async def test_deleting_a_missing_message_returns_no_body(self, http: ClientSession, path: str) -> None:
        await http.post(URL, json=HELLO)

        assert (await http.delete(path, headers=self.PREFER)).status == 204

    @pytest.mark.slow
    @pytest.mark.usefixtures("impatient")
    async def test_a_new_leader_first_reads_all_that_was_acknowledged(
        self, node: Node, cluster: FakeCluster, http: ClientSession
    ) -> None:
        await http.post(URL, json=HELLO)
        cluster.readable_at = 2

        response = await http.delete(f"{URL}/m1", headers=self.PREFER)

        assert (response.status, (await response.json())["code"]) == (503, "not_ready")
        assert len(node.entries) == 1


class TestClearing:
    @pytest.mark.slow
    async def test_clearing_messages_keeps_the_owner_and_facts(self, http: ClientSession, node: Node) -> None:
        owner = {"user_id": "ann"}
        for batch in range(3):
            messages = [{"role": "user", "content": "secret", "id": f"{batch}-{number}"} for number in range(250)]
            await http.post(URL, json={"messages": messages, "session": owner})
        await http.put("/sessions/s1/core-memory", json={"fact": "likes tea"})

        response = await http.delete(URL)

        assert (response.status, response.headers["Engram-Index"]) == (204, "6")
        assert await list_messages(http) == {"messages": [], "next_cursor": None}
        session = await (await http.get("/sessions/s1")).json()
        assert (session["user_id"], session["counts"]["messages"], session["counts"]["facts"]) == ("ann", 0, 1)
        assert not any(b"secret" in entry.data for entry in node.log.stored_entries)
        assert (await http.post(URL, json={"role": "user", "content": "new"})).status == 204
        assert len((await list_messages(http))["messages"]) == 1

    async def test_clearing_an_empty_session_writes_nothing(self, http: ClientSession, node: Node) -> None:
        assert (await http.delete(URL)).status == 204
        await http.put("/sessions/s1/core-memory", json={"fact": "likes tea"})
        assert (await http.delete(URL)).status == 204

        assert len(node.entries) == 1
        assert (await http.get("/sessions/nobody")).status == 404
