"""Summaries over HTTP: listed, asked for, and what is said when there is nothing to summarize."""

import aiohttp
import pytest

from tests.api.fake_cluster import FakeCluster
from tests.api.node import Node

CREATED_AT = "2026-05-01T00:00:00.000Z"


async def add_messages(http: aiohttp.ClientSession, count: int, first: int = 0) -> None:
    messages = [
        {"id": f"m{number}", "role": "user", "content": f"Hello {number}"} for number in range(first, first + count)
    ]
    async with http.post("/sessions/s1/messages", json={"messages": messages}) as response:
        assert response.status == 200


async def consolidate(http: aiohttp.ClientSession, node: Node) -> None:
    async with http.post("/sessions/s1/consolidate") as response:
        assert response.status == 202
    assert node.consolidation is not None
    await node.consolidation.consolidate()


async def test_a_summary_names_the_messages_that_it_covers(node: Node, http: aiohttp.ClientSession) -> None:
    await add_messages(http, 4)

    async with http.post("/sessions/s1/consolidate") as response:
        assert (response.status, await response.json()) == (202, {"status": "consolidation enqueued", "messages": 2})
    assert node.consolidation is not None
    await node.consolidation.consolidate()

    async with http.get("/sessions/s1/summaries") as response:
        assert await response.json() == {
            "summaries": [
                {
                    "id": "summary-1",
                    "text": "Summary of 2 messages: user: Hello 0; user: Hello 1",
                    "tokens": 10,
                    "created_at": CREATED_AT,
                    "created_at_index": 2,
                    "consumed_message_ids": ["m0", "m1"],
                    "consumed_count": 2,
                    "first_timestamp": CREATED_AT,
                    "last_timestamp": CREATED_AT,
                    "model": "mock",
                    "prompt_version": "summarize_v1",
                }
            ],
            "next_cursor": None,
        }


async def test_messages_are_summarized_again_on_request(node: Node, http: aiohttp.ClientSession) -> None:
    await add_messages(http, 4)
    await consolidate(http, node)

    async with http.post("/sessions/s1/consolidate", json={"again": False}) as response:
        assert (response.status, (await response.json())["code"]) == (409, "nothing_to_summarize")
    async with http.post("/sessions/s1/consolidate", json={"again": True}) as response:
        assert (response.status, (await response.json())["messages"]) == (202, 2)
    assert node.consolidation is not None
    await node.consolidation.consolidate()

    async with http.get("/sessions/s1/summaries") as response:
        [summary] = (await response.json())["summaries"]
    assert (summary["id"], summary["consumed_count"]) == ("summary-2", 2)


async def test_summaries_come_in_pages_either_way(node: Node, http: aiohttp.ClientSession) -> None:
    for first in range(0, 9, 3):
        await add_messages(http, 3, first)
        await consolidate(http, node)

    seen, cursors = [], [""]
    for _ in range(3):
        async with http.get(f"/sessions/s1/summaries?order=desc&limit=1{cursors[-1]}") as response:
            page = await response.json()
        seen += [summary["consumed_message_ids"] for summary in page["summaries"]]
        cursors.append(f"&cursor={page['next_cursor']}")

    assert seen == [["m4", "m5", "m6"], ["m1", "m2", "m3"], ["m0"]]
    assert cursors[-1] == "&cursor=None"


async def test_a_past_read_omits_later_summaries(node: Node, http: aiohttp.ClientSession) -> None:
    await add_messages(http, 4)
    await consolidate(http, node)

    async with http.get("/sessions/s1/summaries?as_of=1") as response:
        assert await response.json() == {"summaries": [], "next_cursor": None}
    async with http.get("/sessions/s1/summaries?as_of=2") as response:
        assert [summary["id"] for summary in (await response.json())["summaries"]] == ["summary-1"]


async def test_a_session_tells_how_much_of_it_is_summarized(node: Node, http: aiohttp.ClientSession) -> None:
    await add_messages(http, 4)
    await consolidate(http, node)

    async with http.get("/sessions/s1") as response:
        session = await response.json()

    assert session["counts"] == {"messages": 4, "facts": 0, "tokens": 8, "summaries": 1, "summarized_messages": 2}
    assert session["abandoned"] == {"embedding": 0, "summary": 0}


async def test_a_summary_is_in_the_history(node: Node, http: aiohttp.ClientSession) -> None:
    await add_messages(http, 4)
    await consolidate(http, node)

    async with http.get("/sessions/s1/history") as response:
        event = (await response.json())["events"][-1]

    assert (event["type"], event["summary_id"], event["message_ids"]) == (
        "MessagesSummarized",
        "summary-1",
        ["m0", "m1"],
    )


@pytest.mark.parametrize(
    ("path", "status", "code"),
    [
        ("/sessions/s1/consolidate", 409, "nothing_to_summarize"),
        ("/sessions/nobody/consolidate", 404, "session_not_found"),
    ],
)
async def test_an_impossible_summarization_is_refused(
    http: aiohttp.ClientSession, path: str, status: int, code: str
) -> None:
    await add_messages(http, 2)

    async with http.post(path) as response:
        assert (response.status, (await response.json())["code"]) == (status, code)


async def test_an_unknown_session_has_no_summaries(http: aiohttp.ClientSession) -> None:
    async with http.get("/sessions/nobody/summaries") as response:
        assert (response.status, (await response.json())["code"]) == (404, "session_not_found")


async def test_a_follower_redirects_summarization_to_the_leader(
    cluster: FakeCluster, http: aiohttp.ClientSession
) -> None:
    cluster.leader_id = 2

    async with http.post("/sessions/s1/consolidate", allow_redirects=False) as response:
        assert response.status == 307
        assert response.headers["Location"].endswith("/sessions/s1/consolidate")


class TestWithoutSummarizer:
    @pytest.fixture
    async def node(self, node: Node) -> Node:
        node.has_summarizer = False
        return node

    async def test_nothing_is_summarized_if_the_summarizer_is_off(self, http: aiohttp.ClientSession) -> None:
        await add_messages(http, 4)

        async with http.post("/sessions/s1/consolidate") as response:
            assert (response.status, (await response.json())["code"]) == (409, "summarizer_off")
