"""A node with a key for each right."""

import aiohttp
import pytest

from engram.events import Right
from tests.api.auth.keyed import RIGHTS, Keyed


@pytest.fixture
async def keyed(http: aiohttp.ClientSession) -> Keyed:
    node = Keyed(http, {})
    keys: dict[Right, str] = {}
    operator: str | None = None
    for right in reversed(RIGHTS):  # the operator's first: it makes the others
        status, made = await node.make(operator, rights=[right])
        assert status == 200, made
        keys[right] = made["key"]
        operator = operator or made["key"]
    return node._replace(keys=keys)
