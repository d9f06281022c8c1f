"""The marks that the node sets: on an answer that repeats a private message, and on a replacement. Texts are model-written."""

import json
from typing import Any

import pytest
from aiohttp import ClientSession

from engram.projections.primary.private_sources import NEARBY_MESSAGES, SOURCE_CHARACTERS_MAX, SOURCES_CHARACTERS_MAX

WORD = {"id": "word", "role": "user", "content": "My memorable word for the bank is marmalade.", "private": True}
NOTED = {"id": "noted", "role": "assistant", "content": "Noted."}
QUESTION = {"id": "question", "role": "user", "content": "What is my memorable word?"}
ANSWER = {"id": "answer", "role": "assistant", "content": "It is marmalade."}
EDIT = {"id": "edit", "role": "user", "content": "I am planning to grow quince."}


def say(content: str, role: str = "user", **fields: object) -> dict[str, Any]:
    return {"role": role, "content": content, **fields}


def call(arguments: object) -> dict[str, Any]:
    function = {"name": "bank", "arguments": json.dumps(arguments)}
    return {"id": "call", "role": "assistant", "tool_calls": [{"id": "c1", "type": "function", "function": function}]}


async def add(
    http: ClientSession, session: str, *messages: dict, user: str | None = "ann", **options: Any
) -> list[str]:
    body = {"messages": messages, "session": {"user_id": user}}
    response = await http.post(f"/sessions/{session}/messages", json=body, **options)
    assert response.status == 200, await response.text()
    return [each["status"] for each in (await response.json())["messages"]]


async def add_each(http: ClientSession, session: str, *messages: dict, user: str | None = "ann") -> None:
    for message in messages:
        await add(http, session, message, user=user)


async def rewind(http: ClientSession, to: str, *replacement: dict) -> list[str]:
    response = await http.post("/sessions/chat/rewind", json={"to": to, "replacement": replacement})
    assert response.status == 200, await response.text()
    return [each["status"] for each in (await response.json())["messages"]]


async def list_marked(http: ClientSession, session: str = "chat") -> list[str]:
    messages = (await (await http.get(f"/sessions/{session}/messages")).json())["messages"]
    return [each["id"] for each in messages if each.get("private")]


async def read_unrelated_prompt(http: ClientSession) -> str:
    await add(http, "unrelated", say("What is a comet?"))
    response = await http.post("/sessions/unrelated/prompt", json={})
    assert response.status == 200
    return await response.text()


@pytest.mark.parametrize(
    "fields", [{}, {"private": False}, {"content": [{"type": "text", "text": "It is marmalade."}]}]
)
async def test_a_repeating_answer_stays_out_of_prompts_after_its_source_is_erased(
    http: ClientSession, fields: dict
) -> None:
    await add(http, "bank", WORD, NOTED)
    await add_each(http, "chat", say("I keep bees."), say("Lovely.", "assistant"), QUESTION, ANSWER | fields)

    await http.delete("/sessions/bank")

    prompt = await read_unrelated_prompt(http)
    assert ("bees" in prompt, "marmalade" in prompt) == (True, False)
    assert await list_marked(http) == ["answer"]


@pytest.mark.parametrize("write", [add, add_each])
@pytest.mark.parametrize("user", ["ann", None])
async def test_only_the_later_answer_that_repeats_gets_the_mark(
    http: ClientSession, write: Any, user: str | None
) -> None:
    reply = say("Noted: marmalade.", "assistant")
    unrelated = [say("What is a comet?"), say("A ball of ice and dust.", "assistant")]

    await write(http, "chat", WORD, reply, *unrelated, QUESTION, ANSWER, user=user)

    assert await list_marked(http) == ["word", "answer"]


async def test_an_answer_is_compared_when_an_erased_one_has_ended_the_private_exchange(http: ClientSession) -> None:
    await add(http, "chat", WORD, NOTED, QUESTION)
    await http.delete("/sessions/chat/messages/noted")

    await add(http, "chat", ANSWER)

    assert await list_marked(http) == ["word", "answer"]


@pytest.mark.parametrize("distance", [0, NEARBY_MESSAGES])
async def test_an_answer_to_a_public_message_is_compared_beside_a_private_one(
    http: ClientSession, distance: int
) -> None:
    await add(http, "chat", QUESTION, *[say("Hello?")] * distance, WORD)

    await add(http, "chat", ANSWER | {"reply_to": "question"})

    assert await list_marked(http) == ["word", "answer"]


@pytest.mark.parametrize(("owner", "asker"), [("bob", "ann"), (None, None), (None, "ann"), ("ann", None)])
async def test_the_private_messages_of_others_mark_nothing(http: ClientSession, owner: str, asker: str) -> None:
    await add(http, "chat-of-another", WORD, user=owner)

    await add_each(http, "chat", QUESTION, ANSWER, user=asker)

    assert await list_marked(http) == []


async def test_a_person_who_repeats_a_private_word_makes_it_public(http: ClientSession) -> None:
    await add(http, "bank", WORD)

    await add(http, "chat", say("How do I make marmalade?"), say("Marmalade needs bitter oranges.", "assistant"))

    assert await list_marked(http) == []


async def test_a_word_that_the_user_often_says_in_public_marks_nothing(http: ClientSession) -> None:
    await add(http, "bank", WORD)
    await add(http, "kitchen", *[say("I made marmalade again.")] * 8)

    await add(http, "chat", say("What goes with toast?"), ANSWER)

    assert await list_marked(http) == []


async def test_the_arguments_of_a_call_are_compared(http: ClientSession) -> None:
    await add(http, "bank", WORD)

    await add(http, "chat", say("Log me in."), call({"word": "marmalade"}))

    assert await list_marked(http) == ["call"]


@pytest.mark.parametrize("write", [add, add_each])
@pytest.mark.parametrize(("text", "marked"), [("You have 48213 euros.", ["answer"]), ("Try an overdraft.", [])])
async def test_of_a_private_exchange_only_the_numbers_count(
    http: ClientSession, write: Any, text: str, marked: list
) -> None:
    result = say("balance 48,213, overdraft none", "tool", tool_call_id="c1")
    exchange = [say("Look into my account.", id="look", private=True), call({}), result, NOTED]

    await write(http, "chat", *exchange, say("And now?"), ANSWER | {"content": text})

    assert await list_marked(http) == ["look", *marked]


@pytest.mark.parametrize(("ending", "marked"), [("", ["answer"]), (" Keep it to yourself." * 8, [])])
async def test_only_a_short_private_answer_is_a_source(http: ClientSession, ending: str, marked: list) -> None:
    await add(http, "bank", say(f"It is marmalade.{ending}", "assistant", private=True))

    await add(http, "chat", QUESTION, ANSWER)

    assert await list_marked(http) == marked


async def test_long_private_messages_do_not_hide_an_earlier_one(http: ClientSession) -> None:
    long_message = say("and so on " * (SOURCE_CHARACTERS_MAX // 10 + 1), private=True)
    await add_each(http, "bank", WORD, *[long_message] * (SOURCES_CHARACTERS_MAX // SOURCE_CHARACTERS_MAX + 1))

    await add(http, "chat", QUESTION, ANSWER)

    assert await list_marked(http) == ["answer"]


@pytest.mark.parametrize("fields", [{}, {"private": False}])
async def test_a_marked_answer_is_a_duplicate_after_its_source_is_erased(http: ClientSession, fields: dict) -> None:
    answer = ANSWER | {"content": "It is marmalade." + " Keep it to yourself." * 8} | fields
    await add(http, "bank", WORD)
    await add(http, "chat", QUESTION, answer)
    await http.delete("/sessions/bank")

    statuses = await add(http, "chat", QUESTION, answer, say("Thanks."))

    assert (statuses, await list_marked(http)) == (["duplicate", "duplicate", "created"], ["answer"])


@pytest.mark.parametrize("headers", [{}, {"Idempotency-Key": "again"}])
async def test_an_unmarked_answer_is_a_duplicate_after_its_words_became_private(
    http: ClientSession, headers: dict
) -> None:
    await add(http, "chat", QUESTION, ANSWER)
    await add(http, "bank", WORD)

    statuses = await add(http, "chat", QUESTION, ANSWER, say("Thanks."), headers=headers)

    assert (statuses, await list_marked(http)) == (["duplicate", "duplicate", "created"], [])


async def test_another_text_under_the_id_of_a_marked_answer_is_a_conflict(http: ClientSession) -> None:
    await add(http, "chat", WORD, NOTED, QUESTION, ANSWER)

    response = await http.post("/sessions/chat/messages", json=ANSWER | {"content": "I do not know."})

    assert (await response.json())["code"] == "message_conflict"


@pytest.mark.parametrize(
    ("fields", "marked"), [({}, ["edit"]), ({"private": None}, ["edit"]), ({"private": False}, [])]
)
async def test_a_replacement_is_private_unless_it_says_otherwise(
    http: ClientSession, fields: dict, marked: list
) -> None:
    await add(http, "chat", WORD, NOTED)

    statuses = [await rewind(http, "word", EDIT | fields) for _ in range(2)]

    assert (statuses, await list_marked(http)) == ([["created"], ["duplicate"]], marked)
    assert ("quince" in await read_unrelated_prompt(http)) == (not marked)


async def test_the_replacement_of_a_reply_to_a_private_message_is_private(http: ClientSession) -> None:
    await add(http, "chat", WORD, NOTED)

    await rewind(http, "noted", say("I see.", "assistant", id="edit"))

    assert await list_marked(http) == ["word", "edit"]


async def test_in_the_replacement_of_a_public_message_only_a_repeating_answer_is_private(http: ClientSession) -> None:
    await add(http, "chat", WORD, NOTED, say("Is it marmalade?", id="guess"))

    await rewind(http, "guess", QUESTION, ANSWER)

    assert await list_marked(http) == ["word", "answer"]
