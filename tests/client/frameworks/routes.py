"""The routes from an app to a model: each client and framework, written as the manual shows it."""

import json
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from functools import partial
from typing import Any, NamedTuple

import agents
import litellm
import pydantic_ai
from agents.extensions.models.litellm_model import LitellmModel
from anthropic import Anthropic, AnthropicBedrock
from langchain.agents import create_agent
from langchain.agents.middleware import ModelFallbackMiddleware
from langchain_anthropic import ChatAnthropic
from langchain_aws import ChatBedrockConverse
from langchain_aws.middleware import BedrockPromptCachingMiddleware
from langchain_litellm import ChatLiteLLM, ChatLiteLLMRouter
from langchain_openai import ChatOpenAI
from langgraph.checkpoint.memory import InMemorySaver
from openai import AsyncOpenAI, OpenAI
from pydantic_ai.models.anthropic import AnthropicModel
from pydantic_ai.models.bedrock import BedrockConverseModel
from pydantic_ai.models.fallback import FallbackModel
from pydantic_ai.models.openai import OpenAIChatModel, OpenAIResponsesModel
from pydantic_ai.providers.anthropic import AnthropicProvider
from pydantic_ai.providers.bedrock import BedrockProvider
from pydantic_ai.providers.litellm import LiteLLMProvider
from pydantic_ai.providers.openai import OpenAIProvider

from engram_client import MEMORY_TOOL, AsyncEngram, Session
from engram_client.langchain_agents import EngramMiddleware
from engram_client.openai_agents import EngramSession, with_memory_tool
from engram_client.pydantic_ai import EngramCapability
from tests.chat_apis.provider import BEDROCK_CLAUDE, BEDROCK_PROFILE, CLAUDE, GPT, OPEN_MODEL, Provider
from tests.chat_apis.route_chat import SYSTEM, track
from tests.chat_apis.server import ModelServer

SCHEMA = {"type": "object", "properties": {"order": {"type": "integer"}}, "required": ["order"]}
TRACK = {"name": "track", "description": "Say where an order is."}
CACHE_POINTS = [{"location": "message", "index": index} for index in (0, -2, -1)]

LITELLM_NAMES = {
    GPT: f"openai/responses/{GPT}",
    CLAUDE: f"anthropic/{CLAUDE}",
    BEDROCK_CLAUDE: f"bedrock/converse/{BEDROCK_CLAUDE}",
}

Ask = Callable[[str], Awaitable[str]]


class App(NamedTuple):
    """What a route connects."""

    model: str
    provider: Provider
    chat: Session
    client: AsyncEngram
    options: dict[str, Any]
    resources: AsyncExitStack

    @property
    def url(self) -> str:
        return self.provider.url


def loop_with_responses(app: App) -> Ask:
    openai = app.resources.enter_context(OpenAI(base_url=app.url))
    tools = [{"type": "function", **TRACK, "parameters": SCHEMA, "strict": False}]

    async def ask(question):
        app.chat.add(question)
        while True:
            prompt = app.chat.prompt("responses", system=SYSTEM, tools=tools, **app.options)
            response = openai.responses.create(model=app.model, **prompt)
            app.chat.add_all(response.output)
            calls = [item for item in response.output if item.type == "function_call"]
            if not calls:
                return response.output_text
            app.chat.add_all(
                {"type": "function_call_output", "call_id": call.call_id, "output": track(**json.loads(call.arguments))}
                for call in calls
                if call.name != MEMORY_TOOL
            )

    return ask


def loop_with_messages(app: App) -> Ask:
    claude = app.resources.enter_context((Anthropic if app.model == CLAUDE else AnthropicBedrock)(base_url=app.url))

    async def ask(question):
        app.chat.add(question)
        while True:
            prompt = app.chat.prompt(
                "anthropic", system=SYSTEM, tools=[{**TRACK, "input_schema": SCHEMA}], **app.options
            )
            reply = claude.messages.create(model=app.model, max_tokens=2000, thinking={"type": "adaptive"}, **prompt)
            app.chat.add_all([reply])
            if reply.stop_reason != "tool_use":
                return reply.content[-1].text
            calls = [block for block in reply.content if block.type == "tool_use" and block.name != MEMORY_TOOL]
            if results := [
                {"type": "tool_result", "tool_use_id": call.id, "content": track(**call.input)} for call in calls
            ]:
                app.chat.add_all([{"role": "user", "content": results}])

    return ask


def loop_with_completions(app: App, complete: Callable[..., Any]) -> Ask:
    tools = [{"type": "function", "function": {**TRACK, "parameters": SCHEMA}}]

    async def ask(question):
        app.chat.add(question)
        while True:
            reply = complete(**app.chat.prompt(system=SYSTEM, tools=tools, **app.options)).choices[0].message
            app.chat.add_all([reply])
            if not reply.tool_calls:
                return reply.content
            app.chat.add_all(
                {"role": "tool", "tool_call_id": call.id, "content": track(**json.loads(call.function.arguments))}
                for call in reply.tool_calls
                if call.function.name != MEMORY_TOOL
            )

    return ask


def use_openai(app: App) -> Ask:
    if app.model == GPT:
        return loop_with_responses(app)
    openai = app.resources.enter_context(OpenAI(base_url=app.url))
    return loop_with_completions(app, partial(openai.chat.completions.create, model=app.model))


def connect_litellm(app: App) -> Callable[..., Any]:
    caching = {} if app.model == GPT else {"cache_control_injection_points": CACHE_POINTS}
    return partial(
        litellm.completion, model=LITELLM_NAMES[app.model], api_base=app.url, reasoning_effort="low", **caching
    )


def use_litellm(app: App, *, falls_back: bool = False) -> Ask:
    complete = connect_litellm(app)
    if falls_back:
        fallback = {"model": LITELLM_NAMES[app.model], "api_base": app.url}
        complete = partial(complete, api_base=app.provider.down_url, fallbacks=[fallback])
    return loop_with_completions(app, complete)


def use_agents_sdk(app: App, *, falls_back: bool = False, is_streamed: bool = False, has_points: bool = True) -> Ask:
    settings = agents.ModelSettings(reasoning={"effort": "low"})
    if app.model in {GPT, OPEN_MODEL}:
        kind = agents.OpenAIResponsesModel if app.model == GPT else agents.OpenAIChatCompletionsModel
        model = kind(app.model, AsyncOpenAI(base_url=app.url))
    else:
        model = LitellmModel(LITELLM_NAMES[app.model], app.provider.down_url if falls_back else app.url)
        settings.extra_args = {"cache_control_injection_points": CACHE_POINTS} if has_points else {}
    if falls_back:
        settings.extra_args["fallbacks"] = [{"model": model.model, "base_url": app.url}]
    tools = with_memory_tool([agents.function_tool(track, strict_mode=app.model != OPEN_MODEL)])
    agent = agents.Agent("Shop", instructions=SYSTEM, model=model, model_settings=settings, tools=tools)
    session = EngramSession(app.chat.session_id, app.client, user_id=app.chat.session_id)

    async def ask(question):
        if not is_streamed:
            return (await agents.Runner.run(agent, question, **session.with_prompt(**app.options))).final_output
        result = agents.Runner.run_streamed(agent, question, **session.with_prompt(**app.options))
        async for _ in result.stream_events():
            pass
        return result.final_output

    return ask


def connect_langchain(name: str, url: str) -> Any:
    if name == BEDROCK_CLAUDE:
        return ChatBedrockConverse(model=name, base_url=url)
    if name == CLAUDE:
        return ChatAnthropic(model=name, base_url=url, max_tokens=2000)
    return ChatOpenAI(model=name, base_url=f"{url}/v1", use_responses_api=name == GPT)


def use_langchain(
    app: App,
    *,
    has_own_caching: bool = False,
    failing: str | None = None,
    through_litellm: bool = False,
    alias: str = "",
) -> Ask:
    model = connect_langchain(app.model, app.url)
    if through_litellm:
        model = ChatLiteLLM(model=LITELLM_NAMES[app.model], api_base=app.url, model_kwargs={"reasoning_effort": "low"})
    if alias:
        deployment = {"model": LITELLM_NAMES[app.model], "api_base": app.url, "reasoning_effort": "low"}
        model = ChatLiteLLMRouter(router=litellm.Router([{"model_name": alias, "litellm_params": deployment}]))
    others = [BedrockPromptCachingMiddleware(ttl="1h")] if has_own_caching else []
    if failing:
        others.append(ModelFallbackMiddleware(model))
        model = connect_langchain(failing, app.provider.down_url)
    middleware = EngramMiddleware(app.chat, **app.options).around(*others)
    agent = create_agent(model, [track], system_prompt=SYSTEM, middleware=middleware, checkpointer=InMemorySaver())

    async def ask(question):
        return agent.invoke({"messages": [question]}, {"configurable": {"thread_id": "1"}})["messages"][-1].text

    return ask


def connect_pydantic_ai(name: str, url: str) -> Any:
    if name == BEDROCK_CLAUDE:
        return BedrockConverseModel(name, provider=BedrockProvider(base_url=url))
    if name == CLAUDE:
        return AnthropicModel(name, provider=AnthropicProvider(base_url=url))
    kind = OpenAIResponsesModel if name == GPT else OpenAIChatModel
    return kind(name, provider=OpenAIProvider(base_url=f"{url}/v1"))


def use_pydantic_ai(
    app: App, *, failing: str | None = None, through_litellm: bool = False, has_profile: bool = False
) -> Ask:
    model = connect_pydantic_ai(app.model, app.url)
    if has_profile:
        model = BedrockConverseModel(BEDROCK_PROFILE, provider=BedrockProvider(base_url=app.url), profile=model.profile)
    if through_litellm:  # it knows LiteLLM only as a gateway, whose configuration has the cache's points
        complete = connect_litellm(app)
        gateway = app.resources.enter_context(ModelServer({"": lambda body: complete(**body).model_dump()}))
        model = OpenAIChatModel(LITELLM_NAMES[app.model], provider=LiteLLMProvider(api_base=gateway.url))
    if failing:
        model = FallbackModel(connect_pydantic_ai(failing, app.provider.down_url), model)
    memory = EngramCapability(app.client.session(app.chat.session_id, user_id=app.chat.session_id), **app.options)
    agent = pydantic_ai.Agent(model, instructions=SYSTEM, tools=[track], capabilities=[memory])

    async def ask(question):
        return (await agent.run(question)).output

    return ask


class Route(NamedTuple):
    client: str
    model: str
    build: Callable[[App], Ask]
    detail: str = ""
    returns_thinking: bool = True
    """Whether the framework sends this model's thinking back at all."""


DIRECT_ROUTES = (
    Route("OpenAI's client", GPT, use_openai),
    Route("OpenAI's client", OPEN_MODEL, use_openai),
    Route("Anthropic's client", CLAUDE, loop_with_messages),
    Route("Anthropic's client", BEDROCK_CLAUDE, loop_with_messages),
)

ROUTES = (
    *DIRECT_ROUTES,
    Route("LiteLLM", GPT, use_litellm),
    Route("LiteLLM", CLAUDE, use_litellm),
    Route("LiteLLM", BEDROCK_CLAUDE, use_litellm),
    Route("LiteLLM", CLAUDE, partial(use_litellm, falls_back=True), "fallback"),
    Route("OpenAI Agents SDK", GPT, use_agents_sdk),
    Route("OpenAI Agents SDK", OPEN_MODEL, use_agents_sdk),
    Route("OpenAI Agents SDK", CLAUDE, use_agents_sdk, "LiteLLM"),
    Route("OpenAI Agents SDK", CLAUDE, partial(use_agents_sdk, is_streamed=True), "LiteLLM, streamed"),
    Route("OpenAI Agents SDK", BEDROCK_CLAUDE, use_agents_sdk, "LiteLLM"),
    Route("OpenAI Agents SDK", CLAUDE, partial(use_agents_sdk, falls_back=True), "fallback"),
    Route("LangChain", GPT, use_langchain),
    Route("LangChain", OPEN_MODEL, use_langchain, returns_thinking=False),
    Route("LangChain", CLAUDE, use_langchain),
    Route("LangChain", BEDROCK_CLAUDE, use_langchain),
    Route("LangChain", BEDROCK_CLAUDE, partial(use_langchain, has_own_caching=True), "with its own caching"),
    Route("LangChain", CLAUDE, partial(use_langchain, through_litellm=True), "LiteLLM"),
    Route("LangChain", CLAUDE, partial(use_langchain, alias=CLAUDE), "LiteLLM's router"),
    Route("LangChain", CLAUDE, partial(use_langchain, alias="smart"), "LiteLLM's router, by an alias"),
    Route("LangChain", BEDROCK_CLAUDE, partial(use_langchain, failing=CLAUDE), "fallback"),
    Route("LangChain", GPT, partial(use_langchain, failing=CLAUDE), "fallback"),
    Route("Pydantic AI", GPT, use_pydantic_ai),
    Route("Pydantic AI", OPEN_MODEL, use_pydantic_ai),
    Route("Pydantic AI", CLAUDE, use_pydantic_ai),
    Route("Pydantic AI", BEDROCK_CLAUDE, use_pydantic_ai),
    Route("Pydantic AI", BEDROCK_CLAUDE, partial(use_pydantic_ai, has_profile=True), "behind a profile"),
    Route("Pydantic AI", CLAUDE, partial(use_pydantic_ai, through_litellm=True), "LiteLLM", returns_thinking=False),
    Route("Pydantic AI", CLAUDE, partial(use_pydantic_ai, failing=GPT), "fallback"),
    Route("Pydantic AI", OPEN_MODEL, partial(use_pydantic_ai, failing=CLAUDE), "fallback"),
)
