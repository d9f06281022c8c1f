"""Messages as the chat APIs of OpenAI and Anthropic give them, over HTTP."""

from typing import Any

import pytest
from aiohttp import ClientSession

from engram.events import MessageAppended
from tests.api.node import Node
from tests.chat_formats.chats import ALL, CALL, Message, assistant_response

URL = "/sessions/s1/messages"
SEARCH = "/sessions/s1/search"


async def stored(http: ClientSession) -> list[Any]:
    messages: list[Any] = (await (await http.get(URL)).json())["messages"]
    return messages


def rebuilt(view: Message) -> Message:
    """Return the message that a client sent, as the documentation says."""
    original: Message = view.get("original", {"role": view["role"], "content": view["content"]})
    return original


async def test_a_batch_of_all_kinds_comes_back_as_it_was_sent(http: ClientSession) -> None:
    plain = {"role": "user", "content": "hello"}
    sent = [plain, *({key: value for key, value in each.items() if key != "id"} for each, _ in ALL.values())]

    response = await http.post(URL, json={"messages": sent})

    assert response.status == 200, await response.text()
    views = await stored(http)
    assert [view["content"] for view in views] == ["hello", *(text for _, text in ALL.values())]
    assert [rebuilt(view) | named(view) for view in views] == [
        {key: value for key, value in each.items() if value is not None or key == "content"} for each in sent
    ]


def named(view: Message) -> Message:
    return {} if view["name"] is None else {"name": view["name"]}


async def test_a_message_without_a_text_is_listed_and_found_only_by_its_calls(http: ClientSession, node: Node) -> None:
    await http.post(URL, json=assistant_response(tool_calls=[CALL]) | {"id": "m1"})
    await http.post(URL, json={"role": "user", "content": "a table for four", "id": "m2"})
    await http.post(URL, json={"role": "tool", "tool_call_id": "call_7", "content": "", "id": "m3"})

    hits = (await (await http.post(SEARCH, json={"query": "book a table", "top_k": 9})).json())["results"]

    assert [hit["id"] for hit in hits] == ["m1", "m2"]
    assert [(view["id"], view["embedding"], view["tokens"]) for view in await stored(http)] == [
        ("m1", "done", 0),
        ("m2", "done", 4),
        ("m3", "done", 0),
    ]
    assert (await (await http.get("/sessions/s1")).json())["pending"] == {"embedding": 0}
    assert len(node.entries[0]) == 1


async def test_data_comes_back_and_other_data_is_a_conflict(http: ClientSession) -> None:
    message = {"role": "user", "content": "hi", "id": "m1", "data": {"b": [1, None, 2**70], "a": "é"}}

    assert (await http.post(URL, json=message)).status == 204
    assert (await http.post(URL, json=message | {"data": {"a": "é", "b": [1, None, 2**70]}})).status == 204
    other = await http.post(URL, json=message | {"data": {"b": 1}})

    assert (other.status, (await other.json())["code"]) == (409, "message_conflict")
    [view] = await stored(http)
    assert view["data"] == message["data"]
    assert "original" not in view


async def test_data_alone_makes_a_message(http: ClientSession) -> None:
    assert (await http.post(URL, json={"role": "assistant", "data": [False]})).status == 204

    [view] = await stored(http)
    assert (view["content"], view["data"]) == ("", [False])


async def test_another_call_under_the_same_id_is_a_conflict(http: ClientSession) -> None:
    message = assistant_response(content="I book it.", tool_calls=[CALL]) | {"id": "m1"}

    assert (await http.post(URL, json=message)).status == 204
    assert (await http.post(URL, json=message | {"usage": {"total_tokens": 9}})).status == 204
    assert (await http.post(URL, json=message | {"tool_calls": [CALL | {"id": "call_9"}]})).status == 409


async def test_the_original_message_is_in_the_history(http: ClientSession) -> None:
    await http.post(URL, json={"role": "user", "content": "hi", "seen": True, "data": 7})

    [event] = (await (await http.get("/sessions/s1/history")).json())["events"][:1]

    assert (event["data"], event["original"]) == (7, {"role": "user", "content": "hi", "seen": True})


@pytest.mark.parametrize(
    ("message", "status", "detail"),
    [
        (
            {"role": "user", "content": "hi", "data": "x" * 262_143},
            413,
            "data has 262145 bytes; the limit is 262144 bytes",
        ),
        ({"role": "user", "content": [{"type": "text"}]}, 400, "content[0].text is missing; it takes a string"),
        ({"role": "user", "content": "hi", "seen": 1, "id": 7}, 400, "id is 7; it takes a string"),
        ({"role": "user", "content": "hi", "seen": 1, "metadata": {"a": {}}}, 400, "metadata['a'] is an object"),
        ({"role": "user", "content": "hi", "data": eval("[" * 80 + "]" * 80)}, 204, ""),
    ],
)
async def test_the_reason_for_a_refusal_is_named(
    http: ClientSession, message: Message, status: int, detail: str
) -> None:
    response = await http.post(URL, json=message)

    assert response.status == status
    assert detail in await response.text()


async def test_the_original_message_is_stored_in_the_log(http: ClientSession, node: Node) -> None:
    await http.post(URL, json={"role": "tool", "tool_call_id": "c1", "content": "42", "id": "m1"})

    [appended, _] = node.entries[0]
    assert isinstance(appended, MessageAppended)
    assert appended.original == '{"role":"tool","tool_call_id":"c1","content":{}}'


async def test_an_empty_assistant_message_is_accepted_and_sent_to_no_model(http: ClientSession) -> None:
    messages = [
        {"role": "user", "content": "hello?"},
        {"role": "assistant", "content": ""},
        {"role": "assistant", "content": " \n"},
    ]

    response = await http.post("/sessions/s/messages", json={"messages": messages})

    assert response.status == 200
    listed = await (await http.get("/sessions/s/messages")).json()
    assert [message.get("original", {}).get("content") for message in listed["messages"]] == [None, "", " \n"]
    for form in ("openai", "anthropic"):
        options = {"format": form, "today": False, "cache_markers": False}
        prompt = await (await http.post("/sessions/s/prompt", json=options)).json()
        assert prompt["arguments"]["messages"] == [{"role": "user", "content": "hello?"}]
