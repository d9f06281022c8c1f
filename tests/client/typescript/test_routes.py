"""One chat on every route from TypeScript to a model, and a long run. `-s` prints the bills."""

import json
from functools import cache
from uuid import uuid4

import pytest

from engram.inference.tokens import load_encoding
from engram_client import MEMORY_TOOL
from tests.chat_apis.provider import BEDROCK_CLAUDE, BEDROCK_PROFILE, CLAUDE, GPT, Provider
from tests.chat_apis.route_chat import SCRIPT, SYSTEM, check_chat, play_chat, track
from tests.client.habits import lose_node_between_steps
from tests.client.typescript.routes import AGENTS_SDK, AI_SDK, DIRECT_ROUTES, LANGCHAIN, PROGRAMS, ROUTES, Route
from tests.client.typescript.runtimes import FRAMEWORKS, NODE, ONLY_LOOPBACK, needs_runtimes, run

pytestmark = [needs_runtimes, pytest.mark.usefixtures("frameworks")]

FRAMEWORK_ROUTES = [Route(client, model) for client in (AI_SDK, AGENTS_SDK, LANGCHAIN) for model in (GPT, CLAUDE)]


def name_route(route):
    return f"{PROGRAMS[route.client]}, {route.model} {route.detail}".strip()


def ask(route, url, provider, session_id, options, questions):
    """Return the answers. The session's user has the same id."""
    app = {
        "program": PROGRAMS[route.client],
        "model": route.model,
        "detail": route.detail,
        "url": provider.url,
        "system": SYSTEM,
        "sessionId": session_id,
        "options": {name: value for name, value in options.items() if value is not None},
        "questions": list(questions),
    }
    program = FRAMEWORKS / "routes" / "main.mjs"
    printed = run(NODE, *ONLY_LOOPBACK, program, json.dumps(app), environ={"ENGRAM_URL": url})
    assert printed.startswith("["), printed  # a warning comes after it, and makes it no JSON
    return json.loads(printed)


@cache
def play(route, url):
    def talk(provider, chat, options):
        answers = ask(route, url, provider, chat.session_id, options, SCRIPT)
        return [answer.removeprefix("Let me check.").strip() for answer in answers]  # a stream has sent that already

    return play_chat(url, route.model, talk)


@pytest.mark.parametrize("route", ROUTES, ids=name_route)
def test_a_chat_has_its_memory_tools_thinking_and_cache(route, node):
    direct = play(DIRECT_ROUTES[route.model], node.url)

    played = play(route, node.url)

    check_chat(played, direct, returns_thinking=route.returns_thinking)


@pytest.mark.parametrize("cache_markers", [None, True])
def test_claude_behind_a_profile_gets_no_stale_thinking_and_markers_on_request(cache_markers, node):
    def talk(provider, chat, options):
        options |= {"cache_markers": cache_markers, "max_tokens": 3000}
        provider.plan = [[("track", {"order": order})] for order in range(24)]
        return ask(Route(AI_SDK, BEDROCK_PROFILE), node.url, provider, chat.session_id, options, SCRIPT)

    provider, *_ = play_chat(node.url, BEDROCK_CLAUDE, talk)

    assert provider.refusals == []
    assert (provider.bill < provider.sent_tokens) == bool(cache_markers)


@pytest.mark.parametrize("route", [*FRAMEWORK_ROUTES, Route(AI_SDK, BEDROCK_PROFILE)], ids=name_route)
@pytest.mark.long
def test_no_thinking_is_refused_when_the_node_goes_and_returns_within_a_run(route, node, engram):
    name = uuid4().hex
    questions = [f"Check shelf {number}." for number in range(4)]

    with Provider({}) as provider, lose_node_between_steps(node.url, provider) as url:
        ask(route, url, provider, name, {"memory_tool": True, "today": True, "on_error": True}, questions)

    assert provider.refusals == []
    assert {"Today" in str(request) for request in provider.requests[1:]} == {True, False}
    assert [each.content for each in engram.session(name).messages() if each.role == "user"] == questions


@pytest.mark.parametrize("route", FRAMEWORK_ROUTES, ids=name_route)
def test_a_long_run_is_compacted_and_can_read_its_first_step(route, node):
    task = "Check orders 1 to 24."
    steps = [[("track", {"order": order})] for order in range(1, 25)]
    options = {"memory_tool": True, "max_tokens": 3500}

    with Provider({}) as provider:
        provider.plan = [*steps, [(MEMORY_TOOL, {"read": "#2"})]]
        [answer] = ask(route, node.url, provider, uuid4().hex, options, [task])

    texts = [[block.text for block in request.blocks if block.kind != "tool"] for request in provider.requests]
    assert provider.refusals == []
    assert len(texts) == len(steps) + 2
    assert all(task in str(each) for each in texts)
    assert max(len(load_encoding().encode_ordinary("".join(each))) for each in texts) <= options["max_tokens"]
    assert track(1) not in str(texts[-2])
    assert track(1) in answer


@pytest.mark.parametrize("route", FRAMEWORK_ROUTES, ids=name_route)
def test_a_model_that_looks_up_for_as_long_as_it_may_still_answers(route, node):
    with Provider({}, "Done.") as provider:
        provider.is_stubborn = True
        [answer] = ask(route, node.url, provider, uuid4().hex, {"memory_tool": True}, ["Where is my boat?"])

    assert provider.refusals == []
    assert len(provider.requests) < 10
    assert answer.endswith("Done.")
