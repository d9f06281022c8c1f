"""Whose knowledge a key opens."""

import pytest

from tests.api.auth.keyed import KeyedClient

pytestmark = pytest.mark.slow

STATEMENTS_BODY = {"statements": [{"relation": "lives_in", "object": "Porto"}]}


async def test_user_knowledge_needs_a_key_for_all_of_that_users_sessions(keyed: KeyedClient) -> None:
    owner = keyed.keys["tenant"]
    assert (await keyed.request("POST", "/users/ann/knowledge", owner, json=STATEMENTS_BODY))[0] == 200
    rights = ["read", "write", "forget"]
    keys = {
        name: (await keyed.create_key(owner, rights=rights, **limits))[1]["key"]
        for name, limits in {
            "ann": {"user_id": "ann"},
            "ben": {"user_id": "ben"},
            "bot": {"agent_id": "bot"},
            "chat": {"session_prefix": "chat-"},
        }.items()
    }

    for method, path, body in (
        ("GET", "/users/ann/knowledge", None),
        ("POST", "/users/ann/knowledge", STATEMENTS_BODY),
        ("DELETE", "/users/ann/knowledge/statements/x", None),
    ):
        statuses = {name: (await keyed.request(method, path, key, json=body))[0] for name, key in keys.items()}
        assert statuses == {"ann": 204 if method == "DELETE" else 200, "ben": 404, "bot": 403, "chat": 403}, method


async def test_the_shared_graph_has_only_sessions_that_the_key_sees(keyed: KeyedClient) -> None:
    owner = keyed.keys["tenant"]
    for session_id, text in (("chat-1", "Alice works at OpenAI"), ("mail-1", "Bob works at Acme")):
        await keyed.request("POST", f"/sessions/{session_id}/messages", owner, json={"role": "user", "content": text})
        await keyed.request("PUT", f"/sessions/{session_id}/visibility", owner, json={"visibility": "Shared"})
    _, created = await keyed.create_key(owner, rights=["read"], session_prefix="chat-")

    _, seen = await keyed.request("GET", "/knowledge/global", created["key"])
    _, hidden = await keyed.request("GET", "/sessions/mail-1/knowledge", created["key"])

    assert [entity["name"] for entity in seen["entities"]] == ["Alice", "OpenAI"]
    assert hidden["edges"] == []
