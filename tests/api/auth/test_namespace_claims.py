"""A key for one user or agent creates no namespace where those of others are, or will be."""

import pytest

from tests.api.auth.keyed import KeyedClient


@pytest.mark.parametrize("field", ["user_id", "agent_id"])
@pytest.mark.parametrize(
    ("existing", "namespace", "status"),
    [
        ({"users.bob": "bob"}, "users.bob.notes", 403),
        ({"users.bob": "bob"}, "users.bob.ann", 403),
        ({"team": "bob"}, "team.a.b", 403),
        ({"users.bob.notes": "bob"}, "users.bob", 403),
        ({"users.bob.notes": "bob"}, "users.bob.plans", 403),
        ({"team.a": "bob"}, "team", 403),
        ({"users.bob": "bob"}, "users.carl", 403),
        ({"users.ann": "ann"}, "users.carl.notes", 403),
        ({"bob.memories": "bob"}, "carl.memories", 403),
        ({"team": "bob"}, "users.bob", 403),
        ({"users": "ann", "team": "bob"}, "users.bob", 403),
        ({}, "notes", 204),
        ({"users.bob": "bob"}, "notes", 204),
        ({"users.bob": "bob", "users": None}, "users.ann", 204),
        ({"users.bob": "bob"}, "users.ann.contacts.bob", 204),
        ({"users.bob": "bob", "users.bob.shared": "ann"}, "users.bob.shared.plans", 204),
        ({"memories.1f3a": "bob"}, "memories.9c2e", 204),
    ],
)
async def test_a_restricted_key_creates_only_namespaces_of_its_own(
    keyed: KeyedClient, field: str, existing: dict[str, str | None], namespace: str, status: int
) -> None:
    for name, owner in existing.items():
        await keyed.request("PUT", f"/documents/{name}/k", keyed.keys["tenant"], json={"value": {}, field: owner})
    key = (await keyed.create_key(keyed.keys["tenant"], rights=["read", "write"], **{field: "ann"}))[1]["key"]
    put = {"put": {"namespace": namespace.split("."), "key": "b", "value": {}}}

    _, batch = await keyed.request("POST", "/documents/batch", key, json={"ops": [put]})

    assert batch["results"][0].get("problem", {}).get("code") == ("forbidden" if status == 403 else None)
    assert (await keyed.request("PUT", f"/documents/{namespace}/a", key, json={"value": {}}))[0] == status
