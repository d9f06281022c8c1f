"""The real clients of models run look-ups with `**chat.prompt(memory_tool=True)`. Texts are model-written."""

import json
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from itertools import pairwise, takewhile
from typing import Any, NamedTuple

import pytest

pytest.importorskip("ollama", reason="ollama is not installed: make frameworks")

from openai import OpenAI

from engram.recall.prompt.look_ups.definition import LOOK_UPS_MAX
from engram_client import MEMORY_TOOL, Engram, Session
from tests.chat_apis.rules import RefusedError, check_gemini, check_tools
from tests.chat_apis.sdks import Sdks
from tests.chat_apis.server import Json, ModelServer
from tests.client.frameworks.test_model_clients import (
    CLAUDE,
    GEMINI_REPLY,
    SCHEMA,
    SIGNATURE,
    TOOLS,
    litellm,
    mistral,
    ollama,
)
from tests.client.frameworks.working_model import ANSWER, SYSTEM, WorkingModel, measure_cache_reads

pytestmark = pytest.mark.filterwarnings("ignore:.*`ReadOnly` qualifier", "ignore:Pydantic serializer")

KAYAK = (MEMORY_TOOL, {"query": "kayak"})
TENT = (MEMORY_TOOL, {"exact": "tent"})
WEATHER = ("weather", {"city": "Oslo"})
FORECAST = "Sleet"
OWN_TOOLS = {
    "openai": TOOLS,
    "responses": [{"type": "function", "name": "weather", "parameters": SCHEMA, "strict": False}],
    "anthropic": [{"name": "weather", "input_schema": SCHEMA, "cache_control": {"type": "ephemeral"}}],
}


class LookingModel(WorkingModel):
    """Also speaks the APIs of Ollama and Gemini. It follows its plan for as long as it may call the memory tool."""

    def take_step(self, body: Json) -> tuple[int, list[tuple[str, str, str]]]:
        check_tools(body)
        if MEMORY_TOOL not in str(body.get("tools")) or body.get("tool_choice") in ("none", {"type": "none"}):
            self.plan.clear()
        return super().take_step(body)

    def complete(self, body: Json) -> Json:
        completion = super().complete(body)
        completion["choices"][0]["message"].pop("reasoning_content", None)  # OpenAI's own types have none
        return completion

    def answer_as_mistral(self, body: Json) -> Json:
        for message in body["messages"]:  # its client adds these, which OpenAI's rules refuse
            message.pop("prefix", None)
            for call in message.get("tool_calls", ()):
                del call["index"]
        return {**self.complete(body), "object": "chat.completion", "usage": {}}

    def complete_as_gemini(self, body: Json) -> Json:
        extra_content = {"google": {"thought_signature": SIGNATURE}}
        for message in takewhile(lambda each: each["role"] != "user", reversed(body["messages"])):
            if "tool_calls" in message and message["tool_calls"][0].get("extra_content") != extra_content:
                raise RefusedError("Function call is missing a thought_signature in functionCall parts.")
        completion = self.complete(body)
        if calls := completion["choices"][0]["message"].get("tool_calls"):
            calls[0]["extra_content"] = extra_content
        return completion

    def answer_as_ollama(self, body: Json) -> Json:
        _, step = self.take_step(body)
        calls = [{"function": {"name": name, "arguments": json.loads(fields)}} for _, name, fields in step]
        return {"message": {"role": "assistant", **({"tool_calls": calls} if calls else {"content": ANSWER})}}

    def answer_as_gemini(self, body: Json) -> Json:
        check_gemini(body, SIGNATURE)
        _, step = self.take_step(body)
        calls = [{"functionCall": {"name": name, "args": json.loads(fields)}} for _, name, fields in step]
        first, *others = calls or [{"text": ANSWER}]
        content = {"role": "model", "parts": [{**first, "thoughtSignature": SIGNATURE}, *others]}
        return {**GEMINI_REPLY, "candidates": [{"content": content, "finishReason": "STOP"}]}


class Reply(NamedTuple):
    messages: list[Any]
    results: list[tuple[str, Json]]
    """For each call, its tool and what the app would answer."""


def read_completion(completion: Any) -> Reply:
    message = completion.choices[0].message
    result = {"role": "tool", "content": FORECAST}
    calls = message.tool_calls or ()
    return Reply([message], [(call.function.name, {**result, "tool_call_id": call.id}) for call in calls])


def read_response(response: Any) -> Reply:
    result = {"type": "function_call_output", "output": FORECAST}
    calls = [item for item in response.output if item.type == "function_call"]
    return Reply(response.output, [(call.name, {**result, "call_id": call.call_id}) for call in calls])


def read_claude_message(message: Any) -> Reply:
    block = {"type": "tool_result", "content": FORECAST}
    calls = [each for each in message.content if each.type == "tool_use"]
    results = [(call.name, {"role": "user", "content": [{**block, "tool_use_id": call.id}]}) for call in calls]
    return Reply([message], results)


def read_ollama_response(response: Any) -> Reply:
    names = [call.function.name for call in response.message.tool_calls or ()]
    results = [(name, {"role": "tool", "tool_name": name, "content": FORECAST}) for name in names]
    return Reply([response.message], results)


class App(NamedTuple):
    """A chat, and the client of a model."""

    chat: Session
    api: str
    create: Callable[..., Any]
    read: Callable[[Any], Reply]

    def answer(self, *, has_own_tool: bool = False) -> str:
        """Run the manual's loop. Without guesses, only a look-up finds the user's other chats."""
        tools = OWN_TOOLS[self.api] if has_own_tool else ()
        self.chat.add("Is Friday a good day?")
        while True:
            prompt = self.chat.prompt(
                self.api, system=SYSTEM, memory_tool=True, tools=tools, recall="strict", profile=False
            )
            reply = self.read(self.create(**prompt))
            self.chat.add_all([*reply.messages, *(result for name, result in reply.results if name != MEMORY_TOOL)])
            if not reply.results:
                return self.chat.latest(1)[0].content


@pytest.fixture
def model(monkeypatch: pytest.MonkeyPatch) -> Iterator[LookingModel]:
    model = LookingModel()
    routes = {
        "/mistral/v1/chat/completions": model.answer_as_mistral,
        "/gemini/chat/completions": model.complete_as_gemini,
        "/completions": model.complete,
        "/responses": model.respond,
        "/messages": model.answer_as_claude,
        "/api/chat": model.answer_as_ollama,
        ":generateContent": model.answer_as_gemini,
    }
    with ModelServer(routes) as server:
        for name, value in server.environ.items():
            monkeypatch.setenv(name, value)
        model.url = server.url
        yield model


@pytest.fixture
def chat(engram: Engram, session_id: str) -> Session:
    user = engram.user(session_id)
    user.session(f"{session_id}-kayak").add("My kayak is called Otter.")
    user.session(f"{session_id}-tent").add("My tent is a Hilleberg.")
    return user.session(session_id)


@pytest.fixture(
    params=["openai", "responses", "anthropic", "gemini", "ollama", "mistral", "litellm-claude", "litellm-gemini"]
)
def app(request: pytest.FixtureRequest, chat: Session, model: LookingModel) -> Iterator[App]:
    complete = partial(litellm.completion, api_base=model.url, api_key="none")
    with ExitStack() as stack:
        match request.param:
            case "gemini":
                client = stack.enter_context(OpenAI(base_url=f"{model.url}/gemini"))
                yield App(chat, "openai", partial(client.chat.completions.create, model="m"), read_completion)
            case "ollama":
                client = stack.enter_context(ollama.Client(host=model.url))
                yield App(chat, "openai", partial(client.chat, model="m"), read_ollama_response)
            case "mistral":
                client = stack.enter_context(mistral.Mistral(api_key="none", server_url=f"{model.url}/mistral"))
                yield App(chat, "openai", partial(client.chat.complete, model="m"), read_completion)
            case "litellm-claude":
                points = [{"location": "message", "index": index} for index in (0, -2, -1)]
                create = partial(complete, model=CLAUDE, cache_control_injection_points=points)
                yield App(chat, "openai", create, read_completion)
            case "litellm-gemini":
                yield App(chat, "openai", partial(complete, model="gemini/gemini-3-pro-preview"), read_completion)
            case api:
                sdks = stack.enter_context(Sdks(model.url))
                readers = {"openai": read_completion, "responses": read_response, "anthropic": read_claude_message}
                yield App(chat, api, lambda **prompt: sdks.send(api, prompt), readers[api])


def list_findings(model: WorkingModel) -> list[list[str]]:
    """Return the results that each request has, in their order."""
    words = ("Otter", "Hilleberg", FORECAST)
    return [sorted((word for word in words if word in text), key=text.index) for text in model.texts]


def test_the_next_request_has_the_result_of_a_look_up(app: App, model: LookingModel) -> None:
    model.plan = [[KAYAK], [TENT]]

    answer = app.answer()

    assert answer == ANSWER
    assert list_findings(model) == [[], ["Otter"], ["Otter", "Hilleberg"]]
    assert "Otter" not in str(list(app.chat.messages()))


def test_look_ups_run_in_parallel_with_an_own_tool(app: App, model: LookingModel) -> None:
    model.plan = [[KAYAK, WEATHER, TENT]]

    app.answer(has_own_tool=True)

    [_, findings] = list_findings(model)
    assert len(findings) == 3
    if app.api == "openai":  # Ollama and Gemini pair results with calls by their order
        assert findings == ["Otter", FORECAST, "Hilleberg"]
    assert all("weather" in str(request["tools"]) for request in model.requests)


@pytest.mark.parametrize("has_own_tool", [False, True])
def test_the_limit_ends_the_loop_of_a_stubborn_model_for_one_turn(
    app: App, model: LookingModel, *, has_own_tool: bool
) -> None:
    model.plan = [[KAYAK]] * 3 * LOOK_UPS_MAX
    answer = app.answer(has_own_tool=has_own_tool)
    findings = list_findings(model)

    model.plan = [[TENT]]
    app.answer(has_own_tool=has_own_tool)

    assert answer == ANSWER
    assert LOOK_UPS_MAX < len(findings) <= LOOK_UPS_MAX + 2
    assert findings[-1] == ["Otter"]
    assert "Hilleberg" in model.texts[-1]


@pytest.mark.parametrize("app", ["responses", "anthropic", "litellm-claude"], indirect=True)
def test_signed_thinking_stays_across_look_ups(app: App, model: LookingModel) -> None:
    model.plan = [[KAYAK], [WEATHER, TENT], [KAYAK]]

    app.answer(has_own_tool=True)

    assert [text.count('"thought ') for text in model.texts] == [0, 1, 2, 3]


@pytest.mark.parametrize("app", ["anthropic", "litellm-claude"], indirect=True)
def test_claude_reads_earlier_results_from_its_cache(app: App, model: LookingModel) -> None:
    model.plan = [[KAYAK], [WEATHER, TENT], [KAYAK]]

    app.answer(has_own_tool=True)

    reads = measure_cache_reads(model.requests)
    assert all(later.startswith(earlier) for earlier, later in pairwise(reads))
    assert SYSTEM in reads[1]
    assert "Otter" in reads[2]
    assert "Hilleberg" in reads[3]
