"""Messages that 0.8.0 stored without some of their words, and those that have none. Texts are model-written."""

import json
from typing import Any

import pytest
from aiohttp import ClientSession

from engram.events import MessageAppended
from tests.api.node import Node, StoppedClock

URL = "/sessions/s1/messages"


def spoken(role: str, transcript: str | None, *parts: dict) -> dict:
    kind = "input_audio" if role == "user" else "output_audio"
    return {"type": "message", "role": role, "content": [*parts, {"type": kind, "transcript": transcript}]}


CALL = {"m1": spoken("user", "My boiler is a Vaillant."), "m2": spoken("assistant", "It needs a service in May.")}


async def store_as_before(node: Node, message_id: str, original: dict, text: str = "") -> None:
    event = MessageAppended(
        session_id="s1", at_ms=StoppedClock().now_ms(), message_id=message_id, role=original["role"], text=text, tokens=len(text.split()),
        original=json.dumps(original, separators=(",", ":")),
    )  # fmt: skip
    await node.services().recorder.record([event])


@pytest.fixture
async def old_call(node: Node) -> None:
    for message_id, message in CALL.items():
        await store_as_before(node, message_id, message)


async def post(http: ClientSession, url: str, body: dict) -> Any:
    response = await http.post(url, json=body)
    assert response.status == 200, await response.text()
    return await response.json()


@pytest.mark.usefixtures("old_call")
async def test_a_resent_message_stays_a_duplicate(http: ClientSession, node: Node) -> None:
    await store_as_before(node, "m3", spoken("user", "Thanks.", {"type": "input_text", "text": {}}), "Noted")
    chat = CALL | {"m3": spoken("user", "Thanks.", {"type": "input_text", "text": "Noted"}), "m4": CALL["m1"]}

    done = await post(http, URL, {"messages": [message | {"id": key} for key, message in chat.items()]})

    assert [each["status"] for each in done["messages"]] == ["duplicate", "duplicate", "duplicate", "created"]
    listed = (await (await http.get(URL)).json())["messages"]
    assert [each["content"] for each in listed] == ["", "", "Noted", "My boiler is a Vaillant."]


@pytest.mark.usefixtures("old_call")
async def test_other_words_under_its_id_are_a_conflict(http: ClientSession) -> None:
    response = await http.post(URL, json=spoken("user", "My boiler is a Bosch.") | {"id": "m1"})

    assert (response.status, (await response.json())["code"]) == (409, "message_conflict")


@pytest.mark.usefixtures("old_call")
@pytest.mark.parametrize("api", ["openai", "responses", "anthropic"])
@pytest.mark.parametrize("question", [None, "Say that again?"])
async def test_its_own_chat_has_its_words(http: ClientSession, api: str, question: str | None) -> None:
    if question:
        await http.post(URL, json={"role": "user", "content": question})

    prompt = await post(http, "/sessions/s1/prompt", {"format": api, "today": False, "cache_markers": False})
    context = await (await http.get("/sessions/s1/context")).json()

    turns = prompt["arguments"].get("input") or prompt["arguments"]["messages"]
    assert turns[:2] == [
        {"role": "user", "content": "My boiler is a Vaillant."},
        {"role": "assistant", "content": "It needs a service in May."},
    ]
    assert all("user: My boiler is a Vaillant." in each["context"] for each in (prompt, context))


async def test_messages_without_text_are_counted_once(http: ClientSession) -> None:
    call = {"type": "function_call", "name": "look_up", "arguments": "{}", "call_id": "call_1"}
    result = {"role": "user", "content": [{"type": "tool_result", "tool_use_id": "call_1"}]}
    silent = spoken("user", None) | {"id": "m1"}

    await http.post(URL, json=silent)
    await post(http, URL, {"messages": [silent, call, result, CALL["m1"], spoken("assistant", None)]})

    metrics = await (await http.get("/metrics")).text()
    assert 'engram_memory_messages_without_text_total{role="user"} 1' in metrics
    assert 'engram_memory_messages_without_text_total{role="assistant"} 1' in metrics


async def test_a_refusal_that_an_adapter_now_reads_stays_a_duplicate(http: ClientSession, node: Node) -> None:
    wrapped = {"role": "assistant", "content": None, "langchain": {"additional_kwargs": {"refusal": "Not that."}}}
    await store_as_before(node, "m1", wrapped)

    done = await post(http, URL, {"messages": [wrapped | {"id": "m1", "content": "Not that."}]})
    other = await http.post(URL, json=wrapped | {"id": "m1", "content": "Not"})

    assert (done["messages"][0]["status"], other.status) == ("duplicate", 409)
