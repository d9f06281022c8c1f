"""Whose knowledge a key opens."""

from tests.api.auth.keyed import Keyed

LIVES = {"statements": [{"relation": "lives_in", "object": "Porto"}]}


async def test_what_is_known_of_a_user_is_for_keys_that_see_all_of_that_user(keyed: Keyed) -> None:
    owner = keyed.keys["tenant"]
    assert (await keyed.ask("POST", "/users/ann/knowledge", owner, json=LIVES))[0] == 200
    rights = ["read", "write", "forget"]
    keys = {
        name: (await keyed.make(owner, rights=rights, **limits))[1]["key"]
        for name, limits in {
            "ann": {"user_id": "ann"},
            "ben": {"user_id": "ben"},
            "bot": {"agent_id": "bot"},
            "chat": {"session_prefix": "chat-"},
        }.items()
    }

    for method, path, body in (
        ("GET", "/users/ann/knowledge", None),
        ("POST", "/users/ann/knowledge", LIVES),
        ("DELETE", "/users/ann/knowledge/statements/x", None),
    ):
        answers = {name: (await keyed.ask(method, path, key, json=body))[0] for name, key in keys.items()}
        assert answers == {"ann": 204 if method == "DELETE" else 200, "ben": 404, "bot": 403, "chat": 403}, method


async def test_the_shared_graph_has_only_sessions_that_the_key_sees(keyed: Keyed) -> None:
    owner = keyed.keys["tenant"]
    for session_id, text in (("chat-1", "Alice works at OpenAI"), ("mail-1", "Bob works at Acme")):
        await keyed.ask("POST", f"/sessions/{session_id}/messages", owner, json={"role": "user", "content": text})
        await keyed.ask("PUT", f"/sessions/{session_id}/visibility", owner, json={"visibility": "Shared"})
    _, made = await keyed.make(owner, rights=["read"], session_prefix="chat-")

    _, seen = await keyed.ask("GET", "/knowledge/global", made["key"])
    _, hidden = await keyed.ask("GET", "/sessions/mail-1/knowledge", made["key"])

    assert [entity["name"] for entity in seen["entities"]] == ["Alice", "OpenAI"]
    assert hidden["edges"] == []
