"""Summaries in a list of mentions. `tests/client/test_mentions.py` has the other kinds."""

import aiohttp

from tests.api.handlers.test_users import add_message, send_request
from tests.api.node import Node


async def test_a_summary_is_listed_and_erased_only_with_its_message(node: Node, http: aiohttp.ClientSession) -> None:
    for text in ("My salary is 48,000.", "I have a dog.", "I live in Oslo."):
        await add_message(http, "s1", text)
    await http.post("/sessions/s1/consolidate")
    await node.consolidation.consolidate()
    message, summary = (await send_request(http, "POST", "/sessions/s1/mentions/search", {"subject": "salary"}))[
        "mentions"
    ]

    alone = await send_request(http, "POST", "/sessions/s1/mentions/forget", {"refs": [summary["ref"]]})
    both = await send_request(http, "POST", "/sessions/s1/mentions/forget", {"refs": [summary["ref"], message["ref"]]})

    assert (summary["kind"], summary["erased_with"]) == ("summary", [message["ref"]])
    assert (alone["kept"], alone["erased"], both["kept"], both["erased"]) == (1, 0, 0, 2)
    assert (await send_request(http, "GET", "/sessions/s1/summaries"))["summaries"] == []
