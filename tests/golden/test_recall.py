"""On a release's files without their notes, strict contexts and searches are the release's: every text, item, order and count of tokens."""

import json
import math
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import aiohttp
import pytest

from tests.golden.recall_story import CUE, Request
from tests.golden.releases import Stored, list_releases_since
from tests.golden.story import forget_notes, send_read
from tests.server_process import ServerProcess, find_free_port

SCORE_TOLERANCE: Final = 1e-5
"""Processors add up vectors in different orders. Only scores are floats."""
FIT_TOLERANCE: Final = 1.5e-3
"""`fit` is rounded to three digits, and so may differ in the last."""

UNDATED_READS: Final = {
    f"session context: {name}" for name in ("tool calls as openai", "summary", "long message cut", "past")
}
"""Release 0660b8c7 showed their old turns as today's, or the date as a turn of its own. They are compared without those dates."""

UTC_READ: Final = "context: past"
"""Releases up to 045f52c4 missed the user's offset in another chat, and gave a message after midnight the day before."""

OTHER_CLOCK_READ: Final = "session context: scope agent"
"""Releases up to 5c627735 dated what Ben said late in Halifax by the clock of Ana, who asks."""

CUE_SEARCH: Final = {"user_id": "ana", "query": CUE, "top_k": 1}
CALL_SEARCH: Final = {"user_id": "ana", "query": "seats", "top_k": 1}

_BENS_DAY: Final = re.compile(r"\[2025-06-12\](?= user: (?:My boat|I once took))")
_TURN_DATE: Final = re.compile(r"^\[\d{4}-\d\d-\d\d\](?: |\n\n|\Z)", re.MULTILINE)


def remove_turn_dates(context: Any) -> Any:
    """Return a context without the dates in its conversation, and without the counts of tokens that include them."""
    messages = [
        {**turn, "content": _TURN_DATE.sub("", turn["content"])} if isinstance(turn["content"], str) else turn
        for turn in context.get("messages") or ()
    ]
    return {
        **context,
        "context": _TURN_DATE.sub("", context["context"]),
        "messages": [turn for turn in messages if turn["content"] != ""],
        "sections": [each | {"tokens": 0} if each["name"] == "conversation" else each for each in context["sections"]],
        "tokens": 0,
    }


def find_differences(old: Any, new: Any, where: str) -> Iterator[str]:
    """Yield each value of a response that is another now. Added fields pass, except for `degraded`."""
    if isinstance(old, dict) and isinstance(new, dict):
        for name in {*old, "degraded"}:
            yield from find_differences(old.get(name), new.get(name), f"{where}.{name}")
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for position, (one, other) in enumerate(zip(old, new, strict=True)):
            yield from find_differences(one, other, f"{where}[{position}]")
    elif isinstance(old, float) and isinstance(new, float):
        if not math.isclose(old, new, abs_tol=FIT_TOLERANCE if where.endswith(".fit") else SCORE_TOLERANCE):
            yield f"{where} is {new}, was {old}"
    elif old != new:
        yield f"{where} is {new!r}, was {old!r}"


@pytest.mark.node
@pytest.mark.parametrize("commit", list_releases_since("0660b8c7"))
async def test_contexts_and_searches_are_those_of_the_release(commit: str, tmp_path: Path) -> None:
    stored = Stored(commit)
    stored.unpack("recall.tar.xz", tmp_path)
    keys, *reads = map(json.loads, stored.read("recalls.jsonl.xz").splitlines())
    differences: list[str] = []
    undated = UNDATED_READS if commit == "0660b8c7" else ()
    has_searched_calls = commit in list_releases_since("0c7c1c51")

    with ServerProcess(tmp_path, find_free_port(), {"SUMMARIZER": "off", "ENGRAM_RECALL_MODE": "strict"}) as server:
        async with aiohttp.ClientSession(server.url) as http:
            with_notes = await send_read(http, Request("GET", "/context?user_id=ana&query=Where+do+I+live"), keys)
            by_cue = await send_read(http, Request("POST", "/search", CUE_SEARCH), keys)
            await forget_notes(http, keys)
            by_call = await send_read(http, Request("POST", "/search", CALL_SEARCH), keys)
            for read in sorted(reads, key=lambda read: "tool calls" not in read["name"]):
                if not has_searched_calls and "tool calls" not in read["name"]:
                    # The call now has a share in every score.
                    await http.delete("/sessions/home-table/messages/m1", headers={"X-API-Key": keys["forget"]})
                request = Request(*read["request"])
                if read["name"] == UTC_READ and commit not in list_releases_since("5c627735"):
                    assert "[2025-04-21] user: The party" in (await send_read(http, request, keys))["context"]
                    request = request._replace(path=f"{request.path}&time_zone=UTC")
                response = await send_read(http, request, keys)
                if read["name"] == OTHER_CLOCK_READ:
                    assert "[2025-06-12] user: My boat" in response["context"]
                    response["context"] = _BENS_DAY.sub("[2025-06-13]", response["context"])
                pair = read["response"], response
                old, new = map(remove_turn_dates, pair) if read["name"] in undated else pair
                differences += find_differences(old, new, read["name"])

    assert all(f"] Noted: {fact}" in with_notes["context"] for fact in ("I use a wheelchair", "I have moved to Oslo"))
    assert "] Noted: I live in Porto" not in with_notes["context"]
    has_cues = commit in list_releases_since("9d582502")
    assert (by_cue["results"][0]["text"] == "[health] I use a wheelchair") == has_cues
    assert by_call["results"][0]["text"] == "[called book_table]\n  seats = 4"
    assert reads
    assert differences == [], "\n".join(differences)
