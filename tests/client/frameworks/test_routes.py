"""One chat on every route to a model. `-s` prints the bills. Texts are model-written."""

import asyncio
import gc
import socket
from contextlib import AsyncExitStack
from functools import cache, partial
from uuid import uuid4

import pytest

pytest.importorskip("langchain_aws", reason="langchain-aws is not installed: make frameworks")

from langchain.agents import create_agent
from langchain.agents.middleware import wrap_model_call

from engram_client import MEMORY_TOOL, AsyncEngram, Engram
from engram_client.langchain_agents import EngramMiddleware
from tests.chat_apis.provider import BEDROCK_CLAUDE, CLAUDE, GPT, OPEN_MODEL, Provider
from tests.client.frameworks.routes import DIRECT_ROUTES, ROUTES, App, Route, connect_langchain, track, use_agents_sdk
from tests.server_process import PROJECT

# Of LiteLLM's own types, and of the connections that frameworks keep for good.
pytestmark = pytest.mark.filterwarnings(
    "ignore:.*`ReadOnly` qualifier", "ignore:Pydantic serializer", "ignore::ResourceWarning"
)

MEMORIES = ("My sister is allergic to peanuts.", "The taxi was $38.", "My boat is called Otter.")
SCRIPT = {
    "What can I cook for my sister?": [],
    "Add up all amounts, please.": [[(MEMORY_TOOL, {"exact": "$"})]],
    "Where are orders 1 to 3?": [[("track", {"order": order})] for order in (1, 2, 3)],
    "Is my sister allergic to anything?": [],
    "Write a label for order 4.": [[(MEMORY_TOOL, {"exact": "boat"}), ("track", {"order": 4})]],
    "Thanks.": [],
}
CLOSING = " ".join(["We are glad to help you with anything else."] * 15)
BILL_RATIO_MAX = 1.2


@pytest.fixture(autouse=True)
def only_loopback(monkeypatch):
    resolve = socket.getaddrinfo
    others = []

    def resolve_loopback(host, *arguments, **options):
        if host not in {"127.0.0.1", b"127.0.0.1"}:
            others.append(host)
            raise socket.gaierror(host)
        return resolve(host, *arguments, **options)

    monkeypatch.setattr(socket, "getaddrinfo", resolve_loopback)
    monkeypatch.setenv("OPENAI_API_KEY", "none")
    monkeypatch.setenv("ANTHROPIC_API_KEY", "none")
    yield
    assert others == []


@pytest.fixture(scope="module", autouse=True)
def collect_clients():
    """Unclosed clients of frameworks would otherwise warn in another module's test."""
    yield
    gc.collect()


@cache
def play(route, url):
    """Return the provider after the chat, the answers, and the chat as it is listed for its user."""
    # `strict` leaves something to look up in a memory of this size.
    options = {"memory_tool": True, "recall": "strict", "cache_markers": route.model == GPT or None}

    async def talk():
        async with AsyncEngram(url) as client, AsyncExitStack() as resources:
            ask = route.build(App(route.model, provider, chat, client, options, resources))
            return [await ask(question) for question in SCRIPT]

    with Engram(url) as engram, Provider(SCRIPT, CLOSING) as provider:
        user = engram.user(uuid4().hex)
        for memory in MEMORIES:
            user.session(uuid4().hex).add(memory)
        chat = user.session(user.user_id)
        answers = asyncio.run(talk())
        return provider, answers, [message.content for message in chat.messages(visible=True)]


@pytest.mark.parametrize("route", ROUTES, ids=lambda route: f"{route.client}, {route.model} {route.detail}".strip())
def test_a_chat_has_its_memory_tools_thinking_and_cache(route, node):
    direct, *_ = play(next(each for each in DIRECT_ROUTES if each.model == route.model), node.url)

    provider, answers, listed = play(route, node.url)

    print(f"bill: {provider.bill / direct.bill:.2f} of the direct one")  # noqa: T201
    assert provider.refusals == []
    assert len(provider.requests) == len(SCRIPT) + sum(map(len, SCRIPT.values()))
    assert MEMORIES[0] in str(provider.requests[0])
    assert MEMORIES[1] in answers[1]
    assert all(track(order) in answers[2] for order in (1, 2, 3))
    assert all(text in answers[4] for text in (MEMORIES[2], track(4)))
    if route.returns_thinking:
        thoughts = [sum(block.kind == "thinking" for block in request.turn) for request in provider.requests]
        assert thoughts == [count for steps in SCRIPT.values() for count in range(len(steps) + 1)]
    assert provider.bill <= BILL_RATIO_MAX * direct.bill
    assert direct.bill < direct.sent_tokens / 2
    said = [text for turn in zip(SCRIPT, answers, strict=True) for text in turn]
    assert [text for text in listed if text != "Let me check."] == said


def test_without_cache_points_the_agents_sdk_still_caches_claudes_earlier_turns(node):
    provider, *_ = play(Route("OpenAI Agents SDK", CLAUDE, partial(use_agents_sdk, has_points=False)), node.url)

    assert provider.refusals == []
    assert provider.bill < provider.sent_tokens / 2


@pytest.mark.parametrize(
    ("first", "second"), [(GPT, CLAUDE), (CLAUDE, BEDROCK_CLAUDE), (BEDROCK_CLAUDE, CLAUDE), (BEDROCK_CLAUDE, GPT)]
)
def test_a_model_that_later_middleware_chooses_gets_no_markers_of_another_route(first, second, session):
    with Provider({}) as provider:
        other = connect_langchain(second, provider.url)
        switch = wrap_model_call(lambda request, handler: handler(request.override(model=other)))
        middleware = [EngramMiddleware(session, cache_markers=True), switch]
        agent = create_agent(connect_langchain(first, provider.url), system_prompt="Be brief.", middleware=middleware)

        assert agent.invoke({"messages": ["Hello."]})["messages"][-1].text == "Noted."


def test_the_manual_lists_these_routes_and_no_other():
    section = (
        (PROJECT / "docs" / "rules-integrations.md").read_text().split("## Routes to a model")[1].split("\n## ")[0]
    )
    rows = [line.strip("| ").split(" | ") for line in section.splitlines() if line.startswith("| ")][1:]

    columns = (GPT, OPEN_MODEL, CLAUDE, BEDROCK_CLAUDE, "LiteLLM", "fallback")
    listed = {
        (client, column) for client, *cells in rows for column, cell in zip(columns, cells, strict=True) if cell != "-"
    }

    assert listed == {
        (route.client, each) for route in ROUTES for each in (route.model, route.detail) if each in columns
    }
