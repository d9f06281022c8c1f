"""The behaviours that all clients share, by the Python client; client-ts/test/behaviours.test.mjs runs the same list.

`behaviours.json` has for each a list of calls, and what each returns (`gives`, `says`, `counts`) or how it fails. `faults` are what
happens to its requests to a real node; `nodes` are nodes in its place that answer as told. `$id` stands for the session's id,
and `$hit` for the best hit of the last search that had one. `prints` is a part of a result as text.
"""

import json
import re
import uuid
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any

import httpx2
import msgspec
import pytest

import engram_client
from engram_client.testing import Faulty
from tests.server_process import ServerProcess, find_free_port

BEHAVIOURS = json.loads(Path(__file__).with_name("behaviours.json").read_text())

LONG = "Where is my boat? " * 400

CLUSTER = {"node_id": 1, "role": "Follower", "term": 1, "commit_index": 1, "last_log_index": 1, "last_applied_index": 1,
           "base_index": 1, "is_joint": False}  # fmt: skip

Json = Mapping[str, Any]


class ScriptedTransport(httpx2.BaseTransport):
    """Nodes that answer as told; one with a list of answers gives them in turn."""

    def __init__(self, nodes: Json) -> None:
        self.sent: list[httpx2.Request] = []
        self._responses = {name: iter(script) if isinstance(script, list) else None for name, script in nodes.items()}
        self._nodes = nodes

    def handle_request(self, request: httpx2.Request) -> httpx2.Response:
        self.sent.append(request)
        name, index = request.url.host, {"Engram-Index": "1"}
        responses = self._responses[name]
        script = self._nodes[name] if responses is None else next(responses)
        if "cluster" in script and request.url.path == "/cluster":
            members = [{"id": 1, "addr": "x:1", "http_addr": f"{each}:1", "voter": True} for each in script["cluster"]]
            return httpx2.Response(200, json={**CLUSTER, "members": members}, headers=index)
        if "moved" in script:
            return httpx2.Response(307, headers={"Location": f"http://{script['moved']}:1{request.url.path}"})
        body = script.get("body")
        text = body if isinstance(body, str) or body is None else json.dumps(body)
        headers = {**index, **script.get("headers", {})}
        return httpx2.Response(script.get("status", 204 if body is None else 200), text=text, headers=headers)


@contextmanager
def make_client(planned: Json, node: ServerProcess) -> Iterator[tuple[engram_client.Engram, list[httpx2.Request]]]:
    """Return a client for a behaviour, and the list of the requests that it sends."""
    settings = {"timeout_s": planned.get("timeout_s", 30), "key": planned.get("key")}
    if "listens" in planned:
        with engram_client.Engram(f"http://127.0.0.1:{find_free_port()}", **settings) as engram:
            yield engram, []
        return
    if "nodes" in planned:
        network: ScriptedTransport | Faulty = ScriptedTransport(planned["nodes"])
        url = [each if "//" in each else f"http://{each}:1" for each in planned.get("known", planned["nodes"])]
    else:
        network, url = Faulty(httpx2.HTTPTransport(verify=False), planned.get("faults", ())), [node.url]
    with httpx2.Client(transport=network) as http:
        yield engram_client.Engram(url, http=http, **settings), network.sent


def fill_placeholders(value: Any, words: Json) -> Any:
    """Return a value with what its words stand for."""
    if isinstance(value, dict):
        return {name: fill_placeholders(each, words) for name, each in value.items()}
    if isinstance(value, list):
        return [fill_placeholders(each, words) for each in value]
    return words.get(value, value) if isinstance(value, str) else value


def matches_expected(actual: Any, expected: Any) -> bool:
    """Return whether a result has all that is expected; it may have more fields."""
    if expected in (None, "", []):
        return not actual  # a struct leaves out what is empty
    if isinstance(expected, list):
        return len(actual) == len(expected) and all(map(matches_expected, actual, expected, strict=True))
    if isinstance(expected, dict):
        return all(matches_expected(actual.get(name), each) for name, each in expected.items())
    return bool(actual == expected)


def run_step(targets: Mapping[str, object], step: Json) -> Any:
    """Return what a call returns."""
    target, method, *then = step["call"].split(".")
    result = getattr(targets[target], method)(*step.get("with", ()), **step.get("named", {}))
    if "take" in step:
        result = list(islice(result, step["take"]))
    for each in then:
        result = getattr(result, each)()
    return result


def check(step: Json, call: Callable[[], Any]) -> Any:
    """Make a call, check what came of it, and return its result."""
    if "fails" in step:
        with pytest.raises(getattr(engram_client, step["fails"])) as failed:
            call()
        assert step.get("says", "") in str(failed.value)
        assert step.get("code") in {None, failed.value.code}
        assert list(getattr(failed.value, "ids", ())) == step.get("ids", [])
        return None
    result = call()
    actual = None if isinstance(result, engram_client.Session) else msgspec.to_builtins(result)
    assert "gives" not in step or matches_expected(actual, step["gives"]), actual
    assert step.get("says", "") in json.dumps(actual)
    assert "counts" not in step or len(actual) == step["counts"]
    assert "prints" not in step or step["prints"] in str(result)
    return result


@pytest.mark.parametrize("planned", BEHAVIOURS, ids=[each["name"] for each in BEHAVIOURS])
def test_client_passes_the_shared_behaviour_suite(planned: Json, node: ServerProcess) -> None:
    session_id = f"{planned.get('id', 'session')} {uuid.uuid4()}"
    many = [("user", f"Message {position}") for position in range(planned.get("many", 0))]
    with make_client(planned, node) as (engram, sent):
        targets = {
            "engram": engram,
            "session": engram.session(session_id, user_id=session_id),
            "other": engram.session(session_id, user_id="x"),
            "next": engram.session(f"{session_id} next", user_id=session_id),
            "user": engram.user(session_id),
            "user_knowledge": engram.user(session_id).knowledge,
            "session_knowledge": engram.session(session_id, user_id=session_id).knowledge,
            "documents": engram.documents("behaviours", str(uuid.uuid4())),
        }
        words = {"$id": session_id, "$many": many, "$long": LONG}
        for step in planned["do"]:
            whole = fill_placeholders(step, words)
            if hits := getattr(check(whole, partial(run_step, targets, whole)), "results", None):
                words["$hit"] = hits[0]

    assert planned.get("requests") in {None, len(sent)}
    assert re.search(planned.get("asked", ""), "".join(request.url.host for request in sent))
    for name, value in planned.get("sends", {}).items():
        assert sent[-1].headers[name] == value
