"""Instructions that were given for one conversation, found by the rules or noted by a model."""

import json
from datetime import UTC, datetime

import pytest

from engram.api.default_sessions import build_owned_id, build_plain_id
from tests.api.node import NOW_MS

pytestmark = pytest.mark.slow

MINUTE_MS = 60_000
BY_RULES, BY_MODEL = "In this conversation, always reply in JSON.", "For this chat, [wish] JSON would be good"


def format_time(minute):
    return datetime.fromtimestamp((NOW_MS + (minute - 1000) * MINUTE_MS) / 1000, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


async def chat(api, session_id, text, minute=0, turns=35):
    """Say a text, and then so much that it has left the conversation."""
    texts = [text, *(f"Line {number}?" for number in range(2 * turns))]
    roles = ("user", "assistant")
    stamp = format_time(minute)
    await api.say(
        session_id, *({"role": roles[n % 2], "content": each, "timestamp": stamp} for n, each in enumerate(texts))
    )
    await api.learn()


async def read(api, session_id, minute=1, parameters="query=reply+in+JSON+or+French"):
    path = f"/sessions/{session_id}/context?scope=user&summaries=false&now={format_time(minute)}&{parameters}"
    return (await api.call("GET", path))["context"]


async def read_wishes(api, session_id, minute=1, parameters=""):
    context = await read(api, session_id, minute, parameters)
    return context.partition("Standing wishes:\n")[2].partition("\n\n")[0]


@pytest.mark.parametrize("text", [BY_RULES, BY_MODEL])
async def test_it_holds_in_its_session_even_after_a_pause_and_nowhere_else(api, text):
    await chat(api, "a", text)
    await chat(api, "a", "Back again", minute=500)
    await chat(api, "b", "How far is Mars?", minute=500)

    assert "JSON" in await read_wishes(api, "a", 501)
    assert await read_wishes(api, "b", 501) == ""
    assert "Standing wishes" not in await api.context()


@pytest.mark.parametrize("text", [BY_RULES, BY_MODEL])
@pytest.mark.parametrize("session_id", [build_plain_id("ann"), build_owned_id(build_plain_id("ann"), None)])
async def test_in_a_default_session_it_holds_until_a_pause(api, node, text, session_id):
    await chat(api, session_id, text)
    await chat(api, session_id, "Go on", minute=25)
    before_pause = node.store.applied_index

    assert "JSON" in await read_wishes(api, session_id, 50)
    assert await read_wishes(api, session_id, 60) == ""
    await chat(api, session_id, "Another matter", minute=60)
    assert await read_wishes(api, session_id, 61) == ""
    assert "JSON" in await read_wishes(api, session_id, 50, f"as_of={before_pause}")


async def test_elsewhere_it_is_no_memory_but_the_task_around_it_is(api):
    await chat(api, "a", BY_RULES)
    await chat(
        api, "b", "The landlord of my French flat wants a reply about the leak. For this email, never use slang."
    )
    await chat(api, "c", "How far is Mars?")

    context = await read(api, "c")

    assert ("JSON" in context, "landlord" in context) == (False, True)


@pytest.mark.parametrize("kind", ["wish", "ended"])
async def test_a_noted_exception_suspends_a_wish_only_in_its_session(api, model, kind):
    await chat(api, "a", "[wish] French please")
    await chat(api, "b", f"Just for this chat, [{kind} replaces French] English")
    await chat(api, "c", "How far is Mars?")

    here, elsewhere = await read_wishes(api, "b"), await read_wishes(api, "c")

    assert ("French" in here, "English" in here) == (False, kind == "wish")
    assert ("French" in elsewhere, "English" in elsewhere) == (True, False)
    assert model.prompts[-1].startswith("Known notes:\n1. Noted: French please\nAssistant")


async def test_a_local_wish_that_is_repeated_without_its_limit_holds_everywhere(api):
    await chat(api, "a", BY_MODEL)
    await chat(api, "a", "[wish] JSON would be good")
    await chat(api, "b", "How far is Mars?")

    assert "JSON" in await read_wishes(api, "b")


async def test_a_general_wish_that_is_repeated_for_one_chat_stays_general(api):
    await chat(api, "a", "[wish] JSON would be good")
    await chat(api, "b", BY_MODEL)

    assert "JSON" in await api.context()


async def test_a_yes_has_the_limit_of_its_question_until_a_client_corrects_the_note(api, model):
    note = {"message": 1, "quote": "Yes please", "text": "The user wants answers in French.", "kind": "wish"}
    model.override = lambda _: json.dumps({"notes": [note]})
    await api.say("a", {"role": "assistant", "content": "Shall I answer in French for this chat?"}, "Yes please")
    [stored] = await api.learn()

    assert await api.context() == ""
    await api.call("PATCH", f"/users/ann/notes/{stored['id']}", {"text": "Answer in French."})
    assert "Answer in French." in await api.context()
