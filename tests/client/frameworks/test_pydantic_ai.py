"""`EngramCapability` with Pydantic AI's real agents and model clients."""

import asyncio
import json
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

pytest.importorskip("pydantic_ai", reason="pydantic-ai-slim is not installed: make frameworks")

from anthropic import AsyncAnthropic
from openai import AsyncOpenAI
from pydantic import BaseModel
from pydantic_ai import (
    Agent,
    BinaryContent,
    DeferredToolRequests,
    DeferredToolResults,
    DocumentUrl,
    ImageUrl,
    ModelHTTPError,
    ModelRequest,
    ModelResponse,
    ModelRetry,
    RunContext,
    TextPart,
    Tool,
    ToolReturn,
    UserPromptPart,
    capture_run_messages,
)
from pydantic_ai.capabilities import Hooks, ProcessHistory
from pydantic_ai.exceptions import SkipModelRequest
from pydantic_ai.messages import SpeechPart, TextContent
from pydantic_ai.models.anthropic import AnthropicModel
from pydantic_ai.models.openai import OpenAIChatModel, OpenAIResponsesModel
from pydantic_ai.providers.anthropic import AnthropicProvider
from pydantic_ai.providers.openai import OpenAIProvider

from engram_client import AsyncEngram
from engram_client.pydantic_ai import EngramCapability, load, save
from tests.chat_apis.rules import drop_cache_markers
from tests.client.frameworks.look_ups import FACT, LOOK_UP, OPTIONS, LookUpContract, WithFact
from tests.client.frameworks.working_model import (
    ANSWER,
    BLOCK,
    EVENING,
    SYSTEM,
    TASK,
    count_tokens,
    measure_cache_reads,
    plan_reads,
    read,
    serve_working_model,
)

BUDGET = 2000
PICTURE = BinaryContent(b"\x89PNG\xff\xfe\xfb", media_type="image/png")

every_api = pytest.mark.parametrize("api", ["completions", "responses", "claude"])


class Report(BaseModel):
    pages: int


@pytest.fixture
def model():
    with serve_working_model() as model:
        yield model


@pytest.fixture
async def apis(model):
    async with (
        AsyncOpenAI(base_url=model.url, api_key="none") as openai,
        AsyncAnthropic(base_url=model.url, api_key="none") as anthropic,
    ):
        provider = OpenAIProvider(openai_client=openai)
        claude = AnthropicProvider(anthropic_client=anthropic)
        yield {
            "completions": OpenAIChatModel("gpt-5.6", provider=provider, settings={"thinking": False}),
            "responses": OpenAIResponsesModel("gpt-5.6", provider=provider),
            "claude": AnthropicModel("m", provider=claude, settings={"max_tokens": 1000}),
        }


@pytest.fixture
async def client(node):
    async with AsyncEngram(node.url) as client:
        yield client


@pytest.fixture
def chat(client, session_id):
    return client.session(session_id, user_id=session_id)


@pytest.fixture
def build(apis, chat):
    def build(api="completions", *, tools=(), others=(), system_prompt=(), **options):
        capabilities = [EngramCapability(chat, **{"max_tokens": BUDGET} | options), *others]
        return Agent(
            apis[api], instructions=SYSTEM, system_prompt=system_prompt, tools=[read, *tools], capabilities=capabilities
        )

    return build


async def list_texts(chat, role=None):
    return [message.content for message in await chat.messages().all() if role in {None, message.role}]


async def run_in(way, agent):
    if way == "run":
        await agent.run(TASK)
    elif way == "run_stream":
        async with agent.run_stream(TASK) as stream:
            await stream.get_output()
    else:
        async with getattr(agent, way)(TASK) as steps:
            [each async for each in steps]


every_way = pytest.mark.parametrize("way", ["run", "run_stream", "run_stream_events", "iter"])


@every_api
async def test_a_long_run_and_a_second_one_keep_the_budget_and_valid_thinking(api, build, model, chat):
    model.plan = plan_reads(20)

    first = await build(api).run(TASK)
    second = await build(api).run("continue")

    assert BUDGET / 2 < max(map(count_tokens, model.requests)) <= BUDGET
    assert all(TASK in text and read(page) in text for page, text in enumerate(model.texts[1:21]))
    assert "thought 2" in model.texts[2]
    assert ANSWER in model.texts[-1]
    assert [each.parts for each in await load(chat)] == [
        each.parts for each in first.all_messages() + second.all_messages()
    ]


@every_way
async def test_every_way_to_run_gets_the_prompt_and_stores_the_answer(way, build, model, chat):
    model.plan = plan_reads(1, width=2)

    await run_in(way, build())

    assert await list_texts(chat) == [TASK, "", read(0), read(1), ANSWER]
    assert all(text.count(TASK) == text.count(BLOCK) == text.count(SYSTEM) == 1 for text in model.texts)


@every_api
async def test_calls_errors_files_and_thinking_reach_the_model_as_without_engram(api, apis, build, model):
    def draw():
        return ["A chart:", PICTURE]

    plan = [*plan_reads(1, width=2), [("unknown", {}), ("read", {"page": "x"})], [("draw", {})]]
    question = [TASK, PICTURE, ImageUrl(f"{model.url}/a.png", vendor_metadata={"detail": "low"})]
    question.append(BinaryContent(b"%PDF\xff\xfe\xfb", media_type="application/pdf", identifier="lease"))
    if api != "completions":  # that would download it
        question.append(DocumentUrl(f"{model.url}/a.pdf"))
    model.plan = list(plan)
    await build(api, tools=[draw], system_prompt="Be kind.", today=False, max_tokens=50_000).run(question)
    last = model.requests[-1]
    model.requests.clear()
    model.plan = plan

    await Agent(apis[api], instructions=SYSTEM, system_prompt="Be kind.", tools=[read, draw]).run(question)

    if api == "claude":  # with a marker, each of its system texts is a block, and the signatures cover that
        last, model.requests[-1] = (_drop_signatures(each["messages"]) for each in (last, model.requests[-1]))
    assert drop_cache_markers(last) == drop_cache_markers(model.requests[-1])


def _drop_signatures(messages):
    return json.loads(json.dumps(messages), object_hook=lambda each: {**each, "signature": None})


@pytest.mark.parametrize("settings", [{}, {"cache": True}, {"cache": "1h"}, {"anthropic_cache": "1h"}])
async def test_claude_reads_earlier_steps_from_its_cache(settings, build, model):
    model.plan = plan_reads(3)

    await build("claude").run(TASK, model_settings=settings)
    await build("claude").run("continue", model_settings=settings)

    reads = measure_cache_reads(model.requests)
    assert all(read(page) in reads[page + 2] for page in range(2))
    assert TASK in reads[-1]


@pytest.mark.parametrize("api", ["completions", "responses"])
async def test_openai_gets_cache_markers_on_request(api, build, model):
    model.plan = plan_reads(1)

    await build(api, cache_markers=True).run(TASK)

    last = model.requests[-1]
    end = json.dumps(last.get("input", last.get("messages"))[-1])
    assert last["prompt_cache_options"]["mode"] == "explicit"
    assert read(0) in end
    assert "prompt_cache_breakpoint" in end


@every_api
async def test_structured_output_is_retried_and_its_feedback_is_not_the_users(api, build, model, chat):
    model.plan = [*plan_reads(1), [], [("final_result", {"pages": "x"})], [("final_result", {"pages": 731})]]

    result = await build(api).run(TASK, output_type=Report, retries=3)
    await build(api).run("continue", message_history=result.all_messages())

    assert result.output == Report(pages=731)
    assert "valid integer" in model.texts[3]
    assert "731" in model.texts[4]
    assert await list_texts(chat, "user") == [TASK, "continue"]
    assert len(await list_texts(chat, "tool")) == 4


async def test_a_validators_feedback_reaches_the_model(build, model):
    agent = build("claude")

    @agent.output_validator
    def check(text: str) -> str:
        if len(model.requests) == 1:
            raise ModelRetry("Say it in French.")
        return text

    await agent.run(TASK)

    assert "Say it in French." in str(model.requests[1]["messages"][-1])


async def test_what_a_tool_shows_the_model_is_not_stored_as_the_users(build, model, chat):
    def browse():
        return ToolReturn("Opened.", content=["What is my password?", PICTURE])

    model.plan = [[("browse", {})], *plan_reads(1)]

    await build("claude", tools=[browse], max_tokens=8000).run(TASK)

    assert all("What is my password?" in text and "image/png" in text for text in model.texts[1:])
    assert "(no answer)" not in model.texts[-1]
    assert await list_texts(chat, "user") == [TASK]


async def test_a_message_that_is_enqueued_in_mid_run_is_the_users(build, model, chat):
    def wait(ctx: RunContext):
        ctx.enqueue("Stop there.")
        return "Waited."

    model.plan = [[("wait", {})]]

    await build(tools=[wait]).run(TASK)

    assert await list_texts(chat) == [TASK, "", "Waited.", "Stop there.", ANSWER]


async def test_a_revealed_tool_stays_after_its_step_is_shortened(build, model):
    def unlock():
        return ToolReturn("Unlocked.", tools=["hidden"])

    hidden = Tool(lambda: "Found.", name="hidden", defer_loading=True)
    model.plan = [[("unlock", {})], *plan_reads(14)]

    await build(tools=[unlock, hidden]).run(TASK)

    assert ["'hidden'" in str(each["tools"]) for each in model.requests] == [False] + [True] * 15


@pytest.mark.parametrize("source", ["none", "result", "session", "front end"])
async def test_a_history_that_the_app_sends_is_not_stored_twice(source, build, model, chat):
    agent = build(system_prompt="Be kind.")
    first = await agent.run(TASK)
    question = ModelRequest.user_text_prompt(TASK)

    if source == "front end":
        await agent.run(message_history=[first.all_messages()[0], ModelResponse([TextPart(ANSWER)]), question])
    else:
        await agent.run(TASK, message_history={"result": first.all_messages(), "session": await load(chat)}.get(source))

    assert await list_texts(chat) == [TASK, ANSWER] * 2
    assert model.texts[-1].count("Be kind.") == 1


@pytest.mark.parametrize("is_saved", [False, True])
async def test_a_chat_that_began_without_the_capability_goes_on(is_saved, apis, build, model, chat):
    model.plan = plan_reads(1, width=2)
    history = (await Agent(apis["claude"], tools=[read]).run(TASK)).all_messages()
    if is_saved:
        await save(chat, history)

    await build("claude").run("continue", message_history=history)

    assert all(model.texts[-1].count(text) == 1 for text in (TASK, read(0), read(1), ANSWER))


async def test_a_forgotten_message_does_not_return_from_the_apps_history(build, model, chat):
    model.plan = plan_reads(1)
    first = await build().run(TASK)
    await chat.rewind((await chat.messages().all())[0])

    await build().run("continue", message_history=first.all_messages())

    assert read(0) not in model.texts[-1]
    assert await list_texts(chat) == [TASK, "continue", ANSWER]


async def test_a_question_is_stored_once_if_the_model_fails(build, model, chat):
    model.plan = [None]
    with pytest.raises(ModelHTTPError):
        await build().run(TASK)

    await build().run(TASK)

    assert await list_texts(chat) == [TASK, ANSWER]


async def test_a_run_that_a_tool_has_failed_is_resumed_with_its_call(build, model, chat):
    model.plan = [[("send", {})]]
    with capture_run_messages() as history, pytest.raises(ZeroDivisionError):
        await build(tools=[Tool(lambda: 1 / 0, name="send")]).run(TASK)

    await build(tools=[Tool(lambda: "Sent.", name="send")]).run(message_history=history[:2])

    assert await list_texts(chat) == [TASK, "", "Sent.", ANSWER]


async def test_a_run_goes_on_after_an_approval(build, model, chat):
    agent = build("claude", tools=[Tool(lambda: "Sent.", name="send", requires_approval=True)])
    model.plan = [[("read", {"page": 0}), ("send", {})]]
    await agent.run(TASK, output_type=[str, DeferredToolRequests])

    approval = DeferredToolResults(approvals={"call_1_1": True})
    await agent.run(message_history=await load(chat), deferred_tool_results=approval)

    assert await list_texts(chat) == [TASK, "", read(0), "Sent.", ANSWER]
    assert "thought 1" in model.texts[-1]


async def test_a_history_processor_that_trims_loses_no_step(build, model, chat):
    model.plan = plan_reads(3)

    await build(others=[ProcessHistory(lambda messages: [messages[0], *messages[1:][-2:]])]).run(TASK)

    assert await list_texts(chat) == [TASK, "", read(0), "", read(1), "", read(2), ANSWER]


async def test_a_hooks_redaction_holds_and_its_reminder_is_not_stored(build, model, chat):
    def edit(_ctx, request):
        question = replace(request.messages[0], parts=[UserPromptPart("[redacted]")])
        return replace(request, messages=[question, *request.messages[1:], ModelRequest.user_text_prompt("Hurry.")])

    model.plan = plan_reads(1)

    await build(others=[Hooks(before_model_request=edit)]).run(TASK)

    assert all(text.count("Hurry.") == 1 and TASK not in text for text in model.texts)
    assert await list_texts(chat) == ["[redacted]", "", read(0), ANSWER]


async def test_a_question_that_a_hook_rejects_is_not_stored(build, chat):
    def reject(_ctx, _request):
        raise SkipModelRequest(ModelResponse([TextPart("No.")]))

    await build(others=[Hooks(before_model_request=reject)]).run(TASK)

    assert await chat.latest(1) == []


async def test_a_stored_system_prompt_and_the_memory_can_follow_the_instructions(build, model, chat):
    await chat.add("Be kind.", role="system")

    await build(memory_role="system").run(TASK)

    *system, question = model.requests[0]["messages"]
    assert all(str(system).count(text) == 1 for text in (SYSTEM, "Be kind.", BLOCK))
    assert question["content"] == TASK


async def test_one_agent_serves_users_at_once_with_their_own_memories(apis, client, model, session_id):
    users = {name: client.user(f"{session_id}-{name}") for name in ("Otter", "Heron")}
    for name, user in users.items():
        await user.add(f"My boat is called {name}.")
    memory = EngramCapability(lambda ctx: users[ctx.deps].session(f"{session_id}-{ctx.deps}-2"))
    agent = Agent(apis["completions"], deps_type=str, capabilities=[memory])

    await asyncio.gather(*(agent.run("What is my boat called?", deps=name) for name in users))

    assert sorted([name for name in users if name in text] for text in model.texts) == [["Heron"], ["Otter"]]


def test_a_wrong_session_or_option_is_refused_at_once(chat, session):
    with pytest.raises(TypeError, match="AsyncEngram"):
        EngramCapability(session)
    with pytest.raises(TypeError, match="session is 'ann'"):
        EngramCapability("ann")
    with pytest.raises(TypeError, match="'tokens' is no option"):
        EngramCapability(chat, tokens=1)


@every_api
class TestLookUps(LookUpContract):
    @pytest.fixture
    def answer(self, api, build):
        async def answer(question, *tools):
            result = await build(api, tools=tools, **OPTIONS).run(question)
            return result.output, result.all_messages_json()

        return answer


class TestLookUpsInOtherRuns(WithFact):
    @every_way
    async def test_every_way_to_run_looks_up(self, way, build, model, chat):
        model.plan = [[LOOK_UP]]

        await run_in(way, build(**OPTIONS))

        assert FACT in model.texts[1]
        assert await list_texts(chat) == [TASK, "", "", ANSWER]

    def test_synchronous_runs_without_own_tools_look_up(self, model, node, session_id):
        def run_twice():
            client = AsyncEngram(node.url)
            openai = AsyncOpenAI(base_url=model.url, api_key="none")
            memory = EngramCapability(client.session(session_id, user_id=session_id), **OPTIONS)
            agent = Agent(OpenAIChatModel("m", provider=OpenAIProvider(openai_client=openai)))
            with asyncio.Runner() as loop:
                for _ in range(2):
                    agent.run_sync(TASK, capabilities=[memory])
                loop.run(client.aclose())
                loop.run(openai.close())

        model.plan = [[], [LOOK_UP]]

        with ThreadPoolExecutor() as pool:
            pool.submit(run_twice).result()

        assert [FACT in text for text in model.texts] == [False, False, True]

    async def test_a_stubborn_model_ends_with_structured_output(self, build, model):
        model.is_stubborn = True
        model.plan = [[("final_result", {"pages": 1})]] * 10

        result = await build(**OPTIONS).run(TASK, output_type=Report)

        assert result.output == Report(pages=1)

    async def test_a_look_up_survives_the_approval_of_another_call(self, build, model):
        agent = build("claude", tools=[Tool(lambda: "Sent.", name="send", requires_approval=True)], **OPTIONS)
        model.plan = [[LOOK_UP, ("send", {})]]
        paused = await agent.run(TASK, output_type=[str, DeferredToolRequests])

        approval = DeferredToolResults(approvals={"call_1_1": True})
        await agent.run(message_history=paused.all_messages(), deferred_tool_results=approval)

        assert all(model.texts[1].count(text) == 1 for text in (FACT, "Sent.", "thought 1"))


async def test_a_run_has_the_time_zone_of_its_user(build, model):
    await build(now=EVENING, time_zone=lambda ctx: ctx.deps).run(TASK, deps="Asia/Tokyo")

    assert "2026-05-02" in model.texts[0]


async def test_the_memory_tool_is_lax_beside_a_tool_that_the_framework_leaves_lax(build, model):
    def search(filters: dict[str, str]) -> str:
        return str(filters)

    await build(tools=[search], memory_tool=True).run(TASK)

    function = model.requests[0]["tools"][0]["function"]
    assert (function.get("strict"), function["parameters"].get("required")) == (None, None)


@pytest.mark.parametrize("is_saved", [True, False])
async def test_a_voice_chat_goes_on_in_writing(is_saved, build, model, chat):
    model.plan = plan_reads(0)
    said = ["My boat is called Otter.", "A fine name.", "It is green.", "Noted."]
    history = [
        ModelRequest([SpeechPart(speaker="user", transcript=said[0])]),
        ModelResponse([SpeechPart(speaker="assistant", transcript=said[1])]),
        ModelRequest([UserPromptPart([TextContent(said[2])])]),
        ModelResponse([TextPart(said[3])]),
    ]
    if is_saved:
        await save(chat, history)

    await build().run(TASK, message_history=history)

    assert await list_texts(chat) == [*said, TASK, ANSWER]
    assert await list_texts(chat, "user") == [said[0], said[2], TASK]
    assert [model.texts[-1].count(text) for text in said] == [1, 1, 1, 1]
