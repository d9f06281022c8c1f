"""A node that asks for keys, as its clients see it."""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, get_args

import aiohttp

from engram.events import Right

RIGHTS: Sequence[Right] = get_args(Right)


class Keyed(NamedTuple):
    """A node with a key for each right, and its client."""

    http: aiohttp.ClientSession
    keys: Mapping[Right, str]

    async def ask(self, method: str, path: str, key: str | None = None, **sent: Any) -> tuple[int, Any]:
        headers = {**sent.pop("headers", {}), **({} if key is None else {"Authorization": f"Bearer {key}"})}
        async with self.http.request(method, path, headers=headers, **sent) as answer:
            is_json = "json" in answer.content_type
            return answer.status, await answer.json(content_type=None) if is_json else None

    async def make(self, by: str | None, **wanted: Any) -> tuple[int, Any]:
        headers = {"Engram-Tenant": wanted.pop("tenant")} if "tenant" in wanted else {}
        return await self.ask("POST", "/keys", by, json={"name": "a test", **wanted}, headers=headers)
