"""The real clients of models send the same request through engram as from a plain list. Texts are model-written."""

import json
from collections.abc import Callable, Iterator
from itertools import pairwise
from typing import Any

import pytest
from anthropic import Anthropic
from openai import OpenAI

from engram_client import Engram, User
from tests.chat_apis.plain_list import strip_additions
from tests.chat_apis.rules import drop_cache_markers
from tests.chat_apis.server import ROUTES, ModelServer

litellm = pytest.importorskip("litellm", reason="litellm is not installed: make frameworks")
mistral = pytest.importorskip("mistralai.client", reason="mistralai is not installed: make frameworks")
ollama = pytest.importorskip("ollama", reason="ollama is not installed: make frameworks")

pytestmark = pytest.mark.filterwarnings(
    "ignore:.*`ReadOnly` qualifier", "ignore:Pydantic serializer"
)  # of LiteLLM's own types

CLAUDE = "anthropic/claude-sonnet-4-5"
QUESTION = {"role": "user", "content": "Is it warmer in Oslo or in Rome?"}
CITIES = {"aB3dE6gH1": {"city": "Oslo"}, "aB3dE6gH2": {"city": "Rome"}}
"""The arguments of two calls, by their ids."""
DEGREES = ("14", "30")
SCHEMA = {"type": "object", "properties": {"city": {"type": "string"}}}
TOOLS = [{"type": "function", "function": {"name": "weather", "parameters": SCHEMA}}]
CALLS = [
    {"id": key, "type": "function", "function": {"name": "weather", "arguments": json.dumps(city)}}
    for key, city in CITIES.items()
]
SIGNATURE = "c2Vh" * 200
THINKING = {"type": "thinking", "thinking": "I need both cities.", "signature": SIGNATURE}
USES = [{"type": "tool_use", "id": key, "name": "weather", "input": city} for key, city in CITIES.items()]
SEARCH = {"type": "server_tool_use", "id": "srvtoolu_1", "name": "web_search", "input": {"query": "Oslo"}}
FOUND = {"type": "web_search_tool_result", "tool_use_id": "srvtoolu_1", "content": []}
TEXT = {"type": "text", "text": "I will look."}


class ScriptedServer(ModelServer):
    """Keeps each request, and responds with `reply`; without one, as Anthropic's API would."""

    def __init__(self) -> None:
        super().__init__({"": self.respond})
        self.requests: list[dict] = []
        self.reply: dict | None = None

    def respond(self, body: dict) -> dict:
        self.requests.append(body)
        return self.reply or ROUTES["/v1/messages"](body)


@pytest.fixture
def server(monkeypatch: pytest.MonkeyPatch) -> Iterator[ScriptedServer]:
    with ScriptedServer() as scripted:
        for name, value in scripted.environ.items():
            monkeypatch.setenv(name, value)
        yield scripted


@pytest.fixture
def user(engram: Engram, session_id: str) -> User:
    user = engram.user(session_id)
    user.pin("The user lives in Graz.")
    return user


def build_completion(**fields: Any) -> dict:
    choice = {
        "index": 0,
        "finish_reason": "tool_calls",
        "message": {"role": "assistant", "tool_calls": CALLS, **fields},
    }
    usage = {"prompt_tokens": 9, "completion_tokens": 9, "total_tokens": 18}
    return {"id": "c", "object": "chat.completion", "created": 1, "model": "m", "choices": [choice], "usage": usage}


def build_claude_reply(stop_reason: str, *blocks: dict) -> dict:
    fields = {"id": "msg_1", "type": "message", "model": "m", "usage": {"input_tokens": 9, "output_tokens": 9}}
    return {**fields, "role": "assistant", "content": blocks, "stop_reason": stop_reason}


def run_tools(completion: Any) -> list[Any]:
    """Return the reply of a completion, and the results of its calls."""
    reply = completion.choices[0].message
    pairs = zip(reply.tool_calls or (), DEGREES, strict=False)
    return [reply, *({"role": "tool", "tool_call_id": call.id, "content": text} for call, text in pairs)]


def check_both_ways(
    user: User, server: ScriptedServer, step: Callable[..., list[Any]], api: str = "openai", question: Any = QUESTION
) -> None:
    """Compare the second requests of a turn. `step` calls the model, and returns what an app then appends."""
    user.add_all([question])
    added = step(**user.prompt(api))
    user.add_all(added)

    step(**user.prompt(api))
    step(**{"input" if api == "responses" else "messages": [question, *added]})

    first, through_engram, plain = map(strip_additions, server.requests)
    assert "Graz" in str(server.requests[1])
    assert through_engram == plain
    assert plain != first


def test_openai_chat_completions(user: User, server: ScriptedServer) -> None:
    server.reply = build_completion(content=None, extra_content={"google": {"thought_signature": SIGNATURE}})

    with OpenAI() as client:
        check_both_ways(user, server, lambda **prompt: run_tools(client.chat.completions.create(model="m", **prompt)))


def test_openai_responses(user: User, server: ScriptedServer) -> None:
    done = {"call_id": None, "execution": "server", "status": "completed"}
    output = [
        {"type": "reasoning", "id": "rs_1", "summary": [], "encrypted_content": SIGNATURE},
        {"type": "tool_search_call", "id": "tsc_1", "arguments": {"paths": ["weather"]}, **done},
        {"type": "tool_search_output", "id": "tso_1", "tools": [], **done},
        *(
            {"type": "function_call", "id": f"fc_{each['id']}", "call_id": each["id"], **each["function"]}
            for each in CALLS
        ),
    ]
    server.reply = {"id": "resp_1", "object": "response", "output": output}
    results = [{"type": "function_call_output", "call_id": key, "output": "14"} for key in CITIES]

    def step(**prompt: Any) -> list[Any]:
        return [*client.responses.create(model="m", **prompt).output, *results]

    with OpenAI() as client:
        check_both_ways(user, server, step, "responses")


def test_anthropic(user: User, server: ScriptedServer) -> None:
    fallback = {"type": "fallback", "from": {"model": "a"}, "to": {"model": "b"}, "trigger": {"type": "refusal"}}
    server.reply = build_claude_reply("tool_use", fallback, THINKING, SEARCH, FOUND, TEXT, *USES)
    results = [{"type": "tool_result", "tool_use_id": key, "content": "14"} for key in CITIES]

    def step(**prompt: Any) -> list[Any]:
        reply = client.beta.messages.create(model="m", max_tokens=500, **prompt)
        return [{"role": "assistant", "content": reply.content}, {"role": "user", "content": results}]

    with Anthropic() as client:
        check_both_ways(user, server, step, "anthropic")
    assert "from_" not in str(user.session().latest(2))


def test_mistral(user: User, server: ScriptedServer) -> None:
    server.reply = build_completion(content=[{"type": "thinking", "thinking": [TEXT]}], prefix=False)
    parts = [mistral.models.TextChunk(text="Is this right?"), mistral.models.DocumentURLChunk(document_url="a.pdf")]

    def step(**prompt: Any) -> list[Any]:
        return run_tools(client.chat.complete(model="m", tools=TOOLS, **prompt))

    with mistral.Mistral(api_key="none", server_url=server.url) as client:
        check_both_ways(user, server, step, question=mistral.models.UserMessage(content=parts))


def test_ollama(user: User, server: ScriptedServer) -> None:
    calls = [{"function": {"name": "weather", "arguments": city}} for city in CITIES.values()]
    server.reply = {"message": {"role": "assistant", "content": "", "thinking": "I need both.", "tool_calls": calls}}
    results = [{"role": "tool", "tool_name": "weather", "content": text} for text in ("14", "")]

    def step(**prompt: Any) -> list[Any]:
        return [client.chat(model="m", tools=TOOLS, **prompt).message, *results]

    with ollama.Client(host=server.url) as client:
        check_both_ways(user, server, step, question={**QUESTION, "images": [b"\x89PNG\r\n\x1a\n" * 100]})


GEMINI_PARTS = [
    {"functionCall": {"name": "weather", "args": {"city": "Oslo"}}, "thoughtSignature": SIGNATURE},
    {"functionCall": {"name": "weather", "args": {"city": "Rome"}}},
]
GEMINI_REPLY = {
    "candidates": [{"content": {"role": "model", "parts": GEMINI_PARTS}, "finishReason": "STOP"}],
    "usageMetadata": {"promptTokenCount": 9, "candidatesTokenCount": 9, "totalTokenCount": 18},
}


@pytest.mark.parametrize(
    ("model", "reply"),
    [
        pytest.param(CLAUDE, build_claude_reply("tool_use", THINKING, TEXT, *USES), id="thinking"),
        pytest.param(CLAUDE, build_claude_reply("tool_use", THINKING, SEARCH, FOUND, *USES), id="search"),
        pytest.param(CLAUDE, build_claude_reply("pause_turn", TEXT, SEARCH), id="pause"),
        pytest.param(CLAUDE, build_claude_reply("pause_turn", SEARCH), id="silent pause"),
        pytest.param("gemini/gemini-3-pro-preview", GEMINI_REPLY, id="gemini"),
    ],
)
def test_litellm(user: User, server: ScriptedServer, model: str, reply: dict) -> None:
    server.reply = reply

    def step(**prompt: Any) -> list[Any]:
        return run_tools(litellm.completion(model=model, api_base=server.url, api_key="none", tools=TOOLS, **prompt))

    check_both_ways(user, server, step)


def list_marked_prefixes(request: dict) -> list[list[dict]]:
    """Return the beginnings of a request that Claude's API caches."""
    blocks = [*request["system"], *(block for message in request["messages"] for block in message["content"])]
    return [drop_cache_markers(blocks[:end]) for end, block in enumerate(blocks, 1) if "cache_control" in block]


@pytest.mark.parametrize("has_tools", [False, True])
def test_claude_behind_litellm_reads_what_the_request_before_has_cached(
    user: User, server: ScriptedServer, *, has_tools: bool
) -> None:
    def ask() -> list[list[dict]]:
        if has_tools:  # LiteLLM would put engram's marker inside a result's content, which the API refuses
            points = [{"location": "message", "index": index} for index in (0, -2, -1)]
            prompt = user.prompt(system="Answer briefly.")
            litellm.completion(
                model=CLAUDE, api_base=server.url, tools=TOOLS, cache_control_injection_points=points, **prompt
            )
        else:
            prompt = user.prompt(system="Answer briefly.", cache_markers=True)
            litellm.completion(model=CLAUDE, api_base=server.url, messages=prompt["messages"])
        return list_marked_prefixes(server.requests[-1])

    turns = []
    for number in range(5):
        stale = {"role": "assistant", "content": "Fine.", "reasoning_content": "Hm.", "thinking_blocks": [THINKING]}
        user.add_all([*[stale] * bool(number), ("user", f"And on day {number}?")])
        turns.append(ask())
    steps = []
    for call in CALLS if has_tools else ():
        user.add_all([{"role": "assistant", "tool_calls": [call]}])
        user.add_all([{"role": "tool", "tool_call_id": call["id"], "content": "14"}])
        steps.append(ask())

    assert "prompt_cache" not in str(server.requests)
    # The API also finds a cached beginning that ends a few blocks before a marker.
    for earlier, later in pairwise(turns):
        read = max(len(prefix) for prefix in earlier if later[-1][: len(prefix)] == prefix)
        assert len(later[-1]) - read <= 3
    assert "And on day 3?" in str(turns[-1][-1])
    for earlier, later in pairwise([turns[-1], *steps]):
        assert later[-1][: len(earlier[-1])] == earlier[-1]
        assert later[-1][-1]["type"] == "tool_result"
