"""A client for a node that requires API keys."""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, get_args

import aiohttp

from engram.events import Right

RIGHTS: Sequence[Right] = get_args(Right)


class KeyedClient(NamedTuple):
    """An HTTP client for a node, with one key for each right."""

    http: aiohttp.ClientSession
    keys: Mapping[Right, str]

    async def request(self, method: str, path: str, key: str | None = None, **sent: Any) -> tuple[int, Any]:
        headers = {**sent.pop("headers", {}), **({} if key is None else {"Authorization": f"Bearer {key}"})}
        async with self.http.request(method, path, headers=headers, **sent) as response:
            is_json = "json" in response.content_type
            return response.status, await response.json(content_type=None) if is_json else None

    async def create_key(self, by: str | None, **fields: Any) -> tuple[int, Any]:
        headers = {"Engram-Tenant": fields.pop("tenant")} if "tenant" in fields else {}
        return await self.request("POST", "/keys", by, json={"name": "a test", **fields}, headers=headers)
