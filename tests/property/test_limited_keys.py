"""A key for some sessions is answered as on a node that has no others, whatever is done to those."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any, Literal

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from tests.projections.histories import scratch_folder
from tests.property.api_requests import CASES, MOVES, ApiRequest, Caller, Move, NodeHost, owned_by
from tests.property.test_tenants import OUR_REQUESTS, THEY_WRITE

Limits = Mapping[str, str]
LIMITS: Sequence[Limits] = (
    {"user_id": "ann"},
    {"session_prefix": "s"},
    {"user_id": "ann", "agent_id": "bot", "session_prefix": "s"},
)

Who = Literal["we", "they", "we about theirs"]
Step = tuple[Who, ApiRequest] | Move

MAKING = {"create_session", "add_messages", "pin_fact", "state_knowledge"}
"""What makes a session: where others have one of that name, that is not to be had, and without them it is."""


def replace_names(value: Any, names: Mapping[str, str]) -> Any:
    """Return a request, or a part of one, about other sessions."""
    match value:
        case str():
            return names.get(value, value)
        case dict():
            return {key: replace_names(part, names) for key, part in value.items()}
        case ApiRequest():
            return ApiRequest(value.route, *(replace_names(part, names) for part in value[1:]))
        case tuple():
            return tuple(replace_names(part, names) for part in value)
        case _:
            return value


async def callers(home: NodeHost, limits: Limits) -> tuple[Caller, Caller]:
    """Make the keys of a node; return who has the one with limits, and who has one for all."""

    async def make(rights: Sequence[str], by: Mapping[str, str], **more: str) -> Mapping[str, str]:
        body = {"name": "a test", "rights": rights, **more}
        response = await home.http.post("/keys", json=body, headers=by)
        assert response.status == 200
        return {"X-API-Key": (await response.json())["key"]}

    operator = await make(["operator"], {})
    limited = await make(["read", "write", "forget"], operator, **limits)
    return home.caller(**limited), home.caller(**await make(["tenant"], operator))


def _mask_key_ids(request: ApiRequest, response: Any) -> Any:
    """Return a response with the number of revoked keys in place of their ids, which are random."""
    status, bodies = response
    if request.route != "delete_user" or status != 200:
        return response
    return status, [body | {"keys": len(body["keys"])} for body in bodies]


async def _compare(limits: Limits, steps: Sequence[Step]) -> None:
    names = {"s1": "t1", "s2": "t2"}
    strangers = names | ({} if "session_prefix" in limits else {"ann": "carl"})
    async with AsyncExitStack() as opened:
        homes = [NodeHost(Path(opened.enter_context(scratch_folder()))) for _ in range(2)]
        shared, alone = [await opened.enter_async_context(home) for home in homes]
        (ours, theirs), (private, private_owner) = await callers(shared, limits), await callers(alone, limits)
        for step in steps:
            if isinstance(step, str):
                await shared.move(step)
                await alone.move(step)
                continue
            who, template = step
            if who == "they":
                if template.route in {"delete_user", "merge_user"} and "session_prefix" in limits:
                    continue  # both have the same users then, so it would erase or move our sessions, too
                await theirs.send(replace_names(template, strangers))
                if template.route == "change_learning":  # these settings are the tenant's, and every key may read them
                    await private_owner.send(replace_names(template, strangers))
            elif who == "we" or template.route not in MAKING:
                request = template if who == "we" else replace_names(template, names)
                actual, expected = await ours.send(request), await private.send(request)
                assert _mask_key_ids(request, actual) == _mask_key_ids(request, expected), request


WE_MAKE = ApiRequest("create_session", body={"session_id": "s1", **owned_by("ann")})
ALL: Sequence[Step] = [
    *(("they", wanted) for wanted in THEY_WRITE),
    ("we", WE_MAKE),
    *(("we", wanted) for wanted in OUR_REQUESTS),
    *MOVES,
    *(("we about theirs", wanted) for wanted in OUR_REQUESTS),
]
REQUESTS = st.lists(
    st.tuples(st.sampled_from(["we", "they", "we", "they", "we about theirs"]), st.one_of(*CASES.values())),
    min_size=4, max_size=20,
)  # fmt: skip


@pytest.mark.slow
@settings(deadline=None)
@example(limits=LIMITS[0], steps=ALL)
@example(limits=LIMITS[1], steps=ALL)
@given(limits=st.sampled_from(LIMITS), steps=REQUESTS)
def test_a_key_for_some_sessions_sees_nothing_of_others(limits: Limits, steps: Sequence[Step]) -> None:
    asyncio.run(_compare(limits, steps))
