"""The table of tests/client/habits.py, with Python's frameworks."""

import asyncio
import gc
import os
from contextlib import AsyncExitStack, contextmanager
from dataclasses import replace

import pytest

pytest.importorskip("pydantic_ai", reason="pydantic-ai-slim is not installed: make frameworks")

import agents
import pydantic_ai
from langchain.agents import create_agent
from langchain.agents.middleware import wrap_model_call
from langchain_core.messages import AIMessage, HumanMessage
from langchain_openai import ChatOpenAI
from openai import AsyncOpenAI
from pydantic_ai.capabilities import AbstractCapability
from pydantic_ai.models.openai import OpenAIChatModel
from pydantic_ai.providers.openai import OpenAIProvider

from engram_client import AsyncEngram, Engram, EngramError
from engram_client.langchain_agents import EngramMiddleware
from engram_client.openai_agents import EngramSession
from engram_client.pydantic_ai import EngramCapability
from tests.client.habits import ADAPTERS, HABITS, open_app
from tests.client.random_chats import RandomChat

# Of the connections that frameworks keep for good.
pytestmark = pytest.mark.filterwarnings("ignore::ResourceWarning")


@pytest.fixture(scope="module", autouse=True)
def collect_clients():
    yield
    gc.collect()


def define_tool(turn):
    def fetch() -> str:
        """Fetch a page."""
        return turn.get("result", "")

    return fetch


async def run_langchain(turn, client, _openai, options):
    def convert(message):
        picture = message.get("picture") and {"type": "image_url", "image_url": {"url": message["picture"]}}
        content = [{"type": "text", "text": message["text"]}, picture] if picture else message["text"]
        return (HumanMessage if message["role"] == "user" else AIMessage)(content, id=message["id"])

    @wrap_model_call
    async def add_context(request, handler):
        *earlier, question = request.messages
        wrapped = question.model_copy(update={"content": f"{turn['context']}\nQuestion: {question.text}"})
        return await handler(request.override(messages=[*earlier, wrapped]))

    model = ChatOpenAI(model="m", base_url=turn["model"], api_key="none", default_headers={"Connection": "close"})
    memory = EngramMiddleware(client.user(turn["session"]).session(turn["session"]), **options)
    agent = create_agent(model, [define_tool(turn)], middleware=memory.around(*[add_context] * ("context" in turn)))
    return (await agent.ainvoke({"messages": list(map(convert, turn["messages"]))}))["messages"][-1].text


async def run_pydantic_ai(turn, client, openai, options):
    def list_content(message):
        return [message["text"], pydantic_ai.ImageUrl(message["picture"])] if message["picture"] else message["text"]

    def convert(message):
        if message["role"] == "user":
            return pydantic_ai.ModelRequest([pydantic_ai.UserPromptPart(list_content(message))])
        return pydantic_ai.ModelResponse([pydantic_ai.TextPart(message["text"])])

    class AddContext(AbstractCapability):
        async def prepare_model_request(self, ctx, request_context):
            *earlier, question = request_context.messages
            part = pydantic_ai.UserPromptPart(f"{turn['context']}\nQuestion: {ctx.prompt}")
            return replace(request_context, messages=[*earlier, replace(question, parts=[part])])

    memory = EngramCapability(client.user(turn["session"]).session(turn["session"]), **options)
    model = OpenAIChatModel("m", provider=OpenAIProvider(openai_client=openai))
    capabilities = [*[AddContext()] * ("context" in turn), memory]
    agent = pydantic_ai.Agent(model, tools=[define_tool(turn)], capabilities=capabilities)
    *history, question = turn["messages"]
    return (await agent.run(list_content(question), message_history=list(map(convert, history)))).output


async def run_agents_sdk(turn, client, openai, options):
    def convert(message):
        picture = message.get("picture") and {"type": "input_image", "image_url": message["picture"], "detail": "auto"}
        content = [{"type": "input_text", "text": message["text"]}, picture] if picture else message["text"]
        return {"role": message["role"], "content": content}

    model = agents.OpenAIChatCompletionsModel("m", openai)
    agent = agents.Agent("Shop", model=model, tools=[agents.function_tool(define_tool(turn))])
    context = [{"role": "developer", "content": turn["context"]}] if "context" in turn else []
    session = EngramSession(turn["session"], client, user_id=turn["session"])
    arguments = session.with_prompt(agents.RunConfig(tracing_disabled=True), **options)
    return (await agents.Runner.run(agent, [*context, *map(convert, turn["messages"])], **arguments)).final_output


RUNNERS = {"LangChain": run_langchain, "Pydantic AI": run_pydantic_ai, "OpenAI Agents SDK": run_agents_sdk}


class Program:
    """Keeps its clients from turn to turn, as a server does."""

    def __init__(self, *, redacts):
        self._redacts = redacts
        self.resources = AsyncExitStack()
        self._clients = {}

    async def take_turn(self, turn):
        told = []
        options = {"memory_tool": True, "today": True, "time_zone": turn.get("time_zone")}
        options["on_error"] = told.append if turn["goes_on"] else None
        try:
            async with (
                asyncio.timeout(turn.get("abort_s")),
                AsyncOpenAI(base_url=turn["model"], api_key="none") as openai,
            ):
                answer = await RUNNERS[turn["adapter"]](turn, await self._connect(turn), openai, options)
        except (EngramError, TimeoutError) as error:
            return {"error": repr(error), "told": len(told)}
        return {"answer": answer, "told": len(told)}

    async def _connect(self, turn):
        timeout_s = turn.get("timeout_s", 30)
        if timeout_s not in self._clients:
            self._clients[timeout_s] = (
                self.resources.enter_context(Engram(turn["node"], timeout_s=timeout_s, redact=self._redacts))
                if turn["adapter"] == "LangChain"
                else await self.resources.enter_async_context(
                    AsyncEngram(turn["node"], timeout_s=timeout_s, redact=self._redacts)
                )
            )
        return self._clients[timeout_s]


@contextmanager
def open_python_app(adapter, node, *, redacts=False):
    program = Program(redacts=redacts)
    with asyncio.Runner() as loop:
        try:
            with open_app(adapter, lambda turn: loop.run(program.take_turn(turn)), node.url) as app:
                yield app
        finally:
            loop.run(program.resources.aclose())


every_adapter = pytest.mark.parametrize("adapter", ADAPTERS, ids=lambda adapter: adapter.name)


@every_adapter
@pytest.mark.parametrize("habit", HABITS, ids=lambda habit: habit.__name__)
def test_an_adapter_follows_a_habit(habit, adapter, node):
    with open_python_app(adapter, node) as app:
        habit(app)


@pytest.mark.parametrize("seed", range(int(os.environ["CHATS"])) if "CHATS" in os.environ else (3, 18))
def test_a_random_chat_loses_nothing_and_revives_nothing(seed, node, engram):
    with open_python_app(ADAPTERS[0], node) as app:
        RandomChat(app, engram, seed).play(30)


@every_adapter
def test_a_run_does_not_go_on_past_the_clients_redaction(adapter, node):
    with open_python_app(adapter, node, redacts=True) as app:
        app.relay.set("down")
        app.say("Hello there.", "Good morning.")
        app.relay.set("up")
        app.say("My PIN is <private>1234</private>, so mind it.", "I will.")
        app.say("Thanks a lot.", "You are welcome.")
        app.relay.set("down")

        assert "UnavailableError" in app.find_failure("What was it?")
        assert app.find_sent("1234") == []
        assert len(app.stored) == len(app.texts)


@every_adapter
def test_a_picture_beyond_the_limit_of_a_message_reaches_the_model_and_blocks_nothing(adapter, node):
    picture = "data:image/png;base64," + "AAAA" * 600_000

    with open_python_app(adapter, node) as app:
        app.say("What plant is this?", "A fern.", picture=picture)
        assert picture in app.model.texts[-1]
        app.say("Thanks a lot.", "You are welcome.")

        assert "[file not stored" in app.stored[0]
        assert app.stored[1:] == app.texts[1:]


def test_an_on_error_that_would_never_run_is_refused(session):
    with pytest.raises(TypeError, match=r"on_error is .* it takes a function that is not async"):
        EngramMiddleware(session, on_error=asyncio.sleep)
