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
from langchain_openai import ChatOpenAI

from engram_client import AsyncEngram, Engram
from engram_client.langchain_agents import EngramMiddleware
from tests.chat_apis.provider import BEDROCK_CLAUDE, CLAUDE, GPT, OPEN_MODEL, Provider
from tests.chat_apis.route_chat import SCRIPT, check_chat, play_chat
from tests.client.frameworks.routes import DIRECT_ROUTES, ROUTES, App, Route, connect_langchain, use_agents_sdk
from tests.client.habits import ADAPTERS, lose_node_between_steps
from tests.client.typescript.routes import ROUTES as TYPESCRIPT_ROUTES
from tests.server_process import PROJECT

# Of LiteLLM's own types, of LangChain's use of its router, and of the connections that frameworks keep for good.
pytestmark = pytest.mark.filterwarnings(
    "ignore:.*`ReadOnly` qualifier",
    "ignore:Pydantic serializer",
    "ignore::ResourceWarning",
    "ignore:Router.* is deprecated",
)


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
    async def talk(provider, chat, options):
        async with AsyncEngram(url) as client, AsyncExitStack() as resources:
            ask = route.build(App(route.model, provider, chat, client, options, resources))
            return [await ask(question) for question in SCRIPT]

    return play_chat(url, route.model, lambda *arguments: asyncio.run(talk(*arguments)))


@pytest.mark.parametrize("route", ROUTES, ids=lambda route: f"{route.client}, {route.model} {route.detail}".strip())
def test_a_chat_has_its_memory_tools_thinking_and_cache(route, node):
    direct = play(next(each for each in DIRECT_ROUTES if each.model == route.model), node.url)

    played = play(route, node.url)

    check_chat(played, direct, returns_thinking=route.returns_thinking)


@pytest.mark.parametrize(
    "route",
    [
        each
        for each in ROUTES
        if each.client in {adapter.name for adapter in ADAPTERS} and "fallback" not in each.detail
    ],
    ids=lambda route: f"{route.client}, {route.model} {route.detail}".strip(),
)
@pytest.mark.long
async def test_no_thinking_is_refused_when_the_node_goes_and_returns_within_a_run(route, node, engram):
    name = uuid4().hex
    questions = [f"Check shelf {number}." for number in range(4)]
    errors = []
    options = {"memory_tool": True, "today": True, "on_error": errors.append}

    with Provider({}) as provider, lose_node_between_steps(node.url, provider) as url, Engram(url) as relayed:
        async with AsyncEngram(url) as client, AsyncExitStack() as resources:
            ask = route.build(App(route.model, provider, relayed.user(name).session(name), client, options, resources))
            answers = [await ask(question) for question in questions]

    listed = [each.content for each in engram.session(name).messages(visible=True) if each.content != "Let me check."]
    assert provider.refusals == []
    assert len(errors) == 2
    assert listed == [text for turn in zip(questions, answers, strict=True) for text in turn]


def test_claude_behind_a_gateway_gets_no_field_of_openai(session):
    with Provider({}) as provider:
        model = ChatOpenAI(model=CLAUDE, base_url=f"{provider.url}/v1")
        sent = []
        record = wrap_model_call(lambda request, handler: sent.append(request.model_settings) or handler(request))

        create_agent(model, middleware=[EngramMiddleware(session, cache_markers=True), record]).invoke(
            {"messages": ["Hi"]}
        )

    assert sent == [{}]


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
        (route.client, each)
        for route in (*ROUTES, *TYPESCRIPT_ROUTES)
        for each in (route.model, route.detail)
        if each in columns
    }
