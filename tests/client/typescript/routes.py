"""The routes from a TypeScript app to a model. client-ts/test/frameworks/routes/ has a program for each client."""

from typing import NamedTuple

from tests.chat_apis.provider import BEDROCK_CLAUDE, CLAUDE, GPT, OPEN_MODEL

PROGRAMS = {
    "`openai` for JavaScript": "openai",
    "`@anthropic-ai/sdk`": "anthropic",
    "AI SDK": "ai_sdk",
    "OpenAI Agents SDK for JavaScript": "openai_agents",
    "LangChain.js": "langchain",
}
OPENAI, ANTHROPIC, AI_SDK, AGENTS_SDK, LANGCHAIN = PROGRAMS


class Route(NamedTuple):
    client: str
    model: str
    detail: str = ""
    returns_thinking: bool = True
    """Whether the framework sends this model's thinking back at all."""


DIRECT_ROUTES = {
    GPT: Route(OPENAI, GPT),
    OPEN_MODEL: Route(OPENAI, OPEN_MODEL),
    CLAUDE: Route(ANTHROPIC, CLAUDE),
    BEDROCK_CLAUDE: Route(ANTHROPIC, CLAUDE),
}

ROUTES = (
    *dict.fromkeys(DIRECT_ROUTES.values()),
    *(Route(AI_SDK, model, detail) for model in DIRECT_ROUTES for detail in ("", "streamed")),
    *(Route(AI_SDK, model, detail) for model in (GPT, CLAUDE) for detail in ("agent", "useChat")),
    *(Route(AGENTS_SDK, model, detail) for model in (GPT, OPEN_MODEL) for detail in ("", "streamed")),
    Route(AGENTS_SDK, CLAUDE),
    *(Route(LANGCHAIN, model, detail) for model in (GPT, CLAUDE) for detail in ("", "streamed", "fallback", "named")),
    Route(LANGCHAIN, OPEN_MODEL, returns_thinking=False),
)
