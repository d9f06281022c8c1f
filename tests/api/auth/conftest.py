"""A node with a key for each right."""

import aiohttp
import pytest

from engram.events import Right
from tests.api.auth.keyed import RIGHTS, KeyedClient


@pytest.fixture
async def keyed(http: aiohttp.ClientSession) -> KeyedClient:
    node = KeyedClient(http, {})
    keys: dict[Right, str] = {}
    operator: str | None = None
    for right in reversed(RIGHTS):  # the operator's first: it makes the others
        status, created = await node.create_key(operator, rights=[right])
        assert status == 200, created
        keys[right] = created["key"]
        operator = operator or created["key"]
    return node._replace(keys=keys)
