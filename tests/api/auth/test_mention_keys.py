"""Mentions under restricted keys."""

import pytest

from tests.api.auth.keyed import KeyedClient

SEARCH, FORGET, SUBJECT = "/users/ann/mentions/search", "/users/ann/mentions/forget", {"subject": "salary"}


@pytest.mark.slow
async def test_a_key_lists_and_erases_only_what_it_sees(keyed: KeyedClient) -> None:
    for agent in ("bank", "coach"):
        message = {"role": "user", "content": "My salary", "session": {"user_id": "ann", "agent_id": agent}}
        await keyed.request("POST", f"/sessions/{agent}/messages", keyed.keys["write"], json=message)
    _, coach = await keyed.create_key(keyed.keys["tenant"], rights=["read", "forget"], agent_id="coach")
    _, bob = await keyed.create_key(keyed.keys["tenant"], rights=["read", "forget"], user_id="bob")
    _, found = await keyed.request("POST", SEARCH, keyed.keys["read"], json=SUBJECT)
    refs = {"refs": [each["ref"] for each in found["mentions"]]}

    statuses = [
        (await keyed.request("POST", FORGET, key, json=refs))[0]
        for key in (coach["key"], bob["key"], keyed.keys["write"])
    ]

    assert statuses == [403, 404, 403]
    assert (await keyed.request("POST", SEARCH, bob["key"], json=SUBJECT))[0] == 404
    assert (await keyed.request("POST", SEARCH, coach["key"], json=SUBJECT))[1]["mentions"] == found["mentions"][1:]
    assert (await keyed.request("POST", FORGET, keyed.keys["forget"], json=refs))[1]["erased"] == 2
