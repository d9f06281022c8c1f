"""No request that succeeds leaves text that forgetting its named user misses, wherever and however it names that user."""

import copy
import random
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import aiohttp
import pytest

from tests.property.api_requests import NodeHost

pytestmark = pytest.mark.slow

REQUESTS = 150
SPELLINGS = ("user_id", "user_id", "user_id", "userId", "UserID", "user-id", "user", "owner", "owner_id")


class Write(NamedTuple):
    """A request that names no owner yet."""

    method: str
    path: str
    body: Any


def list_writes(place: str, text: str) -> list[Write]:
    """Return each kind of request that stores `text`; `place` names the session or the namespace."""
    said = {"role": "user", "content": text}
    statements = {"statements": [{"relation": "has", "object": text}]}
    put = {"namespace": [place], "key": "k", "value": {"text": text}}
    return [
        Write("POST", "/sessions", {"session_id": f"{place}-new", "metadata": {"title": text}}),
        Write("POST", f"/sessions/{place}/messages", said),
        Write("POST", f"/sessions/{place}/messages", said | {"session": {}}),
        Write("POST", f"/sessions/{place}/messages", {"messages": [said, said | {"refusal": None}], "session": {}}),
        Write("POST", f"/sessions/{place}/rewind", {"to": "first", "replacement": [said]}),
        Write("PUT", f"/sessions/{place}/core-memory", {"fact": text, "session": {}}),
        Write("POST", f"/sessions/{place}/knowledge", statements | {"session": {}}),
        Write("POST", "/users/other/messages", {"messages": [said]}),
        Write("PUT", "/users/other/core-memory", {"fact": text}),
        Write("POST", "/users/other/knowledge", statements),
        Write("PUT", f"/documents/{place}/k", {"value": {"text": text}}),
        Write("POST", "/documents/batch", {"ops": [{"put": put}, {"put": put | {"key": "other"}}]}),
        Write("PUT", f"/files/{place}.txt", text),
    ]


def list_objects(value: Any) -> Iterator[dict[str, Any]]:
    """Yield the objects of a body whose fields are engram's."""
    if isinstance(value, dict):
        yield value
        value = [inner for name, inner in value.items() if name not in {"value", "metadata"}]
    if isinstance(value, list):
        for inner in value:
            yield from list_objects(inner)


async def send_naming(http: aiohttp.ClientSession, rng: random.Random, write: Write, user: str) -> tuple[bool, str]:
    """Send a write with the user in a random place; return whether it succeeded, and the request."""
    body, query = copy.deepcopy(write.body), dict[str, str]()
    target = rng.choice([query, *list_objects(body), *list_objects(body)])
    owner = {rng.choice(SPELLINGS): user}
    target.update(owner if target is query or rng.random() < 0.7 else {"session": owner})
    sent: Any = {"data": body} if isinstance(body, str) else {"json": body}
    async with http.request(write.method, write.path, params=query, **sent) as response:
        assert response.status < 500
        return response.ok, f"{write.method} {write.path} {query} {body}"


async def prepare(http: aiohttp.ClientSession, rng: random.Random, place: str, user: str) -> None:
    """Create the session and the namespace without an owner, for the user or for another one; or leave them missing."""
    owner = rng.choice([None, None, None, {}, {"user_id": user}, {"user_id": "other"}])
    if owner is not None:
        first = {"role": "user", "content": "Hello.", "id": "first", "session": owner}
        await http.post(f"/sessions/{place}/messages", json=first, raise_for_status=True)
        await http.put(f"/documents/{place}/first", json={"value": {}, **owner}, raise_for_status=True)


@pytest.mark.parametrize("seed", [1, 2, 3])
async def test_what_names_a_user_is_refused_or_forgotten_with_that_user(tmp_path: Path, seed: int) -> None:
    rng = random.Random(seed)
    accepted: dict[str, str] = {}
    async with NodeHost(tmp_path) as host:
        for number in range(REQUESTS):
            place, text = f"place{number}", f"diagnosis{number}x"
            await prepare(host.http, rng, place, "ann")
            is_accepted, request = await send_naming(host.http, rng, rng.choice(list_writes(place, text)), "ann")
            if is_accepted:
                accepted[text] = request
        before = await (await host.http.get("/export")).text()

        await host.http.delete("/users/ann", raise_for_status=True)

        after = await (await host.http.get("/export")).text()
    assert sum(text in before for text in accepted) >= 5
    assert [request for text, request in accepted.items() if text in after] == []
